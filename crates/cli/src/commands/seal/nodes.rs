//! The nodes of a cluster, each asked by itself: those of the command line, and those that they name.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::future::Future;
use std::time::Duration;

use futures_util::future::join_all;
use proto::cluster::v1 as pb;
use proto::cluster::v1::change_keyring_request::Change;
use proto::cluster::v1::cluster_client::ClusterClient;
use proto::cluster::v1::seal_client::SealClient;
use tonic::transport::Channel;
use tonic::{Code, Response, Status};

use crate::commands::{warn_of_dates, warn_of_unheeded};
use crate::connection::{Connection, Whole};
use crate::input::{read_certificates, read_key_pair};

/// Time for one answer: a passphrase takes seconds of a slow machine, and a change may wait for a new leader.
const ANSWER_TIME: Duration = Duration::from_secs(90);
/// Time for a node to say how it is.
const STATUS_TIME: Duration = Duration::from_secs(10);
/// The answer in the place of a node that was named, does not answer and is no member.
pub(super) const DEPARTED: &str = "it does not answer, and the cluster has no such member";
/// Bytes of an answer.
const ANSWER_BYTES: usize = 1 << 20;

/// One node.
struct Node {
    /// `host:port` of its client port.
    address: String,
    /// The id, once it is known.
    id: Option<u64>,
    /// True if another node has named it, and not the command line.
    was_found: bool,
    channel: Channel,
}

/// The status of a node's seal, as the node tells it.
#[derive(Clone, Debug)]
pub(super) struct Told {
    pub(super) address: String,
    /// The id, from itself or from another node.
    pub(super) id: Option<u64>,
    /// True if another node has named it, and not the command line.
    pub(super) was_found: bool,
    /// True for a silent node that is no member, such as a removed one that the command line still names.
    pub(super) is_departed: bool,
    pub(super) status: Result<pb::SealStatusResponse, Status>,
}

impl Told {
    pub(super) fn is_sealed(&self) -> bool {
        self.status.as_ref().is_ok_and(|status| status.sealed)
    }

    /// Returns whether the node has said nothing. A node that refuses to show its seal has said that it is not sealed.
    pub(super) fn is_silent(&self) -> bool {
        let silent = [Code::Unavailable, Code::DeadlineExceeded, Code::Unknown, Code::Cancelled];
        self.status.as_ref().is_err_and(|status| silent.contains(&status.code()))
    }

    /// The node's name in messages.
    pub(super) fn name(&self) -> String {
        match self.id {
            Some(id) => format!("node {id} at {}", self.address),
            None => self.address.clone(),
        }
    }
}

/// Makes a channel to an address, as the caller of the command.
type Dial = Box<dyn Fn(&str) -> anyhow::Result<Channel>>;

/// The nodes that are known.
pub(super) struct Nodes {
    nodes: Vec<Node>,
    dial: Dial,
}

impl Nodes {
    pub(super) fn of(connection: &Connection) -> anyhow::Result<Self> {
        let Whole { endpoints, ca, cert, key } = connection.whole()?;
        let (chain, key) = read_key_pair(cert, key)?;
        warn_of_unheeded(connection);
        warn_of_dates(connection);
        let tls = net::tls::client_config(&read_certificates(ca)?, Some((&chain, &key)))?;
        let dial = move |address: &str| Ok(net::connect::client_channel(address, tls.clone())?);
        let mut nodes = Self { nodes: Vec::new(), dial: Box::new(dial) };
        for address in endpoints.split(',').map(str::trim).filter(|endpoint| !endpoint.is_empty()) {
            nodes.add(address, None)?;
        }
        Ok(nodes)
    }

    /// The same cluster, asked at another address alone.
    pub(super) fn only_at(address: &str, connection: &Connection) -> anyhow::Result<Self> {
        Self::of(&Connection { endpoints: Some(address.to_owned()), ..connection.clone() })
    }

    fn add(&mut self, address: &str, found: Option<u64>) -> anyhow::Result<()> {
        let channel = (self.dial)(address)?;
        self.nodes.push(Node { address: address.to_owned(), id: found, was_found: found.is_some(), channel });
        Ok(())
    }

    /// Asks the nodes that are known for their seals.
    pub(super) async fn ask_all(&self) -> Vec<Told> {
        join_all(self.nodes.iter().map(Node::ask)).await
    }

    /// Asks every node for its seal. Members that a node names are asked too, so one address is enough to find all.
    pub(super) async fn look(&mut self) -> Vec<Told> {
        let mut told = Vec::new();
        loop {
            told.extend(join_all(self.nodes.iter().skip(told.len()).map(Node::ask)).await);
            for (node, told) in self.nodes.iter_mut().zip(&told) {
                node.id = told.id;
            }
            if !self.take_notice(&told) {
                break;
            }
        }
        // A node may answer at two addresses.
        let mut seen = BTreeSet::new();
        told.retain(|node| node.id.is_none_or(|id| seen.insert(id)));
        find_departed(&mut told);
        told
    }

    /// Adds the members that were named and are not known; whether there were any.
    fn take_notice(&mut self, told: &[Told]) -> bool {
        let known = self.nodes.len();
        for member in told.iter().filter_map(|told| told.status.as_ref().ok()).flat_map(|status| &status.members) {
            let is_known = |node: &Node| node.id == Some(member.id) || node.address == member.address;
            if !self.nodes.iter().any(is_known) {
                // An address that cannot be dialled leads nowhere, and the operators of its node will notice.
                let _not_dialled = self.add(&member.address, Some(member.id));
            }
        }
        self.nodes.len() > known
    }

    /// Gives one node a credential, or has it try its own providers.
    pub(super) async fn unseal(
        &self,
        address: &str,
        credential: Option<pb::Credential>,
    ) -> Result<pb::SealStatusResponse, Status> {
        let mut client = self.client(address)?;
        within(ANSWER_TIME, client.unseal(pb::UnsealRequest { credential })).await.map(Response::into_inner)
    }

    /// Has a sealed node stay sealed until an operator unseals it.
    pub(super) async fn seal(&self, address: &str) -> Result<pb::SealResponse, Status> {
        let mut client = self.client(address)?;
        within(ANSWER_TIME, client.seal(pb::SealRequest {})).await.map(Response::into_inner)
    }

    fn client(&self, address: &str) -> Result<SealClient<Channel>, Status> {
        let node = self.nodes.iter().find(|node| node.address == address);
        node.map(Node::client).ok_or_else(|| Status::not_found(format!("{address} was never asked")))
    }

    /// The members that are sealed by the word of one that is not, whichever answers first.
    pub(super) async fn sealed_members(&self) -> BTreeSet<u64> {
        for node in &self.nodes {
            let mut client = ClusterClient::new(node.channel.clone());
            if let Ok(answer) = within(STATUS_TIME, client.status(pb::StatusRequest {})).await {
                let nodes = answer.into_inner().nodes.into_iter();
                let sealed = nodes.filter(|node| node.facts.as_ref().is_some_and(|facts| facts.sealed));
                return sealed.map(|node| node.id).collect();
            }
        }
        BTreeSet::new()
    }

    /// The providers of the keyring, as a node knows them that is not sealed.
    pub(super) async fn providers(&self) -> anyhow::Result<Vec<pb::Provider>> {
        let status = self.any(|mut node| async move { node.seal_status(pb::SealStatusRequest {}).await }).await?;
        Ok(status.providers)
    }

    pub(super) async fn verify(&self, credentials: Vec<pb::Credential>) -> anyhow::Result<Vec<pb::ProviderReport>> {
        let request = pb::VerifyProvidersRequest { credentials };
        let ask = |mut node: SealClient<Channel>| {
            let request = request.clone();
            async move { node.verify_providers(request).await }
        };
        Ok(self.any(ask).await?.reports)
    }

    /// A change is made once: another node is asked only where the one before had nothing to do with it.
    pub(super) async fn change(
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

    /// The answer of the first node that is there and not sealed.
    pub(super) async fn any<T, F>(&self, ask: impl Fn(SealClient<Channel>) -> F) -> anyhow::Result<T>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        // The word of a node tells more than the silence of another one.
        let (mut last, mut is_word) = ("no node was named".to_owned(), false);
        for node in &self.nodes {
            match within(ANSWER_TIME, ask(node.client())).await {
                Ok(answer) => return Ok(answer.into_inner()),
                Err(status) if status.code() == Code::Unavailable => {
                    let speaks = status.source().is_none();
                    if speaks || !is_word {
                        last = format!("{}: {}", node.address, root_cause(&status));
                    }
                    is_word |= speaks;
                }
                Err(status) => anyhow::bail!("{}: {}", node.address, status.message()),
            }
        }
        anyhow::bail!("no node serves this: {last} (`conclave operator seal-status` shows all of them)")
    }
}

impl Node {
    fn client(&self) -> SealClient<Channel> {
        SealClient::new(self.channel.clone()).max_decoding_message_size(ANSWER_BYTES)
    }

    async fn ask(&self) -> Told {
        let mut client = self.client();
        let status = within(STATUS_TIME, client.seal_status(pb::SealStatusRequest {})).await.map(Response::into_inner);
        let status = status.map_err(|status| Status::new(status.code(), root_cause(&status)));
        let id = status.as_ref().map_or(self.id, |status| Some(status.node));
        Told { address: self.address.clone(), id, was_found: self.was_found, is_departed: false, status }
    }
}

/// Finds the silent nodes that are no members, by the word of those that are open. As long as a member is silent too,
/// such an address may be another one of that member.
fn find_departed(told: &mut [Told]) {
    let open = told.iter().filter_map(|told| told.status.as_ref().ok()).filter(|status| !status.sealed);
    let members: BTreeMap<u64, String> =
        open.flat_map(|status| &status.members).map(|member| (member.id, member.address.clone())).collect();
    let has_answered = |id: &u64| told.iter().any(|told| told.id == Some(*id) && !told.is_silent());
    if members.is_empty() || !members.keys().all(has_answered) {
        return;
    }
    for told in told.iter_mut().filter(|told| told.is_silent()) {
        told.is_departed = !members.values().any(|address| *address == told.address);
    }
}

/// The innermost reason, such as "Connection refused": the outer ones say only that there is no answer.
fn root_cause(status: &Status) -> String {
    let causes = std::iter::successors(status.source(), |&error| error.source());
    causes.last().map_or_else(|| status.message().to_owned(), ToString::to_string)
}

async fn within<T>(limit: Duration, answer: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
    let timed_out = |_| Err(Status::deadline_exceeded("no answer in time"));
    tokio::time::timeout(limit, answer).await.unwrap_or_else(timed_out)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: u64) -> pb::ClientPort {
        pb::ClientPort { id, address: format!("n{id}:7400") }
    }

    fn told(address: &str, status: Result<pb::SealStatusResponse, Status>) -> Told {
        let id = status.as_ref().ok().map(|status| status.node);
        Told { address: address.to_owned(), id, was_found: false, is_departed: false, status }
    }

    fn open(node: u64, members: &[u64]) -> Told {
        let members = members.iter().map(|id| member(*id)).collect();
        told(&format!("n{node}:7400"), Ok(pb::SealStatusResponse { node, members, ..Default::default() }))
    }

    fn silent(address: &str) -> Told {
        told(address, Err(Status::unavailable("Connection refused")))
    }

    #[test]
    fn a_removed_node_that_is_still_named_is_told_from_a_member_that_is_away() {
        let departed = |mut told: Vec<Told>| {
            find_departed(&mut told);
            told.into_iter().filter(|told| told.is_departed).map(|told| told.address).collect::<Vec<_>>()
        };
        assert_eq!(departed(vec![open(1, &[1, 2]), silent("n3:7400"), open(2, &[1, 2])]), ["n3:7400"]);
        // Node 2 is away, and may be the one at that address.
        assert!(departed(vec![open(1, &[1, 2]), silent("10.0.0.2:7400")]).is_empty());
        assert!(departed(vec![open(1, &[1, 2]), silent("n2:7400")]).is_empty());
        assert!(departed(vec![silent("n3:7400")]).is_empty());
        // A sealed node knows the members of the past.
        let mut sealed = open(1, &[1]);
        sealed.status.as_mut().unwrap().sealed = true;
        assert!(departed(vec![sealed, silent("n3:7400")]).is_empty());
    }
}
