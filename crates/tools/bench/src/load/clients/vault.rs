//! Requests to version 2 of Vault's KV secrets engine, which keeps versions as Conclave does, and to its transit
//! engine.

use anyhow::{Context, Result, bail, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderValue, Method, Request};
use serde::Deserialize;

use super::{HttpsConnection, NO_LOOKUP, Operation, verify_signature, verify_value};
use crate::load::dataset::{Dataset, name};

/// The path at which the KV engine is mounted.
pub(crate) const KV_MOUNT: &str = "secret";
pub(crate) const TRANSIT_MOUNT: &str = "transit";
pub(crate) const TRANSIT_KEY: &str = "bench";
pub(crate) const TOKEN_HEADER: &str = "x-vault-token";

#[derive(Debug)]
pub(crate) struct VaultClient {
    connection: HttpsConnection,
    token: HeaderValue,
}

/// The envelope of all responses, and of the fields of a secret.
#[derive(Deserialize)]
struct Data<T> {
    data: T,
}

#[derive(Deserialize)]
struct Fields<'a> {
    value: &'a str,
}

#[derive(Deserialize)]
struct Written {
    version: u64,
}

#[derive(Deserialize)]
struct Signed<'a> {
    signature: &'a str,
}

impl VaultClient {
    pub(super) fn new(connection: HttpsConnection, token: &HeaderValue) -> Self {
        Self { connection, token: token.clone() }
    }

    pub(super) async fn send(&mut self, operation: Operation, secret: usize, dataset: &Dataset) -> Result<()> {
        let path = match operation {
            Operation::Sign => format!("/v1/{TRANSIT_MOUNT}/sign/{TRANSIT_KEY}"),
            _ => format!("/v1/{KV_MOUNT}/data/{}", name(secret)),
        };
        let request = Request::builder().uri(path).header(TOKEN_HEADER, self.token.clone());
        match operation {
            Operation::Create | Operation::Put => {
                let body = format!(r#"{{"data":{{"value":"{}"}}}}"#, dataset.value(secret));
                let response = self.connection.send(request.method(Method::POST).body(body.into())?).await?;
                let written: Data<Written> = serde_json::from_slice(&response)?;
                ensure!(written.data.version > 0, "the response has no version");
                Ok(())
            }
            Operation::Get => {
                let response = self.connection.send(request.body(String::new().into())?).await?;
                let found: Data<Data<Fields<'_>>> = serde_json::from_slice(&response)?;
                verify_value(Some(found.data.data.value.as_bytes()), secret, dataset)
            }
            Operation::Sign => {
                // The defaults are SHA-256 and a DER signature.
                let body = format!(r#"{{"input":"{}"}}"#, STANDARD.encode(dataset.value(secret)));
                let response = self.connection.send(request.method(Method::POST).body(body.into())?).await?;
                let signed: Data<Signed<'_>> = serde_json::from_slice(&response)?;
                let signature = signed.data.signature.strip_prefix("vault:v1:");
                verify_signature(signature.context("the signature has no key version")?, secret, dataset)
            }
            Operation::GetByArn | Operation::ListByPrefix => bail!(NO_LOOKUP),
        }
    }
}
