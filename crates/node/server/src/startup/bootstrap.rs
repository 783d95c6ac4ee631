//! Bootstraps a single-member cluster when the first node starts for the first time.
//!
//! `operator init` works offline, because node certificates contain the cluster ID. It encrypts the first proposal,
//! with the cluster's ID, CAs and keyring, into a file that only the first node receives. The file is deleted once the
//! proposal is applied, so a node that loses its disk cannot bootstrap a second cluster. A crash before that is
//! harmless: Raft is initialized only once, and the proposal has a fixed ID, so it is applied only once.
//!
//! The cluster starts at the newest cluster version that this node supports.
//!
//! A second file holds the CAs that nodes use to renew their certificates.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::Context;
use consensus::{Member, Proposal, ProposeError, Replica};
use key_service::{Barrier, SealedKind};
use state::{AuthorityRole, Command, Refusal};
use storage::codec::decode_proposal;
use types::bootstrap::{AUTHORITIES_FILE, AUTHORITIES_NAME};

/// The timeout for one proposal. Attempts are repeated until there is a quorum.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
/// The delay between attempts, which can fail immediately.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Bootstraps the cluster if the bootstrap file exists, and installs its initial CAs.
pub(crate) async fn run(
    replica: &Replica,
    barrier: &Barrier,
    file: Option<&Path>,
    member: Member,
) -> anyhow::Result<()> {
    let Some(file) = file else { return Ok(()) };
    if file.exists() {
        start(replica, barrier, file, member).await?;
    }
    let authorities = authorities_path(file);
    if authorities.exists()
        && let Err(error) = install_authorities(replica, barrier, &authorities).await
    {
        let error = format!("{error:#}");
        tracing::error!(
            error,
            "nodes cannot renew their certificates until you run `conclave cluster authority import`"
        );
    }
    Ok(())
}

/// Returns the path of the CA file that accompanies a bootstrap file.
fn authorities_path(file: &Path) -> PathBuf {
    file.with_file_name(AUTHORITIES_FILE)
}

async fn start(replica: &Replica, barrier: &Barrier, file: &Path, member: Member) -> anyhow::Result<()> {
    let mut proposal = open(barrier, b"", file)?;
    if let Command::Bootstrap(first) = &mut proposal.command {
        first.level = replica.known_levels().newest;
    }
    replica.initialize(member).await?;
    while !propose(replica, &proposal).await? {
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
    files::remove(file)?;
    tracing::info!("cluster bootstrapped");
    Ok(())
}

async fn install_authorities(replica: &Replica, barrier: &Barrier, file: &Path) -> anyhow::Result<()> {
    let command = open(barrier, AUTHORITIES_NAME, file)?.command;
    loop {
        let state = replica.local_state().state.clone();
        if state.authority(AuthorityRole::Node).is_some() {
            break;
        }
        if state.cluster().is_some() {
            // The next iteration checks the state for the outcome.
            let _seen_there = replica.propose_as_system(command.clone(), ATTEMPT_TIMEOUT).await;
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
    files::remove(file)?;
    tracing::info!("installed the CAs for automatic certificate renewal");
    Ok(())
}

/// Checks that the bootstrap files, if present, can be read and decrypted.
pub(crate) fn check(barrier: &Barrier, file: Option<&Path>) -> anyhow::Result<()> {
    let Some(file) = file else { return Ok(()) };
    let authorities = authorities_path(file);
    for (name, file) in [(&b""[..], file), (AUTHORITIES_NAME, authorities.as_path())] {
        if file.exists() {
            open(barrier, name, file)?;
        }
    }
    Ok(())
}

/// Decrypts a proposal file that was encrypted under `name`.
fn open(barrier: &Barrier, name: &[u8], file: &Path) -> anyhow::Result<Proposal> {
    let open = || anyhow::Ok(decode_proposal(&barrier.open(SealedKind::Bootstrap, name, &std::fs::read(file)?)?)?);
    open().with_context(|| format!("bootstrap file {}", file.display()))
}

/// Submits the proposal once. Returns `false` if it must be retried.
async fn propose(replica: &Replica, proposal: &Proposal) -> anyhow::Result<bool> {
    match replica.propose(proposal.clone(), Instant::now() + ATTEMPT_TIMEOUT).await {
        Ok(receipt) => match receipt.outcome {
            Ok(_) => Ok(true),
            // The proposal was applied before this node restarted, and its result is no longer cached.
            Err(_) if replica.local_state().state.cluster().is_some() => Ok(true),
            Err(Refusal::Api(error)) => Err(error.into()),
            Err(rejection) => Err(anyhow::anyhow!("the bootstrap proposal was rejected: {rejection:?}")),
        },
        Err(ProposeError::Unavailable | ProposeError::Unknown) => {
            tracing::warn!("no leader yet; retrying the bootstrap");
            Ok(false)
        }
    }
}
