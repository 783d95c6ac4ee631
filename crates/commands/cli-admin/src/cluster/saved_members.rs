//! Keeps the endpoints of a cluster saved by `conclave login` in step with its members.

use cli::commands::connect;
use cli::connection::{Connection, Environment, saved_clusters};
use cli::output::warn;
use client::Client;

use super::join_tokens::fetch;
use crate::operator::members::pending_addresses;

/// Does nothing unless the connection uses a saved cluster that lists a member, as opposed to only a load balancer.
pub(super) async fn refresh(client: &Client, connection: &Connection) {
    if let Some(name) = &connection.details.cluster
        && let Err(error) = Box::pin(update(name, client, connection)).await
    {
        warn(&format!("cannot update the endpoints of the saved cluster {name}: {error:#}"));
    }
}

async fn update(name: &str, client: &Client, connection: &Connection) -> anyhow::Result<()> {
    let mut saved = saved_clusters::find(name, Environment::from_process()).map_err(anyhow::Error::msg)?;
    // `--endpoints` may lead to a drill or a clone.
    if connection.endpoints.as_ref() != Some(&saved.endpoints) {
        return Ok(());
    }
    let Some(cluster) = fetch(client).await else { return Ok(()) };
    let mut members: Vec<String> = cluster.members.iter().map(|member| member.client_address.clone()).collect();
    members.extend(pending_addresses(&cluster));
    let is_member = |address: &str| members.iter().any(|member| member == address);
    if !saved.addresses().any(is_member) {
        return Ok(());
    }
    let mut endpoints = Vec::new();
    for address in saved.addresses().chain(members.iter().map(String::as_str)) {
        if !endpoints.contains(&address) && (is_member(address) || responds(address, connection).await?) {
            endpoints.push(address);
        }
    }
    let endpoints = endpoints.join(",");
    // During a history conflict, the operator may still choose the other side, and needs its addresses.
    if endpoints == saved.endpoints || client.cluster_health().await?.history_conflict {
        return Ok(());
    }
    saved.endpoints = endpoints;
    saved_clusters::save_cluster(name, &saved, Environment::from_process())
}

/// Distinguishes a load balancer or an alias from a node that has left.
async fn responds(address: &str, connection: &Connection) -> anyhow::Result<bool> {
    let client = connect(&Connection { endpoints: Some(address.to_owned()), ..connection.clone() })?;
    Ok(fetch(&client).await.is_some())
}
