//! Bulk API calls, for filling a cluster with benchmark data.

use std::time::SystemTime;

use anyhow::{Result, ensure};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;
use tokio::task::JoinSet;

use crate::signed_client::{AwsResponse, SignedClient, SignedConnection};

/// Number of concurrent requests.
const WRITERS: usize = 16;

#[derive(Clone, Copy, Debug)]
enum Service {
    Secrets,
    Kms,
    Iam,
}

/// An unsigned call to an AWS API.
#[derive(Clone, Debug)]
pub struct Call {
    service: Service,
    operation: &'static str,
    body: String,
}

impl Call {
    pub fn secrets(operation: &'static str, body: &Value) -> Self {
        Self { service: Service::Secrets, operation, body: body.to_string() }
    }

    pub fn kms(operation: &'static str, body: &Value) -> Self {
        Self { service: Service::Kms, operation, body: body.to_string() }
    }

    pub fn iam(operation: &'static str, parameters: &[(&str, &str)]) -> Self {
        let always = [("Version", "2010-05-08"), ("Action", operation)];
        let encoded = |text| utf8_percent_encode(text, NON_ALPHANUMERIC);
        let pairs = always.iter().chain(parameters);
        let pairs: Vec<_> = pairs.map(|(name, value)| format!("{}={}", encoded(name), encoded(value))).collect();
        Self { service: Service::Iam, operation, body: pairs.join("&") }
    }
}

/// A signing client with its own connection.
#[derive(Debug)]
pub struct Caller {
    client: SignedClient,
    connection: SignedConnection,
}

impl Caller {
    pub async fn new(client: &SignedClient) -> Result<Self> {
        Ok(Self { client: client.clone(), connection: client.connect().await? })
    }

    /// Sends `call` and fails unless the response is a success.
    pub async fn send(&mut self, call: &Call) -> Result<AwsResponse> {
        let client = match call.service {
            Service::Secrets => self.client.clone(),
            Service::Kms => self.client.kms(),
            Service::Iam => self.client.for_iam(),
        };
        let request = match call.service {
            Service::Secrets | Service::Kms => client.request(call.operation, &call.body),
            Service::Iam => client.form(call.operation, &call.body),
        };
        if !self.connection.is_open() {
            // Nodes close connections that have been idle for a long time.
            self.connection = self.client.connect().await?;
        }
        let response = self.connection.send(client.sign(request, SystemTime::now())?).await?;
        ensure!(response.status.is_success(), "{}: {} {}", call.operation, response.status, response.body);
        Ok(response)
    }
}

/// Sends `calls` over several concurrent connections, in no particular order. Fails if any call fails.
pub async fn fill(client: &SignedClient, calls: Vec<Call>) -> Result<()> {
    let mut writers = JoinSet::new();
    for part in calls.chunks(calls.len().div_ceil(WRITERS).max(1)) {
        let client = client.clone();
        let part = part.to_vec();
        writers.spawn(async move {
            let mut caller = Caller::new(&client).await?;
            for call in &part {
                caller.send(call).await?;
            }
            anyhow::Ok(())
        });
    }
    writers.join_all().await.into_iter().collect()
}
