//! `server --check`: runs the startup sequence up to its first write, and reports the result.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::time::SystemTime;

use anyhow::ensure;
use state::{Level, Levels};
use types::NodeId;

use super::bootstrap;
use super::validation::Prepared;
use crate::config::Config;
use crate::listeners::{CLIENT_PORT, METRICS_PORT, PEER_PORT, bind, console};
use crate::sealed;

/// The findings of a successful check.
#[derive(Debug)]
pub struct CheckReport {
    pub node: NodeId,
    /// Problems that do not prevent startup.
    pub warnings: Vec<String>,
    /// True if the node could not be unsealed because only the systemd unit receives its keyfile.
    pub lacks_credential: bool,
    /// The cluster version of the data directory, if it has data.
    pub level: Option<Level>,
    /// The cluster versions that the node supports.
    pub levels: Levels,
}

/// Reports whether the node can start and all of its settings can work.
///
/// # Errors
/// Fails if the configuration has defects, or if the node would stay sealed or could not bind a port.
pub(crate) async fn run(prepared: Prepared, levels: Levels) -> anyhow::Result<CheckReport> {
    let Prepared { config, renewer, defects, mut warnings, .. } = prepared;
    let defects: Vec<String> = defects.iter().map(|defect| format!("{defect:#}")).collect();
    ensure!(defects.is_empty(), "{}", defects.join("; "));
    let level = consensus::level_of_data(&config.node.data_dir)?;
    let mut lacks_credential = false;
    match sealed::first_attempt(&config).await? {
        Ok(barrier) => bootstrap::check(&barrier, config.cluster.bootstrap_file.as_deref())?,
        Err(_) if config.keys.keyfile_credential.is_some() && config.keys.credentials_dir.is_none() => {
            lacks_credential = true;
        }
        Err(reason) => ensure!(sealed::needs_an_operator(&config)?, "the node would stay sealed: {reason}"),
    }
    warnings.extend(renewer.certificates().expiry_warnings(SystemTime::now()));
    for (name, address) in ports(&config) {
        warnings.extend(in_use(name, address)?);
    }
    Ok(CheckReport { node: config.node.id, warnings, lacks_credential, level, levels })
}

/// Returns the name and address of each listener.
pub(crate) fn ports(config: &Config) -> Vec<(&'static str, SocketAddr)> {
    let ports = [(CLIENT_PORT, config.client.listen), (PEER_PORT, config.peer.listen)];
    let metrics = config.metrics.listen.map(|address| (METRICS_PORT, address));
    let console = config.console.as_ref().map(|console| (console::NAME, console.listen));
    ports.into_iter().chain(metrics).chain(console).collect()
}

/// Binds a port and releases it. Returns a warning if the port is in use, possibly by this node.
///
/// # Errors
/// Fails if the address is not local or this user may not bind the port.
fn in_use(name: &'static str, address: SocketAddr) -> anyhow::Result<Option<String>> {
    let is_in_use = |error: &anyhow::Error| {
        error.chain().filter_map(|cause| cause.downcast_ref::<io::Error>()).any(|it| it.kind() == ErrorKind::AddrInUse)
    };
    match bind(address) {
        Ok(_) => Ok(None),
        Err(error) if is_in_use(&error) => {
            Ok(Some(format!("{name} {address} is in use, which is expected only while this node is running")))
        }
        Err(error) => Err(error.context(name)),
    }
}
