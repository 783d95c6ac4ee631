//! The commands that `cluster health` prints work as printed. Other tests follow a finding too where they already cause
//! its problem, and `coverage` checks that no command is left out.

mod checklist;
pub(crate) mod coverage;
mod expiry;
mod keys;
mod membership;
mod next_start;
mod storage;
mod ten_years;

use rustix::process::Signal;
use testkit::{Cluster, Program, WAIT_TIMEOUT, until};

/// Repeats a command until it succeeds, and returns its output. A node that has just started rejects requests until it has
/// a quorum, and CA changes until it has reported.
#[track_caller]
fn until_accepted(command: &Program) -> String {
    let mut last_error = String::new();
    let output = until("the command to succeed", WAIT_TIMEOUT, || {
        Ok(command.run()?.success().inspect_err(|error| last_error = format!("{error:#}")).ok())
    });
    output.map_err(|error| error.context(last_error)).unwrap()
}

/// Does what `systemctl reload conclave` does, which repeats a node's periodic checks at once.
fn reload(cluster: &Cluster, id: u64) {
    testkit::process::signal(cluster.node(id).unwrap().pid, Signal::HUP);
}
