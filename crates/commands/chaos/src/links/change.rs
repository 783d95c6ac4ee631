//! The operations on a cluster's links.

use std::num::NonZeroU64;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Flow, LinkState};

/// A change to some links. Changes add up until the links are healed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Blocks all traffic from the first nodes to the second.
    Cut { from: Vec<u64>, to: Vec<u64> },
    /// Blocks all traffic to and from a node.
    Isolate(u64),
    /// Blocks traffic between nodes in different groups. A node that is in no group can still reach all others.
    Partition(Vec<Vec<u64>>),
    /// Delays traffic in one direction, preserving order and throughput.
    Delay { from: u64, to: u64, delay: Duration },
    /// Delays all traffic to and from a node.
    DelayNode(u64, Duration),
    /// Limits each link to and from a node to this many bits per second.
    LimitNode(u64, NonZeroU64),
    /// Closes all connections between two nodes and immediately closes any new ones, like a firewall that rejects
    /// packets.
    Refuse(u64, u64),
    /// Restores one direction and removes its delay and its limit. Data sent during a cut is delivered now.
    Heal { from: u64, to: u64 },
    /// Restores all links.
    HealAll,
}

impl Change {
    /// Returns the nodes that the change names.
    pub(super) fn nodes(&self) -> Vec<u64> {
        match self {
            Self::Cut { from, to } => [from.as_slice(), to].concat(),
            Self::Isolate(node) | Self::DelayNode(node, _) | Self::LimitNode(node, _) => vec![*node],
            Self::Partition(groups) => groups.concat(),
            Self::Delay { from, to, .. } | Self::Refuse(from, to) | Self::Heal { from, to } => vec![*from, *to],
            Self::HealAll => Vec::new(),
        }
    }

    /// Applies the change to the link from `sender` to `receiver`.
    pub(super) fn apply(&self, sender: u64, receiver: u64, flow: &mut Flow) {
        let touches = |node: &u64| [sender, receiver].contains(node);
        let is_link = |from: &u64, to: &u64| (*from, *to) == (sender, receiver);
        match self {
            Self::Cut { from, to } if from.contains(&sender) && to.contains(&receiver) => flow.state = LinkState::Cut,
            Self::Isolate(node) if touches(node) => flow.state = LinkState::Cut,
            Self::Partition(groups) if separates(groups, sender, receiver) => flow.state = LinkState::Cut,
            Self::Delay { from, to, delay } if is_link(from, to) => flow.delay = *delay,
            Self::DelayNode(node, delay) if touches(node) => flow.delay = *delay,
            Self::LimitNode(node, rate) if touches(node) => flow.bits_per_second = Some(*rate),
            Self::Refuse(a, b) if is_link(a, b) || is_link(b, a) => flow.state = LinkState::Refused,
            Self::Heal { from, to } if is_link(from, to) => *flow = Flow::default(),
            Self::HealAll => *flow = Flow::default(),
            _ => {}
        }
    }
}

fn separates(groups: &[Vec<u64>], a: u64, b: u64) -> bool {
    let group_of = |node: u64| groups.iter().position(|group| group.contains(&node));
    group_of(a).zip(group_of(b)).is_some_and(|(a, b)| a != b)
}
