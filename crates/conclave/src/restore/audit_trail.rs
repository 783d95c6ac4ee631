//! Restores the audit trail from the `audit/` files next to the backups, and records what is missing.
//!
//! The newest manifest is used even with `--at`, because restoring older secrets must not erase the record of who has
//! read them since. Every restore, including `--check`, first reads all files. A real restore then reads them again to
//! write the trail.

use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;

use anyhow::Context;
use audit::backup::{Chunk, Inventory, MAX_FILE_BYTES, ManifestName, RestoredTrail, Segment, Series};
use audit::{Kind, MissingRange, Record, Value};
use backup_store::BackupDestination;
use cli::RestoreArgs;
use key_service::Barrier;
use serde_json::json;
use server::{AUDIT_DIR, anchors};
use state::State;
use tokio::runtime::Handle;
use types::format::counted;
use types::{NodeId, Timestamp};

use super::decrypt::RestoreInputs;

/// The default retention period, which applies to a restored node until its settings are copied.
const DEFAULT_DAYS: u32 = 90;
/// The maximum number of skipped files to list in the output.
const MAX_SHOWN_FILES: usize = 10;

/// The audit records that a restore recovers, and the ranges that are lost.
#[derive(Default)]
pub(super) struct AuditRestore {
    source: Option<Source>,
    records: u64,
    missing: Vec<MissingRange>,
    /// The skipped files, each with the reason.
    skipped: Vec<String>,
    /// The details for the restore's own audit record.
    details: Vec<(String, Value)>,
    is_new_cluster: bool,
    now: Timestamp,
}

struct Source {
    destination: BackupDestination,
    series: Series,
    /// The segments that could be read.
    segments: Vec<Segment>,
}

impl AuditRestore {
    /// Returns the audit state for a copy with a new cluster ID. The copy's trail starts empty.
    pub(super) fn for_new_cluster(states: &RestoreInputs, now: Timestamp) -> Self {
        Self { details: details(states), is_new_cluster: true, now, ..Self::default() }
    }

    /// Reads and authenticates the audit files in `destination`.
    ///
    /// # Errors
    /// Fails on an unreadable file unless `--skip-unreadable` is set.
    pub(super) async fn read(
        destination: &BackupDestination,
        states: &RestoreInputs,
        args: &RestoreArgs,
        now: Timestamp,
    ) -> anyhow::Result<Self> {
        if args.as_new_cluster {
            return Ok(Self::for_new_cluster(states, now));
        }
        let skip_unreadable = args.skip_unreadable;
        let mut reader = Reader { destination, skip_unreadable, skipped: Vec::new(), inventory: Inventory::default() };
        let source = Box::pin(reader.read(states, now)).await?;
        let days = source.as_ref().map_or(0, |source| source.series.days()).max(DEFAULT_DAYS);
        let mut anchors = anchors(&states.newest().state);
        anchors.retain(|anchor| anchor.time.plus_days(days) >= now);
        let remains = consensus::PriorMembership::from_head(&states.newest().head)?;
        let missing = reader.inventory.missing(&anchors, remains.members().map(|(id, _)| id));
        let (records, skipped) = (reader.inventory.records(), reader.skipped);
        Ok(Self { source, records, missing, skipped, details: details(states), is_new_cluster: false, now })
    }

    pub(super) fn json(&self) -> serde_json::Value {
        let range = |range: &MissingRange| json!({ "node": range.node.0, "first": range.first, "last": range.last });
        json!({
            "records": self.records,
            "until": self.until(),
            "missing": self.missing.iter().map(range).collect::<Vec<_>>(),
            "skipped": self.skipped,
        })
    }

    /// Prints the audit section of the restore summary.
    pub(super) fn describe(&self, out: &mut dyn Write) -> io::Result<()> {
        match self.until() {
            _ if self.is_new_cluster => return writeln!(out, "audit trail   not copied: a new cluster starts its own"),
            Some(until) => {
                let records = counted(self.records, "record");
                writeln!(out, "audit trail   {records} up to {until}; later ones are lost")?;
            }
            None => {
                writeln!(out, "audit trail   not restored: no usable audit data found next to this backup")?;
                writeln!(out, "              only scheduled backups copy the trail, to audit/ in their destination")?;
            }
        }
        let holes = self.missing.iter().filter(|range| range.last.is_some()).count();
        if holes > 0 {
            writeln!(out, "              {holes} earlier ranges of records are also missing")?;
        }
        for file in self.skipped.iter().take(MAX_SHOWN_FILES) {
            writeln!(out, "              skipped {file}")?;
        }
        if self.skipped.len() > MAX_SHOWN_FILES {
            writeln!(out, "              and {}", counted(self.skipped.len() - MAX_SHOWN_FILES, "more file"))?;
        }
        writeln!(out, "              an AuditGap record marks the loss. Old data directories may hold the lost records")
    }

    /// Writes the first node's audit trail. Blocks, and must be called from within a Tokio runtime.
    pub(super) fn write(
        &self,
        data_dir: &Path,
        node: NodeId,
        barrier: &Arc<Barrier>,
        state: &State,
        region: &str,
    ) -> anyhow::Result<()> {
        let runtime = Handle::current();
        let write = || -> anyhow::Result<()> {
            let mut trail = RestoredTrail::create(&data_dir.join(AUDIT_DIR), node, barrier.clone())?;
            if let Some(Source { destination, series, segments }) = &self.source {
                for segment in segments {
                    let chunk = runtime.block_on(Box::pin(read_segment(destination, series, segment)));
                    trail.add(&chunk.with_context(|| format!("audit/{}", segment.name))?)?;
                }
                trail.add(series.tail())?;
            }
            Ok(trail.finish(&self.own_records(state, region), self.now)?)
        };
        // `block_on` cannot be called on a runtime thread.
        let written = std::thread::scope(|scope| scope.spawn(write).join());
        written.unwrap_or_else(|panic| std::panic::resume_unwind(panic)).context("cannot restore the audit trail")
    }

    /// Returns the audit records for the restore and its gaps. The first account's records list the lost ranges. Every
    /// other account also gets a gap record, so that its reports do not claim to be complete.
    fn own_records(&self, state: &State, region: &str) -> Vec<Record> {
        let record = |action: &str, details| Record {
            region: region.to_owned(),
            account: state.cluster().map(|cluster| cluster.account),
            details,
            ..Record::new(self.now, Kind::Service, action.to_owned())
        };
        let mut details = self.details.clone();
        details.push(("restoredAuditRecords".to_owned(), Value::Integer(self.records.cast_signed())));
        details.push(("skippedAuditFiles".to_owned(), Value::Integer((self.skipped.len() as u64).cast_signed())));
        let mut records = vec![record("conclave:RestoreCluster", details)];
        if !self.missing.is_empty() {
            let mut details = vec![("reason".to_owned(), Value::Text("restore".to_owned()))];
            details.extend(self.until().map(|until| ("missingAfter".to_owned(), Value::Text(until))));
            let gap = record("conclave:AuditGap", details);
            records.extend(MissingRange::records(&self.missing, &gap));
            let tenants = state.accounts_after(None).filter(|account| state.is_open(account.id));
            records.extend(tenants.map(|account| Record { account: Some(account.id), ..gap.clone() }));
        }
        records
    }

    fn until(&self) -> Option<String> {
        self.source.as_ref().map(|source| date(source.series.at()))
    }
}

/// The first pass over the files.
struct Reader<'a> {
    destination: &'a BackupDestination,
    skip_unreadable: bool,
    skipped: Vec<String>,
    inventory: Inventory,
}

impl Reader<'_> {
    async fn read(&mut self, states: &RestoreInputs, now: Timestamp) -> anyhow::Result<Option<Source>> {
        let listed = self.destination.audit_files().await.map_err(anyhow::Error::from);
        let Some(files) = self.accept("", listed)? else { return Ok(None) };
        let Some(series) = self.newest_series(states, files.keys()).await? else { return Ok(None) };
        let mut segments = Vec::new();
        for segment in series.segments() {
            // An older manifest can list segments that have since expired and been deleted.
            if segment.expires < now && !files.contains_key(&segment.name) {
                continue;
            }
            let chunk = read_segment(self.destination, &series, &segment).await;
            let added = chunk.and_then(|chunk| Ok(self.inventory.add(&chunk)?));
            match self.accept(&segment.name, added)? {
                Some(()) => segments.push(segment),
                None => self.inventory.skip(),
            }
        }
        self.inventory.add(series.tail()).context("the newest audit manifest")?;
        Ok(Some(Source { destination: self.destination.clone(), series, segments }))
    }

    async fn newest_series(
        &mut self,
        states: &RestoreInputs,
        files: impl Iterator<Item = &String>,
    ) -> anyhow::Result<Option<Series>> {
        let (header, barrier) = (&states.newest().header, &states.unsealed.barrier);
        for name in ManifestName::all_in(files, header.cluster) {
            let (file, term) = (name.to_string(), name.term());
            let is_ancestor = name.epoch() < header.cluster_epoch.epoch
                && states.newest().history().may_include(|lineage| name.is_of(name.epoch(), lineage));
            if !name.is_of(header.cluster_epoch.epoch, header.cluster_epoch.lineage) && !is_ancestor {
                self.skipped.push(format!("audit/{file}: it was written after a different restore"));
            } else if !barrier.terms().contains(&term) {
                self.skipped.push(format!("audit/{file}: the backup does not have barrier key term {term}"));
            } else {
                let bytes = self.destination.read_audit_file(&file, MAX_FILE_BYTES).await.map_err(anyhow::Error::from);
                let series = bytes.and_then(|bytes| Ok(Series::open(barrier, name, &bytes)?));
                if let Some(series) = self.accept(&file, series)? {
                    return Ok(Some(series));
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
                self.skipped.push(format!("audit/{file}: {error:#}"));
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

fn date(at: Timestamp) -> String {
    jiff::Timestamp::from_second((at.as_millis() / 1_000).cast_signed()).unwrap_or_default().to_string()
}
