//! Reads from a node's trail: searches, and sequential reads for sinks and metrics.

use std::collections::{BTreeSet, HashMap, VecDeque};

use parking_lot::Mutex;
use prost::Message;
use types::{NodeId, limits};

use crate::query::{LocatedRecord, Page, RecordPosition, Search};
use crate::record::decode::decode_record;
use crate::record::event_id::event_id;
use crate::record::schema as pb;
use crate::search::PageScan;
use crate::store::files::{ReadError, Reader};
use crate::store::index_terms;
use crate::store::retained::is_damage;
use crate::store::run::{RunSummary, message};
use crate::trail::shared::{TrailCore, error_line};
use crate::unavailable::Unavailable;

impl TrailCore {
    pub(super) fn each_after(
        &self,
        node: NodeId,
        mut last: u64,
        to: &mut dyn FnMut(&LocatedRecord) -> bool,
    ) -> Result<u64, Unavailable> {
        let store = self.require_store()?;
        let mut reader = Reader::new(&store);
        loop {
            let pass = |facts: &RunSummary, error: &ReadError| self.log_damaged_run(facts, error);
            let run = match self.parcels.run_after(&self.cluster, node, last) {
                None => reader.readable_after(&self.catalog, node, last, pass).map_err(|error| unreadable(&error))?,
                run => run,
            };
            let Some(run) = run else { return Ok(last) };
            for (sequence, frame) in run.frames().filter(|(sequence, _)| *sequence > last) {
                // Skip records that this release cannot decode.
                let Some(record) =
                    pb::Record::decode(message(frame)).ok().and_then(|record| decode_record(record).ok())
                else {
                    continue;
                };
                let position = RecordPosition { time: record.time, node: node.0, sequence };
                if !to(&LocatedRecord { position, event_id: String::new(), record }) {
                    return Ok(sequence);
                }
            }
            last = run.facts.last();
        }
    }

    pub(super) fn records_after(&self, node: NodeId, mut sequence: u64) -> Result<Vec<LocatedRecord>, Unavailable> {
        let store = self.require_store()?;
        let mut reader = Reader::new(&store);
        loop {
            let pass = |facts: &RunSummary, error: &ReadError| self.log_damaged_run(facts, error);
            let run = reader.readable_after(&self.catalog, node, sequence, pass);
            let Some(run) = run.map_err(|error| unreadable(&error))? else { return Ok(Vec::new()) };
            let locate = |(number, frame): (u64, &[u8])| {
                let record = decode_record(pb::Record::decode(message(frame)).ok()?).ok()?;
                let position = RecordPosition { time: record.time, node: node.0, sequence: number };
                Some(LocatedRecord { position, event_id: event_id(self.cluster.cluster(), node.0, number), record })
            };
            let records: Vec<LocatedRecord> =
                run.frames().filter(|(number, _)| *number > sequence).filter_map(locate).collect();
            if !records.is_empty() {
                return Ok(records);
            }
            // None of the run's records could be decoded.
            sequence = run.facts.last();
        }
    }

    /// Logs a damaged run only once. Every sink encounters the run, and keeps encountering it until later records
    /// exist.
    pub(super) fn log_damaged_run(&self, facts: &RunSummary, error: &ReadError) {
        let first = facts.first;
        let last = facts.last();
        if self.logged_damage.insert(facts) {
            tracing::error!(
                error = error_line(error),
                node = %facts.node,
                first,
                last,
                "skipping damaged audit records; sinks and peers will not receive them"
            );
        }
    }

    /// A retention period above the default may have been set after records expired, so only the oldest record shows
    /// how much of it is covered.
    pub(super) fn covered_days(&self) -> u64 {
        let age = self.catalog.earliest().map(|earliest| (self.options.now)().since(earliest)).unwrap_or_default();
        age.as_secs().div_ceil(86_400).max(limits::AUDIT_DEFAULT_DAYS.into()).min(self.retention().days.into())
    }

    /// Returns one page of a search, or fails as soon as `is_abandoned` returns true.
    pub(super) fn find(&self, search: &Search, is_abandoned: impl Fn() -> bool) -> Result<Page, Unavailable> {
        let store = self.require_store()?;
        let Some(mut finding) = PageScan::begin(self.cluster.cluster(), search, self.forks(&store)) else {
            return Ok(Page::default());
        };
        let mut reader = Reader::new(&store);
        let mut blocks = HashMap::new();
        let retained = store.retained();
        let mut files: Vec<_> = retained.files().collect();
        files.sort_unstable_by_key(|file| file.latest);
        let mut cursor = self.catalog.key_after(finding.newest());
        let conditions = index_terms::of_search(search);
        let mut runs = VecDeque::new();
        loop {
            if is_abandoned() {
                return Err(Unavailable("the search was cancelled".to_owned()));
            }
            if runs.is_empty() {
                runs = VecDeque::from(self.catalog.before(cursor));
            }
            // Merge runs and retained files, newest first.
            let of_run = runs.front().map(|(_, facts)| facts.latest);
            let of_file = files.last().map(|file| file.latest);
            let Some(latest) = of_run.max(of_file) else { return Ok(finding.finish(None)) };
            if finding.is_complete_without(latest) || finding.should_pause_at(latest) {
                return Ok(finding.finish(Some(latest)));
            }
            if let Some(file) = files.pop_if(|file| file.latest == latest) {
                if finding.overlaps(file.earliest, file.latest) {
                    match retained.read(&store.terms.barrier, file.number) {
                        Ok(records) => finding.scan_records(records.iter()),
                        Err(error) if is_damage(&error) => {
                            tracing::error!(%error, "a retained audit file is damaged");
                            finding.skip(self.node, file.earliest, file.latest);
                        }
                        Err(error) => return Err(unreadable(&error)),
                    }
                }
                continue;
            }
            let Some((slot, facts)) = runs.pop_front() else { continue };
            cursor = (facts.latest, slot);
            let mut may_have = finding.may_match(&facts);
            if let Some((file, block)) = slot.block().filter(|_| may_have) {
                let with = blocks.entry(file).or_insert_with(|| store.archive.blocks_with(file, &conditions));
                may_have = *with & 1 << (block % 64) != 0;
            }
            if !may_have {
                continue;
            }
            let run = match reader.read(slot, &facts) {
                // The run has just been archived.
                Ok(None) => reader.after(&self.catalog, facts.node, facts.first - 1),
                run => run,
            };
            match run {
                Ok(Some(run)) => finding.scan_run(&run),
                Ok(None) => {}
                // Damaged records are lost, and `audit verify` reports them. Any other error may be transient.
                Err(error) if error.is_damage() => {
                    tracing::error!(error = error_line(&error), "skipping damaged audit records in a search");
                    finding.skip(facts.node, facts.earliest, facts.latest);
                }
                Err(error) => return Err(unreadable(&error)),
            }
        }
    }
}

/// The damaged runs that have already been logged, by node and first sequence number.
#[derive(Debug, Default)]
pub(super) struct LoggedDamage(Mutex<BTreeSet<(NodeId, u64)>>);

impl LoggedDamage {
    /// Returns whether the run has not been logged before.
    fn insert(&self, run: &RunSummary) -> bool {
        self.0.lock().insert((run.node, run.first))
    }
}

pub(super) fn unreadable(error: &(dyn std::error::Error + 'static)) -> Unavailable {
    tracing::error!(error = error_line(error), "cannot read the audit trail; check this node's disk");
    Unavailable("its audit trail cannot be read".to_owned())
}

#[cfg(test)]
mod tests {
    use types::Timestamp;

    use super::*;

    #[test]
    fn damaged_runs_are_logged_once_per_node() {
        let time = Timestamp::from_millis(0);
        let run = |node| RunSummary { node: NodeId(node), first: 1, count: 1, earliest: time, latest: time };
        let logged = LoggedDamage::default();
        assert_eq!([1, 2, 1, 2].map(|node| logged.insert(&run(node))), [true, true, false, false]);
    }
}
