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

/// Merges all former trails in the data directory, and returns those that may now be deleted. Must not run concurrently
/// with copying from peers.
pub(super) async fn merge_all(
    trail: &Arc<NodeTrail>,
    members: &BTreeSet<NodeId>,
    keys: &Keys,
    account: AccountId,
) -> Vec<PathBuf> {
    let dirs = trail.dir().parent().map_or_else(|| Ok(BTreeSet::new()), former_trails).unwrap_or_else(|error| {
        tracing::error!(%error, "cannot search the data directory for former audit trails");
        BTreeSet::new()
    });
    let mut merged = Vec::new();
    for dir in dirs {
        match merge(&dir, trail, members, keys, account).await {
            Ok(()) => tracing::info!(dir = %dir.display(), "merged a former audit trail; it can now be deleted"),
            // Its key may have been retired since its records were copied.
            Err(error) if lacks_key(&error) && dir.with_file_name(ADOPTED_MARKER).exists() => {}
            Err(error) => {
                report_failure(dir, format!("{error:#}"), trail, account).await;
                continue;
            }
        }
        merged.push(dir);
    }
    merged
}

/// Deletes merged trails, so that duplicates do not take the space of history.
pub(super) async fn delete(merged: Vec<PathBuf>) {
    let delete_all = move || {
        for dir in merged {
            // A partly deleted trail must not be merged at the next start.
            let doomed = dir.with_extension("deleted");
            match fs::rename(&dir, &doomed).and_then(|()| fs::remove_dir_all(&doomed)) {
                Ok(()) => tracing::warn!(dir = %dir.display(), "deleted a merged audit trail to free disk space"),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => tracing::warn!(dir = %dir.display(), %error, "cannot delete a merged audit trail"),
            }
        }
    };
    // A panic in the task has already been reported.
    let _deleted = tasks::blocking(delete_all).await;
}

fn lacks_key(error: &anyhow::Error) -> bool {
    error.downcast_ref().is_some_and(FormerTrail::lacks_key)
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
    let former = Arc::new(open(dir.to_owned(), trail.clone(), keys.clone()).await?);
    let merged = merge_opened(dir, &former, trail, members, account).await;
    // Closing a log waits for its threads, which may be waiting for the disk.
    tasks::blocking(move || drop(former)).await?;
    merged
}

async fn merge_opened(
    dir: &Path,
    former: &Arc<FormerTrail>,
    trail: &Arc<NodeTrail>,
    members: &BTreeSet<NodeId>,
    account: AccountId,
) -> anyhow::Result<()> {
    let marker = dir.with_file_name(ADOPTED_MARKER);
    let known = trail.last_sequences();
    import_records(former, trail, members).await?;
    // The old cluster may have gained members that this one never knew.
    for node in trail.last_sequences().into_keys().filter(|node| !known.contains_key(node) && !members.contains(node)) {
        trail.report_departure(node);
    }
    if !marker.try_exists()? {
        trail.adopt_unfinished(former)?.durable().await?;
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
            let barrier = unseal_unattended(&keyring, &keys).context(error)?;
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
            let parcels = former.parcels_after(&known)?;
            Ok(if parcels.is_empty() { None } else { Some(trail.import_parcels(&parcels)?) })
        };
        let Some(ticket) = tasks::blocking(take).await?? else { return Ok(()) };
        ticket.durable().await?;
    }
}

#[cfg(test)]
mod tests {
    use audit::{Kind, Record, TrailOptions};
    use key_service::Barrier;
    use types::{ClusterId, Timestamp};

    use super::*;
    use crate::config::example_in;

    fn new_keys() -> Arc<Barrier> {
        Arc::new(Barrier::ephemeral(ClusterId([7; 16])))
    }

    /// Prepares a former trail that has `former_keys`, and returns the failures of a merge into one that has `keys`.
    async fn failures(former_keys: Arc<Barrier>, keys: Arc<Barrier>, prepare: fn(&Path)) -> Vec<String> {
        let data_dir = tempfile::tempdir().unwrap();
        let config = example_in(data_dir.path());
        let options = TrailOptions { now: || Timestamp::from_millis(1), ..config.audit.options(&config.storage) };
        let aside = data_dir.path().join("aside-1");
        let former = NodeTrail::open(aside.join(AUDIT_DIR), NodeId(1), former_keys, options.clone()).unwrap();
        former
            .add(Record::new(Timestamp::from_millis(1), Kind::Call, "kms:Decrypt".to_owned()))
            .durable()
            .await
            .unwrap();
        drop(former);
        prepare(&aside);

        let trail = Arc::new(NodeTrail::open(data_dir.path().join(AUDIT_DIR), NodeId(2), keys, options).unwrap());
        let merged = merge_all(&trail, &[NodeId(2)].into(), &config.keys, AccountId::from_number(1).unwrap()).await;
        delete(merged).await;
        let failures: Vec<String> = trail.failed_merges().into_values().collect();
        assert_eq!(aside.join(AUDIT_DIR).exists(), !failures.is_empty(), "only a merged trail may be deleted");
        failures
    }

    fn mark_adopted(aside: &Path) {
        fs::write(aside.join(ADOPTED_MARKER), "").unwrap();
    }

    #[tokio::test]
    async fn missing_key_is_reported_only_before_adoption() {
        assert_eq!(failures(new_keys(), new_keys(), |_| {}).await.len(), 1);
        assert_eq!(failures(new_keys(), new_keys(), mark_adopted).await, [""; 0]);
    }

    #[tokio::test]
    async fn other_failures_are_reported_after_adoption() {
        let keys = new_keys();
        assert_eq!(failures(keys.clone(), keys.clone(), mark_adopted).await, [""; 0]);

        let break_log = |aside: &Path| {
            mark_adopted(aside);
            let log = aside.join(AUDIT_DIR).join("log");
            fs::remove_dir_all(&log).unwrap();
            fs::write(log, "").unwrap();
        };
        assert_eq!(failures(keys.clone(), keys, break_log).await.len(), 1);
    }
}
