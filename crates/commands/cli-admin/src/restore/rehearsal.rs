//! Rehearses a restore: restores the backup to a temporary directory, serves it on loopback, reads one secret and
//! deletes everything.
//!
//! The node belongs to a new cluster, so it knows none of the original cluster's addresses and takes no backups.

use std::net::{IpAddr, Ipv4Addr, TcpListener};
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant, SystemTime};

use anyhow::Context;
use cli::error::Inconclusive;
use cli::interrupt::ScratchDir;
use cli::output::Output;
use client::{AttemptError, Client, ErrorCode, GetSecretValue, Why};
use consensus::trusted_authorities;
use net::pki::CertificateAuthority;
use serde_json::json;
use state::{AuthorityRole, CertificateName, KeyState, Secret, SecretUid, State};
use tokio::process::{Child, Command};
use types::StagingLabel;
use types::format::counted;

use super::client_cas::ClientCas;
use super::decrypt::RestoreInputs;
use super::first_node::{RestoredCluster, RestoredNode};
use super::former_members::probe_readiness;
use crate::restore::args::RestoreArgs;

/// How long the node may take to become ready. It must first load the whole state.
const START_TIMEOUT: Duration = Duration::from_mins(10);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The number of characters from the end of the node's log to include in an error.
const LOG_TAIL_CHARS: usize = 2_000;
const NOTHING_READ: &str = "no secret was decrypted. A rehearsal needs a secret in the first account whose key is \
                            enabled, and a root certificate binding that is not pinned to a CA";

/// Restores into a temporary directory and reports how long it took.
pub(super) async fn run(
    args: &RestoreArgs,
    states: &RestoreInputs,
    state: &State,
    output: Output,
) -> anyhow::Result<()> {
    let started = Instant::now();
    let audit = states.audit.check()?;
    let directory = ScratchDir::new("conclave-rehearsal-")?;
    let authority = CertificateAuthority::create("conclave rehearsal", SystemTime::now())?;
    let clients = ClientCas { trusted: authority.to_pem().0.to_owned(), authority: None, of_nodes: None };
    let restored_cluster = RestoredCluster::as_new_cluster(states, state, clients, state::SigningKeys::Keep)?;
    let own = loopback_args(args, directory.path())?;
    let created = restored_cluster.write(&own)?;
    let restored = started.elapsed();

    let log = directory.path().join("log");
    let mut node = start(&created, &directory, &log)?;
    let read = read_one(&restored_cluster.state, &authority, &own, &mut node).await;
    // The node is disposable, so it needs no graceful shutdown.
    let _killed = node.kill().await;
    let name = read.with_context(|| failure_with_log_tail(&log))?;
    let all = started.elapsed();
    drop(directory);

    let secrets = restored_cluster.state.secret_count();
    let seconds = all.as_secs_f64();
    let json = json!({
        "secrets": secrets,
        "read": name.is_some(),
        "restored_in_seconds": restored.as_secs_f64(),
        "seconds": seconds,
        "audit": audit.json(),
    });
    let is_untested = secrets > 0 && name.is_none();
    let printed = output.print(&json, |out| {
        let (verdict, read) = match (secrets, &name) {
            (0, _) => ("complete", "because the backup has none"),
            (_, Some(_)) => ("complete", "and one was read"),
            (_, None) => ("inconclusive", "and none could be read"),
        };
        let secrets = counted(secrets, "secret");
        writeln!(
            out,
            "rehearsal {verdict}: restored {secrets}, {read}. It took {seconds:.0} s; all temporary files were removed"
        )
    });
    if is_untested { Err(anyhow::Error::new(Inconclusive).context(NOTHING_READ)) } else { printed }
}

/// Returns the arguments for a node that listens only on loopback.
fn loopback_args(args: &RestoreArgs, directory: &Path) -> anyhow::Result<RestoreArgs> {
    // Both listeners stay open, or the kernel could assign the same port twice.
    let client = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let peer = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let mut own = args.clone();
    own.hosts = vec![Ipv4Addr::LOCALHOST.to_string()];
    own.bind = IpAddr::V4(Ipv4Addr::LOCALHOST);
    own.client_port = client.local_addr()?.port();
    own.peer_port = peer.local_addr()?.port();
    own.dir = directory.join("node");
    own.data_dir = directory.join("data");
    Ok(own)
}

fn start(created: &RestoredNode, directory: &ScratchDir, log: &Path) -> anyhow::Result<Child> {
    let log = std::fs::File::create(log)?;
    let mut server = Command::new(platform::process::executable());
    // Clear the environment, which could override the configuration.
    server.args(["server", "--config"]).arg(&created.config).env_clear().kill_on_drop(true);
    server.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
    directory.spawn(&mut server).context("cannot start the node")
}

/// Reads one secret through the node as root. Returns `None` if there is no readable secret.
async fn read_one(
    state: &State,
    authority: &CertificateAuthority,
    own: &RestoreArgs,
    node: &mut Child,
) -> anyhow::Result<Option<String>> {
    let address = format!("{}:{}", Ipv4Addr::LOCALHOST, own.client_port);
    let trusted = authority.to_pem().0.to_owned() + &trusted_authorities(state, AuthorityRole::Server);
    // Check that the node starts even if there is no secret to read.
    wait_until_ready(&address, &trusted, node).await?;
    let Some(secret) = readable(state) else { return Ok(None) };
    let mut root = state.root_bindings(secret.namespace.account).filter(|binding| binding.pinned_ca.is_none());
    let uri = root.find_map(|binding| match &binding.name {
        CertificateName::Uri(uri) => Some(uri.clone()),
        _ => None,
    });
    let Some(uri) = uri else { return Ok(None) };
    let issued = authority.issue_client(&uri, "conclave root", SystemTime::now())?;
    let client = Client::builder()
        .endpoints([address])
        .ca_pem(trusted)
        .identity_pem(&issued.certificate, issued.key.expose_secret())
        .region(secret.namespace.region.as_str())
        .connect()?;
    let started = Instant::now();
    loop {
        match client.get_secret_value(GetSecretValue::new(secret.arn.as_str())).await {
            Ok(_) => return Ok(Some(secret.name.as_str().to_owned())),
            Err(error) if !is_transient(&error) || started.elapsed() > START_TIMEOUT => return Err(error.into()),
            Err(_) => {}
        }
        anyhow::ensure!(node.try_wait()?.is_none(), "the node has exited");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns whether a read that failed with `error` may succeed later.
fn is_transient(error: &client::Error) -> bool {
    match error {
        client::Error::Unavailable(AttemptError { why: Why::Certificate(_), .. }) => false,
        client::Error::Unavailable(_) | client::Error::DeadlineExceeded(_) => true,
        _ => error.code() == Some(ErrorCode::Throttling),
    }
}

async fn wait_until_ready(address: &str, trusted: &str, node: &mut Child) -> anyhow::Result<()> {
    let started = Instant::now();
    while probe_readiness(address, trusted).await != Some(true) {
        anyhow::ensure!(node.try_wait()?.is_none(), "the node has exited");
        anyhow::ensure!(started.elapsed() <= START_TIMEOUT, "the node did not become ready");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// Finds a secret in the first account whose current version is encrypted under an enabled key.
fn readable(state: &State) -> Option<&Secret> {
    let account = state.cluster()?.account;
    let is_readable = |secret: &&Secret| {
        let current = secret.version_with_label(&StagingLabel::Current).and_then(|id| secret.version(id));
        let wrap = current.and_then(|entry| state.used_wrap(secret, &entry.version));
        let key = wrap.and_then(|wrap| state.encryption_key(&wrap.by.key));
        !secret.is_scheduled_for_deletion() && key.is_some_and(|key| key.state == KeyState::Enabled)
    };
    let of_account = state.secrets_from(SecretUid(0)).map(AsRef::as_ref);
    of_account.filter(|secret: &&Secret| secret.namespace.account == account).find(is_readable)
}

/// Returns the error context for a failed rehearsal, which includes the end of the node's log.
fn failure_with_log_tail(log: &Path) -> String {
    let text = std::fs::read_to_string(log).unwrap_or_default();
    let start = text.char_indices().rev().nth(LOG_TAIL_CHARS).map_or(0, |(at, _)| at);
    format!("the restored node is not serving. Its log ends with:\n{}", text.get(start..).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use client::{Error, Refusal};

    use super::*;

    #[test]
    fn permanent_errors_are_not_retried() {
        let refused = |code: ErrorCode| {
            let reason = code.aws_name().to_owned();
            Error::Refused(Refusal { code: Some(code), reason, message: String::new(), request_id: None })
        };
        let attempt = |why| AttemptError { endpoint: "127.0.0.1:7400".to_owned(), why };
        assert!(!is_transient(&refused(ErrorCode::AccessDenied)));
        assert!(!is_transient(&refused(ErrorCode::ResourceNotFound)));
        assert!(!is_transient(&Error::Unavailable(attempt(Why::Certificate("expired".to_owned())))));
        assert!(is_transient(&refused(ErrorCode::Throttling)));
        assert!(is_transient(&Error::Unavailable(attempt(Why::Connection("reset".to_owned())))));
        assert!(is_transient(&Error::DeadlineExceeded(attempt(Why::NoAnswer))));
    }
}
