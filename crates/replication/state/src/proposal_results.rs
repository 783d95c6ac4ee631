//! A bounded table of recent proposal results, which makes retries idempotent.

use imbl::OrdMap;
use types::{ProposalId, Timestamp, limits};

use crate::cluster::level::Level;
use crate::outcome::Outcome;
use crate::state::State;
use crate::store::table::{Check, Stored, Table, ensure};

/// The stored result of one proposal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProposalResult {
    /// The log index at which the command was applied.
    pub index: u64,
    /// The log time at which it was applied.
    pub at: Timestamp,
    pub proposal: ProposalId,
    pub outcome: Outcome,
}

/// The results of recent proposals, bounded by count and by age in log time.
///
/// # Correctness
/// `forgotten_through` is the highest log index whose result was evicted. A command that was authorized at or after
/// that index cannot have an earlier attempt with an evicted result, because any attempt is applied after the
/// authorization. Older commands are rejected with [`crate::Refusal::Forgotten`], so a retry is never applied twice,
/// however late it arrives.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Proposals {
    pub(crate) by_index: Table<ProposalResult>,
    pub(crate) by_id: OrdMap<ProposalId, u64>,
    pub(crate) forgotten_through: u64,
}

impl Proposals {
    /// Returns the result of a proposal, unless it has been evicted.
    pub fn result(&self, proposal: &ProposalId) -> Option<&ProposalResult> {
        let index = self.by_id.get(proposal)?;
        self.by_index.get(index).map(AsRef::as_ref)
    }

    /// Returns `true` if a command authorized at `decided_at` may have an earlier attempt whose result was evicted.
    pub const fn may_have_evicted(&self, decided_at: u64) -> bool {
        decided_at < self.forgotten_through
    }

    /// Returns the highest log index whose result was evicted, or 0 if none was.
    pub const fn forgotten_through(&self) -> u64 {
        self.forgotten_through
    }

    pub fn len(&self) -> usize {
        self.by_index.len()
    }

    pub fn is_empty(&self) -> bool {
        self.by_index.is_empty()
    }

    /// Stores a result, then evicts those that exceed the count limit or have expired as of this result's time.
    pub(crate) fn insert_result(&mut self, result: ProposalResult) {
        let now = result.at;
        self.by_id.insert(result.proposal, result.index);
        self.by_index.put(result);
        while let Some((_, oldest)) = self.by_index.get_min() {
            let too_many = self.by_index.len() > limits::PROPOSAL_RESULTS;
            let too_old = now.since(oldest.at) > limits::PROPOSAL_RESULT_AGE;
            if !too_many && !too_old {
                return;
            }
            self.evict_oldest();
        }
    }

    /// Returns the log index of the oldest result.
    pub(crate) fn oldest(&self) -> Option<u64> {
        self.by_index.get_min().map(|(index, _)| *index)
    }

    /// Returns `true` if more than `count` results have a log index of at most `through`.
    pub(crate) fn has_more_than(&self, count: usize, through: u64) -> bool {
        self.by_index.range(..=through).nth(count).is_some()
    }

    pub(crate) fn evict_oldest(&mut self) {
        let oldest = self.by_index.get_min().map(|(index, oldest)| (*index, oldest.proposal));
        if let Some((index, proposal)) = oldest {
            self.by_index.remove(&index);
            self.by_id.remove(&proposal);
            self.forgotten_through = index;
        }
    }

    /// Evicts all results, as if they had expired.
    pub(crate) fn evict_all(&mut self) {
        self.forgotten_through = self.by_index.get_max().map_or(self.forgotten_through, |(last, _)| *last);
        self.by_index = Table::default();
        self.by_id = OrdMap::new();
    }

    /// Rebuilds `by_id` after loading.
    pub(crate) fn index(&mut self) {
        self.by_id = self.by_index.values().map(|result| (result.proposal, result.index)).collect();
    }
}

impl Stored for ProposalResult {
    type Key = u64;
    const IN_ORDER: bool = true;

    fn key(&self) -> u64 {
        self.index
    }

    fn number(&self) -> u64 {
        self.index
    }

    fn level(&self) -> Level {
        Level::FIRST
    }

    fn check(&self, state: &State) -> Check {
        let memory = &state.proposals;
        ensure(memory.by_id.get(&self.proposal) == Some(&self.index), "is missing from the proposal ID index")?;
        ensure(
            self.index > memory.forgotten_through,
            "has a log index at or below the eviction threshold for proposal results",
        )?;
        ensure(self.at <= state.time, "has a timestamp in the future")
    }
}
