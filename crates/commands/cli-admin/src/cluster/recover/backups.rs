//! Compares the survivor's log with the scheduled backups, which continue while a node is cut off.

use std::io::{self, Write};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow, bail, ensure};
use backup_store::{BackupDestination, BackupInfo, History, Listing, Relation};
use consensus::StoredNode;
use key_service::Barrier;
use serde_json::{Value, json};
use state::BackupSettings;
use tokio::sync::oneshot;
use types::ClusterId;

use super::report::date;

/// The destination may have been lost with the other nodes, and must not hold up the recovery.
const LISTING_TIMEOUT: Duration = Duration::from_secs(15);

pub(super) enum BackupCheck {
    NoSchedule,
    NoneNewer { destination: Arc<str> },
    Newer { destination: Arc<str>, backup: BackupInfo },
    Unknown { destination: Arc<str>, reason: String },
}

impl BackupCheck {
    pub(super) async fn run(stored: &StoredNode, barrier: &Arc<Barrier>) -> Self {
        let Some(schedule) = stored.state.backup_schedule() else { return Self::NoSchedule };
        let destination = schedule.settings.to.clone();
        let listing = Box::pin(list(&schedule.settings, stored, barrier)).await;
        match listing.and_then(|listing| find_newer(&listing, stored, barrier.cluster())) {
            Ok(Some(backup)) => Self::Newer { destination, backup },
            Ok(None) => Self::NoneNewer { destination },
            Err(error) => Self::Unknown { destination, reason: format!("{error:#}") },
        }
    }

    pub(super) fn json(&self) -> Value {
        match self {
            Self::NoSchedule => json!({ "status": "no_schedule" }),
            Self::NoneNewer { destination } => json!({ "status": "none_newer", "destination": **destination }),
            Self::Newer { destination, backup } => json!({
                "status": "newer",
                "destination": **destination,
                "name": backup.file.display().to_string(),
                "log_index": backup.name.index,
                "at": date(backup.at),
            }),
            Self::Unknown { destination, reason } => {
                json!({ "status": "unknown", "destination": **destination, "reason": reason })
            }
        }
    }

    pub(super) fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        match self {
            Self::NoSchedule => writeln!(out, "backups       not checked: this node knows of no backup schedule"),
            Self::NoneNewer { destination } => {
                writeln!(out, "backups       none in {destination} is newer than this node's log")
            }
            Self::Newer { destination, backup } => {
                writeln!(out, "newer backup  {} in {destination}", backup.file.display())?;
                writeln!(out, "              it was taken at {}, at log index {}", date(backup.at), backup.name.index)?;
                writeln!(
                    out,
                    "              it is the better source: `conclave restore` keeps writes that this plan loses"
                )
            }
            Self::Unknown { destination, reason } => {
                writeln!(out, "backups       could not check {destination}: {reason}")?;
                writeln!(out, "              if a backup is newer than this node's log, `conclave restore` loses less")
            }
        }
    }
}

async fn list(settings: &BackupSettings, stored: &StoredNode, barrier: &Arc<Barrier>) -> anyhow::Result<Listing> {
    let members = stored.prior_membership()?.members().map(|(_, member)| member.clone()).collect();
    let opened = service::open_destination_offline(settings, &stored.state, barrier.clone(), members).await;
    let destination = opened.map_err(|reason| anyhow!(reason))?;
    let cluster = barrier.cluster();
    let (done, listed) = oneshot::channel();
    // The command's own runtime would wait for a hung mount before it exits.
    std::thread::Builder::new().spawn(move || drop(done.send(list_blocking(&destination, cluster))))?;
    tokio::time::timeout(LISTING_TIMEOUT, listed).await.ok().context("listing it timed out")??
}

fn list_blocking(destination: &BackupDestination, cluster: ClusterId) -> anyhow::Result<Listing> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    Ok(runtime.block_on(Box::pin(destination.list_of(cluster)))?)
}

/// Returns the newest backup if it continues the node's log. Fails if the listing cannot rule out a newer one.
fn find_newer(listing: &Listing, stored: &StoredNode, cluster: ClusterId) -> anyhow::Result<Option<BackupInfo>> {
    let history = History::of(&stored.state, cluster);
    let newest = listing.backups.iter().rfind(|backup| backup.is_whole && history.relation(backup) == Relation::Own);
    let index = newest.map_or(0, |backup| backup.name.index);
    if index > stored.head.last.index {
        return Ok(newest.cloned());
    }
    if let Some(problems) = listing.problem_summary() {
        bail!("some files are unreadable: {problems}");
    }
    if let Some(fork) = history.forks(&listing.backups).first() {
        bail!("{} belongs to another history", fork.file.display());
    }
    ensure!(newest.is_some(), "it has no backup of this cluster, and may not be shared");
    if let Some(last) = stored.state.backup_progress().and_then(|progress| progress.last.as_ref()) {
        ensure!(index >= last.index, "it lacks {}, and may not be shared", last.name);
        if index == last.index {
            return Ok(None);
        }
    }
    // A deposed leader's log can be longer than its successor's.
    ensure!(
        stored.head.last.leader != stored.node || index <= stored.committed,
        "the newest backup may have another leader's entries after log index {}",
        stored.committed
    );
    Ok(None)
}
