//! The connection settings that a new person or service needs.

use std::path::{Path, PathBuf};

use client::Client;
use client::sessions::GetCallerIdentityRequest;
use types::report::Usage;
use types::shell::path_text;
use zeroize::Zeroizing;

use crate::connection::{Connection, Environment};

pub(super) const CA_FILE: &str = "ca.pem";

/// How the administrator reaches the cluster.
pub(super) struct ClusterSettings {
    pub(super) account: String,
    pub(super) region: String,
    /// Separated by commas.
    pub(super) endpoints: String,
    pub(super) ca_file: PathBuf,
    /// The single endpoint that AWS SDKs accept.
    aws_url: String,
}

impl ClusterSettings {
    pub(super) async fn find(client: &Client, connection: &Connection) -> anyhow::Result<Self> {
        let (given, ca) = connection.endpoints_and_ca()?;
        let addresses =
            given.split(',').map(|address| address.trim().trim_start_matches("https://").trim_end_matches('/'));
        let addresses: Vec<_> = addresses.filter(|address| !address.is_empty()).collect();
        let caller = client.sessions().get_caller_identity(GetCallerIdentityRequest {}).await?;
        let region = caller.region.or_else(|| connection.region.clone());
        let first_node = || format!("https://{}", addresses.first().unwrap_or(&given));
        Ok(Self {
            account: caller.account,
            region: region.ok_or_else(|| Usage("this node does not report its region: pass --region".to_owned()))?,
            endpoints: addresses.join(","),
            ca_file: std::path::absolute(ca)?,
            aws_url: configured_aws_url(given, ca).unwrap_or_else(first_node),
        })
    }

    /// Returns the variables of a service whose files are in `directory`, except for its credential.
    pub(super) fn variables(&self, directory: &Path) -> Result<Variables, Usage> {
        let ca = path_text(&directory.join(CA_FILE));
        let mut variables = Variables::default();
        for (name, value) in [
            ("CONCLAVE_ENDPOINTS", self.endpoints.as_str()),
            ("CONCLAVE_CA", &ca),
            ("AWS_ENDPOINT_URL", &self.aws_url),
            // The AWS SDK for Go ignores the general endpoint when it assumes a role.
            ("AWS_ENDPOINT_URL_STS", &self.aws_url),
            ("AWS_CA_BUNDLE", &ca),
            ("NODE_EXTRA_CA_CERTS", &ca),
            ("AWS_REGION", &self.region),
            ("AWS_DEFAULT_REGION", &self.region),
            // The SDKs' defaults give up before an election has finished.
            ("AWS_RETRY_MODE", "standard"),
            ("AWS_MAX_ATTEMPTS", "10"),
            ("AWS_EC2_METADATA_DISABLED", "true"),
        ] {
            variables.set(name, value)?;
        }
        Ok(variables)
    }
}

/// Returns the shell's AWS endpoint, which may be a load balancer, if the shell is set up for this cluster.
fn configured_aws_url(endpoints: &str, ca: &Path) -> Option<String> {
    let environment = Environment::from_process();
    let is_same_cluster =
        environment.text("CONCLAVE_ENDPOINTS")? == endpoints && environment.path("AWS_CA_BUNDLE")? == ca;
    environment.text("AWS_ENDPOINT_URL").filter(|url| is_same_cluster && url.starts_with("https://"))
}

/// `KEY=VALUE` lines that a shell, systemd and Docker all read alike.
#[derive(Default)]
pub(super) struct Variables(Zeroizing<String>);

impl Variables {
    pub(super) fn set(&mut self, name: &str, value: &str) -> Result<(), Usage> {
        if needs_quotes(value) {
            return Err(Usage(format!("the value of {name} would need quotes, which Docker does not read")));
        }
        self.0.extend([name, "=", value, "\n"]);
        Ok(())
    }

    pub(super) fn text(&self) -> &str {
        &self.0
    }
}

pub(super) fn needs_quotes(value: &str) -> bool {
    !value.chars().all(|character| character.is_alphanumeric() || "-_./:,+=@[]".contains(character))
}
