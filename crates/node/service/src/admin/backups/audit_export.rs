//! Copies the audit trail to the backup schedule's destination.
//!
//! The leader has the audit records of all nodes. It appends to the series in the newest manifest, or starts a new
//! series if that manifest cannot be decrypted or one of its segments is missing. A new series inherits the segments
//! that a restore has left in the destination.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use ::backup_store::{BackupDestination, DestinationError};
use audit::Trail;
use audit::backup::{
    Export, ExportSource, MAX_FILE_BYTES, ManifestName, Omission, Position, Segment, Series, obsolete,
};
use key_service::Barrier;
use storage::space::Reserve;
use types::Timestamp;

/// Maximum number of damaged parts of the trail listed in a failure message.
const MAX_REPORTED_FAULTS: usize = 3;
/// Maximum number of recent manifests that are searched for inherited segments.
const MAX_SEARCHED_MANIFESTS: usize = 12;

/// Parameters for one copy of the audit trail.
pub(super) struct Request<'a> {
    pub(super) destination: &'a BackupDestination,
    pub(super) reserve: &'a Reserve,
    pub(super) trail: &'a Arc<dyn Trail>,
    /// The barrier key terms of the accompanying backup.
    pub(super) barrier: &'a Barrier,
    pub(super) position: Position,
    /// The time from which the retention period is counted back. If `None`, no audit records expire.
    pub(super) cutoff: Option<Timestamp>,
    /// The log index of the oldest retained backup, if known.
    pub(super) oldest_backup: Option<u64>,
    /// No further segment is started after this much time.
    pub(super) time_slice: Duration,
}

/// How far a copy has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Copied {
    All,
    /// The time slice has ended. No manifest was written, because a restore would prefer it to a complete, older one.
    Part,
}

/// The leader's in-memory copy progress. With it, the leader can skip downloading the manifest, resume a failed copy,
/// and continue after a barrier key term is retired.
#[derive(Debug, Default)]
pub(super) struct AuditCopier {
    /// The current series, and the newest manifest in the destination at the time the series last changed.
    current: Option<(Option<ManifestName>, Series)>,
    /// Damaged parts of the trail that were skipped. Later copies do not encounter them again.
    faults: BTreeSet<String>,
    is_unfinished: bool,
}

impl AuditCopier {
    /// Uploads new audit records and a manifest, then deletes obsolete files.
    ///
    /// # Errors
    /// Returns why records were not copied, or why obsolete files remain.
    pub(super) async fn copy(&mut self, request: Request<'_>) -> Result<Copied, String> {
        let Request { destination, reserve, trail, barrier, position, cutoff, oldest_backup, time_slice } = request;
        self.is_unfinished = false;
        let source = trail.export().await.map_err(|reason| format!("the leader cannot read it: {reason}"))?;
        let files = destination.audit_files().await.map_err(|error| error.with_causes())?;
        let manifests = ManifestName::all_in(files.keys(), barrier.cluster());
        let newest = manifests.iter().copied().find(|name| name.is_of(position.epoch, position.lineage));
        let series = self.resume(destination, barrier, newest).await.map_err(|error| error.with_causes())?;
        let series = match series {
            Some(series) if can_continue(&series, &files, &source, cutoff) => series,
            replaced => {
                let mut series = Series::new(barrier);
                replaced.iter().try_for_each(|replaced| series.succeed(replaced)).map_err(|error| error.to_string())?;
                series
            }
        };

        let published_days = series.days();
        let (export, stored) = store_segments(destination, reserve, Export::new(source, series), time_slice).await?;
        let (series, faults) = export.finish();
        self.faults.extend(faults);
        let (base, series) = self.current.insert((newest, series));
        // A full destination accepts no new manifest. A restore accepts the old one without its expired segments.
        let days = published_days.max(series.days());
        let is_expired = |segment: &Segment| cutoff.is_some_and(|now| segment.latest.plus_days(days) < now);
        let dispensable = series.all_segments().filter(is_expired).map(|segment| segment.name);
        let dispensable: Vec<String> = dispensable.filter(|name| files.contains_key(name)).collect();
        let stored = match stored {
            Ok(stored) => stored,
            Err(reason) => return delete(destination, dispensable).await.and(Err(reason)),
        };
        if stored == Copied::Part {
            self.is_unfinished = true;
            return Ok(Copied::Part);
        }
        self.faults.extend(inherit(series, &request, &manifests).await?);
        let expired = cutoff.map(|now| series.expire(now)).unwrap_or_default();
        if let Some(lost) = series.drop_lost_inherited(&files).first() {
            self.faults.insert(format!("audit/{}, which a restore omitted, is missing or truncated", lost.name));
        }
        let (name, manifest) = series.manifest(barrier, &position);
        if newest != Some(name)
            && let Err(error) = destination.put_audit_file(&manifest.name, manifest.bytes, reserve).await
        {
            return delete(destination, dispensable).await.and(Err(error.with_causes()));
        }
        *base = Some(name);
        let mut unused = obsolete(&files, series, name, oldest_backup, cutoff);
        let mut expired: BTreeSet<String> = expired.into_iter().map(|segment| segment.name).collect();
        for name in unused.iter() {
            expired.remove(name);
        }
        unused.extend(expired.into_iter().filter(|name| files.contains_key(name)));
        delete(destination, unused).await.map(|()| Copied::All)
    }

    /// Returns whether the last copy ended with [`Copied::Part`].
    pub(super) const fn is_unfinished(&self) -> bool {
        self.is_unfinished
    }

    /// Makes the next attempt wait for the retry delay, also if this one failed before [`Self::copy`].
    pub(super) const fn clear_unfinished(&mut self) {
        self.is_unfinished = false;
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

/// Makes `series` inherit the segments that the latest restore omitted, unless it already has. Returns a fault if they
/// are in the destination, but their keys are not available.
async fn inherit(
    series: &mut Series,
    request: &Request<'_>,
    manifests: &[ManifestName],
) -> Result<Option<String>, String> {
    let Position { epoch, lineage, .. } = request.position;
    if manifests.iter().all(|name| name.epoch() >= epoch) {
        return Ok(None);
    }
    let trail = Arc::clone(request.trail);
    let omission = tasks::blocking(move || Omission::latest(&*trail)).await.map_err(|error| error.to_string())?;
    let omission = omission.map_err(|reason| format!("the leader cannot read it: {reason}"))?;
    let wanted = omission.map(|omission| omission.manifest);
    // Only the first manifest of a series looks for an omission whose record may have been evicted.
    let is_continued = manifests.iter().any(|name| name.describes(series));
    let is_settled = match omission {
        Some(omission) => omission.segments == 0 || series.inherited_from() >= wanted,
        None => is_continued || series.inherited_from().is_some(),
    };
    if is_settled {
        return Ok(None);
    }
    let restored = wanted.filter(|name| manifests.contains(name));
    let earlier = manifests.iter().copied().filter(|name| name.epoch() < epoch || name.is_of(epoch, lineage));
    let earlier = earlier.take(if is_continued { 0 } else { MAX_SEARCHED_MANIFESTS });
    let candidates: Vec<ManifestName> = restored.into_iter().chain(earlier).collect();
    for name in candidates {
        let file = request.destination.read_audit_file(&name.to_string(), MAX_FILE_BYTES).await;
        let Ok(other) = Series::open(request.barrier, name, &file.map_err(|error| error.with_causes())?) else {
            continue;
        };
        let inherited = match omission {
            Some(omission) if omission.manifest == name => series.inherit(&other, omission),
            Some(_) if other.inherited_from() != wanted => continue,
            _ => series.succeed(&other),
        };
        return inherited.map(|()| None).map_err(|error| error.to_string());
    }
    Ok(restored.filter(|_| !is_continued).map(|name| {
        format!(
            "the cluster cannot decrypt audit/{name}, so the records that the restore omitted can be read only with a \
             backup from before the restore. Rename one to keep it"
        )
    }))
}

fn can_continue(
    series: &Series,
    files: &BTreeMap<String, u64>,
    source: &ExportSource,
    cutoff: Option<Timestamp>,
) -> bool {
    let mut needed = series.segments().filter(|segment| cutoff.is_none_or(|now| segment.expires >= now));
    let lost = needed.find(|segment| files.get(&segment.name) != Some(&segment.bytes));
    if let Some(segment) = &lost {
        tracing::warn!(
            name = segment.name,
            "an audit segment is missing or truncated, so the whole trail is copied again"
        );
    }
    lost.is_none() && !source.is_outgrown_by(series)
}

/// Uploads segments until the remaining records fit in the manifest, or the time is up. Returns the export even after
/// a failure.
async fn store_segments(
    destination: &BackupDestination,
    reserve: &Reserve,
    mut export: Export,
    time_slice: Duration,
) -> Result<(Export, Result<Copied, String>), String> {
    let began = Instant::now();
    loop {
        let read = tasks::blocking(move || {
            let next = export.next_segment();
            (export, next)
        });
        let next;
        (export, next) = read.await.map_err(|error| error.to_string())?;
        let segment = match next {
            Ok(Some(segment)) => segment,
            Ok(None) => return Ok((export, Ok(Copied::All))),
            Err(error) => return Ok((export, Err(format!("the leader cannot read it: {error}")))),
        };
        if let Err(error) = destination.put_audit_file(&segment.name, segment.bytes, reserve).await {
            return Ok((export, Err(error.with_causes())));
        }
        export.segment_stored();
        if began.elapsed() >= time_slice && !export.has_read_all() {
            return Ok((export, Ok(Copied::Part)));
        }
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

    use audit::backup::{Inventory, RESTORE_ACTION};
    use audit::{Kind, NodeTrail, Record, TrailOptions};
    use tempfile::TempDir;
    use types::{ClusterId, NodeId};

    use super::*;

    const NOW: Timestamp = Timestamp::from_millis(1_700_000_000_000);
    /// Number of incompressible 1 KiB records that fill a segment.
    const BATCH: u64 = 400;

    struct Leader {
        trail: Arc<dyn Trail>,
        barrier: Arc<Barrier>,
        destination: BackupDestination,
        dir: TempDir,
        copier: AuditCopier,
        reserve: Reserve,
        epoch: u64,
        index: u64,
        oldest_backup: Option<u64>,
    }

    fn open_trail(dir: &Path, node: u64, barrier: &Arc<Barrier>) -> Arc<dyn Trail> {
        let options = TrailOptions {
            segment_bytes: 1 << 20,
            log_bytes: u64::MAX,
            archive_bytes: u64::MAX,
            days: 90,
            region: String::new(),
            now: || NOW,
            retention_now: None,
            supervisor: tasks::Supervisor::default(),
            reserve: Reserve::default(),
        };
        Arc::new(NodeTrail::open(dir.join(node.to_string()), NodeId(node), barrier.clone(), options).unwrap())
    }

    impl Leader {
        fn new() -> Self {
            Self::new_in(|_| {})
        }

        fn new_in(prepare: fn(&Path)) -> Self {
            let dir = tempfile::tempdir().unwrap();
            let barrier = Arc::new(Barrier::ephemeral(ClusterId([7; 16])));
            prepare(&dir.path().join("1"));
            let trail = open_trail(dir.path(), 1, &barrier);
            let destination = BackupDestination::Directory(dir.path().to_owned());
            let copier = AuditCopier::default();
            Self {
                trail,
                barrier,
                destination,
                dir,
                copier,
                reserve: Reserve::default(),
                epoch: 1,
                index: 0,
                oldest_backup: None,
            }
        }

        /// Starts an epoch whose trail lacks all segments, and none of whose backups are older than itself.
        async fn restore_without_segments(&mut self) {
            let (manifest, series) = self.newest().await;
            self.recover();
            self.trail = open_trail(self.dir.path(), self.epoch, &self.barrier);
            let details = Omission { manifest, segments: series.all_segments().count() }.details().into();
            drop(self.trail.add(Record { details, ..Record::new(NOW, Kind::Service, RESTORE_ACTION.to_owned()) }));
        }

        fn recover(&mut self) {
            self.epoch += 1;
            self.oldest_backup = Some(self.index + 1);
            self.copier = AuditCopier::default();
        }

        async fn copy(&mut self, records: u64, cutoff: Timestamp) -> Result<Copied, String> {
            for number in 1..=records {
                let noise = key_service::random::<1_024>().iter().map(|byte| char::from(b' ' + byte % 94)).collect();
                let record = Record::new(NOW, Kind::Call, "secretsmanager:GetSecretValue".to_owned());
                let ticket = self.trail.add(Record { user_agent: Some(noise), ..record });
                if number % BATCH == 0 {
                    ticket.durable().await.unwrap();
                }
            }
            self.index += 1;
            let position = Position { epoch: self.epoch, lineage: [7; 16], index: self.index, at: NOW };
            let oldest_backup = self.oldest_backup;
            let Self { destination, trail, barrier, copier, reserve, .. } = self;
            let cutoff = Some(cutoff);
            copier
                .copy(Request {
                    destination,
                    reserve,
                    trail,
                    barrier,
                    position,
                    cutoff,
                    oldest_backup,
                    time_slice: Duration::ZERO,
                })
                .await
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

        async fn read(&self, name: &str) -> Vec<u8> {
            self.destination.read_audit_file(name, MAX_FILE_BYTES).await.unwrap()
        }

        async fn newest(&self) -> (ManifestName, Series) {
            let files = self.destination.audit_files().await.unwrap();
            let name = ManifestName::all_in(files.keys(), self.barrier.cluster())[0];
            (name, Series::open(&self.barrier, name, &self.read(&name.to_string()).await).unwrap())
        }

        /// Counts the records that a restore would find.
        async fn records(&self) -> u64 {
            let (_, series) = self.newest().await;
            let mut inventory = Inventory::default();
            for segment in series.all_segments() {
                inventory.add(&series.open_segment(&segment, &self.read(&segment.name).await).unwrap(), None).unwrap();
            }
            inventory.add(series.tail(), None).unwrap();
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
    async fn full_destination_loses_only_expired_segments() {
        for new_records in [1, BATCH] {
            let mut leader = Leader::new();
            leader.copy(BATCH, NOW).await.unwrap();
            let everything = storage::space::NodeNeeds { minimum: u64::MAX / 2, growth: 0 };
            leader.reserve.set_node_needs(leader.dir.path(), everything).unwrap();

            leader.copy(new_records, NOW.plus_days(89)).await.unwrap_err();
            assert_eq!(leader.segments().await.len(), 1);
            leader.copy(0, NOW.plus_days(91)).await.unwrap_err();
            assert!(leader.segments().await.is_empty());
        }
    }

    #[tokio::test]
    async fn omitted_records_stay_readable_until_they_expire() {
        let mut leader = Leader::new();
        leader.copy(BATCH, NOW).await.unwrap();
        for restores in 1..=2 {
            let expected = BATCH + restores * (BATCH + 1);
            leader.restore_without_segments().await;
            leader.copy(BATCH, NOW).await.unwrap();
            assert_eq!(leader.records().await, expected);

            // The series is replaced when the restored manifest can no longer be decrypted.
            let own = leader.newest().await.1.segments().next().unwrap();
            leader.destination.delete_audit_file(&own.name).await.unwrap();
            leader.retire_term();
            leader.copy(0, NOW).await.unwrap();
            leader.recover();
            leader.copy(0, NOW.plus_days(89)).await.unwrap();
            assert_eq!((leader.records().await, leader.copier.take_faults()), (expected, None));
        }
        leader.copy(0, NOW.plus_days(91)).await.unwrap();
        assert!(leader.segments().await.is_empty());
    }

    #[tokio::test]
    async fn omitted_records_without_keys_are_kept_and_reported() {
        let mut leader = Leader::new();
        leader.copy(BATCH, NOW).await.unwrap();
        let before = leader.destination.audit_files().await.unwrap();
        leader.restore_without_segments().await;
        leader.retire_term();
        leader.copy(0, NOW.plus_days(89)).await.unwrap();
        assert!(leader.copier.take_faults().unwrap().contains("Rename one"));
        let after = leader.destination.audit_files().await.unwrap();
        assert!(before.keys().all(|name| after.contains_key(name)));
    }

    #[tokio::test]
    async fn lost_omitted_segment_is_reported_and_unlisted() {
        let mut leader = Leader::new();
        leader.copy(BATCH, NOW).await.unwrap();
        leader.restore_without_segments().await;
        leader.destination.delete_audit_file(&leader.segments().await[0]).await.unwrap();
        leader.copy(0, NOW).await.unwrap();
        assert!(leader.copier.take_faults().unwrap().contains("missing or truncated"));
        assert_eq!(leader.records().await, 1);
    }

    #[tokio::test]
    async fn long_copy_yields_and_resumes() {
        let mut leader = Leader::new();
        assert_eq!(leader.copy(28 * BATCH, NOW).await, Ok(Copied::Part));
        assert_eq!(leader.destination.audit_files().await.unwrap().len(), 1, "one segment, and no manifest");
        assert_eq!(leader.copy(0, NOW).await, Ok(Copied::All));
        assert_eq!((leader.segments().await.len(), leader.records().await), (2, 28 * BATCH));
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
