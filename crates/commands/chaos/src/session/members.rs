//! Finds the nodes of an existing cluster, starting from the user's endpoints.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, Result};
use client::{Client, ErrorCode};
use futures_util::future::join_all;
use proto::cluster::v1::{SealStatusRequest, SealStatusResponse};

use crate::workload::{Failure, Node, Target, call};

const TIMEOUT: Duration = Duration::from_secs(12);

/// Creates the caller's client for a single `host:port` address.
pub type Connect<'a> = &'a dyn Fn(&str) -> Result<Client>;

#[derive(Debug)]
pub(super) struct Members {
    pub(super) nodes: Vec<Node>,
    /// Why each of the remaining members cannot be tested.
    pub(super) unreachable: Vec<String>,
    /// False if the caller may not describe the cluster. The nodes are then numbered in the order of the endpoints.
    pub(super) are_identified: bool,
}

/// Identifies the node behind each endpoint, and adds the members that the endpoints do not cover.
pub(super) async fn discover(endpoints: &[String], connect: Connect<'_>) -> Result<Members> {
    let mut nodes = Vec::<Node>::new();
    let mut members = BTreeMap::new();
    for address in endpoints {
        let client = connect(address)?;
        let status = match identify(&client).await {
            Err(failure) if failure.code() == Some(ErrorCode::AccessDenied) => return numbered(endpoints, connect),
            status => status.with_context(|| format!("cannot use the endpoint {address}"))?,
        };
        if nodes.iter().all(|node| node.id != status.node) {
            nodes.push(Node { id: status.node, address: address.clone(), client });
        }
        members.extend(status.members.into_iter().map(|member| (member.id, member.address)));
    }
    members.retain(|id, _| nodes.iter().all(|node| node.id != *id));
    let mut unreachable = Vec::new();
    for reached in join_all(members.into_iter().map(|(id, address)| reach(id, address, connect))).await {
        match reached {
            Ok(node) => nodes.push(node),
            Err(error) => unreachable.push(format!("{error:#}")),
        }
    }
    nodes.sort_by_key(|node| node.id);
    Ok(Members { nodes, unreachable, are_identified: true })
}

/// Moves the clients off the nodes that have left the cluster, onto new members if possible. Returns the former,
/// and the errors for new members that cannot be reached.
pub(super) async fn refresh(target: &Target, connect: Connect<'_>) -> (BTreeSet<u64>, Vec<String>) {
    let nodes = target.nodes();
    let statuses = join_all(nodes.iter().map(|node| identify(&node.client))).await;
    let lists = statuses.into_iter().flatten().map(|status| status.members).filter(|members| !members.is_empty());
    let lists: Vec<BTreeMap<u64, String>> =
        lists.map(|members| members.into_iter().map(|member| (member.id, member.address)).collect()).collect();
    // A removed node may still report the old membership, and a removal is permanent.
    let has_left = |id: &u64| lists.iter().any(|members| !members.contains_key(id));
    let left: BTreeSet<u64> = nodes.iter().map(|node| node.id).filter(has_left).collect();
    let mut joined: BTreeMap<u64, String> =
        lists.iter().flatten().map(|(id, address)| (*id, address.clone())).collect();
    joined.retain(|id, _| nodes.iter().all(|node| node.id != *id));
    let mut unreachable = Vec::new();
    for old in &left {
        let Some((id, address)) = joined.pop_first() else {
            target.remove(*old);
            continue;
        };
        match reach(id, address, connect).await {
            Ok(new) => target.replace(*old, new),
            Err(error) => {
                unreachable.push(format!("{error:#}"));
                target.remove(*old);
            }
        }
    }
    (left, unreachable)
}

fn numbered(endpoints: &[String], connect: Connect<'_>) -> Result<Members> {
    let node = |(id, address): (u64, &String)| Ok(Node { id, address: address.clone(), client: connect(address)? });
    let nodes = (1..).zip(endpoints).map(node).collect::<Result<_>>()?;
    Ok(Members { nodes, unreachable: Vec::new(), are_identified: false })
}

async fn reach(id: u64, address: String, connect: Connect<'_>) -> Result<Node> {
    let problem = || format!("node {id} is not among the endpoints, and cannot be reached at {address}");
    let client = connect(&address).with_context(problem)?;
    let status = identify(&client).await.with_context(problem)?;
    anyhow::ensure!(status.node == id, "{}: node {} responds there", problem(), status.node);
    Ok(Node { id, address, client })
}

async fn identify(client: &Client) -> Result<SealStatusResponse, Failure> {
    Ok(call(client, SealStatusRequest {}, TIMEOUT).await?.message)
}
