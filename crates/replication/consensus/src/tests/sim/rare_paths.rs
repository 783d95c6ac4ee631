//! Counts how often the runs reach rare paths, to show what a green result covers.

use std::fmt;

/// Each path is recognized by the event that it logs. If an event is reworded, its path is reported as never reached.
const PATHS: [&str; 29] = [
    "a crash lost unsynced changes",
    "truncating conflicting entries",
    "snapshot received",
    "outcome=Unknown",
    "forwarding failed",
    "a term number has a second leader",
    "elected under a joint membership",
    "repeating an interrupted membership change",
    "leader lost its quorum and stepped down",
    "not stepping down",
    "transferring leadership to=",
    "most voters cannot connect to this node",
    "a voter with much lower latency",
    "transferred leadership because this node's audit trail",
    "adjusted the raft timeouts",
    "an election has failed",
    "closing an append stream that gets no replies",
    "this node has been refilled",
    "requiring service during the faults",
    "suspending the old nodes",
    "adjusted this node's time",
    "This node was removed from the cluster",
    "rejecting a peer whose data directory is a stale copy",
    "peer's log is missing entries that it acknowledged",
    "a majority of voters accept this node's data directory",
    "The cluster was restored or recovered without this node",
    "so this node refuses requests",
    "but this node keeps serving",
    "undoing the fence",
];

/// For each path, the number of seeds that reached it and the total number of times.
#[derive(Default)]
pub(super) struct RarePaths([(usize, usize); PATHS.len()]);

impl RarePaths {
    pub(super) fn count(&mut self, events: &str) {
        for (path, (seeds, times)) in PATHS.iter().zip(&mut self.0) {
            let found = events.matches(path).count();
            *seeds += usize::from(found > 0);
            *times += found;
        }
    }
}

impl fmt::Display for RarePaths {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, " seeds   times  rare path")?;
        PATHS.iter().zip(self.0).try_for_each(|(path, (seeds, times))| match seeds {
            0 => writeln!(f, " never reached  {path}"),
            _ => writeln!(f, "{seeds:6} {times:7}  {path}"),
        })
    }
}
