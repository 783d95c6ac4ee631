//! Seal and keyring operations. Like all administration, they are `conclave:*` actions.
//!
//! Provider operations run on this node, behind [`KeyCustody`]. Their result is a single command, so a keyring change
//! is atomic: a node that reads the log has either the old keyring or the new one. Every wrapped key in the new keyring
//! is test-unwrapped before it is proposed.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ::backup_store::provider_id;
use api::cluster::{
    AddProviderInput, ChangeKeyringInput, CredentialInput, NewSharesInput, ProviderInput, SealInput, SealStatusInput,
    UnsealInput, VerifyProvidersInput,
};
use api::{Entries, Value, responses};
use consensus::{Proposal, ProposeError, Receipt, Replica};
use key_service::{ProviderKind, ProviderName};
use policy::Scope;
use state::{Applied, BackupProgress, Command, Keyring, Refusal, RetainedBackups, SetKeyring};
use tokio::sync::Mutex;
use types::{ApiError, ErrorCode, Namespace, NodeId, Plaintext, Principal, ProposalId, Timestamp, limits};
use zeroize::Zeroizing;

use super::backups::{RetainedBackupFields, kept_backups};
use super::keyring_delivery::{PendingMember, compact_members, wait_for_members};
use crate::admin::key_policy_reset::PresentedCredentials;
use crate::pipeline::authorize::{Authorized, Object, Target};
use crate::pipeline::caller::{Caller, ServiceResponse};
use crate::pipeline::macros::{no_resource, use_case};
use crate::pipeline::{RequestContext, not_proposed};
use crate::service::Service;
use crate::service::administration::{Administration, ClusterWide};

/// Timeout for applying a keyring change, long enough to span leader changes.
pub(crate) const KEYRING_CHANGE_TIMEOUT: Duration = Duration::from_secs(45);
/// Minimum duration of a failed provider operation.
const MIN_FAILURE_TIME: Duration = Duration::from_secs(1);
/// Delay before retrying a proposal that may or may not have been appended.
const RETRY_PAUSE: Duration = Duration::from_millis(200);
const CONCURRENT_CHANGE: &str = "The keyring was changed concurrently by another command. Review it and try again.";

/// Identifies a root key provider in the keyring.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProviderId {
    pub kind: ProviderKind,
    pub id: String,
}

/// Describes a root key provider for operators.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProviderFacts {
    pub id: ProviderId,
    /// The threshold and the total number of shares. `None` for a provider without shares.
    pub shares: Option<(u8, u8)>,
    /// When the provider was added, if the keyring records it.
    pub added: Option<Timestamp>,
}

impl From<ProviderId> for ProviderFacts {
    fn from(id: ProviderId) -> Self {
        Self { id, shares: None, added: None }
    }
}

/// A credential that an operator enters for a provider that requires manual input.
pub enum UnsealCredential {
    Passphrase(Plaintext),
    /// One unseal share, as printed.
    Share(Zeroizing<String>),
}

/// A provider to add to the keyring.
pub enum NewProvider {
    /// The keyfile in this node's configuration.
    Keyfile,
    /// The key of a keyfile that is to replace the nodes' own.
    KeyfileKey(Plaintext),
    Passphrase {
        passphrase: Plaintext,
        /// Memory cost of key derivation in MiB. `None` uses the default.
        memory_mib: Option<u32>,
    },
    /// Shamir secret sharing.
    Shares {
        /// Number of shares to generate.
        shares: u8,
        /// Number of shares needed to unwrap the root key.
        threshold: u8,
    },
    /// The PKCS#11 token in this node's configuration.
    Pkcs11 {
        /// Whether to generate the key on the token first.
        create_key: bool,
    },
}

/// A change to the keyring.
pub enum KeyringChange {
    /// Starts a new barrier key term.
    RotateBarrier {
        /// Whether to reject the tokens of all older terms at once.
        revoke_sessions: bool,
    },
    /// Replaces the root key, keeping the same providers.
    RotateRoot,
    AddProvider(NewProvider),
    RemoveProvider(ProviderId),
}

impl KeyringChange {
    /// Returns the size that the keyring may have after the change. Only root can use the reserve for revocations.
    const fn size_limit(&self, principal: &Principal) -> usize {
        match (self, principal) {
            (Self::RotateBarrier { revoke_sessions: true }, Principal::Root(_)) => limits::KEYRING_REVOCATION_BYTES,
            (Self::RotateBarrier { .. }, _) => limits::KEYRING_ROUTINE_BYTES,
            _ => limits::KEYRING_BYTES,
        }
    }

    /// Describes the change for the audit record.
    fn subject(&self) -> String {
        let added = |kind: ProviderKind| format!("new {kind} provider");
        match self {
            Self::RotateBarrier { revoke_sessions: false } => "new barrier term".to_owned(),
            Self::RotateBarrier { revoke_sessions: true } => "new barrier term, all sessions revoked".to_owned(),
            Self::RotateRoot => "new root key".to_owned(),
            Self::AddProvider(NewProvider::Keyfile | NewProvider::KeyfileKey(_)) => added(ProviderKind::Keyfile),
            Self::AddProvider(NewProvider::Passphrase { .. }) => added(ProviderKind::Passphrase),
            Self::AddProvider(NewProvider::Shares { .. }) => added(ProviderKind::Shamir),
            Self::AddProvider(NewProvider::Pkcs11 { .. }) => added(ProviderKind::Pkcs11),
            Self::RemoveProvider(ProviderId { kind, id }) => format!("removed {kind} provider {id}"),
        }
    }
}

macro_rules! debug_as_name {
    ($($name:ident),+) => {
        $(impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(stringify!($name))
            }
        })+
    };
}

debug_as_name!(UnsealCredential, NewProvider, KeyringChange, PreparedKeyring, ChangeKeyringOutput);

/// A keyring that is ready to propose: every wrapped key in it has been test-unwrapped.
pub struct PreparedKeyring {
    /// See [`Keyring::sealed`].
    pub sealed: Vec<u8>,
    /// See [`Keyring::terms`].
    pub terms: Vec<u8>,
    /// The newest barrier key term.
    pub barrier_term: u32,
    pub providers: Vec<ProviderFacts>,
    /// Newly generated shares.
    pub shares: Vec<Zeroizing<String>>,
}

pub struct ChangeKeyringOutput {
    /// The keyring's revision number.
    pub revision: u64,
    /// The newest barrier key term.
    pub barrier_term: u32,
    pub providers: Vec<ProviderFacts>,
    /// New shares, which cannot be shown again.
    pub shares: Vec<Plaintext>,
    /// Number of retained scheduled backups.
    pub kept_backups: u64,
    /// Retained backups that none of the keyring's providers can decrypt.
    pub need_old_providers: Vec<RetainedBackups>,
    /// Retained backups that only some of the keyring's providers can decrypt.
    pub lack_new_providers: Vec<RetainedBackups>,
    /// The members that still have an older keyring.
    pub pending_members: Vec<PendingMember>,
    pub sessions_revoked: bool,
    /// The members whose log may still contain the new barrier key, encrypted under a revoked one.
    pub uncompacted_members: Vec<PendingMember>,
}

/// A node's keyring and the ways to unseal it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SealStatus {
    pub providers: Vec<ProviderFacts>,
    /// The newest barrier key term.
    pub barrier_term: u32,
    /// Whether the node requests barrier key terms from its peers when sealed, and provides them to its peers.
    pub peer_unseal: bool,
}

/// The result of verifying one provider.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProviderReport {
    pub provider: ProviderFacts,
    /// On failure, why the provider could not unwrap the root key, including the causes.
    pub result: Result<(), String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SealStatusOutput {
    /// The responding node.
    pub node: NodeId,
    /// That node's keyring.
    pub status: SealStatus,
    /// IDs and client addresses of the members that the node knows.
    pub members: Vec<(NodeId, String)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SealOutput {
    /// Each member's ID, with the error if sealing it failed.
    pub nodes: Vec<(NodeId, Result<(), String>)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifyProvidersOutput {
    pub reports: Vec<ProviderReport>,
}

/// A member and its client address, in a response.
struct ClientPort<'a>(&'a (NodeId, String));

/// A member and the result of sealing it, in a response.
struct NodeSealed<'a>(&'a (NodeId, Result<(), String>));

// A node that handles this request is unsealed and has no pending shares. The other fields of `SealStatusResponse`
// apply only to a sealed node, which has its own frontend.
responses! {
    SealStatusOutput: |output| {
        "Node": output.node,
        "Providers": output.status.providers,
        "BarrierTerm": output.status.barrier_term,
        "PeerUnseal": output.status.peer_unseal,
        "Members": Entries(&output.members, |member, to| to(Value::Object(&ClientPort(member)))),
    }
    ClientPort<'_>: |member| {
        "Id": member.0.0,
        "Address": member.0.1,
    }
    ProviderFacts: |provider| {
        "Kind": provider.id.kind.as_str(),
        "Id": provider.id.id,
        "SharesNeeded": provider.shares.map(|(needed, _)| u32::from(needed)),
        "Shares": provider.shares.map(|(_, dealt)| u32::from(dealt)),
        "AddedMs": provider.added.map(Timestamp::as_millis),
    }
    SealOutput: |sealed| {
        "Nodes": Entries(&sealed.nodes, |node, to| to(Value::Object(&NodeSealed(node)))),
    }
    NodeSealed<'_>: |node| {
        "Id": node.0.0,
        "Error": node.0.1.as_ref().err().map(String::as_str),
    }
    ChangeKeyringOutput: |changed| {
        "Revision": changed.revision,
        "BarrierTerm": changed.barrier_term,
        "Providers": changed.providers,
        "Shares": Entries(&changed.shares, |share, to| to(Value::SecretText(share))),
        "KeptBackups": changed.kept_backups,
        "NeedOldProviders": Entries(&changed.need_old_providers, |retained, to| to(Value::Object(&RetainedBackupFields(retained)))),
        "LackNewProviders": Entries(&changed.lack_new_providers, |retained, to| to(Value::Object(&RetainedBackupFields(retained)))),
        "PendingMembers": changed.pending_members,
        "SessionsRevoked": changed.sessions_revoked,
        "UncompactedMembers": changed.uncompacted_members,
    }
    PendingMember: |member| {
        "Id": member.id.0,
        "Reason": member.reason,
    }
    VerifyProvidersOutput: |verified| {
        "Reports": verified.reports,
    }
    ProviderReport: |report| {
        "Provider": report.provider,
        "Error": report.result.as_ref().err().map(String::as_str),
    }
}

/// This node's access to its root key providers. Methods block until a passphrase derivation or token operation
/// completes.
pub trait KeyCustody: Send + Sync {
    /// Returns whether an operator has sealed this node. A sealed node does not respond to any request, even one that
    /// is already in flight.
    fn is_sealed(&self) -> bool;

    /// Returns the providers that could unseal this node.
    fn status(&self) -> SealStatus;

    /// Builds the successor of `current`, or of this node's keyring file if the state has no keyring. Has no side
    /// effects.
    ///
    /// # Errors
    /// A message that tells the operator what to do.
    fn prepare(
        &self,
        current: Option<&Keyring>,
        change: &KeyringChange,
        given: &[UnsealCredential],
    ) -> Result<PreparedKeyring, String>;

    /// Tries to unwrap the root key with every available provider.
    ///
    /// # Errors
    /// A message that describes the invalid credential.
    fn verify(&self, given: &[UnsealCredential]) -> Result<Vec<ProviderReport>, String>;

    /// Returns the provider that the caller has shown to hold. Never uses this node's own providers.
    ///
    /// # Errors
    /// A message that tells the operator what to present.
    fn verify_possession(
        &self,
        current: Option<&Keyring>,
        presented: &PresentedCredentials,
    ) -> Result<ProviderName, String>;
}

impl Service {
    /// Handles `SealStatus`. A node that is not in a cluster yet cannot authenticate callers, so it reports to any
    /// client that it is unsealed, as its health check does.
    pub(crate) async fn seal_status(
        &self,
        caller: &Caller,
        input: SealStatusInput,
    ) -> Result<ServiceResponse<SealStatusOutput>, ApiError> {
        if self.replica().members().is_empty() {
            let status = SealStatus { providers: Vec::new(), barrier_term: 0, peer_unseal: false };
            let output = SealStatusOutput { node: self.replica().id(), status, members: Vec::new() };
            return Ok(ServiceResponse { output, applied_index: 0, age: None });
        }
        self.administer::<DescribeSeal>(caller, input).await
    }
}

/// Handles `Unseal` on a node that is already unsealed. The credential is ignored, and the caller learns only what the
/// health check already reveals to every client.
pub(crate) fn already_unsealed(_: UnsealInput) -> ServiceResponse<()> {
    ServiceResponse { output: (), applied_index: 0, age: None }
}

/// Serializes access to this node's key custody, because a passphrase derivation may use a GiB of memory.
#[derive(Clone)]
pub(crate) struct Providers {
    custody: Arc<dyn KeyCustody>,
    turn: Arc<Mutex<()>>,
}

impl Providers {
    pub(crate) fn new(custody: Arc<dyn KeyCustody>) -> Self {
        Self { custody, turn: Arc::default() }
    }

    /// Takes the lock and runs `work` on a blocking thread.
    ///
    /// Once started, the work runs to completion and holds the lock, even if the caller stops waiting. A failure takes
    /// at least [`MIN_FAILURE_TIME`], to slow down guessing.
    pub(crate) async fn with_custody<T: Send + 'static>(
        &self,
        work: impl FnOnce(&dyn KeyCustody) -> Result<T, String> + Send + 'static,
    ) -> Result<T, ApiError> {
        let custody = self.custody.clone();
        let turn = self.turn.clone().lock_owned().await;
        let done = tasks::blocking(move || {
            let started = Instant::now();
            let done = work(&*custody);
            if done.is_err() {
                std::thread::sleep(MIN_FAILURE_TIME.saturating_sub(started.elapsed()));
            }
            drop(turn);
            done
        });
        let done = done.await.map_err(|_| ErrorCode::InternalService)?;
        done.map_err(|reason| ApiError::new(ErrorCode::InvalidRequest, reason))
    }
}

use_case! {
    /// Lists the providers that could unseal this node. Like cluster status, it needs no quorum.
    DescribeSeal(SealStatusInput => ClusterWide) -> SealStatusOutput = |_, _| Ok(ClusterWide), action = DescribeCluster;
}

impl Administration for DescribeSeal {
    const WITHOUT_QUORUM: bool = true;
    const CONTACTS_PEERS: bool = false;

    async fn perform(
        _: Authorized<'_, ClusterWide>,
        service: &Service,
        _: &Principal,
    ) -> Result<SealStatusOutput, ApiError> {
        let custody = service.pipeline.extension::<Providers>().custody.clone();
        // Reading the status uses no provider, so it does not need the lock.
        let status = tasks::blocking(move || custody.status()).await;
        let status = status.map_err(|_| ErrorCode::InternalService)?;
        let members = service.replica().members().into_iter().map(|(id, member)| (id, member.client_address));
        Ok(SealStatusOutput { node: service.replica().id(), status, members: members.collect() })
    }
}

use_case! {
    /// Seals every reachable node. Needs no quorum, because it is for emergencies.
    SealCluster(SealInput => ClusterWide) -> SealOutput = |_, _| Ok(ClusterWide);
}

impl Administration for SealCluster {
    const WITHOUT_QUORUM: bool = true;

    fn subject(_: &ClusterWide) -> Option<String> {
        Some("every node".to_owned())
    }

    async fn perform(_: Authorized<'_, ClusterWide>, service: &Service, _: &Principal) -> Result<SealOutput, ApiError> {
        Ok(SealOutput { nodes: service.replica().seal_all(None).await })
    }

    async fn perform_without_quorum(
        _: Authorized<'_, ClusterWide>,
        service: &Service,
        _: &Principal,
        peers: &[NodeId],
    ) -> Result<SealOutput, ApiError> {
        Ok(SealOutput { nodes: service.replica().seal_all(Some(peers)).await })
    }
}

#[derive(Debug)]
pub(crate) struct ChangeKeyringRequest {
    /// The change, and the credentials for it.
    params: Arc<(KeyringChange, Vec<UnsealCredential>)>,
}

impl Target for ChangeKeyringRequest {
    fn resource(&self) -> Option<&str> {
        None
    }

    fn object<'v>(&'v self, _: &'v RequestContext<'_>) -> Object<'v> {
        Object::Any
    }

    fn scope(&self) -> Option<Scope> {
        Some(match self.params.0 {
            KeyringChange::RotateBarrier { .. } => Scope::RotateBarrier,
            KeyringChange::RotateRoot => Scope::RotateRoot,
            KeyringChange::AddProvider(_) => Scope::AddProvider,
            KeyringChange::RemoveProvider(_) => Scope::RemoveProvider,
        })
    }
}

use_case! {
    /// Changes the keyring on all nodes, and waits until the reachable ones have stored it.
    ///
    /// Fails with `InvalidRequest` if something is missing or wrong, or if the keyring was changed concurrently.
    ChangeKeyring(ChangeKeyringInput => ChangeKeyringRequest) -> ChangeKeyringOutput = parse_change_keyring;
}

fn parse_change_keyring(mut input: ChangeKeyringInput, _: &Namespace) -> Result<ChangeKeyringRequest, ApiError> {
    let credentials = input.credentials.take();
    Ok(ChangeKeyringRequest { params: Arc::new((change(input)?, given(credentials)?)) })
}

impl Administration for ChangeKeyring {
    fn subject(request: &ChangeKeyringRequest) -> Option<String> {
        Some(request.params.0.subject())
    }

    async fn perform(
        request: Authorized<'_, ChangeKeyringRequest>,
        service: &Service,
        principal: &Principal,
    ) -> Result<ChangeKeyringOutput, ApiError> {
        let replica = service.replica();
        let deadline = Instant::now() + KEYRING_CHANGE_TIMEOUT;
        let published = replica.read_barrier(deadline).await.map_err(crate::pipeline::no_quorum)?;
        let sessions_revoked = matches!(request.params.0, KeyringChange::RotateBarrier { revoke_sessions: true });
        let current = published.state.keyring().cloned();
        let revision = current.as_ref().map_or(0, |keyring| keyring.revision) + 1;
        let params = request.params.clone();
        let prepared = service
            .pipeline
            .extension::<Providers>()
            .with_custody(move |custody| custody.prepare(current.as_deref(), &params.0, &params.1));
        let PreparedKeyring { sealed, terms, barrier_term, providers, shares } = prepared.await?;
        let is_full = sealed.len() + terms.len() > request.params.0.size_limit(principal);
        let (sealed, terms, barrier_term) = match published.state.keyring() {
            _ if !is_full => (sealed.into(), terms.into(), barrier_term),
            // The sessions can be revoked without a new key.
            Some(current) if sessions_revoked => (current.sealed.clone(), current.terms.clone(), barrier_term - 1),
            _ => return Err(keyring_full("Nothing was changed")),
        };
        let revokes_tokens_before = sessions_revoked.then_some(barrier_term);
        let proposal = Proposal {
            id: ProposalId::new(published.applied_index, key_service::random()),
            principal: principal.clone(),
            decided_at: published.applied_index,
            command: Command::SetKeyring(SetKeyring { revision, sealed, terms, retires: false, revokes_tokens_before }),
        };
        let receipt = propose_until_known(replica, proposal, deadline).await?;
        match receipt.outcome {
            Ok(Applied::KeyringSet { .. }) if is_full => {
                Err(keyring_full("All sessions were revoked, but a stolen copy of the current key can issue new ones"))
            }
            Ok(Applied::KeyringSet { revision }) => {
                let pending_members = wait_for_members(replica, receipt.index).await;
                let uncompacted_members = if sessions_revoked { compact_members(replica).await } else { Vec::new() };
                let shares = shares.iter().map(|share| Plaintext::copy_from(share.as_bytes())).collect();
                let progress = published.state.backup_progress().map(Arc::as_ref);
                let (need_old_providers, lack_new_providers) =
                    progress.map(|progress| with_other_providers(progress, &providers)).unwrap_or_default();
                let kept_backups = kept_backups(progress);
                Ok(ChangeKeyringOutput {
                    revision,
                    barrier_term,
                    providers,
                    shares,
                    kept_backups,
                    need_old_providers,
                    lack_new_providers,
                    pending_members,
                    sessions_revoked,
                    uncompacted_members,
                })
            }
            Ok(_) => Err(ErrorCode::InternalService.into()),
            Err(Refusal::Api(error)) => Err(error),
            Err(_) => Err(ApiError::new(ErrorCode::InvalidRequest, CONCURRENT_CHANGE)),
        }
    }
}

fn keyring_full(outcome: &str) -> ApiError {
    let message = format!(
        "The barrier key was not rotated, because the keyring is full. {outcome}. To free space, enable the \
         cluster setting keys.retire_barrier_terms. Only root's `--revoke-sessions` has a small reserve."
    );
    ApiError::new(ErrorCode::InvalidRequest, message)
}

/// Returns the retained backups that none of these providers can decrypt, and those that only some of them can.
fn with_other_providers(
    progress: &BackupProgress,
    providers: &[ProviderFacts],
) -> (Vec<RetainedBackups>, Vec<RetainedBackups>) {
    let name = |provider: &ProviderFacts| ProviderName { kind: provider.id.kind, id: provider.id.id.clone() };
    let here: Vec<String> = providers.iter().map(|provider| provider_id(&name(provider))).collect();
    let opening = |retained: &RetainedBackups| {
        here.iter().filter(|id| retained.providers.iter().any(|own| **own == ***id)).count()
    };
    progress
        .kept
        .iter()
        .filter(|retained| opening(retained) < here.len())
        .cloned()
        .partition(|retained| opening(retained) == 0)
}

#[derive(Debug)]
pub(crate) struct VerifyProvidersRequest {
    given: Arc<Vec<UnsealCredential>>,
}

use_case! {
    /// Tries to unwrap the root key with every provider available on this node.
    VerifyProviders(VerifyProvidersInput => VerifyProvidersRequest) -> VerifyProvidersOutput = parse_verify_providers;
}

fn parse_verify_providers(input: VerifyProvidersInput, _: &Namespace) -> Result<VerifyProvidersRequest, ApiError> {
    Ok(VerifyProvidersRequest { given: Arc::new(given(input.credentials)?) })
}

impl Administration for VerifyProviders {
    async fn perform(
        request: Authorized<'_, VerifyProvidersRequest>,
        service: &Service,
        _: &Principal,
    ) -> Result<VerifyProvidersOutput, ApiError> {
        let given = request.given.clone();
        let reports =
            service.pipeline.extension::<Providers>().with_custody(move |custody| custody.verify(&given)).await?;
        Ok(VerifyProvidersOutput { reports })
    }
}

no_resource!(VerifyProvidersRequest);

pub(crate) fn given(credentials: Option<Vec<CredentialInput>>) -> Result<Vec<UnsealCredential>, ApiError> {
    let credentials = credentials.unwrap_or_default();
    if credentials.len() > limits::CREDENTIALS_PER_REQUEST {
        return Err(ApiError::validation("credentials: too many were supplied"));
    }
    let credential = |input: CredentialInput| match (input.passphrase, input.share) {
        (Some(passphrase), None) => Ok(UnsealCredential::Passphrase(passphrase)),
        (None, Some(share)) => text(&share).map(UnsealCredential::Share),
        _ => Err(ApiError::validation("credentials: an entry is empty; each needs either a passphrase or a share")),
    };
    credentials.into_iter().map(credential).collect()
}

fn text(secret: &Plaintext) -> Result<Zeroizing<String>, ApiError> {
    let text = str::from_utf8(secret.expose_secret());
    text.map(|text| Zeroizing::new(text.to_owned()))
        .map_err(|_| ApiError::validation("credentials: a share must be UTF-8 text"))
}

fn change(input: ChangeKeyringInput) -> Result<KeyringChange, ApiError> {
    Ok(match (input.rotate_barrier, input.rotate_root, input.add_provider, input.remove_provider) {
        (Some(rotation), None, None, None) => {
            KeyringChange::RotateBarrier { revoke_sessions: rotation.revoke_sessions.unwrap_or_default() }
        }
        (None, Some(_), None, None) => KeyringChange::RotateRoot,
        (None, None, Some(new), None) => KeyringChange::AddProvider(new_provider(new)?),
        (None, None, None, Some(removed)) => KeyringChange::RemoveProvider(provider(removed)?),
        _ => return Err(no_change()),
    })
}

fn new_provider(input: AddProviderInput) -> Result<NewProvider, ApiError> {
    let keyfile = input.keyfile_key.map(NewProvider::KeyfileKey).or(input.keyfile.map(|_| NewProvider::Keyfile));
    Ok(match (keyfile, input.passphrase, input.shares, input.pkcs11) {
        (Some(keyfile), None, None, None) => keyfile,
        (None, Some(passphrase), None, None) => {
            let memory_mib = input.passphrase_memory_mib.filter(|memory_mib| *memory_mib != 0);
            // A number that does not fit in `u32` is out of range anyway.
            let memory_mib = memory_mib.map(|memory_mib| u32::try_from(memory_mib).unwrap_or(u32::MAX));
            NewProvider::Passphrase { passphrase, memory_mib }
        }
        (None, None, Some(NewSharesInput { shares, threshold }), None) => {
            NewProvider::Shares { shares: count(shares)?, threshold: count(threshold)? }
        }
        (None, None, None, Some(token)) => NewProvider::Pkcs11 { create_key: token.create_key.unwrap_or_default() },
        _ => return Err(no_change()),
    })
}

fn count(shares: Option<i64>) -> Result<u8, ApiError> {
    u8::try_from(shares.unwrap_or_default()).map_err(|_| ApiError::validation("shares: at most 255 are allowed"))
}

fn provider(input: ProviderInput) -> Result<ProviderId, ApiError> {
    let kind = ProviderKind::ALL.into_iter().find(|kind| input.kind.as_deref() == Some(kind.as_str()));
    let kind = kind.ok_or_else(|| ApiError::validation("provider: unknown kind"))?;
    Ok(ProviderId { kind, id: input.id.unwrap_or_default() })
}

/// Returns the error for a request that does not specify exactly one change.
fn no_change() -> ApiError {
    ApiError::validation("change: Member must not be null")
}

/// Retries a proposal until its outcome is known or the deadline passes. Reusing the ID makes this idempotent, so a
/// leader crash with the proposal in flight causes only a short delay, not an unknown outcome.
pub(crate) async fn propose_until_known(
    replica: &Replica,
    proposal: Proposal,
    deadline: Instant,
) -> Result<Receipt, ApiError> {
    let mut in_doubt = false;
    loop {
        let again = Proposal {
            id: proposal.id,
            principal: proposal.principal.clone(),
            decided_at: proposal.decided_at,
            command: proposal.command.clone(),
        };
        let error = match replica.propose(again, deadline).await {
            Ok(receipt) => return Ok(receipt),
            Err(error) => error,
        };
        in_doubt |= matches!(error, ProposeError::Unknown);
        if Instant::now() + RETRY_PAUSE >= deadline {
            return Err(if in_doubt { ErrorCode::OutcomeUnknown.into() } else { not_proposed(error) });
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::sync::mpsc;

    use super::*;

    /// Counts concurrent callers.
    #[derive(Default)]
    struct Slow {
        inside: AtomicUsize,
        peak: AtomicUsize,
    }

    impl KeyCustody for Slow {
        fn is_sealed(&self) -> bool {
            false
        }

        fn status(&self) -> SealStatus {
            SealStatus { providers: Vec::new(), barrier_term: 1, peer_unseal: false }
        }

        fn prepare(
            &self,
            _: Option<&Keyring>,
            _: &KeyringChange,
            _: &[UnsealCredential],
        ) -> Result<PreparedKeyring, String> {
            Err("no".to_owned())
        }

        fn verify(&self, _: &[UnsealCredential]) -> Result<Vec<ProviderReport>, String> {
            let inside = self.inside.fetch_add(1, Ordering::SeqCst) + 1;
            self.peak.fetch_max(inside, Ordering::SeqCst);
            std::thread::yield_now();
            self.inside.fetch_sub(1, Ordering::SeqCst);
            Ok(Vec::new())
        }

        fn verify_possession(&self, _: Option<&Keyring>, _: &PresentedCredentials) -> Result<ProviderName, String> {
            Err("no".to_owned())
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 4)]
    async fn provider_access_is_serialized() {
        let custody = Arc::new(Slow::default());
        let providers = Providers::new(custody.clone());
        let ask = |_| {
            let providers = providers.clone();
            tokio::spawn(async move { providers.with_custody(|custody| custody.verify(&[])).await })
        };
        for asked in (0..64).map(ask).collect::<Vec<_>>() {
            asked.await.unwrap().unwrap();
        }
        assert_eq!(custody.peak.load(Ordering::SeqCst), 1);
    }

    #[tokio::test]
    async fn abandoned_work_keeps_the_lock() {
        let providers = Providers::new(Arc::new(Slow::default()));
        let (started, has_started) = mpsc::channel();
        let (go_on, may_go_on) = mpsc::channel::<()>();
        let left = providers.clone();
        let left = tokio::spawn(async move {
            let work = move |_: &dyn KeyCustody| {
                started.send(()).map_err(|error| error.to_string())?;
                may_go_on.recv().map_err(|error| error.to_string())
            };
            left.with_custody(work).await
        });
        tokio::task::spawn_blocking(move || has_started.recv()).await.unwrap().unwrap();
        left.abort();
        assert!(left.await.unwrap_err().is_cancelled());
        assert!(providers.turn.try_lock().is_err(), "the abandoned request still holds the lock");
        go_on.send(()).unwrap();
        providers.with_custody(|custody| custody.verify(&[])).await.unwrap();
    }

    #[tokio::test]
    async fn custody_error_is_passed_through() {
        let providers = Providers::new(Arc::new(Slow::default()));
        let rejected =
            providers.with_custody(|custody| custody.prepare(None, &KeyringChange::RotateRoot, &[]).map(drop)).await;
        let rejected = rejected.unwrap_err();
        assert_eq!((rejected.code, &*rejected.message), (ErrorCode::InvalidRequest, "no"));
    }

    #[test]
    fn only_revocations_by_root_use_the_reserve() {
        let root = Principal::Root("123456789012".parse().unwrap());
        let limit = |revoke_sessions, principal| KeyringChange::RotateBarrier { revoke_sessions }.size_limit(principal);
        assert!(limit(true, &root) > limit(false, &root));
        assert_eq!(limit(true, &Principal::System), limit(false, &root));
        assert!(KeyringChange::AddProvider(NewProvider::Keyfile).size_limit(&root) > limit(true, &root));
    }

    fn passphrase(text: &str) -> CredentialInput {
        CredentialInput { passphrase: Some(Plaintext::copy_from(text.as_bytes())), share: None }
    }

    fn adding(provider: AddProviderInput) -> ChangeKeyringInput {
        ChangeKeyringInput { add_provider: Some(provider), ..ChangeKeyringInput::default() }
    }

    #[test]
    fn every_change_is_parsed() {
        let of_shares = NewSharesInput { shares: Some(5), threshold: Some(3) };
        let of_passphrase = |memory_mib| AddProviderInput {
            passphrase: Some(Plaintext::copy_from(b"staple")),
            passphrase_memory_mib: memory_mib,
            ..AddProviderInput::default()
        };
        let removed = ProviderInput {
            kind: Some("keyfile".to_owned()),
            id: Some("keyfile-1".to_owned()),
            ..ProviderInput::default()
        };
        let told = |change: &KeyringChange| match change {
            KeyringChange::AddProvider(NewProvider::Shares { shares, threshold }) => format!("{threshold} of {shares}"),
            KeyringChange::AddProvider(NewProvider::Passphrase { passphrase, memory_mib }) => {
                format!("{passphrase:?} at {memory_mib:?}")
            }
            KeyringChange::AddProvider(NewProvider::Pkcs11 { create_key }) => format!("token, new key: {create_key}"),
            other => other.subject(),
        };
        for (input, expected) in [
            (ChangeKeyringInput { rotate_barrier: Some(Default::default()), ..Default::default() }, "new barrier term"),
            (ChangeKeyringInput { rotate_root: Some(Default::default()), ..Default::default() }, "new root key"),
            (
                adding(AddProviderInput { keyfile: Some(Default::default()), ..Default::default() }),
                "new keyfile provider",
            ),
            (adding(AddProviderInput { shares: Some(of_shares), ..Default::default() }), "3 of 5"),
            (adding(of_passphrase(Some(0))), "Plaintext(6 bytes) at None"),
            (adding(of_passphrase(Some(64))), "Plaintext(6 bytes) at Some(64)"),
            (
                adding(AddProviderInput {
                    pkcs11: Some(api::cluster::Pkcs11Input { create_key: Some(true) }),
                    ..Default::default()
                }),
                "token, new key: true",
            ),
            (
                ChangeKeyringInput { remove_provider: Some(removed), ..Default::default() },
                "removed keyfile provider keyfile-1",
            ),
        ] {
            assert_eq!(told(&change(input).unwrap()), expected);
        }
    }

    #[test]
    fn credentials_are_parsed_verbatim() {
        let share = CredentialInput { passphrase: None, share: Some(Plaintext::copy_from(b"CKS-7")) };
        let taken = given(Some(vec![passphrase("horse"), share])).unwrap();
        let [UnsealCredential::Passphrase(passphrase), UnsealCredential::Share(share)] = &taken[..] else {
            panic!("{taken:?}")
        };
        assert_eq!((passphrase.expose_secret(), share.as_str()), (&b"horse"[..], "CKS-7"));
        assert!(given(None).unwrap().is_empty());
        let too_many = (0..=limits::CREDENTIALS_PER_REQUEST).map(|_| self::passphrase("horse")).collect();
        for rejected in [vec![CredentialInput::default()], too_many] {
            assert_eq!(given(Some(rejected)).unwrap_err().code, ErrorCode::Validation);
        }
    }

    #[test]
    fn request_needs_exactly_one_valid_change() {
        let unknown = ProviderInput { kind: Some("99".to_owned()), ..ProviderInput::default() };
        let many = NewSharesInput { shares: Some(256), threshold: Some(3) };
        for (input, text) in [
            (ChangeKeyringInput::default(), "must not be null"),
            (
                ChangeKeyringInput {
                    rotate_barrier: Some(Default::default()),
                    rotate_root: Some(Default::default()),
                    ..Default::default()
                },
                "must not be null",
            ),
            (adding(AddProviderInput::default()), "must not be null"),
            (adding(AddProviderInput { shares: Some(many), ..Default::default() }), "at most 255 are allowed"),
            (ChangeKeyringInput { remove_provider: Some(unknown), ..Default::default() }, "unknown kind"),
        ] {
            let rejected = change(input).unwrap_err();
            assert_eq!(rejected.code, ErrorCode::Validation);
            assert!(rejected.message.contains(text), "{rejected}");
        }
    }
}
