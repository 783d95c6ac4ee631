//! Surveys: asks whichever node is at a peer address for its cluster epoch and the end of its log.
//!
//! Unlike other peer requests, a survey crosses epochs and accepts any node of the cluster, because a former member's
//! address may now belong to a node with another ID. The epoch is part of the connection handshake, so a node reports it
//! even if it is sealed or has no barrier key term in common with the caller. Such a report is not proven.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use net::peer_handshake::{ClientExchange, ExchangeError, ExchangeFuture, PeerLink};
use net::tls::PeerDialer;
use parking_lot::Mutex;
use prost::Message;
use proto::raft::v1 as pb;
use proto::raft::v1::raft_client::RaftClient;
use state::{AuthorityRole, State};
use storage::Barrier;
use storage::log::LogId;
use tonic::transport::Channel;
use tonic::{Code, Status};
use types::{ClusterId, NodeId};

use crate::base::data_dir::tombstone::NextEpoch;
use crate::base::raft::log_store::to_store;
use crate::base::raft::type_config::Membership;
use crate::base::raft::wire;
use crate::base::transport::certificate_authority::OpenedAuthority;
use crate::base::transport::errors::root_cause;
use crate::base::transport::handshake::{PeerHandshakeError, UnsealedHandshake};
use crate::base::transport::trust::PeerTrust;

/// Timeout for a whole survey. Connecting to an unresponsive address fails much sooner.
const SURVEY_TIMEOUT: Duration = Duration::from_secs(8);
/// Allows for the receiver to ask its peers and to pass a read barrier.
const NOTIFY_TIMEOUT: Duration = Duration::from_secs(3);
const TEMPORARY_CERTIFICATE_LIFETIME: Duration = Duration::from_hours(1);

/// What a survey found at an address.
#[derive(Clone, Debug)]
pub enum Finding {
    /// No node of this cluster responded, for the given reason.
    Unreachable(String),
    /// The node belongs to a later epoch than the caller.
    LaterEpoch {
        epoch: NextEpoch,
        is_proven: bool,
        /// False also if the node does not say, because it is sealed or runs release 0.4.0 or earlier.
        is_resumed: bool,
        /// Whether the epoch is known to have begun with a recovery and not with a restore.
        is_recovered: bool,
    },
    Sealed,
    /// The node has no log from the caller's epoch, or no longer belongs to the cluster.
    NoData,
    /// The node is running, but did not report its log, for the given reason.
    Unknown(String),
    Survivor(Survivor),
}

/// A node that has a log.
#[derive(Clone, Debug)]
pub struct Survivor {
    pub node: NodeId,
    /// The last log entry, committed or not. Raft prefers the log with the greater ID.
    pub last: LogId,
    /// Whether the node can pass a read barrier.
    pub has_quorum: bool,
    /// Whether the node has lost synced data.
    pub(crate) has_lost_data: bool,
    pub(crate) membership: Membership,
}

/// The credentials for surveys, and the epoch that findings are compared with.
#[derive(Clone)]
pub struct Surveyor {
    barrier: Arc<Barrier>,
    dialer: PeerDialer,
    epoch: Option<NextEpoch>,
    is_drill: bool,
}

impl fmt::Debug for Surveyor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Surveyor({})", self.dialer.node())
    }
}

impl Surveyor {
    /// Uses the certificate in `dialer`. If it has expired, uses a temporary one instead, because nodes of a later epoch
    /// no longer pin its key.
    pub fn new(barrier: Arc<Barrier>, dialer: PeerDialer, state: &State) -> Self {
        let now = SystemTime::now();
        let expiry =
            state.certificates_of(dialer.node()).map(|known| Duration::from_millis(known.peer.ends.as_millis()));
        let has_expired =
            expiry.is_some_and(|expiry| now.duration_since(SystemTime::UNIX_EPOCH).is_ok_and(|now| now > expiry));
        let temporary = has_expired.then(|| Self::with_temporary_certificate(barrier.clone(), dialer.node(), state));
        temporary.flatten().unwrap_or_else(|| Self {
            barrier,
            dialer,
            epoch: NextEpoch::of(state),
            is_drill: state.is_drill(),
        })
    }

    /// Issues a short-lived certificate for `node`. Returns `None` if `state` has no usable node CA.
    pub fn with_temporary_certificate(barrier: Arc<Barrier>, node: NodeId, state: &State) -> Option<Self> {
        let cluster = barrier.cluster();
        let hosts = ["localhost".to_owned()];
        let authority = OpenedAuthority::open(state, &barrier, AuthorityRole::Node).ok()?;
        let issued =
            authority.issue_node(cluster, node, &hosts, TEMPORARY_CERTIFICATE_LIFETIME, SystemTime::now()).ok()?;
        let trust = PeerTrust::from_state(state);
        let dialer = PeerDialer::new(&trust.authorities, &issued.certificate, &issued.key, cluster).ok()?;
        trust.apply_trust(&dialer).ok()?;
        Some(Self { barrier, dialer, epoch: NextEpoch::of(state), is_drill: state.is_drill() })
    }

    pub(crate) fn cluster(&self) -> ClusterId {
        self.barrier.cluster()
    }

    /// Surveys the node at `address`, which last belonged to `expected`.
    pub async fn survey(&self, expected: NodeId, address: &str) -> Finding {
        self.ask(expected, address, true).await
    }

    /// Sends a fencing notification to whichever node is at `address`.
    pub(super) async fn notify(
        &self,
        expected: NodeId,
        address: &str,
        request: pb::SupersedeRequest,
    ) -> Option<pb::SupersedeResponse> {
        let mut client = self.client(address, self.handshake(expected)).ok()?;
        Some(tokio::time::timeout(NOTIFY_TIMEOUT, client.supersede(request)).await.ok()?.ok()?.into_inner())
    }

    pub(crate) async fn ask(&self, expected: NodeId, address: &str, check_quorum: bool) -> Finding {
        let handshake = self.handshake(expected);
        let request = pb::SurveyRequest { check_quorum, drill: self.is_drill };
        let call = async { Ok(self.client(address, handshake.clone())?.survey(request).await?.into_inner()) };
        let response = tokio::time::timeout(SURVEY_TIMEOUT, call).await;
        let response = response.unwrap_or_else(|_| Err(Status::deadline_exceeded("timed out")));
        let greeting = *handshake.greeting.lock();
        match (greeting, response) {
            (Some(Greeting { epoch: Some(epoch), is_proven, .. }), response) if Some(epoch) > self.epoch => {
                let pb::SurveyResponse { resumed, recovered, .. } = response.unwrap_or_default();
                Finding::LaterEpoch { epoch, is_proven, is_resumed: resumed, is_recovered: recovered }
            }
            (Some(Greeting { is_sealed: true, .. }), _) => Finding::Sealed,
            // An older release reports no epoch.
            (Some(_), Err(status)) if status.code() == Code::Unimplemented => {
                Finding::Unknown("it runs an older release".to_owned())
            }
            (Some(greeting), _) if greeting.epoch < self.epoch => Finding::NoData,
            (Some(greeting), Ok(response)) => survivor(greeting.node, response),
            (Some(_), Err(status)) => Finding::Unknown(root_cause(&status)),
            (None, response) => Finding::Unreachable(response.err().as_ref().map(root_cause).unwrap_or_default()),
        }
    }

    fn handshake(&self, expected: NodeId) -> Arc<SurveyHandshake> {
        let barrier = self.barrier.clone();
        let calling = self.dialer.node();
        Arc::new(SurveyHandshake { barrier, calling, expected, greeting: Mutex::default() })
    }

    fn client(&self, address: &str, handshake: Arc<SurveyHandshake>) -> Result<RaftClient<Channel>, Status> {
        let tls = self.dialer.config_for_any_node().map_err(|error| Status::internal(error.to_string()))?;
        let channel = net::connect::peer_channel(address, tls, handshake);
        let channel = channel.map_err(|error| Status::invalid_argument(error.to_string()))?;
        Ok(RaftClient::new(channel))
    }
}

fn survivor(node: NodeId, response: pb::SurveyResponse) -> Finding {
    let Some((last, membership)) = response.last.zip(response.membership) else { return Finding::NoData };
    match wire::membership_from(membership) {
        Ok(membership) => {
            let last = to_store(wire::log_id_from(last));
            Finding::Survivor(Survivor {
                node,
                last,
                has_quorum: response.quorum,
                has_lost_data: response.refilling,
                membership,
            })
        }
        Err(error) => Finding::Unknown(error.to_string()),
    }
}

/// What a server said about itself in the handshake.
#[derive(Clone, Copy, Debug)]
struct Greeting {
    node: NodeId,
    epoch: Option<NextEpoch>,
    is_sealed: bool,
    /// Whether the server went on to prove that it holds a barrier key term.
    is_proven: bool,
}

/// The client side of the handshake for a survey. It records the server's greeting.
struct SurveyHandshake {
    barrier: Arc<Barrier>,
    calling: NodeId,
    /// Assumed to be the server's ID if it runs a release that does not send one.
    expected: NodeId,
    greeting: Mutex<Option<Greeting>>,
}

impl SurveyHandshake {
    async fn greet(&self, mut link: PeerLink<'_>) -> Result<(), ExchangeError> {
        let terms = pb::PeerTerms::decode(&*link.receive().await?)?;
        let node = wire::nonzero_node_id(terms.node).unwrap_or(self.expected);
        let epoch = NextEpoch::from_parts(terms.epoch, terms.founded_ms);
        let greeting = Greeting { node, epoch, is_sealed: terms.sealed, is_proven: false };
        *self.greeting.lock() = Some(greeting);
        if terms.sealed {
            return Err(PeerHandshakeError::Sealed.into());
        }
        // Use the oldest common term: two epochs can have different keys under the same newer term number.
        let common = self.barrier.terms().into_iter().find(|term| (terms.oldest..=terms.newest).contains(term));
        let handshake = UnsealedHandshake::new(self.barrier.clone(), self.calling, node);
        handshake.prove_term(common.unwrap_or_else(|| self.barrier.active_term()), link).await?;
        *self.greeting.lock() = Some(Greeting { is_proven: true, ..greeting });
        Ok(())
    }
}

impl fmt::Debug for SurveyHandshake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SurveyHandshake({})", self.calling)
    }
}

impl ClientExchange for SurveyHandshake {
    fn run<'a>(&'a self, link: PeerLink<'a>) -> ExchangeFuture<'a, ()> {
        Box::pin(self.greet(link))
    }
}
