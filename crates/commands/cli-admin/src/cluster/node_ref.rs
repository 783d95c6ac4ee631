//! Arguments that name a node by its ID or its host.

use std::str::FromStr;

use anyhow::Context;
use client::{Client, NodeStatus};
use net::pki;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NodeRef {
    Id(u64),
    /// In the form of [`pki::canonical_host`].
    Host(String),
}

impl FromStr for NodeRef {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        if let Ok(id) = text.parse::<u64>() {
            anyhow::ensure!(id > 0, "node IDs start at 1");
            return Ok(Self::Id(id));
        }
        let host = pki::canonical_host(text.trim_matches(['[', ']']));
        let is_valid = pki::check_hosts(std::slice::from_ref(&host)).is_ok();
        anyhow::ensure!(is_valid, "expected a node ID, or a host without a port");
        Ok(Self::Host(host))
    }
}

impl NodeRef {
    /// Returns the member's ID. Only a host requires the permission to read the cluster's status.
    pub(super) async fn resolve(&self, client: &Client) -> anyhow::Result<u64> {
        match self {
            Self::Id(id) => Ok(*id),
            Self::Host(host) => {
                let status = client.cluster_status().await;
                self.among(&status.with_context(|| format!("cannot look up the node on {host}"))?.nodes)
            }
        }
    }

    /// Like [`Self::resolve`], with a status that has already been fetched.
    pub(super) fn among(&self, members: &[NodeStatus]) -> anyhow::Result<u64> {
        match self {
            Self::Id(id) => Ok(*id),
            Self::Host(host) => {
                let matching = members.iter().filter(|node| pki::host_of(&node.address) == *host);
                let id = sole_id(host, matching.map(|node| node.id))?;
                id.with_context(|| format!("no member has the host {host}. See `conclave cluster status`"))
            }
        }
    }
}

/// Returns the ID that `host` has matched, if any. Fails if there are several.
pub(super) fn sole_id(host: &str, matching: impl Iterator<Item = u64>) -> anyhow::Result<Option<u64>> {
    let ids: Vec<u64> = matching.collect();
    anyhow::ensure!(ids.len() <= 1, "the host {host} is ambiguous: it matches the nodes {ids:?}. Pass an ID instead");
    Ok(ids.first().copied())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resolve(text: &str) -> anyhow::Result<u64> {
        let addresses = ["a1.example.com:7401", "[2001:db8::1]:7401", "192.0.2.1:7401", "192.0.2.1:7403"];
        let member = |(id, address): (u64, &str)| NodeStatus { id, address: address.to_owned(), facts: None };
        let members: Vec<_> = (1..).zip(addresses).map(member).collect();
        text.parse::<NodeRef>()?.among(&members)
    }

    #[test]
    fn id_or_host_names_a_node() {
        for (text, id) in [("9", 9), ("A1.example.com", 1), ("2001:db8:0::1", 2), ("[2001:db8::1]", 2)] {
            assert_eq!(resolve(text).unwrap(), id, "{text}");
        }
    }

    #[test]
    fn ambiguous_unknown_and_invalid_names_are_rejected() {
        for (text, expected) in [
            ("192.0.2.1", "ambiguous: it matches the nodes [3, 4]"),
            ("a1", "no member has the host a1"),
            ("0", "start at 1"),
            ("", "expected a node ID"),
            ("a1.example.com:7401", "without a port"),
        ] {
            let error = resolve(text).unwrap_err().to_string();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
