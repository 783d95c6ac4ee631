//! Merges audit records that `--rejoin` set aside and that are missing from the cluster.
//!
//! After a restore, a surviving disk holds the only copy of everything that was recorded after the last backup. This
//! node adds those records to its trail, and the other members copy them from there.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context;
use audit::{FormerTrail, NodeTrail, Trail};
use files::Access;
use types::{AccountId, NodeId};

use super::AUDIT_DIR;
use crate::config::Keys;
use crate::seal::providers::unseal_unattended;

const ASIDE_PREFIX: &str = "aside-";
/// Created next to a former trail once its unfinished requests are recorded, so that a restart does not repeat them.
const ADOPTED_MARKER: &str = "audit-merged";
/// The former node's keyring, next to its trail.
const KEYRING: &str = "keyring";

/// Merges all former trails in the data directory, and logs whether each may be deleted. Must not run concurrently with
/// copying from peers.
pub(super) async fn merge_all(trail: &Arc<NodeTrail>, members: &BTreeSet<NodeId>, keys: &Keys, account: AccountId) {
    let Some(data_dir) = trail.dir().parent() else { return };
    let dirs = match former_trails(data_dir) {
        Ok(dirs) => dirs,
        Err(error) => return tracing::error!(%error, "cannot search the data directory for former audit trails"),
    };
    for dir in dirs {
        match merge(&dir, trail, members, keys, account).await {
            Ok(()) => tracing::info!(dir = %dir.display(), "merged a former audit trail; it can now be deleted"),
            // Its keys may have been retired since.
            Err(_) if dir.with_file_name(ADOPTED_MARKER).exists() => {}
            Err(error) => report_failure(dir, format!("{error:#}"), trail, account).await,
        }
    }
}

async fn report_failure(dir: PathBuf, reason: String, trail: &NodeTrail, account: AccountId) {
    if let Some(node) = FormerTrail::owner(&dir)
        && let Err(error) = trail.declare_failed_merge(node, account).await
    {
        tracing::warn!(%error, "cannot record a gap in the audit trail");
    }
    tracing::error!(
        dir = %dir.display(),
        error = reason,
        "cannot merge a former audit trail. Keep it: it may be the only copy of some records"
    );
    trail.report_failed_merge(dir, reason);
}

fn former_trails(data_dir: &Path) -> io::Result<BTreeSet<PathBuf>> {
    let mut dirs = BTreeSet::new();
    for entry in fs::read_dir(data_dir)? {
        let entry = entry?;
        let dir = entry.path().join(AUDIT_DIR);
        if entry.file_name().to_string_lossy().starts_with(ASIDE_PREFIX) && dir.try_exists()? {
            dirs.insert(dir);
        }
    }
    Ok(dirs)
}

async fn merge(
    dir: &Path,
    trail: &Arc<NodeTrail>,
    members: &BTreeSet<NodeId>,
    keys: &Keys,
    account: AccountId,
) -> anyhow::Result<()> {
    let marker = dir.with_file_name(ADOPTED_MARKER);
    let former = Arc::new(open(dir.to_owned(), trail.clone(), keys.clone()).await?);
    let known = trail.last_sequences();
    import_records(&former, trail, members).await?;
    // The old cluster may have gained members that this one never knew.
    for node in trail.last_sequences().into_keys().filter(|node| !known.contains_key(node) && !members.contains(node)) {
        trail.report_departure(node);
    }
    if !marker.try_exists()? {
        trail.adopt_unfinished(&former)?.durable().await?;
        tasks::blocking(move || files::create(&marker, Access::Private, b"")).await??;
    }
    if let Some(last) = former.end() {
        trail.declare_end(former.node(), last, account).await?;
    }
    Ok(())
}

/// Falls back to the former node's own keyring, because its history may have had barrier keys that this one lacks.
async fn open(dir: PathBuf, trail: Arc<NodeTrail>, keys: Keys) -> anyhow::Result<FormerTrail> {
    let keyring = dir.with_file_name(KEYRING);
    let opening = tasks::blocking(move || match trail.open_former(&dir, None) {
        Err(error) if keyring.exists() => {
            let barrier = unseal_unattended(&keyring, &keys).context(error.to_string())?;
            Ok(trail.open_former(&dir, Some(barrier))?)
        }
        opened => Ok(opened?),
    });
    opening.await?
}

async fn import_records(
    former: &Arc<FormerTrail>,
    trail: &Arc<NodeTrail>,
    members: &BTreeSet<NodeId>,
) -> anyhow::Result<()> {
    // Running members provide their own records.
    let running = members.iter().filter(|member| **member != former.node()).copied();
    let running: Vec<(NodeId, u64)> = running.map(|member| (member, u64::MAX)).collect();
    loop {
        let mut known = trail.last_sequences();
        known.extend(running.iter().copied());
        let former = former.clone();
        let trail = trail.clone();
        let take = move || -> anyhow::Result<_> {
            let parcels = former.parcels_after(&known, trail.accepts_packed())?;
            Ok(if parcels.is_empty() { None } else { Some(trail.import_parcels(&parcels)?) })
        };
        let Some(ticket) = tasks::blocking(take).await?? else { return Ok(()) };
        ticket.durable().await?;
    }
}
