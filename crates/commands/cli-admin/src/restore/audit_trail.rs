//! Restores the audit trail from the `audit/` files next to the backups, and records what is missing.
//!
//! The newest manifest is used even with `--at`, because restoring older secrets must not erase the record of who has
//! read them since. The manifest determines which segments to import, and each of those is read once.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow};
use audit::backup::{
    Chunk, ImportError, Inventory, MAX_FILE_BYTES, ManifestName, Omission, RestoredTrail, Segment, Series,
};
use audit::{Anchor, Value};
use backup_store::BackupDestination;
use cli::output::note;
use cli::period::{self, AgeOrTime};
use key_service::Barrier;
use server::{AUDIT_DIR, anchors};
use state::State;
use tokio::runtime::Handle;
use types::format::{rounded_duration, size};
use types::{NodeId, Timestamp};

use super::audit_report::{AuditReport, date};
use super::decrypt::RestoreInputs;
use crate::local_node;
use crate::restore::args::RestoreArgs;

/// The default retention period, which applies to a restored node until its settings are copied.
const DEFAULT_DAYS: u32 = 90;
/// The size of archive files relative to the segments, which have no index.
const DISK_PERCENT: u64 = 125;
/// The interval between progress lines. Unlike a progress bar, they also reach logs and `kubectl exec`.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// The audit files that a restore will import.
#[derive(Default)]
pub(super) struct AuditRestore {
    source: Option<Source>,
    /// The part of the report that is known before the import.
    report: AuditReport,
    /// The anchors within the retention period.
    anchors: Vec<Anchor>,
    members: Vec<NodeId>,
    skip_unreadable: bool,
    now: Timestamp,
}

struct Source {
    destination: BackupDestination,
    series: Series,
    segments: Vec<Segment>,
}

impl AuditRestore {
    /// Returns the audit state for a copy with a new cluster ID. The copy's trail starts empty.
    pub(super) fn for_new_cluster(states: &RestoreInputs, now: Timestamp) -> Self {
        let report = AuditReport { details: details(states), is_new_cluster: true, ..AuditReport::default() };
        Self { report, now, ..Self::default() }
    }

    /// Reads the newest manifest in `destination`, and selects the segments.
    ///
    /// # Errors
    /// Fails on an unreadable manifest or a missing segment unless `--skip-unreadable` is set.
    pub(super) async fn plan(
        destination: &BackupDestination,
        states: &RestoreInputs,
        args: &RestoreArgs,
        now: Timestamp,
    ) -> anyhow::Result<Self> {
        if args.as_new_cluster {
            return Ok(Self::for_new_cluster(states, now));
        }
        let skip_unreadable = args.skip_unreadable;
        let mut report = AuditReport { details: details(states), ..AuditReport::default() };
        let mut reader = Reader { destination, skip_unreadable, report: &mut report };
        period::announce_until_now(args.audit_since)?;
        let source = Box::pin(reader.select(states, args.audit_since, now)).await?;
        let days = source.as_ref().map_or(0, |source| source.series.days()).max(DEFAULT_DAYS);
        let mut anchors = anchors(&states.newest().state);
        anchors.retain(|anchor| anchor.time.plus_days(days) >= now);
        let prior = consensus::PriorMembership::from_head(&states.newest().head)?;
        let members = prior.members().map(|(id, _)| id).collect();
        Ok(Self { source, report, anchors, members, skip_unreadable, now })
    }

    /// Returns the size of the selected segments.
    pub(super) fn bytes(&self) -> u64 {
        self.source.as_ref().map_or(0, |source| total_bytes(&source.segments))
    }

    /// Prints how much there is to read, unless the manifest holds all records.
    pub(super) fn announce(&self, args: &RestoreArgs) {
        let omitted = self.report.omitted_bytes;
        let all = self.bytes() + omitted;
        match args.audit_since {
            _ if all == 0 => {}
            Some(_) => note(&format!("the audit trail has {}; omitting {}", size(all), size(omitted))),
            None => note(&format!(
                "reading the whole audit trail, {}. To get the secrets back sooner, pass --audit-since 1h: older \
                 records then stay in the backup",
                size(all)
            )),
        }
    }

    /// Fails if the records will not fit on the file system of `data_dir`.
    pub(super) fn check_space(&self, data_dir: &Path) -> anyhow::Result<()> {
        // A drill may share its disk with the installed node.
        let Ok(space) = local_node::installed_reserve()?.budget(data_dir) else { return Ok(()) };
        let needed = self.bytes().saturating_mul(DISK_PERCENT) / 100;
        anyhow::ensure!(
            needed == 0 || space.missing_for(needed) == 0,
            "the audit trail needs about {} and a reserve of {}, but {} has {} free. Free some space, or restore fewer \
             records with --audit-since",
            size(needed),
            size(space.reserve),
            data_dir.display(),
            size(space.free)
        );
        Ok(())
    }

    /// Reads and authenticates the selected segments. Blocks, and must be called from within a Tokio runtime.
    pub(super) fn check(&self) -> anyhow::Result<AuditReport> {
        self.import(None)
    }

    /// Like [`Self::check`], and writes the first node's audit trail.
    pub(super) fn write(
        &self,
        data_dir: &Path,
        node: NodeId,
        barrier: &Arc<Barrier>,
        state: &State,
        region: &str,
    ) -> anyhow::Result<AuditReport> {
        let write = || {
            let mut trail = RestoredTrail::create(&data_dir.join(AUDIT_DIR), node, barrier.clone())?;
            let report = self.import(Some(&mut trail))?;
            trail.finish(&report.own_records(state, region, self.now), self.now)?;
            anyhow::Ok(report)
        };
        write().context("cannot restore the audit trail")
    }

    fn import(&self, trail: Option<&mut RestoredTrail>) -> anyhow::Result<AuditReport> {
        let mut report = self.report.clone();
        let mut inventory = Inventory::default();
        if let Some(source) = &self.source {
            let mut reader =
                Reader { destination: &source.destination, skip_unreadable: self.skip_unreadable, report: &mut report };
            let runtime = Handle::current();
            let import = || runtime.block_on(Box::pin(reader.import(source, trail)));
            // `block_on` cannot be called on a runtime thread.
            let imported = std::thread::scope(|scope| scope.spawn(import).join());
            inventory = imported.unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
        }
        report.records = inventory.records();
        report.missing = inventory.missing(&self.anchors, self.members.iter().copied());
        Ok(report)
    }
}

/// Reads audit files, and notes in the report which ones it leaves out.
struct Reader<'a> {
    destination: &'a BackupDestination,
    skip_unreadable: bool,
    report: &'a mut AuditReport,
}

impl Reader<'_> {
    async fn select(
        &mut self,
        states: &RestoreInputs,
        since: Option<AgeOrTime>,
        now: Timestamp,
    ) -> anyhow::Result<Option<Source>> {
        let listed = self.destination.audit_files().await.map_err(anyhow::Error::from);
        let Some(files) = self.accept("", listed)? else { return Ok(None) };
        let Some((manifest, series)) = self.newest_series(states, files.keys()).await? else { return Ok(None) };
        let is_old = |segment: &Segment| since.is_some_and(|since| segment.latest < since.start(series.at()));
        let omitted: Vec<Segment> = series.all_segments().take_while(is_old).collect();
        self.report.until = Some(series.at());
        self.report.omission = Some(Omission { manifest, segments: omitted.len() });
        self.report.omitted_bytes = total_bytes(&omitted);
        self.report.omitted_until = omitted.iter().map(|segment| segment.latest).max();

        let mut segments: Vec<Segment> = series.all_segments().skip(omitted.len()).collect();
        // An older manifest can list segments that have since expired and been deleted.
        segments.retain(|segment| segment.expires >= now || files.contains_key(&segment.name));
        // Fail now, instead of at the end of a long import.
        if !self.skip_unreadable
            && let Some(lost) = segments.iter().find(|segment| !files.contains_key(&segment.name))
        {
            return self.accept(&lost.name, Err(anyhow!("the file is missing")));
        }
        Ok(Some(Source { destination: self.destination.clone(), series, segments }))
    }

    async fn import(&mut self, source: &Source, mut trail: Option<&mut RestoredTrail>) -> anyhow::Result<Inventory> {
        let mut inventory = Inventory::default();
        if self.report.omitted_until.is_some() {
            inventory.skip();
        }
        let total = total_bytes(&source.segments);
        let began = Instant::now();
        let mut shown = began;
        let mut done = 0;
        for segment in &source.segments {
            let chunk = read_segment(self.destination, &source.series, segment).await;
            let added = match chunk.map(|chunk| inventory.add(&chunk, trail.as_deref_mut())) {
                Ok(Err(ImportError::Write(error))) => return Err(error.into()),
                added => added.and_then(|added| Ok(added?)),
            };
            if self.accept(&segment.name, added)?.is_none() {
                inventory.skip();
            }
            done += segment.bytes;
            if shown.elapsed() >= PROGRESS_INTERVAL && done < total {
                shown = Instant::now();
                let left = rounded_duration(began.elapsed().mul_f64((total - done) as f64 / done.max(1) as f64));
                note(&format!("audit trail: read {} of {}, about {left} left", size(done), size(total)));
            }
        }
        inventory.add(source.series.tail(), trail).context("the newest audit manifest")?;
        Ok(inventory)
    }

    async fn newest_series(
        &mut self,
        states: &RestoreInputs,
        files: impl Iterator<Item = &String>,
    ) -> anyhow::Result<Option<(ManifestName, Series)>> {
        let header = &states.newest().header;
        let barrier = &states.unsealed.barrier;
        for name in ManifestName::all_in(files, header.cluster) {
            let file = name.to_string();
            let term = name.term();
            let is_ancestor = name.epoch() < header.cluster_epoch.epoch
                && states.newest().history().may_include(|lineage| name.is_of(name.epoch(), lineage));
            if !name.is_of(header.cluster_epoch.epoch, header.cluster_epoch.lineage) && !is_ancestor {
                self.report.skipped.push(format!("audit/{file}: it was written after a different restore"));
            } else if !barrier.terms().contains(&term) {
                self.report.skipped.push(format!("audit/{file}: the backup does not have barrier key term {term}"));
            } else {
                let bytes = self.destination.read_audit_file(&file, MAX_FILE_BYTES).await.map_err(anyhow::Error::from);
                let series = bytes.and_then(|bytes| Ok(Series::open(barrier, name, &bytes)?));
                if let Some(series) = self.accept(&file, series)? {
                    return Ok(Some((name, series)));
                }
            }
        }
        Ok(None)
    }

    /// Passes `result` through, or returns `None` if it failed and the operator has chosen to skip unreadable files.
    fn accept<T>(&mut self, file: &str, result: anyhow::Result<T>) -> anyhow::Result<Option<T>> {
        match result {
            Ok(value) => Ok(Some(value)),
            Err(error) if self.skip_unreadable => {
                self.report.skipped.push(format!("audit/{file}: {error:#}"));
                Ok(None)
            }
            Err(error) => anyhow::bail!(
                "audit/{file}: {error:#}. Fix the problem, or pass --skip-unreadable to restore without these audit \
                 records"
            ),
        }
    }
}

async fn read_segment(destination: &BackupDestination, series: &Series, segment: &Segment) -> anyhow::Result<Chunk> {
    Ok(series.open_segment(segment, &destination.read_audit_file(&segment.name, MAX_FILE_BYTES).await?)?)
}

fn details(states: &RestoreInputs) -> Vec<(String, Value)> {
    let header = &states.chosen.header;
    let fields = [
        ("backupCluster", Value::Text(header.cluster.to_string())),
        ("backupEpoch", Value::Integer(header.cluster_epoch.epoch.cast_signed())),
        ("backupIndex", Value::Integer(header.index.cast_signed())),
        ("backupTime", Value::Text(date(header.at))),
        ("credentialsTime", Value::Text(date(states.newest().header.at))),
    ];
    fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

fn total_bytes(segments: &[Segment]) -> u64 {
    segments.iter().map(|segment| segment.bytes).sum()
}
