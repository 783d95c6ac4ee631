//! Background task that aggregates a node's audit records into metrics and usage.
//!
//! Each node counts its own records. The leader also counts the records of nodes that have left the cluster, using its
//! own copies. A node that was down catches up when it restarts.

use std::sync::Arc;
use std::time::Duration;

use ::cloudwatch::{FilterBudgets, Tally};
use audit::{Trail, Unavailable};
use consensus::Replica;
use state::{Command, CountRecords};
use tasks::Ticker;
use types::NodeId;

use super::propose;
use crate::pipeline::Pipeline;
use crate::pipeline::replicated::Replicated;

/// Interval between reports. Alarms wait longer than this before they evaluate a period.
const COUNT_INTERVAL: Duration = Duration::from_secs(10);
/// Maximum number of records per report.
const RECORDS_PER_REPORT: u64 = 1_000_000;

/// Runs until the service is dropped.
pub(super) async fn run(ticker: Ticker<Pipeline<Replica>>) {
    while let Some(pipeline) = ticker.after(COUNT_INTERVAL).await {
        let own = pipeline.replicated.id();
        let members = pipeline.replicated.members();
        let is_leader = pipeline.replicated.leading_term().is_some();
        for (node, end) in pipeline.recording.trail.last_sequences() {
            if node == own || is_leader && !members.contains_key(&node) {
                count(&pipeline, node, end).await;
            }
        }
    }
}

/// Reports a node's records up to `end`, stopping at the first failure. The next call resumes from the position in the
/// replicated state.
pub(crate) async fn count(pipeline: &Pipeline<impl Replicated>, node: NodeId, end: u64) {
    let mut reported = 0;
    let mut budgets = FilterBudgets::default();
    loop {
        let published = pipeline.replicated.local_state();
        let after = published.state.monitoring().counted_through(node).max(reported);
        if published.state.cluster().is_none() || after >= end {
            return;
        }
        let trail = pipeline.recording.trail.clone();
        let regions = pipeline.regions();
        let counted = tasks::blocking(move || {
            let report = tally(&trail, Tally::new(&published.state, &regions, &mut budgets), node, after);
            report.map(|report| (report, budgets))
        });
        let report;
        (report, budgets) = match counted.await {
            Ok(Ok((report, budgets))) if report.through > after => (report, budgets),
            Ok(Err(reason)) => {
                return tracing::warn!(%node, %reason, "cannot count requests: failed to read the audit trail");
            }
            Ok(Ok(_)) | Err(_) => return,
        };
        reported = report.through;
        if !propose(pipeline, Command::CountRecords(report)).await {
            return;
        }
    }
}

fn tally(trail: &Arc<dyn Trail>, mut tally: Tally<'_>, node: NodeId, after: u64) -> Result<CountRecords, Unavailable> {
    let through = trail.each_after(node, after, &mut |located| {
        tally.add(located);
        !tally.is_full() && located.position.sequence - after < RECORDS_PER_REPORT
    })?;
    for ((account, reason), count) in tally.dropped_points() {
        tracing::warn!(%account, reason, count, "metric filters dropped data points");
    }
    Ok(tally.into_report(node, after, through))
}
