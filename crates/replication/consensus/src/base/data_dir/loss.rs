//! The record that a node has lost synced data, and the restriction on its votes until it has been
//! [refilled](crate::protocol::refill).

use parking_lot::Mutex;
use storage::log::LogId;
use tonic::Status;
use types::NodeId;

/// Far more Raft terms than can pass between two records of the log's end. Each takes a pre-vote round and a sync.
pub(crate) const SKIPPED_TERMS: u64 = 1_000;

/// What a node knows about the log that it had before it lost data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Loss {
    /// The last entry.
    pub(crate) last: Option<LogId>,
    /// False if the log may have been longer still.
    pub(crate) is_exact: bool,
}

impl Loss {
    pub(crate) fn merge(self, other: Self) -> Self {
        Self { last: self.last.max(other.last), is_exact: self.is_exact && other.is_exact }
    }

    pub(crate) fn to_text(self) -> String {
        let last = self.last.map(|id| format!(" {} {} {}", id.term, id.leader.0, id.index)).unwrap_or_default();
        format!("{}{last}", if self.is_exact { "exactly" } else { "at-least" })
    }

    pub(crate) fn from_text(text: &str) -> Option<Self> {
        let mut words = text.split(' ');
        let is_exact = words.next()? == "exactly";
        let last = match words.map(|word| word.parse().ok()).collect::<Option<Vec<u64>>>()?[..] {
            [] => None,
            [term, leader, index] => Some(LogId { term, leader: NodeId(leader), index }),
            _ => return None,
        };
        Some(Self { last, is_exact })
    }
}

/// The restriction on a node's votes. It is empty unless the node is being refilled.
pub(crate) struct Refill(pub(crate) Mutex<Option<Loss>>);

impl Refill {
    pub(crate) const fn new(loss: Option<Loss>) -> Self {
        Self(Mutex::new(loss))
    }

    pub(crate) fn is_pending(&self) -> bool {
        self.0.lock().is_some()
    }

    pub(crate) fn former_last(&self) -> Option<LogId> {
        self.0.lock().and_then(|loss| loss.last)
    }

    /// Rejects a candidate whose log, which ends at `last`, may lack an entry that this node has lost.
    pub(crate) fn check_candidate(&self, last: Option<LogId>) -> Result<(), Status> {
        let may_vote = self.0.lock().is_none_or(|loss| loss.is_exact && last >= loss.last);
        if may_vote { Ok(()) } else { Err(refilling()) }
    }
}

pub(crate) fn refilling() -> Status {
    Status::unavailable("this node has lost data and has not been refilled yet")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(index: u64) -> Option<LogId> {
        Some(LogId { term: 2, leader: NodeId(1), index })
    }

    #[test]
    fn candidate_must_provably_have_the_lost_entries() {
        let accepts = |is_exact, last| Refill::new(Some(Loss { last: id(9), is_exact })).check_candidate(last).is_ok();
        assert!(accepts(true, id(9)) && !accepts(true, id(8)) && !accepts(true, None));
        assert!(!accepts(false, id(99)));
    }

    #[test]
    fn loss_round_trips() {
        for loss in [Loss { last: id(9), is_exact: true }, Loss { last: None, is_exact: false }] {
            assert_eq!(Loss::from_text(&loss.to_text()), Some(loss));
        }
    }
}
