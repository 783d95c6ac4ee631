//! Audits `conclave cluster unfence`.
//!
//! The command needs no unseal provider, so it cannot write to the audit trail. It leaves a note instead, which the node
//! records once it is unsealed. Older releases ignore the note, and a stale one only repeats the record.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use consensus::NextEpoch;
use files::Access;
use service::Service;

/// A JSON object with the details of the audit record.
const FILE: &str = "unfenced";
const POLL_INTERVAL: Duration = Duration::from_millis(20);

pub(crate) fn leave_note(data_dir: &Path, fenced_by: NextEpoch) -> anyhow::Result<()> {
    let details = BTreeMap::from([
        ("fencedByEpoch", fenced_by.epoch.to_string()),
        ("unfencedAt", format!("{:.0}", jiff::Timestamp::now())),
    ]);
    files::replace(&data_dir.join(FILE), Access::Private, &serde_json::to_vec(&details)?)
}

/// Moves the note, if there is one, into the audit trail.
pub(crate) async fn record(service: Service, data_dir: PathBuf) {
    let path = data_dir.join(FILE);
    if path.exists()
        && let Err(error) = record_note(&service, path).await
    {
        tracing::error!(error = format!("{error:#}"), "cannot audit the unfencing; the next start will try again");
    }
}

async fn record_note(service: &Service, path: PathBuf) -> anyhow::Result<()> {
    // The record belongs to the first account, which is unknown until the log has been replayed.
    while service.replica().local_state().state.cluster().is_none() {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    // A damaged note still shows that the command ran.
    let details = std::fs::read(&path).ok().and_then(|note| serde_json::from_slice(&note).ok());
    service.record_unfence(details.unwrap_or_default()).durable().await?;
    tasks::blocking(move || files::remove(&path)).await?
}
