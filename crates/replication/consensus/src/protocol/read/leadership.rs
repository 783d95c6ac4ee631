//! Leadership confirmation: obtains a read index in one round trip by comparing votes.
//!
//! The leader's commit index covers every acknowledged write unless a successor has been elected. To rule that out, the
//! leader needs a quorum of voters that had not voted for a successor when the read began.
//!
//! * **A read on a follower** sends the follower's vote with the read index request. If the follower and the leader
//!   form a quorum, the leader responds immediately. Otherwise the request joins the leader's next round.
//! * **A round on the leader** asks the followers that responded first in an earlier round for their votes. It asks the
//!   others if that fails or takes too long. A follower responds from its log store, without involving its Raft task.
//!
//! A round fails if the votes do not form a quorum in time, or if the leader has not committed an entry in its term
//! yet. The [read barrier](super::read_index) then starts another round.
//!
//! # Correctness
//! Let a read begin at time `t`. After `t`, the leader's Raft task reports its vote, commit index and membership in one
//! step, and every node of a quorum of that membership is observed with the same vote.
//!
//! 1. A node passes a vote to its log store before it grants the vote or acknowledges an entry under it, and votes
//!    never decrease. No node in the quorum had therefore supported a successor at `t`.
//! 2. The first successor needs the votes of a quorum that intersects this one, so it had not been elected at `t`. Every
//!    write acknowledged or read before `t` was therefore committed by this leader or by a predecessor.
//! 3. The commit index is used only if its entry belongs to this leader's term, so it covers the predecessors' entries.
//!    It was read after `t`, so it also covers this leader's own commits.
//!
//! The argument needs no clock and no order between the observations, only that each is made after `t`. A follower
//! therefore reads its vote after it has collected a round's reads, and that vote counts only for those reads, never
//! for the leader's or another follower's. The leader counts only responses to requests sent in the current round.
//!
//! | Case | Why it is safe |
//! |---|---|
//! | One voter | The leader is a quorum by itself. |
//! | Two or three voters | The leader and any other voter are a quorum. |
//! | Four or more voters | Two nodes are not a quorum, so a follower's read waits for a round on the leader. |
//! | Learners | Their votes are not counted. |
//! | Joint configuration | A quorum needs a majority of each voter set. |
//! | Membership change in flight | The membership is the newest in the leader's log, which Raft also uses for commits. A change starts only after the previous one has committed, and the quorums of adjacent memberships intersect. |
//! | Leader transfer | It skips the election timeout, but not the votes. |
//! | Removed node | It is not counted, even if it is still the leader, and its peers reject its messages. |
//! | Restart | A vote is durable before it is granted, and a restarted leader does not resume its term. |
//! | Stale data directory | Boot reports are checked for every message. A fenced node reports no vote and does not use its own. |
//! | Restored or recovered cluster | Peers reject messages from another epoch. A follower reports its vote only while it holds the lease of the [epoch check](crate::protocol::epoch_check), which heartbeats also require. |

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::FuturesUnordered;
use futures_util::{Stream, StreamExt};
use openraft::ServerState;
use parking_lot::Mutex;
use proto::raft::v1 as pb;
use tokio::time::{Instant, timeout};
use tonic::Status;
use types::NodeId;

use crate::base::raft::type_config::{LeaderId, StoredMembership, Vote};
use crate::base::raft::{adaptive_clock, wire};
use crate::base::transport::audit_trail::TrailNote;
use crate::protocol::read::Reads;

/// How long the leader waits for the preferred followers before it also asks the others.
const HEDGE_DELAY: Duration = Duration::from_millis(5);
/// How long followers stay preferred. The next round then asks all followers, which finds the fastest ones again.
const PREFERENCE_LIFETIME: Duration = Duration::from_secs(1);

/// The leader's Raft state at one point in time.
pub(crate) struct Leadership {
    leader: LeaderId,
    /// The commit index. Its entry belongs to the leader's term.
    read_index: u64,
    /// The newest membership in the log, whether or not it is committed.
    membership: Arc<StoredMembership>,
}

impl Leadership {
    /// Returns whether `vote` shows that its holder has not voted for a successor.
    fn is_supported_by(&self, vote: &Vote) -> bool {
        vote.leader_id == self.leader
    }

    /// Returns whether the leader and `followers` include a majority of every voter set.
    fn is_quorum_with(&self, followers: &[NodeId]) -> bool {
        let is_counted = |id: &&NodeId| **id == self.leader.node_id || followers.contains(id);
        let has_majority = |voters: &BTreeSet<NodeId>| voters.iter().filter(is_counted).count() > voters.len() / 2;
        self.membership.membership().get_joint_config().iter().all(has_majority)
    }

    /// Returns whether one follower's vote is enough to confirm the leadership.
    fn is_confirmed_by(&self, follower: NodeId, vote: &Vote) -> bool {
        self.is_supported_by(vote) && self.is_quorum_with(&[follower])
    }

    /// Returns the voters other than the leader.
    fn followers(&self) -> impl Iterator<Item = NodeId> {
        self.membership.voter_ids().filter(|id| *id != self.leader.node_id)
    }

    /// Adds followers to `supporters` as their votes arrive. Returns `true` as soon as they form a quorum with the
    /// leader, or `false` if the responses run out first.
    async fn count(
        &self,
        responses: &mut (impl Stream<Item = Option<(NodeId, Vote)>> + Unpin),
        supporters: &mut Vec<NodeId>,
    ) -> bool {
        while !self.is_quorum_with(supporters) {
            match responses.next().await {
                Some(Some((follower, vote))) if self.is_supported_by(&vote) => supporters.push(follower),
                Some(_) => {}
                None => return false,
            }
        }
        true
    }
}

/// The leader's state between rounds.
pub(crate) struct Confirmations {
    /// How long to wait for votes before the round fails.
    timeout: Duration,
    /// The followers that responded first when all were last asked, and when that was.
    fastest: Mutex<Option<(Vec<NodeId>, Instant)>>,
}

impl Confirmations {
    pub(crate) fn new(timeout: Duration) -> Self {
        Self { timeout, fastest: Mutex::default() }
    }

    /// Returns the followers to ask first.
    fn preferred(&self, now: Instant) -> Vec<NodeId> {
        match &*self.fastest.lock() {
            Some((followers, since)) if now < *since + PREFERENCE_LIFETIME => followers.clone(),
            _ => Vec::new(),
        }
    }

    fn prefer(&self, followers: Vec<NodeId>, now: Instant) {
        *self.fastest.lock() = Some((followers, now));
    }
}

impl Reads {
    /// Confirms that this node is the leader, and returns a read index for the reads that began before this call.
    pub(crate) async fn confirm_leadership(&self) -> Option<u64> {
        let leadership = self.leadership().await?;
        self.collect_votes(&leadership).await.then_some(leadership.read_index)
    }

    /// Returns a read index for the reads that began before `follower` read `vote`, if that vote alone confirms this
    /// node's leadership.
    pub(crate) async fn read_index_for(&self, follower: NodeId, vote: &Vote) -> Option<u64> {
        let leadership = self.leadership().await?;
        leadership.is_confirmed_by(follower, vote).then_some(leadership.read_index)
    }

    /// Returns this node's vote, unless the node must not confirm a leader.
    pub(crate) fn confirming_vote(&self) -> Option<Vote> {
        let may_confirm = !self.eviction.is_fenced() && self.epoch_check.has_lease() && !self.view.has_stopped();
        self.vote.latest().filter(|_| may_confirm)
    }

    /// Serves a leader's request for this node's vote.
    pub(crate) async fn serve_confirmation(
        self: Arc<Self>,
        leader: NodeId,
        request: pb::ConfirmLeaderRequest,
    ) -> Result<pb::ConfirmLeaderResponse, Status> {
        self.epoch_check.ensure_epoch_is_current().await?;
        Ok(pb::ConfirmLeaderResponse {
            vote: self.confirming_vote().as_ref().map(wire::vote_to),
            is_witness: self.trail.witness(leader, &request.trail_note),
            trail_note: self.trail.get().map(|trail| trail.empty_note()).unwrap_or_default(),
        })
    }

    /// Returns `None` unless this node is a leader that has committed an entry in its term.
    pub(crate) async fn leadership(&self) -> Option<Leadership> {
        if self.eviction.is_fenced() || self.eviction.current().is_some() || self.must_wait() {
            return None;
        }
        let leadership = self.leader_state.inspect(|state| {
            let leader = state.vote_ref().leader_id;
            let committed = state.local_committed()?;
            let is_established = state.server_state == ServerState::Leader && committed.leader_id == leader;
            let membership = state.membership_state.effective().clone();
            is_established.then_some(Leadership { leader, read_index: committed.index, membership })
        });
        leadership.await?
    }

    /// Asks followers for their votes, and returns whether they confirm `leadership`.
    pub(crate) async fn collect_votes(&self, leadership: &Leadership) -> bool {
        let request = |follower| self.request_vote_of(follower);
        let preferred = self.confirmations.preferred(Instant::now());
        let mut responses = FuturesUnordered::new();
        let mut supporters = Vec::new();
        responses.extend(leadership.followers().filter(|id| preferred.contains(id)).map(request));
        if timeout(HEDGE_DELAY, leadership.count(&mut responses, &mut supporters)).await == Ok(true) {
            return true;
        }
        responses.extend(leadership.followers().filter(|id| !preferred.contains(id)).map(request));
        let limit = adaptive_clock::stretch(self.confirmations.timeout);
        let is_confirmed = timeout(limit, leadership.count(&mut responses, &mut supporters)).await == Ok(true);
        if is_confirmed {
            self.confirmations.prefer(supporters, Instant::now());
        }
        is_confirmed
    }

    async fn request_vote_of(&self, follower: NodeId) -> Option<(NodeId, Vote)> {
        let (trail_note, on_response) = TrailNote::of(self.trail.get().map(Arc::as_ref));
        let request = pb::ConfirmLeaderRequest { trail_note };
        let response = self.confirm_leader_stream.call(&self.calls, follower, request).await.ok()?;
        on_response(response.is_witness);
        self.trail.witness(follower, &response.trail_note);
        Some((follower, wire::vote_from(response.vote).ok()?))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use futures_util::{FutureExt, stream};

    use super::*;
    use crate::base::raft::type_config::{Membership, Node};

    const LEADER: LeaderId = LeaderId { term: 7, node_id: NodeId(1) };
    const VOTE: Vote = Vote { leader_id: LEADER, committed: true };

    fn ids(ids: &[u64]) -> Vec<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    /// Node 1 leads. Nodes up to 6 that are not voters are learners.
    fn leadership(voter_sets: &[&[u64]]) -> Leadership {
        let configs = voter_sets.iter().map(|set| ids(set).into_iter().collect()).collect();
        let nodes: BTreeMap<NodeId, Node> = (1..=6).map(|id| (NodeId(id), Node::default())).collect();
        let membership = StoredMembership::new(None, Membership::new(configs, nodes).unwrap());
        Leadership { leader: LEADER, read_index: 9, membership: Arc::new(membership) }
    }

    fn is_quorum(voter_sets: &[&[u64]], followers: &[u64]) -> bool {
        leadership(voter_sets).is_quorum_with(&ids(followers))
    }

    #[test]
    fn quorum_is_a_majority_of_voters() {
        assert!(is_quorum(&[&[1]], &[]));
        for voters in [&[1, 2][..], &[1, 2, 3]] {
            assert!(!is_quorum(&[voters], &[]));
            assert!(is_quorum(&[voters], &[2]));
        }
        for voters in [&[1, 2, 3, 4][..], &[1, 2, 3, 4, 5]] {
            assert!(!is_quorum(&[voters], &[2]));
            assert!(is_quorum(&[voters], &[2, 4]));
        }
    }

    #[test]
    fn node_is_counted_once() {
        assert!(!is_quorum(&[&[1, 2, 3]], &[1]));
        assert!(!is_quorum(&[&[1, 2, 3, 4, 5]], &[2, 2]));
    }

    #[test]
    fn learners_and_removed_nodes_are_not_counted() {
        assert!(!is_quorum(&[&[1, 2, 3]], &[4, 5, 6, 99]));
        assert!(!is_quorum(&[&[2, 3, 4]], &[2]), "the leader is being removed");
        assert!(is_quorum(&[&[2, 3, 4]], &[2, 3]));
    }

    #[test]
    fn joint_configuration_needs_both_majorities() {
        let growing: &[&[u64]] = &[&[1, 2, 3], &[1, 2, 3, 4]];
        assert!(!is_quorum(growing, &[2]));
        assert!(is_quorum(growing, &[2, 4]));
        let replacing: &[&[u64]] = &[&[1, 2, 3], &[1, 2, 4]];
        assert!(!is_quorum(replacing, &[3]) && !is_quorum(replacing, &[4]));
        assert!(is_quorum(replacing, &[2]) && is_quorum(replacing, &[3, 4]));
        assert!(!is_quorum(&[&[1], &[1, 2]], &[]));
    }

    #[test]
    fn only_a_vote_for_this_leader_confirms() {
        let confirms = |term, node, committed| {
            let vote = Vote { leader_id: LeaderId { term, node_id: NodeId(node) }, committed };
            leadership(&[&[1, 2, 3]]).is_confirmed_by(NodeId(2), &vote)
        };
        assert!(confirms(7, 1, true) && confirms(7, 1, false));
        assert!(!confirms(8, 2, false), "a candidate, for example the target of a transfer");
        assert!(!confirms(7, 3, true), "openraft allows a successor in the same term");
        assert!(!confirms(8, 1, true) && !confirms(6, 1, true));
    }

    #[test]
    fn counting_skips_failures_and_stops_at_a_quorum() {
        let later = Vote { leader_id: LeaderId { term: 8, ..LEADER }, ..VOTE };
        let responses = [None, Some((NodeId(3), later)), Some((NodeId(4), VOTE)), Some((NodeId(5), VOTE))];
        let five = leadership(&[&[1, 2, 3, 4, 5]]);
        let mut supporters = Vec::new();
        let mut endless = stream::iter(responses).chain(stream::pending());
        assert_eq!(five.count(&mut endless, &mut supporters).now_or_never(), Some(true));
        assert_eq!(supporters, ids(&[4, 5]));
        assert_eq!(five.count(&mut stream::iter(responses).take(3), &mut Vec::new()).now_or_never(), Some(false));
    }

    #[test]
    fn preference_expires() {
        let confirmations = Confirmations::new(Duration::ZERO);
        let now = Instant::now();
        assert_eq!(confirmations.preferred(now), []);
        confirmations.prefer(ids(&[3]), now);
        assert_eq!(confirmations.preferred(now), ids(&[3]));
        assert_eq!(confirmations.preferred(now + PREFERENCE_LIFETIME), []);
    }
}
