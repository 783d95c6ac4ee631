//! Reads and updates one Secret through the Kubernetes API, as the pod's service account.
//!
//! The Secret must exist. Kubernetes can limit the permission to update to a named Secret, but not the permission to
//! create.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderValue, Method, Request};
use net::Trust;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use types::report::Usage;
use zeroize::Zeroizing;

use super::store::Files;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Kubernetes limits a Secret's data to 1 MiB, which grows in Base64.
const RESPONSE_BYTES: usize = 2 << 20;
const JSON: &str = "application/json";

pub(super) struct Secret {
    pub(super) name: String,
    url: String,
    service_account_dir: PathBuf,
}

/// One version of a Secret.
pub(super) struct Version {
    pub(super) files: Files,
    object: Object,
}

#[derive(Deserialize, Serialize)]
struct Object {
    #[serde(default)]
    data: BTreeMap<String, String>,
    /// Includes `metadata.resourceVersion`, which makes an update fail if the Secret has changed since it was read.
    #[serde(flatten)]
    other_fields: Map<String, Value>,
}

impl Secret {
    pub(super) fn new(name: &str, service_account_dir: &Path) -> anyhow::Result<Self> {
        let variable = |variable: &str| {
            std::env::var(variable).map_err(|_| {
                Usage(format!(
                    "secret:{name} works only in a Kubernetes pod, but \
                {variable} is not set. Outside Kubernetes, pass a directory"
                ))
            })
        };
        let host = variable("KUBERNETES_SERVICE_HOST")?;
        let port: u16 = variable("KUBERNETES_SERVICE_PORT")?.parse().context("KUBERNETES_SERVICE_PORT")?;
        let namespace = files::read_text(&service_account_dir.join("namespace"))?;
        let server = super::address(&host, port);
        Ok(Self {
            name: name.to_owned(),
            url: format!("https://{server}/api/v1/namespaces/{}/secrets/{name}", namespace.trim()),
            service_account_dir: service_account_dir.to_owned(),
        })
    }

    pub(super) async fn fetch(&self) -> anyhow::Result<Version> {
        let body = Box::pin(self.request(Method::GET, Vec::new())).await?;
        // The parser's error could quote the data.
        let object: Object = serde_json::from_slice(&body).ok().context("the response is not a Secret")?;
        let mut files = Files::new();
        for (name, encoded) in &object.data {
            let content = STANDARD.decode(encoded).ok().with_context(|| format!("{name} is not Base64"))?;
            files.insert(name.clone(), Zeroizing::new(content));
        }
        Ok(Version { files, object })
    }

    /// Adds `files` to the Secret, provided that it is still at `current`. Makes it immutable, so that a deployment tool
    /// cannot reset it to the empty Secret in its manifest.
    pub(super) async fn update(&self, current: Version, files: &Files) -> anyhow::Result<()> {
        let mut object = current.object;
        object.other_fields.insert("immutable".to_owned(), Value::Bool(true));
        object.data.extend(files.iter().map(|(name, content)| (name.clone(), STANDARD.encode(content.as_slice()))));
        Box::pin(self.request(Method::PUT, serde_json::to_vec(&object)?)).await.map(drop)
    }

    async fn request(&self, method: Method, body: Vec<u8>) -> anyhow::Result<Zeroizing<Vec<u8>>> {
        // The kubelet rotates both files.
        let ca = files::read_text(&self.service_account_dir.join("ca.crt"))?;
        let token = Zeroizing::new(files::read_text(&self.service_account_dir.join("token"))?);
        let bearer = Zeroizing::new(format!("Bearer {}", token.trim()));
        let mut bearer = HeaderValue::from_str(&bearer).context("the service account token is malformed")?;
        bearer.set_sensitive(true);
        let request = Request::builder().method(method).uri(self.url.as_str());
        let request = request.header(AUTHORIZATION, bearer).header(ACCEPT, JSON).header(CONTENT_TYPE, JSON);
        let exchange = async {
            let response =
                net::send_request(request.body(body.into())?, Trust::Authorities(&ca), net::Route::default()).await?;
            let status = response.status();
            anyhow::ensure!(status.is_success(), "the Kubernetes API responded with status {status}");
            anyhow::Ok(Zeroizing::new(response.read_to_end(RESPONSE_BYTES).await?))
        };
        tokio::time::timeout(REQUEST_TIMEOUT, exchange).await.context("the Kubernetes API did not respond")?
    }
}
