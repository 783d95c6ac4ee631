//! The settings that point clients at a local cluster. `conclave dev` writes the same variables to its `env` file.

use std::ffi::OsString;
use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;

use anyhow::{Context, Result};
use client::Client;
use files::{Access, read_text};
use net::pki::PrivateKeyPem;
use tonic::transport::Channel;
use zeroize::Zeroizing;

/// Where Linux distributions keep the system's root certificates.
const SYSTEM_ROOTS: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];
const ACCESS_KEY_ID: &str = "AWS_ACCESS_KEY_ID";
const SECRET_ACCESS_KEY: &str = "AWS_SECRET_ACCESS_KEY";

/// A cluster's endpoints, and the files that a client needs.
#[derive(Clone, Debug)]
pub struct ClientSettings {
    /// The client ports. AWS tools accept only one endpoint and get the first.
    pub endpoints: Vec<SocketAddr>,
    pub region: String,
    pub ca: PathBuf,
    /// The root user's client certificate.
    pub certificate: PathBuf,
    pub key: PathBuf,
    /// A bundle of the system roots and `ca`, for programs that ignore the system roots when given a custom CA file.
    pub roots: PathBuf,
}

impl ClientSettings {
    /// Writes the [`Self::roots`] bundle.
    pub fn write_roots(&self) -> Result<()> {
        let system = SYSTEM_ROOTS.iter().find_map(|path| std::fs::read_to_string(path).ok());
        let bundle = system.unwrap_or_default() + &read_text(&self.ca)?;
        files::replace(&self.roots, Access::Public, bundle.as_bytes())
    }

    /// Returns the environment variables for `conclave`, the AWS CLI and the SDKs, except for the access key.
    pub fn variables(&self) -> Vec<(&'static str, OsString)> {
        let url = self.endpoints.first().map_or_else(String::new, |first| format!("https://{first}"));
        let endpoints: Vec<String> = self.endpoints.iter().map(SocketAddr::to_string).collect();
        vec![
            ("AWS_REGION", (&self.region).into()),
            ("AWS_DEFAULT_REGION", (&self.region).into()),
            ("AWS_ENDPOINT_URL", (&url).into()),
            // The AWS SDK for Go ignores the general variable when it assumes a role.
            ("AWS_ENDPOINT_URL_STS", url.into()),
            ("AWS_CA_BUNDLE", (&self.ca).into()),
            ("NODE_EXTRA_CA_CERTS", (&self.ca).into()),
            ("SSL_CERT_FILE", (&self.roots).into()),
            ("AWS_EC2_METADATA_DISABLED", "true".into()),
            ("CONCLAVE_ENDPOINTS", endpoints.join(",").into()),
            ("CONCLAVE_CA", (&self.ca).into()),
            ("CONCLAVE_CERT", (&self.certificate).into()),
            ("CONCLAVE_KEY", (&self.key).into()),
        ]
    }

    /// Returns a client that tries `endpoints` in order, authenticated with the client certificate.
    pub(crate) fn client(&self, endpoints: &[SocketAddr]) -> Result<Client> {
        let builder = Client::builder().endpoints(endpoints.iter().map(SocketAddr::to_string)).in_order();
        Ok(builder.ca_file(&self.ca)?.identity_files(&self.certificate, &self.key)?.connect()?)
    }

    /// Returns a lazily connecting channel to one endpoint, authenticated with the client certificate.
    pub fn channel(&self, endpoint: SocketAddr) -> Result<Channel> {
        let certificate = read_text(&self.certificate)?;
        let key = PrivateKeyPem::new(read_text(&self.key)?);
        let tls = net::tls::client_config(&read_text(&self.ca)?, Some((&certificate, &key)))?;
        Ok(net::connect::client_channel(&endpoint.to_string(), tls)?)
    }
}

/// An access key for the AWS API.
#[derive(Clone)]
pub struct AccessKey {
    pub id: String,
    pub secret: Zeroizing<String>,
}

impl AccessKey {
    /// Extracts the key from the `env` file of an operator directory.
    pub(super) fn parse(env: &str) -> Result<Self> {
        let value = |name: &str| {
            let found =
                env.lines().find_map(|line| line.strip_prefix("export ")?.strip_prefix(name)?.strip_prefix('='));
            found.map(|value| value.trim_matches('\'').to_owned()).with_context(|| format!("`env` does not set {name}"))
        };
        Ok(Self { id: value(ACCESS_KEY_ID)?, secret: Zeroizing::new(value(SECRET_ACCESS_KEY)?) })
    }

    pub(super) fn variables(&self) -> [(&'static str, OsString); 2] {
        [(ACCESS_KEY_ID, (&self.id).into()), (SECRET_ACCESS_KEY, self.secret.as_str().into())]
    }
}

impl fmt::Debug for AccessKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AccessKey").field("id", &self.id).finish_non_exhaustive()
    }
}
