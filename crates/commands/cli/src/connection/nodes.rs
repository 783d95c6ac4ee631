//! Direct connections to individual nodes: the nodes listed on the command line, and any other members they report.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::fmt;
use std::future::Future;
use std::time::Duration;

use futures_util::future::join_all;
use net::outdated_server::{self, OutdatedCertificate};
use proto::cluster::v1 as pb;
use proto::cluster::v1::change_keyring_request::Change;
use proto::cluster::v1::cluster_client::ClusterClient;
use proto::cluster::v1::seal_client::SealClient;
use tonic::transport::Channel;
use tonic::{Code, Response, Status};

use crate::connection::warnings::warn_certificate_validity;
use crate::connection::{CertificateConnection, Connection};
use crate::error::from_status;
use crate::input::{read_certificates, read_key_pair};

/// Request timeout. Passphrase derivation takes seconds on a slow machine, and a keyring change may wait for an
/// election.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(90);
/// Timeout for a status request.
pub const STATUS_TIMEOUT: Duration = Duration::from_secs(10);
/// Shown for a listed node that is unreachable and no longer a member.
pub const DEPARTED: &str = "unreachable, and not a member of the cluster";
/// Maximum response size.
const MAX_RESPONSE_BYTES: usize = 1 << 20;

struct Node {
    /// Client address, as `host:port`.
    address: String,
    /// Node ID, once known.
    id: Option<u64>,
    /// Whether the node was discovered through another node rather than listed on the command line.
    was_found: bool,
    channel: Channel,
}

/// A node's response to a seal status request.
#[derive(Clone, Debug)]
pub struct NodeSealStatus {
    pub address: String,
    /// Node ID, as reported by the node itself or by a peer.
    pub id: Option<u64>,
    /// Whether the node was discovered through another node rather than listed on the command line.
    pub was_found: bool,
    /// Whether the node is unreachable and not a member, such as a removed node that is still on the command line.
    pub is_departed: bool,
    /// The certificate that prevented the connection, if the operator can choose to accept it.
    pub outdated: Option<OutdatedCertificate>,
    pub status: Result<pb::SealStatusResponse, Status>,
}

impl NodeSealStatus {
    pub fn is_sealed(&self) -> bool {
        self.status.as_ref().is_ok_and(|status| status.sealed)
    }

    /// Returns whether the node failed to respond. A node that denies the request is reachable, and must be unsealed.
    pub fn is_unreachable(&self) -> bool {
        let silent = [Code::Unavailable, Code::DeadlineExceeded, Code::Unknown, Code::Cancelled];
        self.status.as_ref().is_err_and(|status| silent.contains(&status.code()))
    }

    /// Returns the node's name for use in messages.
    pub fn name(&self) -> String {
        match self.id {
            Some(id) => format!("node {id} at {}", self.address),
            None => self.address.clone(),
        }
    }
}

/// Opens a channel to an address with the caller's credentials.
type Dial = Box<dyn Fn(&str) -> anyhow::Result<Channel>>;

/// The nodes known so far.
pub struct Nodes {
    nodes: Vec<Node>,
    dial: Dial,
}

impl fmt::Debug for Nodes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Nodes").finish_non_exhaustive()
    }
}

impl Nodes {
    pub fn of(connection: &Connection) -> anyhow::Result<Self> {
        Self::accepting(connection, Vec::new())
    }

    /// Also connects to nodes whose outdated certificates have one of these fingerprints.
    pub fn accepting(connection: &Connection, fingerprints: Vec<String>) -> anyhow::Result<Self> {
        let CertificateConnection { endpoints, ca, cert, key } = connection.require_certificate()?;
        let (chain, key) = read_key_pair(cert, key)?;
        warn_certificate_validity(connection);
        let tls = outdated_server::client_config(&read_certificates(ca)?, (&chain, &key), fingerprints)?;
        let dial = move |address: &str| Ok(net::connect::client_channel(address, tls.clone())?);
        let mut nodes = Self { nodes: Vec::new(), dial: Box::new(dial) };
        for address in endpoints.split(',').map(str::trim).filter(|endpoint| !endpoint.is_empty()) {
            nodes.add(address, None)?;
        }
        Ok(nodes)
    }

    /// Connects to the same cluster through `address` only.
    pub fn only_at(address: &str, connection: &Connection) -> anyhow::Result<Self> {
        Self::of(&Connection { endpoints: Some(address.to_owned()), ..connection.clone() })
    }

    fn add(&mut self, address: &str, found: Option<u64>) -> anyhow::Result<()> {
        let channel = (self.dial)(address)?;
        self.nodes.push(Node { address: address.to_owned(), id: found, was_found: found.is_some(), channel });
        Ok(())
    }

    /// Requests the seal status of every known node.
    pub async fn query_all(&self) -> Vec<NodeSealStatus> {
        join_all(self.nodes.iter().map(Node::query_status)).await
    }

    /// Requests the seal status of every node, following member lists so that one address is enough to find them all.
    pub async fn discover(&mut self) -> Vec<NodeSealStatus> {
        let mut replies = Vec::new();
        loop {
            replies.extend(join_all(self.nodes.iter().skip(replies.len()).map(Node::query_status)).await);
            for (node, reply) in self.nodes.iter_mut().zip(&replies) {
                node.id = reply.id;
            }
            if !self.add_new_members(&replies) {
                break;
            }
        }
        // A node may be reachable at two addresses.
        let mut seen = BTreeSet::new();
        replies.retain(|node| node.id.is_none_or(|id| seen.insert(id)));
        mark_departed(&mut replies);
        replies
    }

    /// Adds reported members that are not yet known. Returns whether there were any.
    fn add_new_members(&mut self, replies: &[NodeSealStatus]) -> bool {
        let known = self.nodes.len();
        for member in replies.iter().filter_map(|reply| reply.status.as_ref().ok()).flat_map(|status| &status.members) {
            let is_known = |node: &Node| node.id == Some(member.id) || node.address == member.address;
            if !self.nodes.iter().any(is_known) {
                // Skip an address that cannot be dialed. That node's operators will notice the problem.
                let _not_dialled = self.add(&member.address, Some(member.id));
            }
        }
        self.nodes.len() > known
    }

    /// Submits a credential to one node. If `credential` is `None`, the node tries its own providers.
    pub async fn unseal(
        &self,
        address: &str,
        credential: Option<pb::Credential>,
    ) -> Result<pb::SealStatusResponse, Status> {
        let mut client = self.client(address)?;
        with_timeout(REQUEST_TIMEOUT, client.unseal(pb::UnsealRequest { credential })).await.map(Response::into_inner)
    }

    /// Keeps an already sealed node sealed until an operator unseals it.
    pub async fn seal(&self, address: &str) -> Result<pb::SealResponse, Status> {
        let mut client = self.client(address)?;
        with_timeout(REQUEST_TIMEOUT, client.seal(pb::SealRequest {})).await.map(Response::into_inner)
    }

    fn client(&self, address: &str) -> Result<SealClient<Channel>, Status> {
        let node = self.nodes.iter().find(|node| node.address == address);
        node.map(Node::client).ok_or_else(|| Status::not_found(format!("{address} is not a known node")))
    }

    /// Returns the sealed members, according to the first unsealed node that responds.
    pub async fn sealed_members(&self) -> BTreeSet<u64> {
        for node in &self.nodes {
            let mut client = ClusterClient::new(node.channel.clone());
            if let Ok(response) = with_timeout(STATUS_TIMEOUT, client.status(pb::StatusRequest {})).await {
                let nodes = response.into_inner().nodes.into_iter();
                let sealed = nodes.filter(|node| node.facts.as_ref().is_some_and(|facts| facts.sealed));
                return sealed.map(|node| node.id).collect();
            }
        }
        BTreeSet::new()
    }

    /// Returns the keyring's providers, according to an unsealed node.
    pub async fn providers(&self) -> anyhow::Result<Vec<pb::Provider>> {
        let status = self.any(|mut node| async move { node.seal_status(pb::SealStatusRequest {}).await }).await?;
        Ok(status.providers)
    }

    pub async fn verify(&self, credentials: Vec<pb::Credential>) -> anyhow::Result<Vec<pb::ProviderReport>> {
        let request = pb::VerifyProvidersRequest { credentials };
        let ask = |mut node: SealClient<Channel>| {
            let request = request.clone();
            async move { node.verify_providers(request).await }
        };
        Ok(self.any(ask).await?.reports)
    }

    /// Applies a keyring change at most once. Tries another node only if the previous one did not process the request.
    pub async fn change(
        &self,
        change: Change,
        credentials: Vec<pb::Credential>,
    ) -> anyhow::Result<pb::ChangeKeyringResponse> {
        let request = pb::ChangeKeyringRequest { change: Some(change), credentials };
        self.any(|mut node| {
            let request = request.clone();
            async move { node.change_keyring(request).await }
        })
        .await
    }

    /// Returns the response of the first node that is reachable and unsealed.
    pub async fn any<T, F>(&self, ask: impl Fn(SealClient<Channel>) -> F) -> anyhow::Result<T>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        // Prefer an error returned by a node over a failure to connect to another node.
        let mut last = "no endpoints were specified".to_owned();
        let mut is_word = false;
        for node in &self.nodes {
            match with_timeout(REQUEST_TIMEOUT, ask(node.client())).await {
                Ok(response) => return Ok(response.into_inner()),
                Err(status) if status.code() == Code::Unavailable => {
                    let speaks = status.source().is_none();
                    if speaks || !is_word {
                        last = format!("{}: {}", node.address, root_cause(&status));
                    }
                    is_word |= speaks;
                }
                Err(status) => return Err(from_status(&status).context(node.address.clone())),
            }
        }
        anyhow::bail!("no node can serve this request: {last} (see `conclave operator seal-status`)")
    }
}

impl Node {
    fn client(&self) -> SealClient<Channel> {
        SealClient::new(self.channel.clone()).max_decoding_message_size(MAX_RESPONSE_BYTES)
    }

    async fn query_status(&self) -> NodeSealStatus {
        let mut client = self.client();
        let status =
            with_timeout(STATUS_TIMEOUT, client.seal_status(pb::SealStatusRequest {})).await.map(Response::into_inner);
        let outdated = status.as_ref().err().and_then(|status| OutdatedCertificate::find_in(status));
        let status = status.map_err(|status| Status::new(status.code(), root_cause(&status)));
        let id = status.as_ref().map_or(self.id, |status| Some(status.node));
        NodeSealStatus {
            address: self.address.clone(),
            id,
            was_found: self.was_found,
            is_departed: false,
            outdated,
            status,
        }
    }
}

/// Marks unreachable nodes that the unsealed nodes do not list as members. Does nothing if any member is also
/// unreachable, because the unreachable address may be an alias for that member.
pub fn mark_departed(replies: &mut [NodeSealStatus]) {
    let open = replies.iter().filter_map(|reply| reply.status.as_ref().ok()).filter(|status| !status.sealed);
    let members: BTreeMap<u64, String> =
        open.flat_map(|status| &status.members).map(|member| (member.id, member.address.clone())).collect();
    let has_responded = |id: &u64| replies.iter().any(|reply| reply.id == Some(*id) && !reply.is_unreachable());
    if members.is_empty() || !members.keys().all(has_responded) {
        return;
    }
    for reply in replies.iter_mut().filter(|reply| reply.is_unreachable()) {
        reply.is_departed = !members.values().any(|address| *address == reply.address);
    }
}

/// Returns the innermost cause, such as "Connection refused". The outer errors only report a transport failure.
fn root_cause(status: &Status) -> String {
    if let Some(outdated) = OutdatedCertificate::find_in(status) {
        return outdated.to_string();
    }
    let causes = std::iter::successors(status.source(), |&error| error.source());
    causes.last().map_or_else(|| status.message().to_owned(), ToString::to_string)
}

async fn with_timeout<T>(limit: Duration, response: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
    let timed_out = |_| Err(Status::deadline_exceeded("request timed out"));
    tokio::time::timeout(limit, response).await.unwrap_or_else(timed_out)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: u64) -> pb::ClientPort {
        pb::ClientPort { id, address: format!("n{id}:7400") }
    }

    fn reply(address: &str, status: Result<pb::SealStatusResponse, Status>) -> NodeSealStatus {
        let id = status.as_ref().ok().map(|status| status.node);
        NodeSealStatus { address: address.to_owned(), id, was_found: false, is_departed: false, outdated: None, status }
    }

    fn open(node: u64, members: &[u64]) -> NodeSealStatus {
        let members = members.iter().map(|id| member(*id)).collect();
        reply(&format!("n{node}:7400"), Ok(pb::SealStatusResponse { node, members, ..Default::default() }))
    }

    fn silent(address: &str) -> NodeSealStatus {
        reply(address, Err(Status::unavailable("Connection refused")))
    }

    #[test]
    fn distinguishes_removed_node_from_unreachable_member() {
        let departed = |mut replies: Vec<NodeSealStatus>| {
            mark_departed(&mut replies);
            replies.into_iter().filter(|reply| reply.is_departed).map(|reply| reply.address).collect::<Vec<_>>()
        };
        assert_eq!(departed(vec![open(1, &[1, 2]), silent("n3:7400"), open(2, &[1, 2])]), ["n3:7400"]);
        // Node 2 is unreachable and may be the node at that address.
        assert!(departed(vec![open(1, &[1, 2]), silent("10.0.0.2:7400")]).is_empty());
        assert!(departed(vec![open(1, &[1, 2]), silent("n2:7400")]).is_empty());
        assert!(departed(vec![silent("n3:7400")]).is_empty());
        // A sealed node's member list may be stale.
        let mut sealed = open(1, &[1]);
        sealed.status.as_mut().unwrap().sealed = true;
        assert!(departed(vec![sealed, silent("n3:7400")]).is_empty());
    }
}
