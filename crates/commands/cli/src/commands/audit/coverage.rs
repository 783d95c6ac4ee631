//! Collects what the nodes report as missing from a result, and tells the user.

use std::time::Duration;

use client::audit::{SearchEventsResponse, TrailGap};
use proto::from_wire_time;
use serde_json::{Value, json};
use types::Timestamp;
use types::format::counted;

use crate::error::Incomplete;
use crate::output::format::format_timestamp;
use crate::output::warn;

/// Makes the command exit 6 unless its result is complete. Check this before the result of printing, so that a closed
/// stdout cannot hide it.
pub(crate) fn ensure_complete(is_complete: bool) -> anyhow::Result<()> {
    anyhow::ensure!(
        is_complete,
        Incomplete("the audit trail does not have everything that this result needs".to_owned())
    );
    Ok(())
}

#[derive(Default)]
pub(crate) struct Coverage {
    /// The shortest period that any responding node covers.
    covered_days: Option<u64>,
    gaps: Vec<TrailGap>,
    /// The number of gaps that the user has been warned about.
    reported: usize,
}

impl Coverage {
    pub(crate) fn add_page(&mut self, page: &SearchEventsResponse) {
        self.add(page.covered_days(), &page.gaps);
    }

    pub(crate) fn add(&mut self, covered_days: u64, gaps: &[TrailGap]) {
        self.covered_days = Some(self.covered_days.map_or(covered_days, |days| days.min(covered_days)));
        for gap in gaps {
            // Between pages, a gap's start can move with the retention period, and its end with the clock.
            let is_same = |known: &TrailGap| {
                known.node == gap.node
                    && known.cause == gap.cause
                    && (known.start_time == gap.start_time || known.end_time == gap.end_time)
            };
            if !self.gaps.iter().any(is_same) {
                self.gaps.push(gap.clone());
            }
        }
    }

    /// Adds what another search of the same period has reported.
    pub(crate) fn merge(&mut self, other: Self) {
        self.add_since(other, Timestamp::ZERO);
    }

    /// Adds the gaps of a longer search that do not end before `start`.
    pub(crate) fn add_since(&mut self, mut other: Self, start: Timestamp) {
        other.gaps.retain(|gap| gap.end_time.as_ref().and_then(from_wire_time).is_none_or(|end| end >= start));
        self.add(other.covered_days.unwrap_or(u64::MAX), &other.gaps);
    }

    /// Warns about each new gap, and if records of this `age` may have expired. Returns whether nothing is missing.
    pub(crate) fn report(&mut self, age: Option<Duration>) -> bool {
        for gap in &self.gaps[self.reported..] {
            warn(&format!("this result is incomplete: {}", gap.description));
        }
        self.reported = self.gaps.len();
        let exceeded =
            self.covered_days.filter(|days| age.is_some_and(|age| age.as_secs() > days.saturating_mul(86_400)));
        if let Some(days) = exceeded {
            let period = counted(days, "day");
            warn(&format!(
                "the audit trail covers only the last {period}, so older events may be missing from this result"
            ));
        }
        self.gaps.is_empty() && exceeded.is_none()
    }

    pub(crate) fn gaps_json(&self) -> Value {
        let gap = |gap: &TrailGap| {
            let [from, until] =
                [gap.start_time, gap.end_time].map(|time| Some(format_timestamp(from_wire_time(&time?)?)));
            json!({ "node": gap.node, "from": from, "until": until, "cause": gap.cause })
        };
        self.gaps.iter().filter(|gap| gap.end_time.is_some()).map(gap).collect()
    }
}
