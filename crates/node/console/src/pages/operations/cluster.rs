//! The cluster page: member status and this node's load. It works without a quorum.

use api::cluster::{ListQuotasInput, StatusInput, TransferLeaderInput};
use api::console::DescribeNodeLoadInput;
use askama::Template;
use axum::response::Response;
use service::Action;
use types::ApiError;

use crate::chart::Chart;
use crate::confirmation::Confirmation;
use crate::request::{Visit, call, call_optional, unknown_action};
use crate::response_tree::Doc;

const CHARTS: [(&str, &str); 6] = [
    ("Requests/s", "Requests"),
    ("Denied or failed requests/s", "Refusals"),
    ("Mean latency (ms)", "RequestMs"),
    ("Raft entries/s", "LogEntries"),
    ("Disk sync (ms)", "SyncMs"),
    ("Disk used (%)", "DiskPercent"),
];

#[derive(Template)]
#[template(path = "cluster.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    status: Doc,
    hours: i64,
    load: Doc,
    charts: Vec<Chart>,
    quotas: Doc,
}

/// Returns the status of the nodes that are reachable and unsealed.
fn serving(status: &Doc) -> impl Iterator<Item = &Doc> {
    status["Nodes"].list().iter().map(|node| &node["Facts"]).filter(|facts| is_serving(facts))
}

fn is_serving(facts: &Doc) -> bool {
    facts.is_present() && !facts["Sealed"].is_present()
}

fn has_quorum(status: &Doc) -> bool {
    serving(status).any(|facts| facts["Quorum"].is_present())
}

impl Page<'_> {
    /// Returns a CSS class and a sentence that summarize the cluster's health.
    fn health(&self) -> (&'static str, String) {
        let nodes = self.status["Nodes"].list();
        let voters = nodes.iter().filter(|node| node["Voter"].is_present());
        let majority = voters.clone().count() / 2 + 1;
        let spare = voters.filter(|node| is_serving(&node["Facts"])).count().saturating_sub(majority);
        let serve = format!("{} of {} nodes are serving.", serving(&self.status).count(), nodes.len());
        match spare {
            _ if !has_quorum(&self.status) => {
                ("bad", format!("{serve} There is no quorum, so secrets cannot be read or written."))
            }
            0 => ("warn", format!("{serve} One more node failure will stop the cluster.")),
            _ if nodes.iter().any(|node| node["Standby"].is_present() && !is_serving(&node["Facts"])) => {
                ("warn", format!("{serve} A standby is unavailable, and could not take over."))
            }
            _ => ("good", format!("{serve} The cluster can tolerate losing {spare} more.")),
        }
    }

    fn behind(&self, facts: &Doc) -> u64 {
        serving(&self.status)
            .map(|facts| facts["Applied"].integer())
            .max()
            .unwrap_or(0)
            .saturating_sub(facts["Applied"].integer())
    }
}

pub(super) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let hours = visit.query.get("hours").parse().ok().filter(|hours| [1, 6, 24].contains(hours)).unwrap_or(1);
    let status = call!(visit, StatusInput {})?;
    let load = call_optional!(visit, DescribeNodeLoadInput { hours: hours })?;
    let can_list_quotas = has_quorum(&status) && visit.can(Action::ListQuotas);
    let quotas = if can_list_quotas { call_optional!(visit, ListQuotasInput {})? } else { Doc::Absent };
    let charts = CHARTS.map(|(title, figure)| Chart::plot(title, figure, load["Samples"].list())).into();
    visit.show(&Page { visit, status, hours, load, charts, quotas })
}

pub(super) async fn submit(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let node = visit.form.get("leader").parse::<i64>().map_err(|_| unknown_action())?;
    if !visit.is_confirmed() {
        let effect = "The whole cluster holds an election. Reads and writes pause until it ends, normally for less than \
                      a second.";
        return Confirmation::new(format!("Make node {node} the leader?"), effect, "Make leader")
            .note("Rotations, scheduled backups and alarm evaluation move to the new leader.")
            .note(format!("If node {node} is down or has not caught up, the current leader stays."))
            .keep(visit, &["leader"])
            .show(visit);
    }
    call!(visit, TransferLeaderInput { id: node }).map(|_| visit.redirect_back("leader-changed"))
}
