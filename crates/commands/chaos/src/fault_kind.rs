//! The kinds of faults, and their names in `--faults LIST` and in reports.

use std::fmt;
use std::str::FromStr;

use serde::{Serialize, Serializer};

use crate::machine::DiskFault;

/// A kind of fault. The names are stable, and the manual shows these descriptions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FaultKind {
    /// SIGKILL to a minority of the nodes, followed by a restart.
    Kill,
    /// SIGKILL to all nodes at once, followed by a restart.
    KillAll,
    /// SIGTERM to one node, followed by a restart.
    Stop,
    /// SIGSTOP to one node, followed by SIGCONT.
    Pause,
    /// A minority cannot exchange messages with the majority.
    Partition,
    /// Messages from or to one node are blocked, while the opposite direction works.
    OneWay,
    /// Two groups cannot reach each other, but both can reach one node.
    Bridge,
    /// All messages from and to one node are delayed by 30 to 500 ms.
    Delay,
    /// The leader transfers leadership to a follower.
    Transfer,
    /// A node is killed, and the others purge their logs so that it must catch up from a snapshot.
    Snapshot,
    /// A node is killed and [replaced](operations/membership.md#replace-a-node) by one with a new ID, which takes over
    /// its addresses and rejoins with an empty log.
    Replace,
    /// A minority of the nodes is killed, ideally during a sync, and loses unsynced data.
    Power,
    /// Every node is killed, ideally during a sync, and loses unsynced data.
    PowerAll,
    /// Calls to one node's disk take two to three seconds.
    DiskSlow,
    /// Calls to one node's disk block.
    DiskHang,
    /// Calls to one node's disk fail with `EIO`.
    DiskError,
    /// Writes that extend a file on one node fail with `ENOSPC`, and a checkpoint is requested. The reported free space
    /// does not change.
    DiskFull,
    /// One node's wall clock steps by ten minutes or two hours in either direction, 30 days back, or ten years ahead.
    Clock,
    /// One node is stopped. One of its files gets a flipped bit or a zeroed block, or is truncated or deleted.
    Corrupt,
    /// A minority of the nodes, or all of them, sleeps for six to nine seconds. Their monotonic clocks stand still, and
    /// their wall clocks are correct when they wake.
    Suspend,
    /// Every sync on every node takes 350 to 500 ms. Meanwhile the leader transfers leadership or is killed.
    DiskSlowAll,
    /// The standbys become voters in place of the leader and other voters. Two in three switches are interrupted by a
    /// site cut or by killing the leader, and are repeated afterwards.
    Switch,
    /// The standbys cannot exchange messages with the voters.
    SiteCut,
}

/// A name that is not a [`FaultKind`].
#[derive(Debug, thiserror::Error)]
#[error("unknown fault {0:?}; choose from {names}, or all", names = FaultKind::ALL.map(FaultKind::name).join(", "))]
pub struct UnknownFault(String);

impl DiskFault {
    /// Returns the name of the fault on the command line.
    pub fn name(self) -> &'static str {
        FaultKind::from(self).name()
    }
}

impl FaultKind {
    pub const ALL: [Self; 23] = [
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
        Self::Power,
        Self::PowerAll,
        Self::DiskSlow,
        Self::DiskHang,
        Self::DiskError,
        Self::DiskFull,
        Self::Clock,
        Self::Corrupt,
        Self::Suspend,
        Self::DiskSlowAll,
        Self::Switch,
        Self::SiteCut,
    ];

    /// Returns the kinds that are possible with this number of standbys.
    pub fn possible(standbys: usize) -> Vec<Self> {
        Self::ALL.into_iter().filter(|kind| standbys > 0 || !matches!(kind, Self::Switch | Self::SiteCut)).collect()
    }

    /// Returns the kinds that a run injects unless told otherwise. Adding one would change what existing seeds mean.
    pub fn defaults(standbys: usize) -> Vec<Self> {
        Self::possible(standbys).into_iter().filter(|kind| !kind.needs_library() && *kind != Self::Corrupt).collect()
    }

    /// Returns whether the nodes must run with the library of [`crate::machine`].
    pub(crate) fn needs_library(self) -> bool {
        self.cuts_power()
            || matches!(self, Self::DiskSlow | Self::DiskHang | Self::DiskError | Self::DiskFull | Self::DiskSlowAll)
            || matches!(self, Self::Clock | Self::Suspend)
    }

    pub(crate) fn cuts_power(self) -> bool {
        matches!(self, Self::Power | Self::PowerAll)
    }

    /// Returns whether a node has to recover from a restart, or from a fault of its machine.
    pub(crate) fn tests_recovery(self) -> bool {
        self.needs_library() || matches!(self, Self::Kill | Self::KillAll | Self::Stop | Self::Snapshot | Self::Corrupt)
    }

    /// Returns what the fault affects. Reports use one color for each category.
    pub(crate) fn category(self) -> &'static str {
        match self {
            Self::Kill | Self::KillAll | Self::Stop | Self::Pause | Self::Suspend => "process",
            Self::Partition | Self::OneWay | Self::Bridge | Self::Delay | Self::SiteCut => "network",
            Self::Transfer | Self::Snapshot | Self::Replace | Self::Switch => "cluster",
            Self::Power | Self::PowerAll => "power",
            Self::DiskSlow | Self::DiskHang | Self::DiskError | Self::DiskFull | Self::DiskSlowAll | Self::Corrupt => {
                "disk"
            }
            Self::Clock => "clock",
        }
    }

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
            Self::Power => "power",
            Self::PowerAll => "power-all",
            Self::DiskSlow => "disk-slow",
            Self::DiskHang => "disk-hang",
            Self::DiskError => "disk-error",
            Self::DiskFull => "disk-full",
            Self::Clock => "clock",
            Self::Corrupt => "corrupt",
            Self::Suspend => "suspend",
            Self::DiskSlowAll => "disk-slow-all",
            Self::Switch => "switch",
            Self::SiteCut => "site-cut",
        }
    }
}

impl From<DiskFault> for FaultKind {
    fn from(fault: DiskFault) -> Self {
        match fault {
            DiskFault::Slow(_) => Self::DiskSlow,
            DiskFault::Hang => Self::DiskHang,
            DiskFault::Error => Self::DiskError,
            DiskFault::Full => Self::DiskFull,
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
        assert_eq!(parsed, FaultKind::defaults(0));
        assert_eq!([parsed, vec![FaultKind::Switch, FaultKind::SiteCut]].concat(), FaultKind::defaults(1));
        let others = "power,power-all,disk-slow,disk-hang,disk-error,disk-full,clock,corrupt,suspend,disk-slow-all";
        assert_eq!(FaultKind::ALL.map(FaultKind::name).join(","), format!("{names},{others},switch,site-cut"));
        let error = "fire".parse::<FaultKind>().unwrap_err().to_string();
        assert!(error.contains("\"fire\"") && error.contains("kill-all"), "{error}");
    }
}
