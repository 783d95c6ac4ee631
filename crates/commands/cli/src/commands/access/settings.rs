//! The connection settings that a new person or service needs.

use std::path::Path;

use client::Client;
use client::sessions::GetCallerIdentityRequest;
use types::report::Usage;
use types::shell::path_text;
use zeroize::Zeroizing;

use crate::connection::{Connection, Environment};

pub(super) const CA_FILE: &str = "ca.pem";

/// Returns how the administrator reaches the cluster.
pub(super) async fn find(client: &Client, connection: &Connection) -> anyhow::Result<access::Connection> {
    let (given, ca) = connection.endpoints_and_ca()?;
    let addresses = given.split(',').map(|address| address.trim().trim_start_matches("https://").trim_end_matches('/'));
    let addresses: Vec<_> = addresses.filter(|address| !address.is_empty()).collect();
    let caller = client.sessions().get_caller_identity(GetCallerIdentityRequest {}).await?;
    let region = caller.region.or_else(|| connection.region.clone());
    let first_node = || format!("https://{}", addresses.first().unwrap_or(&given));
    Ok(access::Connection {
        account: caller.account,
        region: region.ok_or_else(|| Usage("this node does not report its region: pass --region".to_owned()))?,
        endpoints: addresses.join(","),
        ca_file: std::path::absolute(ca)?,
        aws_url: configured_aws_url(given, ca).unwrap_or_else(first_node),
    })
}

/// Returns the variables of a service whose files are in `directory`, except for its credential.
pub(super) fn variables(cluster: &access::Connection, directory: &Path) -> Result<Variables, Usage> {
    let ca = path_text(&directory.join(CA_FILE));
    let mut variables = Variables::default();
    for (name, value) in cluster.service_variables(&ca) {
        variables.set(name, value)?;
    }
    Ok(variables)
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
