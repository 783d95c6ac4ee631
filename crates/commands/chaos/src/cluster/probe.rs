//! Tests whether nodes serve while a fault is in place.
//!
//! The workload cannot tell: its requests may have begun before the fault, and time out too soon for slow disks.

use std::time::Duration;

use anyhow::{Result, ensure};
use client::Client;
use client::raw::call_once;
use futures_util::future::join_all;
use proto::Method;
use proto::secrets::v1::{CreateSecretRequest, GetSecretValueRequest};
use uuid::Uuid;

use super::wait::Deadline;
use super::{LocalCluster, Node};
use crate::guarantees::availability::Probe;

/// How long a node may take to acknowledge the write, and then to serve the read. Generous, because the machine may be
/// busy, and only a failure waits this long.
const SERVICE_TIMEOUT: Duration = Duration::from_secs(60);
/// Longer than the server's deadline, so that a failure comes with the server's explanation.
const CALL_TIMEOUT: Duration = Duration::from_secs(15);
const VALUE: &str = "test value";

impl LocalCluster {
    /// Waits until each of `nodes` has acknowledged a new write and read it back, and records the result.
    pub(crate) async fn probe(&self, nodes: &[Node], fault: String) {
        let results = join_all(nodes.iter().map(|node| self.write_and_read(*node))).await;
        let describe = |(node, result): (&Node, Result<()>)| Some(format!("node {}: {:#}", node.id, result.err()?));
        let failures = nodes.iter().zip(results).filter_map(describe).collect();
        self.members().incidents.probes.push(Probe { fault, failures });
    }

    async fn write_and_read(&self, node: Node) -> Result<()> {
        let client = self.settings.client(&[node.client_addr])?;
        let token = Uuid::new_v4().to_string();
        let name = format!("conclave-chaos-availability/{token}");
        let read = GetSecretValueRequest { secret_id: name.clone(), version_id: None, version_stage: None };
        let write = CreateSecretRequest {
            name,
            client_request_token: token,
            description: None,
            kms_key_id: None,
            secret_string: Some(VALUE.to_owned()),
            secret_binary: None,
            tags: Vec::new(),
            add_replica_regions: Vec::new(),
            force_overwrite_replica_secret: false,
            refuse_failed_replica: false,
        };
        self.call_until_served(&client, write, "a write").await?;
        let secret = self.call_until_served(&client, read, "a read").await?;
        ensure!(secret.secret_string.as_deref() == Some(VALUE), "the read returned a different value");
        Ok(())
    }

    async fn call_until_served<M: Method + Clone>(
        &self,
        client: &Client,
        request: M,
        awaited: &str,
    ) -> Result<M::Response> {
        let deadline = Deadline::after(SERVICE_TIMEOUT, awaited);
        loop {
            // A node may have exited because of the previous fault.
            self.supervise()?;
            match Box::pin(call_once(client, request.clone(), CALL_TIMEOUT)).await {
                Ok(reply) => return Ok(reply.message),
                Err(error) => deadline.retry(error.into()).await?,
            }
        }
    }
}
