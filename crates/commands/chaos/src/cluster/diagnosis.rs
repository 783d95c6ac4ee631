//! Asks `cluster health` about a node that has a fault.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use client::Client;
use client::raw::call_once;
use proto::cluster::v1::{CheckHealthRequest, HealthFinding};

use super::wait::Deadline;
use super::{LocalCluster, Node};
use crate::guarantees::health::{Diagnosis, Response, Symptom};

/// How long the health check may take to name the node.
const DIAGNOSIS_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout of one check, which waits for unresponsive nodes.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

impl LocalCluster {
    /// Calls `inject`, waits until another node reports `sick` under one of the health `checks` and blames no healthy
    /// node, and records the result.
    pub(crate) async fn diagnose(
        &self,
        sick: Node,
        fault: &'static str,
        checks: &'static [&'static str],
        inject: impl FnOnce() -> Result<()>,
    ) -> Result<()> {
        let observer = self.nodes().into_iter().find(|node| *node != sick).context("the cluster has no other node")?;
        let client = self.settings.client(&[observer.client_addr])?;
        let symptom = Symptom { node: sick.id, checks, earlier: self.current_findings(&client).await? };
        inject()?;
        let began = Instant::now();
        let response = loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            self.supervise()?;
            let response = match findings(&client).await {
                Ok(findings) => symptom.assess(&findings, began.elapsed()),
                Err(error) => Response::Failed(format!("{error:#}")),
            };
            if matches!(response, Response::Named(_)) || began.elapsed() >= DIAGNOSIS_TIMEOUT {
                break response;
            }
        };
        self.members().incidents.diagnoses.push(Diagnosis { node: sick.id, fault, response });
        Ok(())
    }

    async fn current_findings(&self, client: &Client) -> Result<Vec<HealthFinding>> {
        let deadline = Deadline::after(DIAGNOSIS_TIMEOUT, "the health check");
        loop {
            self.supervise()?;
            match findings(client).await {
                Ok(findings) => return Ok(findings),
                Err(error) => deadline.retry(error).await?,
            }
        }
    }
}

async fn findings(client: &Client) -> Result<Vec<HealthFinding>> {
    Ok(Box::pin(call_once(client, CheckHealthRequest {}, CALL_TIMEOUT)).await?.message.findings)
}
