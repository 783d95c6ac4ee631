//! Lists node certificates and manages the cluster's certificate authorities (CAs).
//!
//! Members renew their own certificates using the CAs in the replicated state. An operator uploads a new CA with its
//! private key, which is encrypted here before it is proposed. The operator keeps a copy to issue certificates for new
//! nodes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use api::cluster::{DropAuthorityInput, ListCertificatesInput, SetAuthorityInput, SetClientAuthorityInput};
use api::responses;
use consensus::OpenedAuthority;
use key_service::SealedKind;
use net::pki::{self, CertificateAuthority, PrivateKeyPem};
use state::{Applied, Authority, AuthorityRole, CertificateNote, Command, NewAuthority, SetAuthorities, State};
use types::{ApiError, ErrorCode, Namespace, NodeId, Timestamp, limits};

use super::client_cas::{self, Keys, TrustedCa};
use crate::pipeline::audit::administration;
use crate::pipeline::authorize::Authorized;
use crate::pipeline::macros::{no_resource, use_case};
use crate::pipeline::{Plan, Read, RequestContext, UseCase, Write};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListCertificatesOutput {
    /// Two certificates per member, sorted by node.
    pub certificates: Vec<NodeCertificate>,
    /// The CAs that sign them.
    pub authorities: Vec<AuthorityStatus>,
    /// Recently seen clients whose certificates expire soon.
    pub clients: Vec<ExpiringClient>,
    pub client_cas: Vec<TrustedCa>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeCertificate {
    pub node: NodeId,
    /// `node` for the peer port, `server` for the client port.
    pub kind: &'static str,
    /// Expiry time.
    pub ends: Timestamp,
    /// When the member starts renewing the certificate. `None` if an operator must renew it.
    pub renews: Option<Timestamp>,
    /// The certificate's path on the member.
    pub path: String,
}

/// One of the cluster's CAs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuthorityStatus {
    /// `node` or `server`.
    pub role: &'static str,
    /// Starts at 1 and increases with each CA rotation.
    pub number: u32,
    /// The CA certificate, PEM-encoded.
    pub certificate: String,
    /// The previous CA certificate, while it is still trusted.
    pub former: Option<String>,
    /// Members that do not have a certificate from this CA yet.
    pub waits_for: Vec<NodeId>,
}

/// A client whose certificate expires soon.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpiringClient {
    /// The URI in the certificate.
    pub name: String,
    /// Expiry time.
    pub ends: Timestamp,
}

responses! {
    ListCertificatesOutput: |all| {
        "Certificates": all.certificates,
        "Authorities": all.authorities,
        "Clients": all.clients,
        "ClientAuthorities": all.client_cas,
    }
    TrustedCa: |ca| {
        "Certificate": ca.certificate,
        "Origin": ca.origin.name(),
        "Nodes": ca.nodes,
    }
    NodeCertificate: |certificate| {
        "Node": certificate.node,
        "Kind": certificate.kind,
        "EndsMs": certificate.ends.as_millis(),
        "RenewsMs": certificate.renews.map(Timestamp::as_millis),
        "Path": certificate.path,
    }
    AuthorityStatus: |authority| {
        "Authority": authority.role,
        "Number": authority.number,
        "Certificate": authority.certificate,
        "Former": authority.former,
        "WaitsFor": authority.waits_for,
    }
    ExpiringClient: |client| {
        "Name": client.name,
        "EndsMs": client.ends.as_millis(),
    }
}

const ROLES: [AuthorityRole; 2] = [AuthorityRole::Node, AuthorityRole::Server];

#[derive(Debug)]
pub(crate) struct ListCertificatesRequest;

use_case! {
    /// Lists the certificates of all members.
    ListCertificates(ListCertificatesInput => ListCertificatesRequest) -> ListCertificatesOutput
        = |_, _| Ok(ListCertificatesRequest), action = DescribeCluster;
}

impl Read for ListCertificates {
    async fn act(_: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let state = ctx.state();
        let of_node = |node: &Arc<state::NodeCertificates>| {
            [("node", &node.peer), ("server", &node.server)].map(|(kind, note)| certificate(node.node, kind, note))
        };
        let client =
            |client: &state::ExpiringClient| ExpiringClient { name: client.name.to_string(), ends: client.ends };
        let mut clients: Vec<_> = state.node_certificates().flat_map(|node| node.clients.iter().map(client)).collect();
        // A member that is down cannot withdraw its report.
        clients.retain(|client| client.ends > ctx.now);
        clients.sort_by(|one, next| (one.ends, &one.name).cmp(&(next.ends, &next.name)));
        clients.dedup_by(|next, one| next.name == one.name && next.ends == one.ends);
        Ok(ListCertificatesOutput {
            certificates: state.node_certificates().flat_map(of_node).collect(),
            authorities: ROLES.into_iter().filter_map(|role| status(ctx, role)).collect(),
            clients,
            client_cas: client_cas::trusted(state),
        })
    }
}

fn certificate(node: NodeId, kind: &'static str, note: &CertificateNote) -> NodeCertificate {
    NodeCertificate { node, kind, ends: note.ends, renews: note.renews, path: note.path.to_string() }
}

fn status(ctx: &RequestContext<'_>, role: AuthorityRole) -> Option<AuthorityStatus> {
    let state = ctx.state();
    let authority = state.authority(role)?;
    let waits_for: BTreeSet<NodeId> = state.nodes_missing_certificate(role).chain(unreported(ctx, role)).collect();
    Some(AuthorityStatus {
        role: role.name(),
        number: authority.number,
        certificate: authority.certificate.to_string(),
        former: authority.former.as_ref().map(|former| former.certificate.to_string()),
        waits_for: waits_for.into_iter().collect(),
    })
}

/// Returns the members that have not reported their certificates. The state alone is not enough to list them, because a
/// member appears in it only some time after starting or joining.
///
/// A report made before the CAs were stored in the state does not count for server certificates: it lists every
/// certificate as external, that is, independent of the cluster's CAs. Such a report is recognizable because a node
/// certificate is never external.
fn unreported(ctx: &RequestContext<'_>, role: AuthorityRole) -> Vec<NodeId> {
    let state = ctx.state();
    let may_be_outdated = role == AuthorityRole::Server && state.authority(AuthorityRole::Node).is_some();
    let mut members = ctx.members.ids();
    members.extend(state.node_certificates().map(|report| report.node));
    members.retain(|node| {
        // `apply` checks the reports of registered nodes only, and a report can arrive before the registration.
        let report = state.certificates_of(*node).filter(|_| state.nodes().any(|known| known == *node));
        report.is_none_or(|it| may_be_outdated && it.peer.authority == 0)
    });
    members
}

/// Rejects a change that is safe only if every member's certificates are known.
fn must_have_all_reports(ctx: &RequestContext<'_>, role: AuthorityRole) -> Result<(), ApiError> {
    match unreported(ctx, role).first() {
        Some(node) => Err(not_reported(&format!("Node {node} has not"))),
        None if ctx.state().node_certificates().next().is_none() => Err(not_reported("No node has")),
        None => Ok(()),
    }
}

fn not_reported(subject: &str) -> ApiError {
    let message = format!(
        "{subject} reported its certificates yet, so the CAs that it needs are unknown. A running node reports within \
         seconds: retry, or start or remove a node that is down. Nothing was changed."
    );
    ApiError::new(ErrorCode::InvalidRequest, message)
}

#[derive(Debug)]
pub(crate) struct SetAuthorityRequest {
    role: AuthorityRole,
    authority: CertificateAuthority,
}

use_case! {
    /// Installs the first CA for a role, or rotates to a new one.
    SetAuthority(SetAuthorityInput => SetAuthorityRequest) -> () = parse_set_authority;
}

fn parse_set_authority(input: SetAuthorityInput, _: &Namespace) -> Result<SetAuthorityRequest, ApiError> {
    let role = role(input.authority.as_deref())?;
    let key = input.private_key.map(|key| String::from_utf8_lossy(key.expose_secret()).into_owned());
    let key = PrivateKeyPem::new(key.unwrap_or_default());
    let certificate = input.certificate.filter(|text| text.len() <= limits::CA_CERTIFICATE_BYTES).unwrap_or_default();
    let authority = CertificateAuthority::from_pem(&certificate, key);
    let authority = authority.map_err(|error| ApiError::validation(format!("Invalid CA: {error}.")))?;
    Ok(SetAuthorityRequest { role, authority })
}

impl Write for SetAuthority {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let role = request.role;
        let authority = &request.authority;
        let state = ctx.state();
        let (certificate, key) = authority.to_pem();
        let known = state.authority(role);
        if known.is_some_and(|known| *known.certificate == *certificate) {
            return Ok(Plan::Respond(()));
        }
        must_not_be_client_ca(state, certificate)?;
        let number = known.map_or(1, |known| known.number.saturating_add(1));
        let by_former = match known {
            None => {
                must_have_signed_nodes(ctx, role, certificate)?;
                None
            }
            Some(_) => Some(cross_sign(ctx, role, authority)?.into()),
        };
        let name = Authority::key_name(role, number);
        let key = ctx.barrier.seal(SealedKind::AuthorityKey, name.as_bytes(), key.expose_secret().as_bytes());
        let new = NewAuthority { role, number, certificate: certificate.into(), key: key.into(), by_former };
        Ok(Plan::Propose(Command::SetAuthorities(SetAuthorities { authorities: vec![new] })))
    }

    fn output(_: Applied, request: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        administration(Self::ACTION, ctx, request.role.name());
        Some(())
    }
}

/// Rejects a CA that is trusted for client certificates. The cluster must never hold a key that can issue them.
fn must_not_be_client_ca(state: &State, certificate: &str) -> Result<(), ApiError> {
    if !client_cas::trusted(state).iter().any(|known| pki::have_same_key(&known.certificate, certificate)) {
        return Ok(());
    }
    let message = "This CA signs client certificates, so its key must not be stored in the cluster. Use a separate CA \
                   for node and server certificates.";
    Err(ApiError::new(ErrorCode::InvalidRequest, message))
}

/// Rejects a first node CA that did not sign the nodes' certificates, since members could no longer authenticate each
/// other.
fn must_have_signed_nodes(ctx: &RequestContext<'_>, role: AuthorityRole, certificate: &str) -> Result<(), ApiError> {
    if role == AuthorityRole::Server {
        return Ok(());
    }
    must_have_all_reports(ctx, role)?;
    let state = ctx.state();
    let is_theirs = |node| state.certificates_of(node).is_some_and(|known| *known.node_authority == *certificate);
    if state.nodes().all(is_theirs) {
        return Ok(());
    }
    let message = "This CA did not sign the current certificates of all nodes. Use the CA from the directory where those \
         certificates were issued, and make sure that all nodes are running.";
    Err(ApiError::new(ErrorCode::InvalidRequest, message))
}

/// Cross-signs the new CA with the current one.
fn cross_sign(
    ctx: &RequestContext<'_>,
    role: AuthorityRole,
    authority: &CertificateAuthority,
) -> Result<String, ApiError> {
    let now = UNIX_EPOCH + Duration::from_millis(ctx.now.as_millis());
    let opened = OpenedAuthority::open(ctx.state(), ctx.barrier, role);
    let certified = opened.and_then(|present| Ok(present.authority().certify(authority, now)?));
    certified.map_err(|error| {
        let error = &error as &dyn std::error::Error;
        let role = role.name();
        tracing::error!(error, role, "failed to cross-sign the new CA");
        ErrorCode::InternalService.into()
    })
}

#[derive(Debug)]
pub(crate) struct DropAuthorityRequest {
    role: AuthorityRole,
}

use_case! {
    /// Stops trusting the previous CA.
    DropAuthority(DropAuthorityInput => DropAuthorityRequest) -> ()
        = |input, _| Ok(DropAuthorityRequest { role: role(input.authority.as_deref())? });
}

impl Write for DropAuthority {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let role = request.role;
        let Some(authority) = ctx.state().authority(role).filter(|authority| authority.former.is_some()) else {
            return Ok(Plan::Respond(()));
        };
        must_have_all_reports(ctx, role)?;
        Ok(Plan::Propose(Command::DropAuthority(state::DropAuthority { role, number: authority.number })))
    }

    fn output(_: Applied, request: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        administration(Self::ACTION, ctx, request.role.name());
        Some(())
    }
}

#[derive(Debug)]
pub(crate) struct SetClientAuthorityRequest {
    certificate: String,
    trusted: bool,
}

no_resource!(ListCertificatesRequest, SetAuthorityRequest, DropAuthorityRequest, SetClientAuthorityRequest);

use_case! {
    /// Adds or removes a trusted client CA.
    SetClientAuthority(SetClientAuthorityInput => SetClientAuthorityRequest) -> () = parse_set_client_authority;
}

fn parse_set_client_authority(
    input: SetClientAuthorityInput,
    _: &Namespace,
) -> Result<SetClientAuthorityRequest, ApiError> {
    let certificate = parse_single_certificate(input.certificate.as_deref())?;
    Ok(SetClientAuthorityRequest { certificate, trusted: input.trusted.unwrap_or_default() })
}

impl Write for SetClientAuthority {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let certificate = request.certificate.as_str();
        let trusted = request.trusted;
        let state = ctx.state();
        // A node's file can make any certificate a trust anchor, which must be removable too.
        if trusted || !client_cas::trusted(state).iter().any(|known| *known.certificate == *certificate) {
            pki::require_ca(certificate).map_err(|error| ApiError::validation(format!("Invalid CA: {error}.")))?;
        }
        if trusted {
            check_addition(state, certificate)?;
        } else {
            check_removal(state, certificate)?;
        }
        Ok(Plan::Propose(Command::ChangeClientAuthority(client_cas::change(state, certificate, trusted))))
    }

    fn output(_: Applied, request: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        administration(Self::ACTION, ctx, if request.trusted { "CA added" } else { "CA removed" });
        Some(())
    }
}

fn check_addition(state: &State, certificate: &str) -> Result<(), ApiError> {
    if Keys::of_cluster(state).contains(certificate) {
        let message = "This CA signs the cluster's own certificates. Use a separate CA for clients.";
        return Err(ApiError::new(ErrorCode::InvalidRequest, message));
    }
    let others: usize = client_cas::listed(state).iter().filter(|ca| ***ca != *certificate).map(|ca| ca.len()).sum();
    if others + certificate.len() > limits::CLIENT_CA_BYTES {
        return Err(ApiError::new(ErrorCode::LimitExceeded, "The list of client CAs is full. Remove one first."));
    }
    Ok(())
}

/// Rejects the removal of the last client CA that a member trusts, or that a new member would.
fn check_removal(state: &State, certificate: &str) -> Result<(), ApiError> {
    let list = state.client_authorities();
    let excluded = Keys::excluded(state);
    let has_other =
        |cas: &[Arc<str>]| cas.iter().any(|ca| !excluded.contains(ca) && !pki::have_same_key(ca, certificate));
    if has_other(&client_cas::listed(state)) {
        return Ok(());
    }
    let subject = match state.node_certificates().find(|report| !has_other(&report.client_authorities)) {
        Some(report) => format!("Node {}", report.node),
        None if list.filled => "A new node".to_owned(),
        None if state.node_certificates().next().is_none() => return Err(not_reported("No node has")),
        None => return Ok(()),
    };
    let message = format!("{subject} would no longer trust any client CA. Add the replacement first.");
    Err(ApiError::new(ErrorCode::InvalidRequest, message))
}

fn role(name: Option<&str>) -> Result<AuthorityRole, ApiError> {
    let role = ROLES.into_iter().find(|role| Some(role.name()) == name);
    role.ok_or_else(|| ApiError::validation("The authority must be \"node\" or \"server\"."))
}

/// Parses exactly one PEM certificate and returns it in canonical form.
fn parse_single_certificate(text: Option<&str>) -> Result<String, ApiError> {
    let text = text.filter(|text| text.len() <= limits::CA_CERTIFICATE_BYTES).unwrap_or_default();
    let certificates = pki::certificates(text).unwrap_or_default();
    let only = <[String; 1]>::try_from(certificates);
    only.map(|[only]| only).map_err(|_| ApiError::validation("Exactly one PEM-encoded CA certificate is required."))
}
