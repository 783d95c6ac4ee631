//! The connection settings that a new person or service needs.

use std::net::IpAddr;
use std::path::Path;

use client::Client;
use client::sessions::{ClusterInfo, GetCallerIdentityRequest};
use net::pinned_ca::CaFingerprint;
use types::report::Usage;
use types::shell::path_text;
use zeroize::Zeroizing;

use crate::commands::login::members;
use crate::connection::{Connection, Environment};

pub(super) const CA_FILE: &str = "ca.pem";

/// Returns how others reach the cluster: as the administrator does, and at the addresses that the cluster reports.
pub(super) async fn find(client: &Client, connection: &Connection) -> anyhow::Result<access::Connection> {
    let (given, ca) = connection.endpoints_and_ca()?;
    let addresses = given.split(',').map(|address| address.trim().trim_start_matches("https://").trim_end_matches('/'));
    let addresses: Vec<_> = addresses.filter(|address| !address.is_empty()).collect();
    let caller = client.sessions().get_caller_identity(GetCallerIdentityRequest {}).await?;
    let region = caller.region.ok_or(client::Error::Incomplete("region"))?;
    let cluster = caller.cluster.unwrap_or_default();
    let entrance = addresses.iter().copied().find(|address| is_entrance(address, &cluster));
    let entrance = entrance.or(cluster.shared_address.as_deref());
    let mut endpoints = members::complete(addresses.clone(), &cluster, connection).await;
    if let Some(entrance) = entrance {
        endpoints.retain(|address| address != entrance);
        endpoints.insert(0, entrance.to_owned());
    }
    let nodes = if cluster.member_addresses.is_empty() { &endpoints } else { &cluster.member_addresses };
    let first = || format!("https://{}", endpoints.first().map_or(given, String::as_str));
    Ok(access::Connection {
        account: caller.account,
        is_first_account: cluster.first_account,
        is_default_region: region == cluster.default_region,
        region,
        endpoints: endpoints.join(","),
        login_endpoints: entrance.map_or_else(|| nodes.join(","), str::to_owned),
        ca_file: std::path::absolute(ca)?,
        ca_fingerprint: cluster.server_ca.as_deref().and_then(CaFingerprint::of).map(|it| it.to_string()),
        aws_url: configured_aws_url(given, ca).unwrap_or_else(first),
    })
}

/// Returns whether `address` looks like a load balancer: it is neither a node, nor the local end of a tunnel.
fn is_entrance(address: &str, cluster: &ClusterInfo) -> bool {
    let host = net::pki::host_of(address);
    let is_local = host == "localhost" || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback());
    let is_node = cluster.member_addresses.iter().chain(&cluster.joining_addresses).any(|node| node == address);
    !cluster.member_addresses.is_empty() && !is_local && !is_node
}

/// Returns the variables of a service whose files are in `directory`, except for its credential.
pub(super) fn variables(cluster: &access::Connection, directory: &Path) -> Result<Variables, Usage> {
    let ca = portable_path(&directory.join(CA_FILE));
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

/// Returns whether a path starts like `C:\`. The service's machine may run another system than this one.
pub(super) fn has_drive(path: &Path) -> bool {
    matches!(path.as_os_str().as_encoded_bytes(), [letter, b':', b'/' | b'\\', ..] if letter.is_ascii_alphabetic())
}

/// Writes a Windows path with forward slashes, which Windows accepts too and which need no quotes.
pub(super) fn portable_path(path: &Path) -> String {
    if cfg!(windows) || has_drive(path) { path_text(path).replace('\\', "/") } else { path_text(path) }
}

pub(super) fn needs_quotes(value: &str) -> bool {
    !value.chars().all(|character| character.is_alphanumeric() || "-_./:,+=@[]".contains(character))
}
