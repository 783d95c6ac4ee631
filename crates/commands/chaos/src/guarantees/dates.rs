//! The creation date of every version is near the real time at which it was written, during and after a clock fault.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, SystemTime};

use types::format::counted;

use super::durability::{Write, WriteOutcome};
use super::{Finding, time};
use crate::workload::Version;

/// The cluster's time may stand still while its leader's clock is behind. Injected offsets are much larger than this.
const TOLERANCE: Duration = Duration::from_mins(2);

#[derive(Debug, Default)]
pub(crate) struct Observed {
    /// The real time at the start of the run.
    pub(crate) origin: Option<SystemTime>,
    pub(crate) created: BTreeMap<Version, SystemTime>,
    /// When a node's clock was wrong.
    pub(crate) clock_faults: Vec<Range<Duration>>,
}

pub(super) fn check(observed: &Observed, writes: &[Write]) -> Finding {
    let acknowledged = writes.iter().filter(|write| write.outcome == WriteOutcome::Acknowledged);
    let errors: Vec<(&Write, Duration)> = acknowledged.filter_map(|it| Some((it, observed.error(it)?))).collect();
    let Some(largest) = errors.iter().map(|(_, error)| *error).max() else {
        return Finding::inconclusive("not checked: no acknowledged version was listed");
    };
    let dates = counted(errors.len(), "creation date");
    if largest <= TOLERANCE {
        let is_exposed = |write: &Write| observed.clock_faults.iter().any(|fault| fault.contains(&write.at));
        return match errors.iter().filter(|(write, _)| is_exposed(write)).count() {
            0 => Finding::inconclusive("no version was written while a clock was wrong"),
            exposed => Finding::held(format!(
                "the largest error in {dates} is {:.1} s; a clock was wrong for {exposed} of them",
                largest.as_secs_f64()
            )),
        };
    }
    let wrong = errors.iter().filter(|(_, error)| *error > TOLERANCE).map(|(write, error)| {
        format!("the version written through node {} at {} is {} s off", write.node, time(write.at), error.as_secs())
    });
    Finding::violated(format!("{} of {dates} are wrong", wrong.clone().count())).with(wrong)
}

impl Observed {
    fn error(&self, write: &Write) -> Option<Duration> {
        let difference = self.created.get(&write.version)?.duration_since(self.origin? + write.at);
        Some(difference.unwrap_or_else(|earlier| earlier.duration()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::Verdict;

    #[test]
    fn date_must_be_neither_early_nor_late() {
        let origin = SystemTime::UNIX_EPOCH;
        let version = Version(1);
        let at = Duration::from_mins(60);
        let writes = [Write { secret: "a".to_owned(), version, node: 1, at, outcome: WriteOutcome::Acknowledged }];
        for (minute, verdict) in [(50, Verdict::Violated), (59, Verdict::Held), (70, Verdict::Violated)] {
            let created = [(version, origin + Duration::from_mins(minute))].into();
            let mut observed = Observed { origin: Some(origin), created, clock_faults: Vec::new() };
            assert_eq!(check(&observed, &writes).verdict, verdict.max(Verdict::Inconclusive));
            observed.clock_faults.push(at..2 * at);
            assert_eq!(check(&observed, &writes).verdict, verdict);
        }
    }
}
