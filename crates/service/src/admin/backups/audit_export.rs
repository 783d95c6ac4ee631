//! Copies the audit trail to the backup schedule's destination.
//!
//! The leader has the audit records of all nodes. It appends to the series in the newest manifest, or starts a new
//! series if that manifest cannot be decrypted or one of its segments is missing.

use std::collections::{BTreeMap, BTreeSet};

use ::backup_store::{BackupDestination, DestinationError};
use audit::Trail;
use audit::backup::{Export, ExportSource, MAX_FILE_BYTES, ManifestName, Position, Series, obsolete};
use key_service::Barrier;
use types::Timestamp;

/// Maximum number of damaged parts of the trail listed in a failure message.
const MAX_REPORTED_FAULTS: usize = 3;

/// Parameters for one copy of the audit trail.
pub(super) struct Request<'a> {
    pub(super) destination: &'a BackupDestination,
    pub(super) trail: &'a dyn Trail,
    /// The barrier key terms of the accompanying backup.
    pub(super) barrier: &'a Barrier,
    pub(super) position: Position,
    /// The time from which the retention period is counted back. If `None`, no audit records expire.
    pub(super) cutoff: Option<Timestamp>,
    /// The log index of the oldest retained backup, if known.
    pub(super) oldest_backup: Option<u64>,
}

/// The leader's in-memory copy progress. With it, the leader can skip downloading the manifest, resume a failed copy,
/// and continue after a barrier key term is retired.
#[derive(Debug, Default)]
pub(super) struct AuditCopier {
    /// The current series, and the newest manifest in the destination at the time the series last changed.
    current: Option<(Option<ManifestName>, Series)>,
    /// Damaged parts of the trail that were skipped. Later copies do not encounter them again.
    faults: BTreeSet<String>,
}

impl AuditCopier {
    /// Uploads new audit records and a manifest, then deletes obsolete files.
    ///
    /// # Errors
    /// Returns why records were not copied, or why obsolete files remain.
    pub(super) async fn copy(&mut self, request: Request<'_>) -> Result<(), String> {
        let Request { destination, trail, barrier, position, cutoff, oldest_backup } = request;
        let source = trail.export().await.map_err(|reason| format!("the leader cannot read it: {reason}"))?;
        let files = destination.audit_files().await.map_err(|error| error.with_causes())?;
        let manifests = ManifestName::all_in(files.keys(), barrier.cluster());
        let newest = manifests.into_iter().find(|name| name.is_of(position.epoch, position.lineage));
        let series = self.resume(destination, barrier, newest).await.map_err(|error| error.with_causes())?;
        let series = series.filter(|series| can_continue(series, &files, &source));
        let export = Export::new(source, series.unwrap_or_else(|| Series::new(barrier)));

        let (export, stored) = store_segments(destination, export).await?;
        let (series, faults) = export.finish();
        self.faults.extend(faults);
        let (base, series) = self.current.insert((newest, series));
        stored?;
        if let Some(now) = cutoff {
            series.expire(now);
        }
        let (name, manifest) = series.manifest(barrier, &position);
        if newest != Some(name) {
            destination.put_audit_file(&manifest.name, manifest.bytes).await.map_err(|error| error.with_causes())?;
        }
        *base = Some(name);
        delete(destination, obsolete(&files, series, name, oldest_backup)).await
    }

    /// Describes the damaged records that copies have skipped since the last call, if there are any.
    pub(super) fn take_faults(&mut self) -> Option<String> {
        let faults: Vec<String> = std::mem::take(&mut self.faults).into_iter().take(MAX_REPORTED_FAULTS).collect();
        (!faults.is_empty()).then(|| faults.join("; "))
    }

    async fn resume(
        &mut self,
        destination: &BackupDestination,
        barrier: &Barrier,
        newest: Option<ManifestName>,
    ) -> Result<Option<Series>, DestinationError> {
        if let Some((_, series)) = self.current.take().filter(|(base, _)| *base == newest) {
            return Ok(Some(series));
        }
        let Some(name) = newest else { return Ok(None) };
        let file = destination.read_audit_file(&name.to_string(), MAX_FILE_BYTES).await?;
        let series = Series::open(barrier, name, &file).inspect_err(|error| {
            let error = error as &dyn std::error::Error;
            tracing::warn!(%name, error, "the audit manifest is unusable, so the whole trail is copied again");
        });
        Ok(series.ok())
    }
}

fn can_continue(series: &Series, files: &BTreeMap<String, u64>, source: &ExportSource) -> bool {
    let lost = series.segments().find(|segment| files.get(&segment.name) != Some(&segment.bytes));
    if let Some(segment) = &lost {
        tracing::warn!(
            name = segment.name,
            "an audit segment is missing or truncated, so the whole trail is copied again"
        );
    }
    lost.is_none() && !source.is_outgrown_by(series)
}

/// Uploads segments until the remaining records fit in the manifest. Returns the export even after a failure.
async fn store_segments(
    destination: &BackupDestination,
    mut export: Export,
) -> Result<(Export, Result<(), String>), String> {
    loop {
        let read = tasks::blocking(move || {
            let next = export.next_segment();
            (export, next)
        });
        let next;
        (export, next) = read.await.map_err(|error| error.to_string())?;
        let segment = match next {
            Ok(Some(segment)) => segment,
            Ok(None) => return Ok((export, Ok(()))),
            Err(error) => return Ok((export, Err(format!("the leader cannot read it: {error}")))),
        };
        if let Err(error) = destination.put_audit_file(&segment.name, segment.bytes).await {
            return Ok((export, Err(error.with_causes())));
        }
        export.segment_stored();
    }
}

async fn delete(destination: &BackupDestination, names: Vec<String>) -> Result<(), String> {
    for name in names {
        match destination.delete_audit_file(&name).await {
            Ok(()) => {}
            // A manifest that could not be deleted still needs its segments, and newer files are locked for even
            // longer.
            Err(error) if error.is_locked() => {
                tracing::info!(name, "obsolete audit files remain: the object store does not allow deleting them");
                break;
            }
            Err(error) => return Err(format!("obsolete files cannot be deleted: {}", error.with_causes())),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;
    use std::sync::Arc;

    use audit::backup::Inventory;
    use audit::{Kind, NodeTrail, Record, TrailOptions};
    use tempfile::TempDir;
    use types::{ClusterId, NodeId};

    use super::*;

    const NOW: Timestamp = Timestamp::from_millis(1_700_000_000_000);
    /// Number of incompressible 1 KiB records that fill a segment.
    const BATCH: u64 = 400;

    struct Leader {
        trail: NodeTrail,
        barrier: Arc<Barrier>,
        destination: BackupDestination,
        dir: TempDir,
        copier: AuditCopier,
        index: u64,
    }

    impl Leader {
        fn new() -> Self {
            Self::new_in(|_| {})
        }

        fn new_in(prepare: fn(&Path)) -> Self {
            let (dir, barrier) = (tempfile::tempdir().unwrap(), Arc::new(Barrier::ephemeral(ClusterId([7; 16]))));
            let options = TrailOptions {
                segment_bytes: 1 << 20,
                log_bytes: u64::MAX,
                archive_bytes: u64::MAX,
                days: 90,
                region: String::new(),
                now: || NOW,
                retention_now: None,
                supervisor: tasks::Supervisor::default(),
            };
            prepare(&dir.path().join("node"));
            let trail = NodeTrail::open(dir.path().join("node"), NodeId(1), barrier.clone(), options).unwrap();
            let destination = BackupDestination::Directory(dir.path().to_owned());
            Self { trail, barrier, destination, dir, copier: AuditCopier::default(), index: 0 }
        }

        async fn copy(&mut self, records: u64, cutoff: Timestamp) -> Result<(), String> {
            for _ in 0..records {
                let noise = key_service::random::<1_024>().iter().map(|byte| char::from(b' ' + byte % 94)).collect();
                let record = Record::new(NOW, Kind::Call, "secretsmanager:GetSecretValue".to_owned());
                drop(self.trail.add(Record { user_agent: Some(noise), ..record }));
            }
            self.index += 1;
            let position = Position { epoch: 1, lineage: [7; 16], index: self.index, at: NOW };
            let Self { destination, trail, barrier, copier, .. } = self;
            let cutoff = Some(cutoff);
            copier.copy(Request { destination, trail, barrier, position, cutoff, oldest_backup: None }).await
        }

        async fn segments(&self) -> Vec<String> {
            self.destination
                .audit_files()
                .await
                .unwrap()
                .into_keys()
                .filter(|name| name.ends_with(".segment"))
                .collect()
        }

        /// Counts the records that a restore would find.
        async fn records(&self) -> u64 {
            let read = async |name: &str| self.destination.read_audit_file(name, MAX_FILE_BYTES).await.unwrap();
            let name =
                ManifestName::all_in(self.destination.audit_files().await.unwrap().keys(), self.barrier.cluster())[0];
            let series = Series::open(&self.barrier, name, &read(&name.to_string()).await).unwrap();
            let mut inventory = Inventory::default();
            for segment in series.segments() {
                inventory.add(&series.open_segment(&segment, &read(&segment.name).await).unwrap()).unwrap();
            }
            inventory.add(series.tail()).unwrap();
            inventory.records()
        }

        fn retire_term(&self) {
            self.barrier.adopt(&self.barrier.with_new_term());
            self.barrier.retire_before(self.barrier.active_term());
        }
    }

    #[tokio::test]
    async fn segments_survive_leader_and_term_changes() {
        let mut leader = Leader::new();
        leader.copy(BATCH, NOW).await.unwrap();
        let first = leader.segments().await;
        assert_eq!(first.len(), 1);
        leader.retire_term();
        for _ in 0..5 {
            leader.copy(1, NOW).await.unwrap();
            leader.copier = AuditCopier::default();
        }
        assert_eq!((leader.segments().await, leader.records().await), (first, BATCH + 5));
        assert_eq!(
            leader.destination.audit_files().await.unwrap().len(),
            5,
            "one manifest of the old term, three of the new"
        );

        // A new leader cannot decrypt the manifest, and starts over.
        leader.retire_term();
        leader.copy(0, NOW).await.unwrap();
        assert_eq!(leader.records().await, BATCH + 5);
    }

    #[tokio::test]
    async fn recopies_lost_and_deletes_expired_segments() {
        let mut leader = Leader::new();
        leader.copy(BATCH, NOW).await.unwrap();
        leader.destination.delete_audit_file(&leader.segments().await[0]).await.unwrap();
        leader.copy(0, NOW).await.unwrap();
        assert_eq!(leader.records().await, BATCH);
        leader.copy(0, NOW.plus_days(91)).await.unwrap();
        assert!(leader.segments().await.is_empty());
    }

    #[tokio::test]
    async fn damage_report_survives_later_copy() {
        let mut leader = Leader::new_in(|node| {
            fs::create_dir_all(node.join("archive")).unwrap();
            fs::write(node.join("archive/0000000001.trail"), "damaged").unwrap();
        });
        for _ in 0..2 {
            leader.copy(1, NOW).await.unwrap();
        }
        assert!(leader.copier.take_faults().unwrap().contains("0000000001.trail"));
        assert_eq!((leader.records().await, leader.copier.take_faults()), (2, None));
    }

    #[tokio::test]
    async fn failed_copy_is_reported_and_retried() {
        let mut leader = Leader::new();
        let obstacle = leader.dir.path().join("audit");
        fs::write(&obstacle, "").unwrap();
        assert!(leader.copy(3, NOW).await.unwrap_err().contains("Not a directory"));
        fs::remove_file(obstacle).unwrap();
        leader.copy(1, NOW).await.unwrap();
        assert_eq!(leader.records().await, 4);
    }
}
