//! The bounded memory of proposal results, which makes retries harmless.

use imbl::OrdMap;
use types::{ProposalId, Timestamp, limits};

use crate::outcome::Outcome;
use crate::state::State;
use crate::store::table::{Check, Stored, Table, ensure};

/// One remembered result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProposalResult {
    /// The log index at which the command was applied.
    pub index: u64,
    /// The log time at which it was applied.
    pub at: Timestamp,
    /// The proposal.
    pub proposal: ProposalId,
    /// The result.
    pub outcome: Outcome,
}

/// Results of recent proposals, bounded by count and by age in log time.
///
/// # Correctness
/// `forgotten_through` is the highest log index whose result was dropped. A command that was decided on a
/// state at or after it cannot have an earlier attempt whose result is gone, because that attempt was applied
/// after the decision. Older commands are refused as [`crate::Refusal::Forgotten`], so a retry can never
/// be applied twice, however late it comes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Proposals {
    pub(crate) by_index: Table<ProposalResult>,
    pub(crate) by_id: OrdMap<ProposalId, u64>,
    pub(crate) forgotten_through: u64,
}

impl Proposals {
    /// The result of a proposal, while it is remembered.
    pub fn result(&self, proposal: &ProposalId) -> Option<&ProposalResult> {
        let index = self.by_id.get(proposal)?;
        self.by_index.get(index).map(AsRef::as_ref)
    }

    /// Returns whether an earlier attempt of a command that was decided at that index may have been forgotten.
    pub const fn may_have_forgotten(&self, decided_at: u64) -> bool {
        decided_at < self.forgotten_through
    }

    /// The highest log index whose result was dropped; 0 when none was.
    pub const fn forgotten_through(&self) -> u64 {
        self.forgotten_through
    }

    /// The number of results that are remembered.
    pub fn len(&self) -> usize {
        self.by_index.len()
    }

    /// Returns whether no result is remembered.
    pub fn is_empty(&self) -> bool {
        self.by_index.is_empty()
    }

    /// Remembers a result, and forgets those that are too many or too old at the time of this one.
    pub(crate) fn remember(&mut self, result: ProposalResult) {
        let now = result.at;
        self.by_id.insert(result.proposal, result.index);
        self.by_index.put(result);
        while let Some((_, oldest)) = self.by_index.get_min() {
            let too_many = self.by_index.len() > limits::PROPOSAL_RESULTS;
            let too_old = now.since(oldest.at) > limits::PROPOSAL_RESULT_AGE;
            if !too_many && !too_old {
                return;
            }
            self.forget_oldest();
        }
    }

    /// The log index of the oldest result.
    pub(crate) fn oldest(&self) -> Option<u64> {
        self.by_index.get_min().map(|(index, _)| *index)
    }

    /// Returns whether more than so many results are of log indexes up to this one.
    pub(crate) fn has_more_than(&self, count: usize, through: u64) -> bool {
        self.by_index.range(..=through).nth(count).is_some()
    }

    pub(crate) fn forget_oldest(&mut self) {
        let oldest = self.by_index.get_min().map(|(index, oldest)| (*index, oldest.proposal));
        if let Some((index, proposal)) = oldest {
            self.by_index.remove(&index);
            self.by_id.remove(&proposal);
            self.forgotten_through = index;
        }
    }

    /// Forgets all results, as if they were too old.
    pub(crate) fn forget_all(&mut self) {
        self.forgotten_through = self.by_index.get_max().map_or(self.forgotten_through, |(last, _)| *last);
        (self.by_index, self.by_id) = (Table::default(), OrdMap::new());
    }

    /// Lets results be found by their proposals that were loaded.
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

    fn check(&self, state: &State) -> Check {
        let memory = &state.proposals;
        ensure(memory.by_id.get(&self.proposal) == Some(&self.index), "is not found by its proposal")?;
        ensure(self.index > memory.forgotten_through, "is below the floor of the memory")?;
        ensure(self.at <= state.time, "is of the future")
    }
}
