//! The kinds of faults, and their names in `--faults LIST` and in reports.

use std::fmt;
use std::str::FromStr;

use serde::{Serialize, Serializer};

/// A kind of fault. The names are stable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FaultKind {
    /// SIGKILL to a minority of the nodes.
    Kill,
    /// SIGKILL to all nodes at once.
    KillAll,
    /// SIGTERM. A leader transfers leadership before it exits.
    Stop,
    /// SIGSTOP.
    Pause,
    /// Separates a minority from the majority.
    Partition,
    /// Blocks traffic in one direction only.
    OneWay,
    /// Separates two groups that can both still reach one node.
    Bridge,
    /// Delays all peer traffic of one node.
    Delay,
    /// Transfers leadership.
    Transfer,
    /// Forces a lagging node to catch up from a snapshot.
    Snapshot,
    /// Replaces a node with one that has a new ID and no state.
    Replace,
}

/// A name that is not a [`FaultKind`].
#[derive(Debug, thiserror::Error)]
#[error("unknown fault {0:?}; choose from {names}", names = FaultKind::ALL.map(FaultKind::name).join(", "))]
pub struct UnknownFault(String);

impl FaultKind {
    pub const ALL: [Self; 11] = [
        Self::Kill,
        Self::KillAll,
        Self::Stop,
        Self::Pause,
        Self::Partition,
        Self::OneWay,
        Self::Bridge,
        Self::Delay,
        Self::Transfer,
        Self::Snapshot,
        Self::Replace,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::Kill => "kill",
            Self::KillAll => "kill-all",
            Self::Stop => "stop",
            Self::Pause => "pause",
            Self::Partition => "partition",
            Self::OneWay => "one-way",
            Self::Bridge => "bridge",
            Self::Delay => "delay",
            Self::Transfer => "transfer",
            Self::Snapshot => "snapshot",
            Self::Replace => "replace",
        }
    }
}

impl FromStr for FaultKind {
    type Err = UnknownFault;

    fn from_str(name: &str) -> Result<Self, UnknownFault> {
        Self::ALL.into_iter().find(|kind| kind.name() == name).ok_or_else(|| UnknownFault(name.to_owned()))
    }
}

impl fmt::Display for FaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl Serialize for FaultKind {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_stable() {
        let names = "kill,kill-all,stop,pause,partition,one-way,bridge,delay,transfer,snapshot,replace";
        let parsed: Vec<FaultKind> = names.split(',').map(|name| name.parse().unwrap()).collect();
        assert_eq!(parsed, FaultKind::ALL);
        let error = "fire".parse::<FaultKind>().unwrap_err().to_string();
        assert!(error.contains("\"fire\"") && error.contains("kill-all"), "{error}");
    }
}
