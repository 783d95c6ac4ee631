//! `--if-needed`: recognizes a node that is already installed, and makes sure that it is started.

use anyhow::{Context, ensure};
use cli::output::Output;
use consensus::{check_data_dir, is_incomplete_dir};
use net::pki;
use serde_json::json;
use state::Levels;

use super::bind_ports;
use super::directories::is_example;
use super::systemd::Launcher;
use crate::install::args::NodeArgs;
use crate::operator::ConfiguredNode;

/// Returns the node whose installation in these directories was completed, if any.
pub(super) fn find(node: &NodeArgs) -> anyhow::Result<Option<ConfiguredNode>> {
    let config = node.config();
    let is_complete = !is_incomplete_dir(&node.dir)? && !is_incomplete_dir(&node.data_dir)?;
    (is_complete && config.try_exists()? && !is_example(&config)).then(|| ConfiguredNode::read(&config)).transpose()
}

/// Fails if the installed node is not the one that the options describe.
pub(super) fn ensure_matches(found: &ConfiguredNode, node: &NodeArgs, host: Option<&String>) -> anyhow::Result<()> {
    let id = found.id;
    let data_dir = found.data_dir.display();
    ensure!(
        found.data_dir == node.data_dir,
        "node {id} is installed here with --data-dir {data_dir}. Nothing was changed. Pass that directory to use the \
         installed node"
    );
    if let Some(address) = &found.client_address {
        let has_host = host.is_none_or(|host| pki::canonical_host(host) == pki::host_of(address));
        let has_port = address.ends_with(&format!(":{}", node.client_port));
        ensure!(
            has_host && has_port,
            "node {id} is installed here with another address, {address}. Nothing was changed. Check the host and \
             --client-port"
        );
    }
    Ok(())
}

/// Starts the node if it is stopped and the options allow it, and prints the result.
pub(super) fn keep(found: &ConfiguredNode, node: &NodeArgs, output: Output) -> anyhow::Result<()> {
    let ConfiguredNode { id, cluster, data_dir, .. } = found;
    // A sealed node does not lock its data, but it holds its ports.
    let is_in_use = |error: anyhow::Error| {
        error.downcast_ref::<std::io::Error>().is_some_and(|error| error.kind() == std::io::ErrorKind::AddrInUse)
    };
    let was_running = bind_ports(node).is_err_and(is_in_use);
    if !was_running {
        let unusable = || {
            format!(
                "node {id} is installed here, but cannot start because its data is missing or \
            unusable: see `conclave cluster replace-node`"
            )
        };
        ensure!(data_dir.read_dir().is_ok_and(|mut entries| entries.next().is_some()), unusable());
        check_data_dir(data_dir, *cluster, *id, Levels::SUPPORTED).with_context(unusable)?;
    }
    let launcher = Launcher::of(node);
    let changed = !was_running && launcher.start(node)?;
    let start_command = (!was_running && !changed).then(|| launcher.command());
    let json = json!({
        "changed": changed,
        "cluster_id": cluster.to_string(),
        "node": id.0,
        "config": node.config(),
        "data_dir": data_dir,
        "started": start_command.is_none(),
        "start_command": start_command,
    });
    output.print(&json, |out| {
        let outcome = if changed { "It was started" } else { "Nothing was changed" };
        writeln!(out, "Node {id} of cluster {cluster} is already installed. {outcome}.")?;
        start_command.iter().try_for_each(|command| writeln!(out, "Start it with: {command}"))
    })
}
