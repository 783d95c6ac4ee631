//! The first start of the first node: it makes the cluster, of which it is the only member.
//!
//! `operator init` works offline, because a node's certificate names the cluster. So the first proposal, with the
//! cluster's id, authorities and keyring, lies sealed in a file that only the first node gets. The file is removed once
//! the proposal is applied: a node that lost its disk cannot start a second cluster. A crash before that is harmless.
//! Raft is initialized once, and the proposal carries the same id each time, so it is applied once.
//!
//! The cluster begins with the newest level that this node knows. The file names the first one, as the files of
//! releases before levels do.
//!
//! A second file has the authorities by which the nodes renew their certificates. They need the second level, so they
//! may have to wait for it.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::Context;
use consensus::{Member, Proposal, ProposeError, Replica};
use key_service::{Barrier, SealedKind};
use state::{AuthorityRole, Command, Refusal};
use storage::codec::decode_proposal;
use types::bootstrap::{AUTHORITIES_FILE, AUTHORITIES_NAME};

/// Time for one attempt; without a quorum they go on.
const ATTEMPT: Duration = Duration::from_secs(10);
/// Pause after an attempt that failed, which may be at once.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Starts the cluster if the file is there, and gives it its first authorities.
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
    let authorities = beside(file);
    if authorities.exists()
        && let Err(error) = give_authorities(replica, barrier, &authorities).await
    {
        let error = format!("{error:#}");
        tracing::error!(error, "nodes do not renew certificates until `conclave cluster authority import` is given");
    }
    Ok(())
}

/// The file with the authorities.
fn beside(file: &Path) -> PathBuf {
    file.with_file_name(AUTHORITIES_FILE)
}

async fn start(replica: &Replica, barrier: &Barrier, file: &Path, member: Member) -> anyhow::Result<()> {
    let mut proposal = open(barrier, b"", file)?;
    if let Command::Bootstrap(first) = &mut proposal.command {
        first.level = replica.known_levels().newest;
    }
    replica.initialize(member).await?;
    while !propose(replica, &proposal).await? {
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    files::remove(file)?;
    tracing::info!("the cluster has been started");
    Ok(())
}

async fn give_authorities(replica: &Replica, barrier: &Barrier, file: &Path) -> anyhow::Result<()> {
    let command = open(barrier, AUTHORITIES_NAME, file)?.command;
    loop {
        let state = replica.local_state().state.clone();
        if state.authority(AuthorityRole::Node).is_some() {
            break;
        }
        if state.cluster().is_some() && state.must_allow(&command).is_ok() {
            // The next look at the state tells what came of it.
            let _seen_there = replica.propose_own(command.clone(), ATTEMPT).await;
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    files::remove(file)?;
    tracing::info!("the cluster has the authorities by which its nodes renew their certificates");
    Ok(())
}

/// Looks whether a first node could start the cluster with its files, where it has them.
///
/// # Errors
/// When a file cannot be read or opened.
pub(crate) fn check(barrier: &Barrier, file: Option<&Path>) -> anyhow::Result<()> {
    let Some(file) = file else { return Ok(()) };
    let authorities = beside(file);
    for (name, file) in [(&b""[..], file), (AUTHORITIES_NAME, authorities.as_path())] {
        if file.exists() {
            open(barrier, name, file)?;
        }
    }
    Ok(())
}

/// Opens a file with a proposal, which is sealed under a name.
fn open(barrier: &Barrier, name: &[u8], file: &Path) -> anyhow::Result<Proposal> {
    let open = || anyhow::Ok(decode_proposal(&barrier.open(SealedKind::Bootstrap, name, &std::fs::read(file)?)?)?);
    open().with_context(|| format!("bootstrap file {}", file.display()))
}

/// Proposes once; false when the proposal has to be made again.
async fn propose(replica: &Replica, proposal: &Proposal) -> anyhow::Result<bool> {
    match replica.propose(proposal.clone(), Instant::now() + ATTEMPT).await {
        Ok(receipt) => match receipt.outcome {
            Ok(_) => Ok(true),
            // The proposal was applied before a restart of this node, and its result has been forgotten since.
            Err(_) if replica.local_state().state.cluster().is_some() => Ok(true),
            Err(Refusal::Api(error)) => Err(error.into()),
            Err(refusal) => Err(anyhow::anyhow!("the bootstrap was refused: {refusal:?}")),
        },
        Err(ProposeError::Unavailable | ProposeError::Unknown) => {
            tracing::warn!("no leader yet; the bootstrap is tried again");
            Ok(false)
        }
    }
}
