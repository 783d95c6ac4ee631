//! Records when each request was acknowledged, and checks what must have survived a power failure at a given time.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use chaos::machine::now;
use client::Client;
use client::raw::call_once;
use proto::Method;
use proto::audit::v1::{LookupAttribute, SearchEventsRequest};
use proto::secrets::v1::ListSecretsRequest;
use serde_json::Value;
use testkit::{Cluster, WAIT_TIMEOUT, requests, until_async};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

const CALL_TIMEOUT: Duration = Duration::from_secs(15);
const WRITE_INTERVAL: Duration = Duration::from_millis(40);
const MIN_REQUESTS: usize = 10;

/// The acknowledged requests, in order.
pub(super) struct Ledger(Vec<Acknowledged>);

struct Acknowledged {
    time: Duration,
    request_id: String,
    /// The secret that was created or read. Its value is its name.
    secret: String,
}

/// A client that keeps creating and reading secrets.
pub(super) struct Recording {
    stop: CancellationToken,
    task: JoinHandle<Ledger>,
}

impl Recording {
    pub(super) async fn finish(self) -> Ledger {
        self.stop.cancel();
        tokio::time::timeout(WAIT_TIMEOUT, self.task).await.unwrap().unwrap()
    }
}

impl Ledger {
    /// Starts a client on node 1.
    pub(super) fn start(cluster: &Cluster) -> Recording {
        let stop = CancellationToken::new();
        Recording { task: tokio::spawn(Self::record(cluster.client_at(1).unwrap(), stop.clone())), stop }
    }

    /// Checks that `nodes` have what was acknowledged before `time`, and that the cluster accepts writes.
    pub(super) async fn check(
        &self,
        cluster: &Cluster,
        nodes: &[u64],
        time: Duration,
        verify_flags: &[&str],
    ) -> Result<()> {
        let required = &self.0[..self.0.partition_point(|request| request.time < time)];
        for id in nodes {
            Box::pin(check_secrets(&cluster.client_at(*id)?, required)).await.with_context(|| format!("node {id}"))?;
        }
        let client = cluster.client_at(1)?;
        let name = Uuid::new_v4().to_string();
        call(&client, requests::create_secret(&name, &name, &name)).await?;
        // A node records its interrupted requests shortly after it has started.
        Box::pin(eventually(async || check_audit_records(&client, required).await)).await?;
        let verify = cluster.conclave(["audit", "verify"]).args(verify_flags);
        let verify = verify.envs([("CONCLAVE_ENDPOINTS", cluster.node(1)?.client_addr)]);
        eventually(async || verify.run()?.success()).await.map(drop)
    }

    async fn record(client: Client, stop: CancellationToken) -> Self {
        let mut ledger = Self(Vec::new());
        while !stop.is_cancelled() || ledger.0.len() < MIN_REQUESTS {
            let name = Uuid::new_v4().to_string();
            if let Ok(reply) = call_once(&client, requests::create_secret(&name, &name, &name), CALL_TIMEOUT).await {
                ledger.add(&name, reply.request_id);
            }
            if let Ok(reply) = call_once(&client, requests::secret_value(&name, None), CALL_TIMEOUT).await {
                ledger.add(&name, reply.request_id);
            }
            tokio::time::sleep(WRITE_INTERVAL).await;
        }
        ledger
    }

    fn add(&mut self, secret: &str, request_id: Option<String>) {
        self.0.push(Acknowledged { time: now(), request_id: request_id.unwrap(), secret: secret.to_owned() });
    }
}

async fn check_secrets(client: &Client, required: &[Acknowledged]) -> Result<()> {
    let mut missing: BTreeSet<&str> = required.iter().map(|request| request.secret.as_str()).collect();
    let mut next_token = None;
    loop {
        let page = call(client, ListSecretsRequest { next_token, ..Default::default() }).await?;
        for secret in &page.secret_list {
            missing.remove(secret.name.as_str());
        }
        next_token = page.next_token;
        if next_token.is_none() {
            break;
        }
    }
    ensure!(missing.is_empty(), "acknowledged secrets are lost: {missing:?}");
    if let Some(Acknowledged { secret, .. }) = required.last() {
        let response = call(client, requests::secret_value(secret, None)).await?;
        ensure!(response.secret_string.as_ref() == Some(secret), "{secret} has the wrong value");
    }
    Ok(())
}

async fn check_audit_records(client: &Client, required: &[Acknowledged]) -> Result<()> {
    let mut missing: BTreeSet<&str> = required.iter().map(|request| request.request_id.as_str()).collect();
    for name in ["CreateSecret", "GetSecretValue"] {
        let attribute = LookupAttribute { attribute_key: "EventName".to_owned(), attribute_value: name.to_owned() };
        let mut request =
            SearchEventsRequest { lookup_attributes: vec![attribute], max_results: Some(1_000), ..Default::default() };
        loop {
            let page = call(client, request.clone()).await?;
            for event in &page.events {
                let event: Value = serde_json::from_str(&event.cloud_trail_event)?;
                missing.remove(event["requestID"].as_str().unwrap_or_default());
            }
            request.next_token = page.next_token;
            if request.next_token.is_none() {
                break;
            }
        }
    }
    ensure!(missing.is_empty(), "acknowledged requests have no audit record: {missing:?}");
    Ok(())
}

async fn call<M: Method + Clone>(client: &Client, request: M) -> Result<M::Response> {
    Box::pin(eventually(async || Ok(call_once(client, request.clone(), CALL_TIMEOUT).await?.message))).await
}

/// Repeats `attempt` until it succeeds. A timeout reports the last error.
async fn eventually<T>(attempt: impl AsyncFn() -> Result<T>) -> Result<T> {
    let mut last_error = None;
    let look = async || match attempt().await {
        Ok(value) => Ok(Some(value)),
        Err(error) => {
            last_error = Some(error);
            Ok(None)
        }
    };
    let result = until_async("success", WAIT_TIMEOUT, look).await;
    result.map_err(|timeout| last_error.unwrap_or(timeout))
}
