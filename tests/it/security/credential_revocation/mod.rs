//! Every kind of credential, revoked in every applicable way, is rejected on all nodes, even after a downgrade or a
//! restore.
//!
//! The cases are generated from the credential model in `state`, and the expected results come from the manual.
//! `subject` matches exhaustively on credential kinds and revocations, so adding a new variant breaks the build
//! until the test can exercise it.
//!
//! Most of the time goes to password hashes and Raft rounds. Cases therefore share their identities where they can, and
//! run concurrently so that their requests share rounds.

mod manual;
mod node;
mod outdated;
mod provider;
mod subject;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use net::pki::{CertificateAuthority, PrivateKeyPem};
use state::{CredentialKind, Revocation};
use tempfile::TempDir;
use testkit::{Cluster, WAIT_TIMEOUT, free_port, until};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use self::node::{Credential, Node};
use self::provider::Provider;
use self::subject::Subject;
use crate::operations::restore::backup;
use crate::support::restored_node::Restored;

/// The test fails authentication thousands of times from one address.
const NO_THROTTLING: [(&str, &str); 2] =
    [("CONCLAVE_LIMITS_FAILURES_PER_SECOND", "100000"), ("CONCLAVE_LIMITS_FAILURE_BURST", "100000")];
/// Each subject may be waiting for a password hash, and all of those must finish within the request deadline.
const CONCURRENT_SUBJECTS: usize = 6;
const CONCURRENT_CHECKS: usize = 24;

/// Cases that share one subject, to which the revocation is applied once.
struct Group {
    revocation: Option<Revocation>,
    chains: Vec<Vec<CredentialKind>>,
    /// Whether the chains start with a credential of a tenant's root user.
    is_root: bool,
}

/// A credential, and the revocation that was applied to its subject. Control cases have none.
struct Case {
    revocation: Option<Revocation>,
    chain: Vec<CredentialKind>,
    credential: Credential,
    is_root: bool,
}

impl Case {
    fn is_revoked(&self) -> bool {
        self.revocation.is_some_and(|revocation| manual::revokes(revocation, &self.chain, self.is_root).unwrap())
    }

    async fn check(&self, nodes: &[Node], expected: bool, phase: &str) {
        let Self { revocation, chain, credential, is_root } = self;
        for node in nodes {
            let is_accepted = node.accepts(credential).await;
            assert_eq!(
                is_accepted, expected,
                "{phase}: {chain:?} (root: {is_root}) after {revocation:?} on {}",
                node.address
            );
        }
    }
}

/// Returns derivation chains that end in `kind`. Together they cover every credential that `kind` can be derived from.
fn chains(kind: CredentialKind) -> Vec<Vec<CredentialKind>> {
    if kind.is_stored() {
        return vec![vec![kind]];
    }
    let mut found = Vec::new();
    for source in kind.sources().iter().filter(|source| **source != kind) {
        let mut of_source = chains(*source);
        // A session that starts with an MFA code needs no step-up.
        of_source.retain(|chain| kind != CredentialKind::SteppedUpSession || chain[0] != CredentialKind::MfaDevice);
        let shortest = of_source.iter().map(Vec::len).min().unwrap();
        found.extend(of_source.into_iter().filter(|chain| chain.len() == shortest).map(|c| [c, vec![kind]].concat()));
    }
    if kind.sources().contains(&kind) {
        // The second session is that of another role.
        let is_chained = |(at, chain): &(usize, &Vec<_>)| *at == 0 || chain.len() == 2;
        let chained =
            found.iter().enumerate().filter(is_chained).map(|(_, chain)| [chain.clone(), vec![kind]].concat());
        found.extend(chained.collect::<Vec<_>>());
    }
    found
}

/// Returns the test matrix: each chain once without a revocation, and once with each revocation that the manual lists for
/// one of its credentials. The flag marks root's chains.
fn matrix() -> Vec<(Option<Revocation>, Vec<CredentialKind>, bool)> {
    use CredentialKind::{AccessKey, Certificate, ConsoleLink, ConsoleSession, UserSession};
    let mut matrix = Vec::new();
    for chain in CredentialKind::ALL.iter().flat_map(|kind| chains(*kind)) {
        // Root has no password or MFA device, and cannot assume roles.
        let suits_root = matches!(chain[0], AccessKey | Certificate)
            && matches!(chain[1..], [] | [UserSession | ConsoleLink | ConsoleSession] | [ConsoleLink, ConsoleSession]);
        for is_root in [false].into_iter().chain(suits_root.then_some(true)) {
            let applies = |revocation: &&Revocation| manual::revokes(**revocation, &chain, is_root).is_some();
            let revocations = Revocation::ALL.iter().filter(applies).copied().map(Some).chain([None]);
            matrix.extend(revocations.map(|revocation| (revocation, chain.clone(), is_root)));
        }
    }
    matrix
}

#[test]
fn manual_and_matrix_cover_each_other() {
    let matrix = matrix();
    for revocation in Revocation::ALL {
        assert!(manual::ROWS.iter().any(|row| row.revocation == *revocation), "the manual omits {revocation:?}");
    }
    for row in manual::ROWS.iter() {
        assert!(matrix.iter().any(|(_, chain, is_root)| row.revokes(chain, *is_root).is_some()), "no case for {row:?}");
    }
    for (_, chain, is_root) in &matrix {
        let mut specific = Revocation::ALL.iter().filter(|revocation| **revocation != Revocation::CloseAccount);
        assert!(specific.any(|it| manual::revokes(*it, chain, *is_root) == Some(true)), "nothing revokes {chain:?}");
    }
}

/// Returns the prefix that chains must have in common to share a subject. A device has only one valid code, so the prefix
/// extends to the step that enters it.
fn shared_prefix(revocation: Option<Revocation>, chain: &[CredentialKind]) -> &[CredentialKind] {
    // Signing out also revokes derived sessions, which would hide a failure to revoke them individually.
    if revocation == Some(Revocation::SignOut) {
        return chain;
    }
    let enters_code = |at: &usize| {
        matches!(chain[*at], CredentialKind::UserSession | CredentialKind::SteppedUpSession)
            || chain[at - 1] == CredentialKind::MfaDevice
    };
    &chain[..=(1..chain.len()).find(enters_code).unwrap_or(0)]
}

/// Returns one half of the matrix: the cases that involve single sign-on, or the others.
fn groups(with_sso: bool) -> Vec<Group> {
    let mut groups: Vec<Group> = Vec::new();
    for (revocation, chain, is_root) in matrix() {
        // Tenants cannot reach a provider on loopback or create join tokens.
        let needs_first_account = chain[0] == CredentialKind::SsoIdentity || chain.contains(&CredentialKind::JoinToken);
        if involves_sso(revocation, &chain) != with_sso
            || needs_first_account && revocation == Some(Revocation::CloseAccount)
        {
            continue;
        }
        let prefix = shared_prefix(revocation, &chain);
        let fits = |group: &&mut Group| {
            group.revocation == revocation
                && group.is_root == is_root
                && shared_prefix(revocation, &group.chains[0]) == prefix
        };
        match groups.iter_mut().find(fits) {
            Some(group) => group.chains.push(chain),
            None => groups.push(Group { revocation, chains: vec![chain], is_root }),
        }
    }
    groups
}

/// Checks the cases for which `expected` returns a verdict. Valid single-use credentials are already used up.
async fn check_all(cases: &[Case], nodes: &[Node], phase: &str, expected: impl Fn(&Case) -> Option<bool>) {
    let check = async |case: &Case| {
        if let Some(expected) = expected(case).filter(|valid| !(*valid && case.credential.is_single_use())) {
            case.check(nodes, expected, phase).await;
        }
    };
    stream::iter(cases).for_each_concurrent(CONCURRENT_CHECKS, check).await;
}

fn run(cluster: &Cluster, line: &str) -> String {
    cluster.conclave(line.split(' ')).run().unwrap().success().unwrap()
}

fn involves_sso(revocation: Option<Revocation>, chain: &[CredentialKind]) -> bool {
    chain[0] == CredentialKind::SsoIdentity || revocation == Some(Revocation::RevokeSubjectSessions)
}

/// Issues a group's credentials, applies its revocation, and checks each case on all nodes.
async fn run_group(nodes: &[Node], Group { revocation, mut chains, is_root }: Group, subject: &Subject) -> Vec<Case> {
    // A join token cannot sign out, so its creator does.
    if let (Some(Revocation::SignOut), [creator @ .., CredentialKind::JoinToken]) = (revocation, &chains[0][..]) {
        chains.insert(0, creator.to_vec());
    }
    let credentials = subject.issue(&nodes[1], &chains).await;
    if let Some(revocation) = revocation {
        subject.revoke(&nodes[2], revocation, &credentials[0]).await;
    }
    let cases: Vec<_> = chains
        .into_iter()
        .zip(credentials)
        .map(|(chain, credential)| Case { revocation, chain, credential, is_root })
        .collect();
    let check = async |case: &Case| {
        let is_valid = !case.is_revoked();
        let nodes = if is_valid && case.credential.is_single_use() { &nodes[..1] } else { nodes };
        case.check(nodes, is_valid, "running").await;
    };
    join_all(cases.iter().map(check)).await;
    cases
}

/// Runs one half of the matrix. Takes one backup before the credentials are issued and one after they are revoked, and
/// returns the path of the first.
async fn issue_and_revoke(cluster: &Cluster, nodes: &[Node], backups: &Path, with_sso: bool) -> (Vec<Case>, PathBuf) {
    let provider = Provider::start().await;
    let groups = groups(with_sso);
    let subjects = groups
        .iter()
        .enumerate()
        .map(|(number, group)| Subject::create(cluster, &nodes[0], provider.clone(), number, group));
    let subjects: Vec<_> = stream::iter(subjects).buffered(CONCURRENT_SUBJECTS).collect().await;
    let first = backup(cluster, backups);

    let runs = groups.into_iter().zip(&subjects).map(|(group, subject)| run_group(nodes, group, subject));
    let cases = stream::iter(runs).buffer_unordered(CONCURRENT_SUBJECTS).concat().await;
    backup(cluster, backups);
    (cases, first)
}

/// Restores the first backup, with and without the newer one.
async fn check_restores(mut cluster: Cluster, cases: &[Case], first: &Path) {
    let only_first = TempDir::with_prefix("conclave-backups-").unwrap();
    let first_alone = only_first.path().join(first.file_name().unwrap());
    fs::copy(first, &first_alone).unwrap();
    cluster.terminate().unwrap();

    // The newer backup contains the revocations. Without it, only `--revoke-credentials` keeps the credentials revoked.
    for (file, options) in [(first, &[][..]), (first_alone.as_path(), &["--revoke-credentials"][..])] {
        let mut restored = Restored::new(&cluster);
        let restore = restored.restore(file, &restored.keyfile()).args(["--bind", "127.0.0.1"]).args(options);
        let output = restore.run().unwrap().success().unwrap();
        assert!(["[oidc]", "[rotation]", "[audit]", "[notify]"].iter().all(|name| output.contains(name)), "{output}");
        let console = format!("127.0.0.1:{}", free_port().unwrap());
        let with_console = [("CONCLAVE_CONSOLE_LISTEN", &*console), ("CONCLAVE_CONSOLE_PLAIN_HTTP", "true")];
        // This waits until the operator's root certificate is accepted.
        restored.start_with(&[with_console, NO_THROTTLING].concat());
        let node = [Node::new(&cluster, restored.address(), console, restored.peer_address())];
        let is_valid = |case: &Case| options.is_empty() && case.chain.len() == 1 && !case.is_revoked();
        check_all(cases, &node, &format!("after restore {options:?}"), |case| Some(is_valid(case))).await;
    }
}

#[ignore = "cluster, very-slow"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn revoked_credentials_stay_rejected_everywhere() {
    let cluster = Cluster::start_with(3, &NO_THROTTLING).unwrap();
    let nodes = Node::all(&cluster);
    let backups = TempDir::with_prefix("conclave-backups-").unwrap();
    let (cases, first) = issue_and_revoke(&cluster, &nodes, backups.path(), false).await;

    run(&cluster, "cluster upgrade revert");
    check_all(&cases, &nodes, "after a downgrade", |case| Some(!case.is_revoked())).await;
    check_restores(cluster, &cases, &first).await;
}

#[ignore = "cluster, very-slow"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn revoked_sso_credentials_stay_rejected_everywhere() {
    let cluster = Cluster::start_with(3, &NO_THROTTLING).unwrap();
    let nodes = Node::all(&cluster);
    let backups = TempDir::with_prefix("conclave-backups-").unwrap();
    let (cases, first) = issue_and_revoke(&cluster, &nodes, backups.path(), true).await;

    run(&cluster, "cluster upgrade revert");
    check_all(&cases, &nodes, "after a downgrade", |case| Some(!case.is_revoked())).await;
    check_restores(cluster, &cases, &first).await;
}

/// Returns whether a client that trusts `bundle` accepts a server with a new certificate from `authority`.
async fn trusts(bundle: &str, authority: &CertificateAuthority) -> bool {
    let issued = authority.issue_server(&["127.0.0.1".to_owned(), "localhost".to_owned()], SystemTime::now()).unwrap();
    let chain = CertificateDer::pem_slice_iter(issued.certificate.as_bytes()).map(Result::unwrap).collect();
    let key = PrivateKeyDer::from_pem_slice(issued.key.expose_secret().as_bytes()).unwrap();
    let client = net::tls::client_config(bundle, None).unwrap();
    let server = ServerConfig::builder_with_provider(client.crypto_provider().clone());
    let server = server.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let acceptor = TlsAcceptor::from(server.with_single_cert(chain, key).map(std::sync::Arc::new).unwrap());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    let accepted = acceptor.accept(listener.accept().await.unwrap().0);
    tokio::join!(TlsConnector::from(client).connect("localhost".try_into().unwrap(), stream), accepted).0.is_ok()
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dropped_server_ca_is_not_trusted() {
    // Nodes check their certificates more often when the lifetime is short.
    let mut cluster = Cluster::start_with(1, &[("CONCLAVE_TLS_CERTIFICATE_LIFETIME_S", "60")]).unwrap();
    let operator = cluster.dir().join("operator");
    let read = |name: &str| fs::read_to_string(operator.join(name)).unwrap();
    // The first CA is cross-signed by the client CA, and so is the second. The third is trusted directly.
    for _ in 0..2 {
        let old = CertificateAuthority::from_pem(&read("server-ca.pem"), PrivateKeyPem::new(read("server-ca.key")));
        let old = old.unwrap();
        run(&cluster, "cluster authority rotate server");
        assert!(trusts(&read("client-ca.pem"), &old).await);
        let output = until("the node to use the new CA", WAIT_TIMEOUT, || {
            Ok(cluster.conclave(["cluster", "authority", "rotate", "server", "--drop"]).run()?.success().ok())
        });
        assert!(output.unwrap().contains("distribute"));
        assert!(!trusts(&read("client-ca.pem"), &old).await);
        run(&cluster, "secret list");
    }
    for file in ["operator/ca.pem", "nodes/1/tls/ca.pem", "nodes/1/tls/client-ca.pem"] {
        let list = cluster.conclave(["secret", "list", "--ca"]).args([cluster.dir().join(file)]);
        until(&format!("{file} to be current"), WAIT_TIMEOUT, || Ok(list.run()?.success().ok())).unwrap();
    }

    // A restored node serves clients that have the new CA file, and uses that file as its client CA to accept their
    // certificates.
    let directory = TempDir::with_prefix("conclave-backups-").unwrap();
    let file = backup(&cluster, directory.path());
    cluster.terminate().unwrap();
    let mut restored = Restored::new(&cluster);
    let restore = restored.restore(&file, &restored.keyfile()).args(["--bind", "127.0.0.1", "--client-ca"]);
    restore.args([operator.join("client-ca.pem")]).run().unwrap().success().unwrap();
    restored.start();
}
