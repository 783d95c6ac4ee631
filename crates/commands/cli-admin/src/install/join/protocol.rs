//! The joining node's side of the join protocol, with failover between the members that the token lists.

use std::fmt;
use std::net::TcpListener;
use std::time::{Duration, Instant};

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use key_service::Barrier;
use net::LeafKey;
use net::join::{Challenge, JoinConnectError, JoinConnection, serve_challenge};
use proto::prost::Message;
use proto::raft::v1 as pb;
use proto::raft::v1::join_request::Step;
use proto::raft::v1::join_response::Result as Reply;
use service::{JoinProof, JoinToken};
use zeroize::Zeroizing;

use crate::install::args::NodeArgs;

/// How long to keep trying while no member accepts a connection.
const UNREACHABLE_TIMEOUT: Duration = Duration::from_secs(3);
/// How long to keep trying once a member has been reached, for example during an election.
const UNAVAILABLE_TIMEOUT: Duration = Duration::from_secs(45);
const RETRY_DELAY: Duration = Duration::from_millis(250);

/// The cluster that a token points to.
pub(super) struct Cluster<'a> {
    token: &'a JoinToken,
}

/// What a node presents to redeem its token.
pub(super) struct Redemption<'a> {
    pub(super) node: &'a NodeArgs,
    pub(super) node_key: &'a LeafKey,
    pub(super) server_key: &'a LeafKey,
    pub(super) barrier: &'a Barrier,
}

/// A request that did not succeed.
#[derive(Debug)]
pub(super) struct Failure {
    message: String,
    /// Whether a member may have executed the request anyway.
    pub(super) may_have_succeeded: bool,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Failure {}

/// Why an attempt at one member failed.
enum AttemptError {
    Unreachable(JoinConnectError),
    /// The request was sent, and another attempt may succeed.
    Transient(String),
    Rejected(String),
}

/// Builds a request for the connection with this binding.
type BuildStep<'a> = &'a dyn Fn(&[u8]) -> anyhow::Result<Step>;
/// Extracts the expected reply. Also receives the connection's binding.
type Extract<'a, T> = &'a dyn Fn(Reply, &[u8]) -> Option<T>;

impl<'a> Cluster<'a> {
    pub(super) const fn new(token: &'a JoinToken) -> Self {
        Self { token }
    }

    pub(super) async fn offer(&self, key: &LeafKey) -> Result<pb::JoinOffer, Failure> {
        let extract = |reply, _: &[u8]| if let Reply::Offer(offer) = reply { Some(offer) } else { None };
        self.call(&|binding| Ok(Step::Offer(prove_key(key, binding)?)), &extract).await
    }

    pub(super) async fn progress(&self) -> Result<pb::JoinProgress, Failure> {
        let extract = |reply, _: &[u8]| if let Reply::Progress(progress) = reply { Some(progress) } else { None };
        self.call(&|_| Ok(Step::Progress(pb::JoinProgressRequest {})), &extract).await
    }

    /// Redeems the token while `listener` serves the challenge on the node's peer port.
    pub(super) async fn redeem(&self, with: &Redemption<'_>, listener: TcpListener) -> Result<pb::JoinGrant, Failure> {
        let listener = listener.set_nonblocking(true).and_then(|()| tokio::net::TcpListener::from_std(listener));
        let listener = listener.map_err(|error| Failure { message: error.to_string(), may_have_succeeded: false })?;
        let challenge: Challenge = key_service::random();
        let barrier = with.barrier;
        let step = |binding: &[u8]| {
            Ok(Step::Redeem(pb::JoinRedemption {
                node_key: Some(prove_key(with.node_key, binding)?),
                term: Some(JoinProof::JoiningNode.sign(barrier, barrier.active_term(), binding)),
                server_key: with.server_key.public_key().to_vec().into(),
                peer_port: with.node.peer_port.into(),
                client_port: with.node.client_port.into(),
                challenge: challenge.to_vec().into(),
            }))
        };
        let extract = |reply, binding: &[u8]| match reply {
            Reply::Grant(grant) if JoinProof::Member.verify(barrier, grant.term.as_ref()?, binding) => Some(grant),
            _ => None,
        };
        tokio::select! {
            grant = self.call(&step, &extract) => grant,
            never = serve_challenge(listener, challenge) => match never {},
        }
    }

    /// Sends a request to the members, in the order in which they accept a connection, until one gives a final response.
    async fn call<T>(&self, step: BuildStep<'_>, extract: Extract<'_, T>) -> Result<T, Failure> {
        let JoinToken { cluster, pins, addresses, .. } = self.token;
        let began = Instant::now();
        let mut was_sent = false;
        loop {
            let connect = async |address: &'a String| (address, JoinConnection::open(address, *cluster, pins).await);
            let mut connections: FuturesUnordered<_> =
                addresses.iter().map(|address| Box::pin(connect(address))).collect();
            let mut errors = Vec::new();
            while let Some((address, connection)) = connections.next().await {
                match Box::pin(self.attempt(connection, step, extract)).await {
                    Ok(reply) => return Ok(reply),
                    Err(AttemptError::Rejected(message)) => {
                        return Err(Failure { message, may_have_succeeded: was_sent });
                    }
                    Err(AttemptError::Unreachable(error)) => errors.push(format!("{address}: {error}")),
                    Err(AttemptError::Transient(reason)) => {
                        was_sent = true;
                        errors.push(format!("{address}: {reason}"));
                    }
                }
            }
            if began.elapsed() >= if was_sent { UNAVAILABLE_TIMEOUT } else { UNREACHABLE_TIMEOUT } {
                errors.sort();
                let message = format!(
                    "no member of the cluster could be used on its peer port: {}. Check that the \
                    nodes are running and unsealed, and that this machine can reach their peer \
                    ports",
                    errors.join("; ")
                );
                return Err(Failure { message, may_have_succeeded: was_sent });
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    async fn attempt<T>(
        &self,
        connection: Result<JoinConnection, JoinConnectError>,
        step: BuildStep<'_>,
        extract: Extract<'_, T>,
    ) -> Result<T, AttemptError> {
        let mut connection = connection.map_err(AttemptError::Unreachable)?;
        let binding = connection.binding();
        let step = step(&binding).map_err(|error| AttemptError::Rejected(format!("{error:#}")))?;
        let request = pb::JoinRequest { node: self.token.node.0, secret: self.token.secret_field(), step: Some(step) };
        let response = connection.call(&Zeroizing::new(request.encode_to_vec())).await;
        let response = response.map_err(|error| AttemptError::Transient(error.to_string()))?;
        match pb::JoinResponse::decode(&response[..]).unwrap_or_default().result {
            Some(Reply::Refusal(refusal)) if refusal.transient => Err(AttemptError::Transient(refusal.message)),
            Some(Reply::Refusal(refusal)) => Err(AttemptError::Rejected(refusal.message)),
            reply => {
                let invalid = || AttemptError::Transient("the response is malformed or not authentic".to_owned());
                reply.and_then(|reply| extract(reply, &binding)).ok_or_else(invalid)
            }
        }
    }
}

fn prove_key(key: &LeafKey, binding: &[u8]) -> anyhow::Result<pb::JoinKeyProof> {
    let signature = key.sign(&JoinProof::NodeKey.message(binding))?.into();
    Ok(pb::JoinKeyProof { public_key: key.public_key().to_vec().into(), signature })
}
