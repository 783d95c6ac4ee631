//! Every value that a client received has an audit record with the same request ID, or lies in a gap that a search reports.
//!
//! A node that was killed is no exception: it records its interrupted requests at its next start. Even a reported gap is
//! acceptable only at the end of the trail of a node whose disk was lost or damaged before the other nodes had copied it.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::RangeInclusive;
use std::time::Duration;

use types::format::counted;

use super::{Finding, node_list, time};

const MIN_VALUES: usize = 20;
/// How much the order of a node's records may differ from the order in which clients received the responses.
const REORDERING: Duration = Duration::from_secs(3);
/// How long a record may exist only on the node that wrote it, if that node has just recovered from another fault.
const COPY_DELAY: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(crate) struct Observed {
    pub(crate) values: Vec<ReturnedValue>,
    /// The node that wrote each record, by request ID.
    pub(crate) records: HashMap<String, u64>,
    /// Whether the search for the records was completed. `None` if there was none.
    pub(crate) search: Option<Result<(), String>>,
    /// Nodes that left the cluster, and whose disks may be gone.
    pub(crate) lost_nodes: BTreeSet<u64>,
    /// Members that were unavailable during the search. Their last records may exist only on their own disks.
    pub(crate) unavailable_nodes: BTreeSet<u64>,
    /// The nodes whose audit files were damaged, and when.
    pub(crate) damaged_trails: Vec<(u64, Duration)>,
    /// The gaps that the latest search reported: the node that wrote the records, and the period.
    pub(crate) gaps: Vec<(u64, RangeInclusive<Duration>)>,
}

#[derive(Clone, Debug)]
pub(crate) struct ReturnedValue {
    /// Empty if the response had none.
    pub(crate) request_id: String,
    pub(crate) node: u64,
    pub(crate) at: Duration,
}

pub(super) fn check(observed: &Observed) -> Finding {
    let missing = observed.missing();
    let values = observed.values.len();
    let checked = values - observed.unrecorded().count();
    let unsearched: BTreeSet<u64> = observed
        .unrecorded()
        .map(|value| value.node)
        .filter(|node| observed.unavailable_nodes.contains(node))
        .collect();
    match &observed.search {
        None => Finding::inconclusive("not checked: the audit trail was not searched"),
        Some(Err(error)) => Finding::inconclusive(format!("not checked: cannot search the audit trail: {error}")),
        Some(Ok(())) if !missing.is_empty() => {
            let describe = |value: &ReturnedValue| {
                let ReturnedValue { request_id, node, at } = value;
                let gap = if observed.is_in_gap(value) { "in a reported gap" } else { "and no gap is reported" };
                format!("node {node} returned a value at {} in request {request_id:?}, {gap}", time(*at))
            };
            Finding::violated(format!("no node has a record of {} of {values} returned values", missing.len()))
                .with(missing.into_iter().map(describe))
        }
        Some(Ok(())) if !unsearched.is_empty() => Finding::inconclusive(format!(
            "cannot search the last records of the unavailable {}",
            node_list(unsearched)
        )),
        Some(Ok(())) if checked < MIN_VALUES => {
            Finding::inconclusive(format!("only {checked} returned values were checked, and {MIN_VALUES} are needed"))
        }
        Some(Ok(())) => match observed.unrecorded().count() {
            0 => Finding::held(format!("found the records of all {values} returned values")),
            excused => Finding::held(format!(
                "found the records of all {values} returned values, except for {} in the reported gaps of {}",
                counted(excused, "read"),
                node_list(observed.unrecorded().map(|value| value.node)),
            )),
        },
    }
}

impl Observed {
    /// Returns the values that must have a record, but for which none has been found.
    pub(crate) fn missing(&self) -> Vec<&ReturnedValue> {
        let mut last_recorded = BTreeMap::<u64, Duration>::new();
        for value in &self.values {
            if let Some(node) = self.records.get(&value.request_id) {
                let last = last_recorded.entry(*node).or_default();
                *last = value.at.max(*last);
            }
        }
        // A node's records are copied in order, so only the end of its trail can be lost.
        let is_excused = |value: &ReturnedValue| {
            (self.lost_nodes.contains(&value.node) || self.unavailable_nodes.contains(&value.node))
                && last_recorded.get(&value.node).is_none_or(|last| *last < value.at + REORDERING)
        };
        // The members may still be in contact with a node that the clients cannot use.
        let is_reported = |value: &ReturnedValue| self.is_in_gap(value) || self.unavailable_nodes.contains(&value.node);
        self.unrecorded()
            .filter(|value| !(is_reported(value) && (is_excused(value) || self.may_be_destroyed(value))))
            .collect()
    }

    fn is_in_gap(&self, value: &ReturnedValue) -> bool {
        let mut gaps = self.gaps.iter().filter(|(node, _)| *node == value.node);
        gaps.any(|(_, period)| (*period.start()..=period.end().saturating_add(REORDERING)).contains(&value.at))
    }

    /// Returns whether a damaged file may have held the only copy of the record.
    fn may_be_destroyed(&self, value: &ReturnedValue) -> bool {
        let mut damages = self.damaged_trails.iter().filter(|(node, _)| *node == value.node);
        damages.any(|(_, at)| (at.saturating_sub(COPY_DELAY)..*at + REORDERING).contains(&value.at))
    }

    fn unrecorded(&self) -> impl Iterator<Item = &ReturnedValue> {
        self.values.iter().filter(|value| !self.records.contains_key(&value.request_id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::Verdict;

    /// Node 1 returns one value per second for a minute, and all but those at the `unrecorded` times have records.
    fn observed(unrecorded: &[u64]) -> Observed {
        let value =
            |second: u64| ReturnedValue { request_id: second.to_string(), node: 1, at: Duration::from_secs(second) };
        let records = (0..60).filter(|second| !unrecorded.contains(second)).map(|second| (second.to_string(), 1));
        let values = (0..60).map(value).collect();
        let gaps = vec![(1, Duration::ZERO..=Duration::MAX)];
        Observed { values, gaps, records: records.collect(), search: Some(Ok(())), ..Observed::default() }
    }

    #[test]
    fn one_missing_record_is_a_violation() {
        assert_eq!(check(&observed(&[])).verdict, Verdict::Held);
        let finding = check(&observed(&[59]));
        assert_eq!(finding.verdict, Verdict::Violated);
        assert_eq!(finding.evidence, [r#"node 1 returned a value at 59.000 s in request "59", in a reported gap"#]);
    }

    #[test]
    fn lost_node_may_lose_only_its_last_records() {
        let verdict = |unrecorded: &[u64]| check(&Observed { lost_nodes: [1].into(), ..observed(unrecorded) }).verdict;
        assert_eq!(verdict(&[57, 59]), Verdict::Held);
        assert_eq!(verdict(&[30, 59]), Verdict::Violated);
    }

    #[test]
    fn lost_record_must_lie_in_a_reported_gap() {
        for (node, end, expected) in [(1, 59, Verdict::Held), (1, 50, Verdict::Violated), (2, 59, Verdict::Violated)] {
            let gaps = vec![(node, Duration::from_secs(40)..=Duration::from_secs(end))];
            assert_eq!(check(&Observed { lost_nodes: [1].into(), gaps, ..observed(&[59]) }).verdict, expected);
        }
    }

    #[test]
    fn last_records_of_an_unavailable_node_are_inconclusive() {
        let verdict =
            |unrecorded: &[u64]| check(&Observed { unavailable_nodes: [1].into(), ..observed(unrecorded) }).verdict;
        assert_eq!(verdict(&[]), Verdict::Held);
        assert_eq!(verdict(&[59]), Verdict::Inconclusive);
        assert_eq!(verdict(&[30, 59]), Verdict::Violated);
    }

    #[test]
    fn excused_values_do_not_count_as_checked() {
        let all: Vec<u64> = (0..60).collect();
        assert_eq!(check(&Observed { lost_nodes: [1].into(), ..observed(&all) }).verdict, Verdict::Inconclusive);
    }

    #[test]
    fn damage_excuses_only_records_that_had_no_copy() {
        let damaged = |unrecorded: &[u64]| Observed {
            damaged_trails: vec![(1, Duration::from_secs(30))],
            ..observed(unrecorded)
        };
        assert_eq!(check(&damaged(&[29])).verdict, Verdict::Held);
        assert_eq!(check(&damaged(&[20])).verdict, Verdict::Violated);
        assert_eq!(check(&damaged(&[40])).verdict, Verdict::Violated);
    }

    #[test]
    fn failed_search_is_inconclusive() {
        let observed = Observed { search: Some(Err("denied".to_owned())), ..observed(&[5]) };
        assert_eq!(check(&observed).verdict, Verdict::Inconclusive);
    }
}
