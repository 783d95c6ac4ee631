//! Asks `cluster health` about a node that has a fault.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use client::raw::call_once;
use proto::cluster::v1::{CheckHealthRequest, HealthFinding};

use super::{LocalCluster, Node};
use crate::guarantees::health::{Diagnosis, Response};

/// How long the health check may take to name the node.
const DIAGNOSIS_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout of one check, which waits for unresponsive nodes.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

impl LocalCluster {
    /// Waits until another node reports `sick` under one of the health `checks`, and records the result.
    pub(crate) async fn diagnose(&self, sick: Node, fault: &'static str, checks: &[&str]) -> Result<()> {
        let observer = self.nodes().into_iter().find(|node| *node != sick).context("the cluster has no other node")?;
        let client = self.settings.client(&[observer.client_addr])?;
        let names_node = |finding: &HealthFinding| {
            finding.node == Some(sick.id) && finding.severity != "unknown" && checks.contains(&finding.check.as_str())
        };
        let began = Instant::now();
        let response = loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            match Box::pin(call_once(&client, CheckHealthRequest {}, CALL_TIMEOUT)).await {
                Ok(reply) if reply.message.findings.iter().any(names_node) => break Response::Named(began.elapsed()),
                _ if began.elapsed() < DIAGNOSIS_TIMEOUT => {}
                Ok(_) => break Response::Missed(began.elapsed()),
                Err(error) => break Response::Failed(error.to_string()),
            }
        };
        self.members().incidents.diagnoses.push(Diagnosis { node: sick.id, fault, response });
        Ok(())
    }
}
