//! The commands that `cluster health` prints work as printed. Other tests follow a finding too where they already cause
//! its problem, and `coverage` checks that no command is left out.

mod coverage;
mod expiry;
mod membership;
mod next_start;
mod storage;

use rustix::process::Signal;
use testkit::Cluster;

/// Does what `systemctl reload conclave` does, which repeats a node's periodic checks at once.
fn reload(cluster: &Cluster, id: u64) {
    testkit::process::signal(cluster.node(id).unwrap().pid, Signal::HUP);
}
