//! Bounded-staleness reads: secret data may be stale, but identities, policies and keys never are.
//!
//! A stale read joins the same round as any other read and gets two indexes from it: the read index, and the *access
//! index*, which is the last entry up to the read index that changed identities, policies or keys. The read always
//! waits for the access index. For secret data, it waits only for the index of a round that is recent enough to satisfy
//! its staleness bound. A stale read saves only the wait for entries that this node has not applied yet; without a
//! quorum, it fails like any other read. If this node cannot meet the bound yet, the read waits, and at worst becomes
//! linearizable.
//!
//! The access index is not stored on disk. The leader detects changes by checking whether the persistent maps for
//! identities, policies and keys are still the same objects. A state loaded from a checkpoint or snapshot uses its own
//! index, which may be too high but is never too low.
//!
//! # Correctness
//! * A state at or above a round's access index contains every access change acknowledged before the round began,
//!   because no entry between that index and the read index is an access change.
//! * A state at or above a round's read index contains every write acknowledged before the round began, whatever has
//!   happened to the leader since. The state's age is measured from the start of that round to the start of the read's
//!   own round.
//! * Ages use the monotonic clock, which does not advance while the machine is suspended. Rounds from before a
//!   suspension therefore do not count.
//!
//! # No lease reads
//! A leader picks the read index before confirming leadership, and a lease would yield the same index. The access index
//! needs the quorum's confirmation anyway. A lease would therefore save nothing, and `lease` reads are served by
//! [`Replica::read_barrier`](crate::Replica::read_barrier). The mode keeps its own name, setting and permission in case
//! that changes.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::base::raft::state_machine::Published;
use crate::protocol::read::Reads;
use crate::protocol::read::read_index::{NoQuorum, Round};

/// Maximum number of rounds retained. Beyond this limit, rounds are thinned out, which makes the computed ages less
/// precise but never too low.
const MAX_MARKS: usize = 256;
/// Approximate upper bound on the number of marks left after thinning.
const INTERVALS: u32 = 128;
/// How long the leader waits for its own state to catch up when asked for the access index.
const ACCESS_WAIT: Duration = Duration::from_millis(50);

/// A state whose identities, policies and keys are current, but whose data may be stale.
#[derive(Clone, Debug)]
pub struct StaleState {
    /// The state to use for the whole request.
    pub published: Arc<Published>,
    /// Upper bound on staleness: the state contains every write acknowledged at least this long before the read began.
    pub age: Duration,
}

impl Reads {
    pub(crate) async fn read_stale(&self, max_age: Duration, deadline: Instant) -> Result<StaleState, NoQuorum> {
        let max_age = max_age.min(self.epoch_check.time_awake());
        let round = self.rounds.round(deadline).await?;
        let needed = self.rounds.marks(|marks| marks.needed(round, max_age));
        let applied = self.publisher.applied_at_least(needed.index.max(round.access_index));
        let published = tokio::time::timeout_at(deadline, applied).await.map_err(|_| NoQuorum)?.ok_or(NoQuorum)?;
        let age = self.rounds.marks(|marks| marks.age(round, needed, published.applied_index));
        Ok(StaleState { published, age })
    }

    /// Returns the access index for the read index `index`, which this leader knows once it has applied `index`. If
    /// that takes too long, falls back to `index` itself, which is always safe.
    pub(crate) async fn access_index(&self, index: u64) -> u64 {
        match tokio::time::timeout(ACCESS_WAIT, self.publisher.applied_at_least(index)).await {
            Ok(Some(state)) => state.access_index.min(index),
            Ok(None) | Err(_) => index,
        }
    }
}

/// The results of past rounds, oldest first. Both times and indexes increase.
#[derive(Debug, Default)]
pub(crate) struct Marks {
    marks: VecDeque<Mark>,
    /// Minimum spacing between marks, except for the newest. Zero until there are too many marks.
    spacing: Duration,
}

/// Every write acknowledged before `at` is at or below `index`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Mark {
    at: Instant,
    index: u64,
}

impl Marks {
    /// Records a round. Among the marks whose index is already applied, only the latest is retained.
    pub(crate) fn add(&mut self, round: Round, applied: u64) {
        let Round { began: at, index, .. } = round;
        let before_last = self.marks.len().checked_sub(2).map(|position| self.marks[position].at);
        match self.marks.back_mut() {
            Some(last) if last.index >= index => last.at = last.at.max(at),
            Some(last) if before_last.is_some_and(|before| last.at < before + self.spacing) => {
                *last = Mark { at, index }
            }
            _ => self.marks.push_back(Mark { at, index }),
        }
        while self.marks.get(1).is_some_and(|second| second.index <= applied) {
            self.marks.pop_front();
        }
        if self.marks.len() <= 2 {
            self.spacing = Duration::ZERO;
        } else if self.marks.len() > MAX_MARKS {
            self.thin_out();
        }
    }

    /// Drops about half of the marks, leaving the rest evenly spaced. The oldest and newest are always retained.
    fn thin_out(&mut self) {
        let (Some(oldest), Some(newest)) = (self.marks.front().copied(), self.marks.back().copied()) else { return };
        self.spacing = (newest.at - oldest.at) / INTERVALS;
        let mut kept = oldest.at;
        self.marks.retain(|mark| {
            let keeps = *mark == oldest || *mark == newest || mark.at >= kept + self.spacing;
            kept = if keeps { mark.at } else { kept };
            keeps
        });
    }

    /// Returns the mark that a state must have reached to be at most `max_age` old at the start of `round`.
    fn needed(&self, round: Round, max_age: Duration) -> Mark {
        let young = |mark: &&Mark| mark.index < round.index && mark.age(round) <= max_age;
        self.marks.iter().find(young).copied().unwrap_or(Mark { at: round.began, index: round.index })
    }

    /// Returns the age, at the start of `round`, of a state at index `applied` that has reached the mark `needed`.
    fn age(&self, round: Round, needed: Mark, applied: u64) -> Duration {
        if applied >= round.index {
            return Duration::ZERO;
        }
        // The latest applied mark may have been thinned out by now, but `needed` still bounds the age.
        let known = self.marks.iter().rev().find(|mark| mark.index <= applied);
        known.map_or(needed.age(round), |mark| mark.age(round).min(needed.age(round)))
    }
}

impl Mark {
    fn age(&self, round: Round) -> Duration {
        round.began.saturating_duration_since(self.at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates rounds at chosen times.
    struct Rounds {
        start: Instant,
        marks: Marks,
    }

    impl Rounds {
        fn new() -> Self {
            Self { start: Instant::now(), marks: Marks::default() }
        }

        fn round(&self, at_ms: u64, index: u64) -> Round {
            Round { began: self.start + Duration::from_millis(at_ms), index, access_index: 1 }
        }

        fn add(&mut self, at_ms: u64, index: u64, applied: u64) {
            self.marks.add(self.round(at_ms, index), applied);
        }

        /// Returns the index required at that time, and the age of a state that has just reached it.
        fn needed(&mut self, at_ms: u64, index: u64, max_age_ms: u64) -> (u64, u128) {
            let round = self.round(at_ms, index);
            self.marks.add(round, 0);
            let needed = self.marks.needed(round, Duration::from_millis(max_age_ms));
            (needed.index, self.marks.age(round, needed, needed.index).as_millis())
        }
    }

    #[test]
    fn staleness_bound_requires_minimal_index() {
        for (max_age_ms, needed) in [
            (0, (40, 0)),
            (99, (40, 0)),
            (100, (30, 100)),
            (1_099, (30, 100)),
            (1_100, (20, 1_100)),
            (5_000, (20, 1_100)),
            (6_100, (10, 6_100)),
            (u64::MAX, (10, 6_100)),
        ] {
            let mut rounds = Rounds::new();
            for (at_ms, index) in [(0, 10), (5_000, 20), (6_000, 30)] {
                rounds.add(at_ms, index, 0);
            }
            assert_eq!(rounds.needed(6_100, 40, max_age_ms), needed, "{max_age_ms}");
        }
    }

    #[test]
    fn read_without_recent_round_needs_read_index() {
        let mut rounds = Rounds::new();
        assert_eq!(rounds.needed(0, 7, 60_000), (7, 0));
        assert_eq!(rounds.needed(70_000, 9, 60_000), (9, 0));
    }

    #[test]
    fn idle_state_does_not_age() {
        let mut rounds = Rounds::new();
        rounds.add(0, 7, 7);
        rounds.add(9_000, 7, 7);
        assert_eq!(rounds.needed(9_500, 8, 1_000), (7, 500));
        // A lagging leader reports a lower index than is already known, which is still valid.
        rounds.add(9_700, 6, 7);
        assert_eq!(rounds.needed(9_800, 9, 100), (8, 100));
    }

    #[test]
    fn age_comes_from_newest_applied_round() {
        let mut rounds = Rounds::new();
        for (at_ms, index) in [(0, 10), (1_000, 20), (2_000, 30)] {
            rounds.add(at_ms, index, 0);
        }
        let round = rounds.round(3_000, 40);
        let needed = rounds.marks.needed(round, Duration::from_secs(60));
        let ages = [10, 19, 20, 35, 40, 41].map(|applied| rounds.marks.age(round, needed, applied).as_millis());
        assert_eq!(ages, [3_000, 3_000, 2_000, 1_000, 0, 0]);
    }

    #[test]
    fn marks_stay_bounded_and_valid() {
        let mut rounds = Rounds::new();
        for at_ms in 0..10_000 {
            rounds.add(at_ms, at_ms + 100, 0);
            assert!(rounds.marks.marks.len() <= MAX_MARKS);
        }
        assert!(rounds.marks.marks.iter().all(|mark| mark.at == rounds.round(mark.index - 100, 0).began));
        // The whole period is covered, in steps of about one percent.
        for max_age_ms in (1_000..10_000).step_by(1_000) {
            let (index, age) = rounds.needed(10_000, 20_000, max_age_ms);
            assert_eq!(u128::from(10_000 - (index - 100)), age);
            assert!((max_age_ms - 200..=max_age_ms).contains(&u64::try_from(age).unwrap()), "{max_age_ms}: {age}");
        }

        let mut rounds = Rounds::new();
        for at_ms in 0..100 {
            rounds.add(at_ms, at_ms + 100, at_ms + 50);
        }
        rounds.add(100, 200, 199);
        assert_eq!(rounds.marks.marks.len(), 2);
    }
}
