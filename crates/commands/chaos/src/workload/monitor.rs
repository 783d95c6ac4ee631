//! Follows the leader, and reports the progress of the clients.

use std::sync::Arc;
use std::time::Duration;

use proto::cluster::v1::{Role, StatusRequest, StatusResponse};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::context::{CONTROL_TIMEOUT, Context};
use super::target::call;
use crate::report::LeaderChange;

const LEADER_INTERVAL: Duration = Duration::from_millis(300);
const STATUS_INTERVAL: Duration = Duration::from_secs(1);

/// Asks the nodes in turn. The requests overlap, because each one waits for the members that are unreachable.
pub(super) async fn follow_leader(context: Arc<Context>) {
    let mut requests = JoinSet::new();
    let mut newest_term = 0;
    for slot in 0.. {
        if !context.next_turn(1).await {
            return;
        }
        let node = context.target.node(slot);
        let at = context.now();
        requests.spawn(async move { (at, call(&node.client, StatusRequest {}, CONTROL_TIMEOUT).await) });
        sleep(LEADER_INTERVAL).await;
        while let Some(Ok((at, result))) = requests.try_join_next() {
            match result.map(|reply| leader(&reply.message)) {
                Ok(Some((term, leader))) if term > newest_term => {
                    newest_term = term;
                    record_leader(&context, at, leader, term);
                }
                Err(failure) if !context.is_transient(&failure) => {
                    return context.progress.note(format!("leader changes are not shown: {failure}"));
                }
                _ => {}
            }
        }
    }
}

/// Returns the term and the ID of the newest leader.
fn leader(status: &StatusResponse) -> Option<(u64, u64)> {
    let leaders = status.nodes.iter().filter_map(|node| {
        node.facts.as_ref().filter(|facts| facts.role() == Role::Leader).map(|facts| (facts.term, node.id))
    });
    leaders.max()
}

fn record_leader(context: &Context, at: Duration, leader: u64, term: u64) {
    let leaders = &mut context.observations().leaders;
    let at = leaders.last().map_or(at, |last| at.max(last.at));
    leaders.push(LeaderChange { at, leader: Some(leader) });
    context.progress.note(format!("node {leader} is the leader in term {term}"));
}

pub(super) async fn report_status(context: Arc<Context>) {
    let mut before = 0;
    while context.stop.run_until_cancelled(sleep(STATUS_INTERVAL)).await.is_some() {
        let availability = context.availability.lock();
        let succeeded = availability.succeeded;
        let failed = availability.failed;
        drop(availability);
        let rate = succeeded - std::mem::replace(&mut before, succeeded);
        context.progress.status(format!("{succeeded} requests succeeded ({rate}/s), {failed} failed or timed out"));
    }
}
