//! A bounded table of recent proposal results, which makes retries idempotent.

use std::iter;

use imbl::OrdMap;
use types::{ProposalId, Timestamp, limits};

use crate::cluster::level::Level;
use crate::outcome::Outcome;
use crate::state::State;
use crate::store::table::{Check, Stored, Table, ensure};

/// The stored results of one log entry, which are evicted together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProposalResult {
    /// The log index at which the command was applied.
    pub index: u64,
    /// The log time at which it was applied.
    pub at: Timestamp,
    pub proposal: ProposalId,
    pub outcome: Outcome,
    /// The results of the entry's further commands, in order.
    pub shared: Vec<SharedResult>,
}

/// The result of a command that followed another one in its log entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SharedResult {
    pub proposal: ProposalId,
    pub outcome: Outcome,
}

impl ProposalResult {
    pub(crate) fn outcome_of(&self, proposal: &ProposalId) -> Option<&Outcome> {
        if self.proposal == *proposal {
            return Some(&self.outcome);
        }
        self.shared.iter().find(|shared| shared.proposal == *proposal).map(|shared| &shared.outcome)
    }

    pub(crate) fn proposals(&self) -> impl Iterator<Item = ProposalId> {
        iter::once(self.proposal).chain(self.shared.iter().map(|shared| shared.proposal))
    }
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
    pub fn result(&self, proposal: &ProposalId) -> Option<&Outcome> {
        let index = self.by_id.get(proposal)?;
        self.by_index.get(index)?.outcome_of(proposal)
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
        self.by_id.len()
    }

    pub fn is_empty(&self) -> bool {
        self.by_index.is_empty()
    }

    /// Stores a result, then evicts those that exceed the count limit or have expired as of this result's time.
    pub(crate) fn insert_result(&mut self, result: ProposalResult) {
        let now = result.at;
        for proposal in result.proposals() {
            self.by_id.insert(proposal, result.index);
        }
        self.by_index.put(result);
        while let Some((_, oldest)) = self.by_index.get_min() {
            let too_many = self.len() > limits::PROPOSAL_RESULTS;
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
        self.by_index.range(..=through).flat_map(|(_, result)| result.proposals()).nth(count).is_some()
    }

    pub(crate) fn evict_oldest(&mut self) {
        let Some(oldest) = self.oldest().and_then(|index| self.by_index.remove(&index)) else { return };
        for proposal in oldest.proposals() {
            self.by_id.remove(&proposal);
        }
        self.forgotten_through = oldest.index;
    }

    /// Evicts all results, as if they had expired.
    pub(crate) fn evict_all(&mut self) {
        self.forgotten_through = self.by_index.get_max().map_or(self.forgotten_through, |(last, _)| *last);
        self.by_index = Table::default();
        self.by_id = OrdMap::new();
    }

    /// Rebuilds `by_id` after loading.
    pub(crate) fn index(&mut self) {
        let results = self.by_index.values();
        self.by_id = results.flat_map(|result| result.proposals().map(|proposal| (proposal, result.index))).collect();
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

    /// Shared results never block a revert, because it evicts all results.
    fn level(&self) -> Level {
        Level::FIRST
    }

    fn check(&self, state: &State) -> Check {
        let memory = &state.proposals;
        let is_indexed = self.proposals().all(|proposal| memory.by_id.get(&proposal) == Some(&self.index));
        ensure(is_indexed, "is missing from the proposal ID index")?;
        ensure(
            self.index > memory.forgotten_through,
            "has a log index at or below the eviction threshold for proposal results",
        )?;
        ensure(self.at <= state.time, "has a timestamp in the future")
    }
}
