//! The loop that counts a node's audit records into metrics and usage.
//!
//! Each node counts its own records. The leader also counts its copies of the records of nodes that have left the
//! cluster. A node that is down counts what it owes when it is back.

use std::sync::{Arc, Weak};
use std::time::Duration;

use ::monitoring::Tally;
use audit::{Trail, Unavailable};
use consensus::Replica;
use state::{Command, CountRecords, State};
use types::NodeId;

use super::propose;
use crate::door::Door;
use crate::replicated::Replicated;

/// Pause between two reports. Alarms wait for longer than that before they look at a period.
const COUNT_EVERY: Duration = Duration::from_secs(10);
/// Records of one report.
const RECORDS_AT_ONCE: u64 = 1_000_000;

/// Works until the service is gone.
pub(super) async fn run(door: Weak<Door<Replica>>) {
    loop {
        tokio::time::sleep(COUNT_EVERY).await;
        let Some(door) = door.upgrade() else { return };
        let (own, members) = (door.replicated.id(), door.replicated.members());
        let is_leader = door.replicated.leading_term().is_some();
        for (node, end) in door.recording.trail.ends() {
            if node == own || is_leader && !members.contains_key(&node) {
                count(&door, node, end).await;
            }
        }
    }
}

/// Reports the records of a node up to `end`, unless something fails. The next turn goes on where the state is.
pub(crate) async fn count(door: &Door<impl Replicated>, node: NodeId, end: u64) {
    let mut reported = 0;
    loop {
        let published = door.replicated.local_state();
        let after = published.state.monitoring().counted_through(node).max(reported);
        if !published.state.is_monitored() || after >= end {
            return;
        }
        let trail = door.recording.trail.clone();
        let report = match tasks::blocking(move || tally(&trail, &published.state, node, after)).await {
            Ok(Ok(report)) if report.through > after => report,
            Ok(Err(reason)) => {
                return tracing::warn!(%node, %reason, "requests are not counted: the audit trail cannot be read");
            }
            Ok(Ok(_)) | Err(_) => return,
        };
        reported = report.through;
        if !propose(door, Command::CountRecords(report)).await {
            return;
        }
    }
}

fn tally(trail: &Arc<dyn Trail>, state: &State, node: NodeId, after: u64) -> Result<CountRecords, Unavailable> {
    let mut tally = Tally::new(state);
    let through = trail.each_after(node, after, &mut |located| {
        tally.add(located);
        !tally.is_full() && located.place.sequence - after < RECORDS_AT_ONCE
    })?;
    Ok(tally.into_report(node, after, through))
}
