//! Boot tracking, which detects a data directory that was replaced with a stale copy.
//!
//! On every start, a node increments a counter in its data directory and generates a nonce. The state stores the latest
//! pair that each node reported. A rolled-back directory resumes counting from the time of the copy, so its counter is
//! either stale or paired with a different nonce than the one in the state.
//!
//! # Correctness
//! Each report lists all of a directory's boots, starting from one that is known to be in the state. The boot stored
//! for a node therefore either appears in that directory's report, or was superseded by one of its earlier reports.
//! Only a diverged boot history can contradict the state, and the contradiction persists across any number of restarts.

use std::sync::Arc;

use types::NodeId;

use crate::cluster::level::Level;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;
use crate::store::table::Stored;

/// A random ID that a data directory receives on first use.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct DataId(pub [u8; 16]);

random_id!(DataId);

/// One start of a node, or one increment of the counter while it was running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Boot {
    /// The previous boot's counter plus one.
    pub counter: u64,
    /// Generated randomly for this boot.
    pub nonce: u64,
}

/// A non-empty sequence of consecutive boots of one data directory, oldest first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Boots {
    first: u64,
    nonces: Vec<u64>,
}

impl Boots {
    /// The maximum number of boots that a directory retains while waiting for one of them to be recorded in the state.
    pub const MAX: usize = 64;

    /// Creates a sequence that starts at the counter `first`. Returns `None` if `nonces` is empty or too long, or if
    /// the counter would overflow.
    pub fn new(first: u64, nonces: Vec<u64>) -> Option<Self> {
        let more = u64::try_from(nonces.len().checked_sub(1)?).ok()?;
        first.checked_add(more)?;
        (nonces.len() <= Self::MAX).then_some(Self { first, nonces })
    }

    pub fn first(&self) -> Boot {
        Boot { counter: self.first, nonce: self.nonces.first().copied().unwrap_or_default() }
    }

    pub fn last(&self) -> Boot {
        let before = self.nonces.len().saturating_sub(1) as u64;
        Boot { counter: self.first + before, nonce: self.nonces.last().copied().unwrap_or_default() }
    }

    /// Returns the nonces, oldest first.
    pub fn nonces(&self) -> &[u64] {
        &self.nonces
    }

    /// Appends a boot. Does nothing if the sequence is full: a directory that has restarted this many times without a
    /// successful report is still identified by its last recorded boot.
    pub fn push_boot(&mut self, nonce: u64) {
        if self.nonces.len() < Self::MAX && self.last().counter < u64::MAX {
            self.nonces.push(nonce);
        }
    }

    /// Drops the boots before `boot`, if `boot` is in this sequence. Returns whether any were dropped.
    pub fn trim_before(&mut self, boot: Boot) -> bool {
        let Some(before) = self.position(boot.counter).filter(|at| *at > 0 && self.nonces[*at] == boot.nonce) else {
            return false;
        };
        self.nonces.drain(..before);
        self.first = boot.counter;
        true
    }

    /// Returns `true` if `known` is inconsistent with this boot history, so the same directory cannot have reported it.
    pub fn contradicts(&self, known: Boot) -> bool {
        match self.position(known.counter) {
            Some(at) => self.nonces[at] != known.nonce,
            None => known.counter > self.first,
        }
    }

    fn position(&self, counter: u64) -> Option<usize> {
        let at = usize::try_from(counter.checked_sub(self.first)?).ok()?;
        (at < self.nonces.len()).then_some(at)
    }
}

/// The boot record of a node's data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeBoot {
    pub node: NodeId,
    pub data: DataId,
    /// The latest reported boot.
    pub boot: Boot,
    /// True if the directory has lost data that it had acknowledged. Such a directory is never accepted again.
    pub reverted: bool,
}

/// Reports the boots of a node's data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegisterBoot {
    pub node: NodeId,
    pub data: DataId,
    pub boots: Boots,
}

/// Permanently excludes a data directory after the leader has found that it lost acknowledged data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MarkReverted {
    pub node: NodeId,
    pub data: DataId,
}

impl State {
    pub fn node_boot(&self, node: NodeId) -> Option<&Arc<NodeBoot>> {
        self.boots.get(&node)
    }

    /// Returns the members that have reported at least one boot.
    pub fn nodes(&self) -> impl Iterator<Item = NodeId> {
        self.boots.keys().copied()
    }

    /// Drops the boot records of nodes that are no longer members. Every node calls this when it applies a membership
    /// change.
    pub fn retain_boots(&mut self, is_member: impl Fn(NodeId) -> bool) {
        let gone: Vec<NodeId> = self.boots.keys().copied().filter(|node| !is_member(*node)).collect();
        for node in gone {
            self.boots.remove(&node);
        }
    }

    /// Accepts a report that continues the known boot history. Any other report is rejected without effect.
    pub(crate) fn register_boot(&mut self, command: &RegisterBoot) -> Outcome {
        let RegisterBoot { node, data, ref boots } = *command;
        if let Some(known) = self.boots.get(&node) {
            if known.data != data || known.reverted || boots.contradicts(known.boot) {
                return Err(Refusal::Conflict);
            }
            if known.boot.counter >= boots.last().counter {
                return Ok(Applied::BootNoted);
            }
        }
        let boot = boots.last();
        self.boots.put(NodeBoot { node, data, boot, reverted: false });
        Ok(Applied::BootNoted)
    }

    pub(crate) fn mark_reverted(&mut self, command: MarkReverted) -> Outcome {
        let MarkReverted { node, data } = command;
        let boot = match self.boots.get(&node) {
            Some(known) if known.data != data => return Err(Refusal::Conflict),
            Some(known) => known.boot,
            None => Boot { counter: 0, nonce: 0 },
        };
        self.boots.put(NodeBoot { node, data, boot, reverted: true });
        Ok(Applied::BootNoted)
    }
}

impl Stored for NodeBoot {
    type Key = NodeId;
    const IN_ORDER: bool = true;

    fn key(&self) -> NodeId {
        self.node
    }

    fn number(&self) -> u64 {
        self.node.0
    }

    fn level(&self) -> Level {
        Level::FIRST
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_id_text_rejects_sign() {
        let digits = "a".repeat(31);
        assert!(DataId::from_text(&format!("0{digits}")).is_some());
        assert!(DataId::from_text(&format!("+{digits}")).is_none());
    }

    fn boots(first: u64, nonces: &[u64]) -> Boots {
        Boots::new(first, nonces.to_vec()).unwrap()
    }

    const fn boot(counter: u64, nonce: u64) -> Boot {
        Boot { counter, nonce }
    }

    #[test]
    fn only_diverged_history_contradicts() {
        let line = boots(5, &[50, 60, 70]);
        for known in [boot(5, 50), boot(6, 60), boot(7, 70), boot(4, 1), boot(0, 9)] {
            assert!(!line.contradicts(known), "{known:?}");
        }
        for known in [boot(5, 51), boot(7, 71), boot(8, 80), boot(u64::MAX, 0)] {
            assert!(line.contradicts(known), "{known:?}");
        }
    }

    #[test]
    fn rolled_back_copy_contradicts_after_restarts() {
        let copy = boots(5, &[50]);
        let mut original = copy.clone();
        original.push_boot(60);
        let mut put_back = copy;
        for nonce in 0..200 {
            put_back.push_boot(nonce);
            if nonce != 60 {
                assert!(put_back.contradicts(original.last()));
            }
        }
        assert!(put_back.nonces().len() <= Boots::MAX);
    }

    #[test]
    fn own_reports_never_contradict() {
        let mut line = boots(1, &[1]);
        let mut reported = vec![line.last()];
        for nonce in 2..300 {
            line.push_boot(nonce);
            reported.push(line.last());
            if nonce % 70 == 0 {
                line.trim_before(reported[reported.len() - 3]);
            }
            assert!(reported.iter().all(|known| !line.contradicts(*known)), "{line:?}");
        }
    }

    #[test]
    fn trimming_requires_matching_boot() {
        let mut line = boots(5, &[50, 60, 70]);
        for other in [boot(5, 50), boot(6, 61), boot(8, 80), boot(4, 40)] {
            assert!(!line.trim_before(other), "{other:?}");
        }
        assert!(line.trim_before(boot(6, 60)));
        assert_eq!((line.first(), line.last()), (boot(6, 60), boot(7, 70)));
    }

    #[test]
    fn rejects_empty_long_or_overflowing_history() {
        assert_eq!(Boots::new(1, Vec::new()), None);
        assert!(Boots::new(1, vec![0; Boots::MAX]).is_some());
        assert_eq!(Boots::new(1, vec![0; Boots::MAX + 1]), None);
        assert!(Boots::new(u64::MAX, vec![0]).is_some());
        assert_eq!(Boots::new(u64::MAX, vec![0, 0]), None);
        let mut last = boots(u64::MAX, &[1]);
        last.push_boot(2);
        assert_eq!(last.last(), boot(u64::MAX, 1));
    }
}
