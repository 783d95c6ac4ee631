//! `conclave operator unseal`: prompts for credentials once and submits them to every sealed node.
//!
//! A sealed node may not know its cluster's members. The first node to unseal reports the others, which then receive
//! the same credentials.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::time::{Duration, Instant};

use cli::connection::nodes::{NodeSealStatus, Nodes};
use cli::output::{Output, stdio};
use proto::cluster::v1 as pb;
use proto::cluster::v1::credential::Credential;
use serde_json::{Value, json};

use super::display;
use crate::unseal_input::{self, AttendedArgs, ShareReader, credential};

/// How long to wait for newly unsealed nodes to start serving, which is when they report the other members.
const UNSEAL_TIMEOUT: Duration = Duration::from_secs(20);
/// How long to wait for an unsealed node that reports no cluster. The node may have checked its log too early.
const JOIN_TIMEOUT: Duration = Duration::from_secs(1);
/// Interval between status polls.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Unseals every node in the cluster.
///
/// # Errors
/// Fails with the names of the nodes that are still sealed.
pub(super) async fn unseal(nodes: &mut Nodes, attended: AttendedArgs, output: Output) -> anyhow::Result<()> {
    let mut unsealing = Unsealing {
        nodes,
        attended,
        output,
        given: Vec::new(),
        taken: BTreeMap::new(),
        opened: BTreeSet::new(),
        responses: Vec::new(),
    };
    let replies = unsealing.nodes.discover().await;
    let has_outdated = replies.iter().any(|reply| reply.outdated.is_some());
    let replies = if has_outdated && !replies.iter().any(NodeSealStatus::is_sealed) {
        // Do not prompt for a credential that no node would receive.
        replies
    } else if attended.with_shares {
        unsealing.with_shares(replies).await?
    } else if attended.with_passphrase > 0 {
        let passphrase = unseal_input::passphrase()?;
        unsealing.submit(Some(credential(Credential::Passphrase(passphrase.to_vec())))).await?
    } else {
        unsealing.submit(None).await?
    };
    unsealing.end(&replies).await
}

struct Unsealing<'a> {
    nodes: &'a mut Nodes,
    attended: AttendedArgs,
    output: Output,
    /// Passphrases and shares in the order entered. `None` makes a node try its own providers.
    given: Vec<Option<pb::Credential>>,
    /// Number of credentials submitted to each node, by address.
    taken: BTreeMap<String, usize>,
    /// Addresses of the nodes that this command has unsealed.
    opened: BTreeSet<String>,
    /// Responses to the unseal requests, in order, with each node's address.
    responses: Vec<(String, Result<pb::SealStatusResponse, String>)>,
}

impl Unsealing<'_> {
    /// Prompts for shares until every reachable node is unsealed.
    async fn with_shares(&mut self, mut replies: Vec<NodeSealStatus>) -> anyhow::Result<Vec<NodeSealStatus>> {
        let providers =
            replies.iter().filter_map(|reply| reply.status.as_ref().ok()).flat_map(|status| &status.providers);
        let mut shares = ShareReader::of(providers.map(|provider| provider.id.as_str()));
        while replies.iter().any(|reply| self.is_sealed(reply)) {
            let Some(share) = shares.read_share()? else { break };
            let before = self.responses.len();
            replies = self.submit(Some(credential(Credential::Share(share.to_string())))).await?;
            if self.responses[before..].iter().all(|(_, result)| result.is_err()) {
                shares.discard_last();
            }
        }
        Ok(replies)
    }

    /// Submits a new credential to every sealed node. Newly discovered nodes receive the earlier credentials too.
    async fn submit(&mut self, credential: Option<pb::Credential>) -> anyhow::Result<Vec<NodeSealStatus>> {
        self.given.push(credential);
        let mut replies = self.nodes.discover().await;
        loop {
            let mut has_opened = false;
            let mut was_given = false;
            for node in replies.iter().filter(|reply| self.is_sealed(reply)).cloned().collect::<Vec<_>>() {
                while let Some(next) = self.next_for(&node.address) {
                    was_given = true;
                    if self.submit_to(&node.address, next).await? {
                        has_opened = true;
                        break;
                    }
                }
            }
            if !was_given {
                return Ok(replies);
            }
            replies = if has_opened { self.wait_for_unsealed_nodes().await } else { self.nodes.discover().await };
        }
    }

    fn next_for(&mut self, address: &str) -> Option<Option<pb::Credential>> {
        let taken = self.taken.entry(address.to_owned()).or_default();
        let next = self.given.get(*taken)?.clone();
        *taken += 1;
        Some(next)
    }

    /// Submits a credential to one node. Returns whether the node is now unsealed.
    async fn submit_to(&mut self, address: &str, credential: Option<pb::Credential>) -> anyhow::Result<bool> {
        let response = self.nodes.unseal(address, credential).await.map_err(|error| error.message().to_owned());
        if self.output != Output::Json {
            let mut out = stdio::stdout();
            match &response {
                Ok(status) => display::write_status(&mut out, address, status)?,
                Err(error) => writeln!(out, "{address}: {error}")?,
            }
            out.flush()?;
        }
        let is_open = response.as_ref().is_ok_and(|status| !status.sealed);
        if is_open {
            self.opened.insert(address.to_owned());
        }
        self.responses.push((address.to_owned(), response));
        Ok(is_open)
    }

    /// Waits for the unsealed nodes to respond, and for one of them to report its cluster. Only then can an address that
    /// belongs to no member be told from a member that is still sealed.
    async fn wait_for_unsealed_nodes(&mut self) -> Vec<NodeSealStatus> {
        let is_open = |reply: &NodeSealStatus| !reply.is_sealed() && !reply.is_unreachable();
        let is_alone = |reply: &NodeSealStatus| reply.status.as_ref().is_ok_and(|status| status.barrier_term == 0);
        let mut deadline = Instant::now() + UNSEAL_TIMEOUT;
        loop {
            let replies = self.nodes.discover().await;
            if !replies.iter().any(|reply| self.is_starting(reply)) {
                if replies.iter().any(|reply| is_open(reply) && !is_alone(reply)) {
                    return replies;
                }
                deadline = deadline.min(Instant::now() + JOIN_TIMEOUT);
            }
            if Instant::now() >= deadline {
                return replies;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns whether a node is switching from sealed mode to serving, which makes it briefly unreachable. A peer may
    /// have unsealed it before this command did.
    fn is_starting(&self, reply: &NodeSealStatus) -> bool {
        (reply.is_sealed() && self.opened.contains(&reply.address))
            || (reply.is_unreachable() && self.taken.contains_key(&reply.address))
    }

    fn is_sealed(&self, reply: &NodeSealStatus) -> bool {
        reply.is_sealed() && !self.opened.contains(&reply.address)
    }

    /// Prints the JSON report, if requested, and fails if any node is still sealed.
    async fn end(self, replies: &[NodeSealStatus]) -> anyhow::Result<()> {
        if self.output == Output::Json {
            let mut last: Vec<&(String, Result<pb::SealStatusResponse, String>)> = Vec::new();
            for response in &self.responses {
                last.retain(|(address, _)| *address != response.0);
                last.push(response);
            }
            let node = |(address, response): &(String, Result<pb::SealStatusResponse, String>)| match response {
                Ok(status) => display::status_json(address, Ok(status)),
                Err(error) => json!({ "endpoint": address, "error": error }),
            };
            let nodes: Vec<Value> = last.into_iter().map(node).collect();
            self.output.print(&json!({ "nodes": nodes }), |_| Ok(()))?;
        }
        let is_silent = |reply: &&NodeSealStatus| reply.is_unreachable() && !self.opened.contains(&reply.address);
        // An unreachable node that was not listed on the command line is not an error, unless its peers report it as
        // sealed.
        let sealed_by_others = match replies.iter().filter(is_silent).any(|reply| reply.was_found) {
            true => self.nodes.sealed_members().await,
            false => BTreeSet::new(),
        };
        let is_left = |reply: &&NodeSealStatus| {
            let is_named = !reply.was_found
                || reply.outdated.is_some()
                || reply.id.is_some_and(|id| sealed_by_others.contains(&id));
            self.is_sealed(reply) || (is_silent(reply) && is_named && !reply.is_departed)
        };
        let left: Vec<&NodeSealStatus> = replies.iter().filter(is_left).collect();
        anyhow::ensure!(left.is_empty(), "{}", self.explain(&left));
        Ok(())
    }

    /// Lists the nodes that are still sealed, and the command that accepts their outdated certificates.
    fn explain(&self, left: &[&NodeSealStatus]) -> String {
        let describe = |reply: &&NodeSealStatus| match (&reply.outdated, &reply.status) {
            (Some(outdated), _) => format!("{}, because {outdated}", reply.name()),
            (None, Err(error)) => format!("{}, which is unreachable: {}", reply.name(), error.message()),
            (None, Ok(_)) => reply.name(),
        };
        let nodes = left.iter().map(describe).collect::<Vec<_>>().join("; ");
        let fingerprints: Vec<&str> =
            left.iter().filter_map(|reply| Some(reply.outdated.as_ref()?.fingerprint.as_str())).collect();
        if fingerprints.is_empty() {
            let hint = match left.iter().any(|reply| reply.is_unreachable()) {
                true => ". If an unreachable node is running, it may not trust your client CA",
                false => "",
            };
            return format!("still sealed: {nodes}{hint}");
        }
        let option = match self.attended {
            AttendedArgs { with_shares: true, .. } => " --with-shares",
            AttendedArgs { with_passphrase: 1.., .. } => " --with-passphrase",
            AttendedArgs { .. } => "",
        };
        format!(
            "still sealed: {nodes}. A node renews its certificate once it is unsealed. Check that each fingerprint \
             matches certificate_fingerprint in that node's log, then run `conclave operator unseal{option} \
             --accept-certificate {}`",
            fingerprints.join(",")
        )
    }
}
