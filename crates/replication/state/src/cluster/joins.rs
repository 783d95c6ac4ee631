//! Join tokens, and the progress of the nodes that redeem them.
//!
//! A token reserves a node ID, which also identifies the token. The state stores only a hash of its secret. After the
//! token is redeemed, the leader adds the node to the membership and records each [`JoinStage`] here, so that the next
//! leader can continue.
//!
//! # Levels
//! Joins require level 3. A join in progress blocks a downgrade until it completes or is revoked. All other records are
//! dropped by a downgrade, and a restore drops all records. A token records its creator from level 4.
//!
//! Standby joins require level 5. A downgrade revokes their unused tokens, which would otherwise admit voters. Standbys
//! that have joined are ordinary learners, and remain members.

use std::sync::Arc;
use std::time::Duration;

use subtle::ConstantTimeEq;
use types::{ApiError, ErrorCode, NodeId, Timestamp, limits};

use crate::cluster::level::Level;
use crate::iam::credential::TRACKS_ANCESTORS;
use crate::iam::parent::Parent;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;
use crate::store::table::{Check, Stored, Table, ensure};

/// The level that introduced standby joins and changing the set of voters.
const SUPPORTS_STANDBYS: Level = Level(5);
/// The level that introduced joins.
const SINCE: Level = Level(3);
/// How long a finished join or an expired token is listed.
const RETENTION: Duration = Duration::from_hours(24);

/// A join token and the node that it admits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Join {
    /// The ID reserved for the new node.
    pub node: NodeId,
    /// SHA-256 of the token's secret.
    pub secret_hash: [u8; 32],
    /// The names in the node's certificates. The first is its advertised host.
    pub hosts: Vec<Arc<str>>,
    /// The member that the new node replaces.
    pub replaces: Option<NodeId>,
    /// The deadline for redeeming the token.
    pub expires: Timestamp,
    pub stage: JoinStage,
    /// When the join entered its current stage.
    pub since: Timestamp,
    /// Set once the token has been redeemed.
    pub member: Option<JoiningMember>,
    /// When the token was redeemed.
    pub redeemed: Option<Timestamp>,
    /// Why the leader's last attempt to advance the join failed.
    pub problem: Option<Arc<str>>,
    /// `None` if the token was created below level 4.
    pub creator: Option<JoinCreator>,
    /// True if the node stays a learner.
    pub standby: bool,
}

/// The credentials and identities that created a join token. Revoking any of them revokes the token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinCreator {
    /// The log index of the state in which the parents were valid.
    pub authenticated_at: u64,
    pub parents: Vec<Parent>,
}

/// The progress of a join.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoinStage {
    /// The token has not been redeemed.
    Unused,
    /// The node has its certificates, and the leader is waiting for it to start.
    Starting,
    /// The node is a learner.
    CatchingUp,
    /// The leader is changing the set of voters. The join can no longer be revoked.
    Promoting,
    /// The node is a voter or a standby, and any node that it replaces has been removed.
    Joined,
    /// The join was revoked after redemption, and the leader is removing the node.
    Revoking,
    Revoked,
}

/// The node that redeemed a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoiningMember {
    /// The public key of its node certificate. Only this key can redeem the token again.
    pub public_key: Vec<u8>,
    pub peer_address: Arc<str>,
    pub client_address: Arc<str>,
    /// The IP address that the request came from.
    pub source: Arc<str>,
}

/// Creates a join token. Revokes any unused token that replaces the same node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateJoin {
    /// Must not have a record yet, or the command fails with `Conflict`.
    pub node: NodeId,
    pub secret_hash: [u8; 32],
    pub hosts: Vec<Arc<str>>,
    pub replaces: Option<NodeId>,
    pub ttl_seconds: u64,
    pub creator: Option<JoinCreator>,
    /// True if the node stays a learner.
    pub standby: bool,
}

/// Redeems a join token. Idempotent for the same public key. Fails with `Conflict` if the token cannot be redeemed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RedeemJoin {
    pub node: NodeId,
    pub secret_hash: [u8; 32],
    pub member: JoiningMember,
}

/// Revokes a join token, and cancels its join if one is in progress. Idempotent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RevokeJoin {
    pub node: NodeId,
}

/// Records the leader's progress on a join.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdvanceJoin {
    pub node: NodeId,
    /// Must be the current stage, or the command fails with `Conflict`.
    pub from: JoinStage,
    pub to: JoinStage,
    pub problem: Option<Arc<str>>,
}

impl CreateJoin {
    /// See [`Command::level`](crate::Command::level).
    pub(crate) const fn level(&self) -> Level {
        if self.standby {
            SUPPORTS_STANDBYS
        } else if self.creator.is_some() {
            TRACKS_ANCESTORS
        } else {
            SINCE
        }
    }
}

impl JoinStage {
    /// Returns whether the leader has work to do.
    pub const fn is_in_progress(self) -> bool {
        matches!(self, Self::Starting | Self::CatchingUp | Self::Promoting | Self::Revoking)
    }

    /// Returns the name used in responses and command output.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Unused => "unused",
            Self::Starting => "starting",
            Self::CatchingUp => "catching-up",
            Self::Promoting => "promoting",
            Self::Joined => "joined",
            Self::Revoking => "revoking",
            Self::Revoked => "revoked",
        }
    }
}

impl Join {
    /// Compares the hash of a token's secret in constant time.
    pub fn has_secret(&self, hash: &[u8; 32]) -> bool {
        self.secret_hash.ct_eq(hash).into()
    }

    /// Returns whether the token expired without being redeemed.
    pub fn is_expired(&self, now: Timestamp) -> bool {
        self.stage == JoinStage::Unused && self.expires <= now
    }

    /// Returns whether the node may still become a member through this token.
    pub fn is_pending(&self, now: Timestamp) -> bool {
        self.ended(now).is_none() && self.stage != JoinStage::Revoking
    }

    /// Returns whether the record has outlived its retention period.
    pub fn is_obsolete(&self, now: Timestamp) -> bool {
        self.ended(now).is_some_and(|ended| now.since(ended) >= RETENTION)
    }

    /// Returns when the join finished or the token expired.
    fn ended(&self, now: Timestamp) -> Option<Timestamp> {
        match self.stage {
            JoinStage::Joined | JoinStage::Revoked => Some(self.since),
            _ => self.is_expired(now).then_some(self.expires),
        }
    }

    fn entering(&self, stage: JoinStage, now: Timestamp) -> Self {
        let since = if stage == self.stage { self.since } else { now };
        Self { stage, since, problem: None, ..self.clone() }
    }
}

impl State {
    /// Returns all join records, ordered by node ID.
    pub fn joins(&self) -> impl Iterator<Item = &Arc<Join>> {
        self.joins.values()
    }

    pub fn join(&self, node: NodeId) -> Option<&Arc<Join>> {
        self.joins.get(&node)
    }

    // Joins are timed by the leader's clock and not by log time, which stays ahead after a forward clock jump.
    pub(crate) fn create_join(&mut self, command: CreateJoin) -> Outcome {
        let CreateJoin { node, secret_hash, hosts, replaces, ttl_seconds, creator, standby } = command;
        let is_orphan = self.is_creator_revoked(creator.as_ref(), JoinStage::Unused);
        if self.cluster.is_none() || self.joins.contains_key(&node) || hosts.is_empty() || is_orphan {
            return Err(Refusal::Conflict);
        }
        let now = self.stamped;
        let superseded = self.superseded_replacement(replaces, now)?;
        self.free_join_slot(now)?;
        if let Some(superseded) = superseded {
            self.joins.put(superseded.entering(JoinStage::Revoked, now));
        }
        self.joins.put(Join {
            node,
            secret_hash,
            hosts,
            replaces,
            expires: now.plus(Duration::from_secs(ttl_seconds)),
            stage: JoinStage::Unused,
            since: now,
            member: None,
            redeemed: None,
            problem: None,
            creator,
            standby,
        });
        Ok(Applied::Noted)
    }

    /// Returns the unused token that replaces the same node. Fails if that node is already being replaced.
    fn superseded_replacement(&self, replaces: Option<NodeId>, now: Timestamp) -> Result<Option<Arc<Join>>, ApiError> {
        let Some(old) = replaces else { return Ok(None) };
        let is_rival =
            |join: &&Arc<Join>| join.replaces == replaces && (join.stage == JoinStage::Unused || join.is_pending(now));
        match self.joins.values().find(is_rival) {
            Some(rival) if rival.stage != JoinStage::Unused => Err(invalid(format!(
                "Node {0} is already replacing node {old}. Wait for it, or cancel the replacement with `conclave \
                 cluster join-token revoke {0}`.",
                rival.node
            ))),
            unused => Ok(unused.cloned()),
        }
    }

    /// Drops obsolete records and, if the table is still full, the record that ended first.
    fn free_join_slot(&mut self, now: Timestamp) -> Result<(), ApiError> {
        let mut ended: Vec<_> = self.joins.values().filter_map(|join| Some((join.ended(now)?, join.node))).collect();
        if self.joins.len() - ended.len() >= limits::JOIN_TOKENS {
            let message = format!("The cluster already has {} pending join tokens. Revoke some.", limits::JOIN_TOKENS);
            return Err(ApiError::new(ErrorCode::LimitExceeded, message));
        }
        ended.sort_unstable();
        for (at, node) in ended {
            if now.since(at) >= RETENTION || self.joins.len() >= limits::JOIN_TOKENS {
                self.joins.remove(&node);
            }
        }
        Ok(())
    }

    pub(crate) fn redeem_join(&mut self, command: RedeemJoin) -> Outcome {
        let RedeemJoin { node, secret_hash, member } = command;
        let now = self.stamped;
        let join = self.joins.get(&node).filter(|join| join.has_secret(&secret_hash) && join.is_pending(now));
        let join = join.ok_or(Refusal::Conflict)?;
        match &join.member {
            Some(known) if known.public_key != member.public_key => Err(Refusal::Conflict),
            Some(known) => ensure_same_addresses(node, known, &member),
            None => {
                self.ensure_addresses_free(&member, now)?;
                let member = Some(member);
                let redeemed = Some(now);
                let join = Join { member, redeemed, ..join.entering(JoinStage::Starting, now) };
                self.joins.put(join);
                Ok(Applied::Noted)
            }
        }
    }

    /// Rejects addresses that another node in the process of joining has claimed.
    fn ensure_addresses_free(&self, member: &JoiningMember, now: Timestamp) -> Result<(), ApiError> {
        let collides = |other: &JoiningMember| {
            other.peer_address == member.peer_address || other.client_address == member.client_address
        };
        let mut pending = self.joins.values().filter(|join| join.is_pending(now));
        let Some(other) = pending.find(|join| join.member.as_ref().is_some_and(collides)) else { return Ok(()) };
        Err(invalid(format!(
            "Node {0} is already joining at this address. Start it, or cancel its join with `conclave cluster \
             join-token revoke {0}`.",
            other.node
        )))
    }

    pub(crate) fn revoke_join(&mut self, RevokeJoin { node }: RevokeJoin) -> Outcome {
        let join = self.joins.get(&node).ok_or(Refusal::Conflict)?;
        let stage = match join.stage {
            JoinStage::Unused | JoinStage::Revoked => JoinStage::Revoked,
            JoinStage::Starting | JoinStage::CatchingUp | JoinStage::Revoking => JoinStage::Revoking,
            JoinStage::Promoting | JoinStage::Joined => {
                let message = format!(
                    "Node {node} has already caught up with the cluster. Remove it with `conclave cluster remove-node \
                     {node}`."
                );
                return Err(invalid(message).into());
            }
        };
        self.joins.put(join.entering(stage, self.stamped));
        Ok(Applied::Noted)
    }

    /// Revokes the tokens of revoked creators, and cancels their joins where that is still possible.
    pub(crate) fn revoke_orphaned_joins(&mut self) {
        for join in self.joins.clone().values() {
            let next = match join.stage {
                JoinStage::Unused => JoinStage::Revoked,
                JoinStage::Starting | JoinStage::CatchingUp => JoinStage::Revoking,
                JoinStage::Promoting | JoinStage::Joined | JoinStage::Revoking | JoinStage::Revoked => continue,
            };
            if self.is_creator_revoked(join.creator.as_ref(), join.stage) {
                self.joins.put(join.entering(next, self.stamped));
            }
        }
    }

    fn is_creator_revoked(&self, creator: Option<&JoinCreator>, stage: JoinStage) -> bool {
        // An operator may log out while the node is catching up.
        let applies = |parent: &&Parent| stage == JoinStage::Unused || !matches!(parent, Parent::Session(_));
        creator.is_some_and(|it| {
            it.parents.iter().filter(applies).any(|parent| !self.is_unrevoked(parent, it.authenticated_at))
        })
    }

    pub(crate) fn advance_join(&mut self, command: AdvanceJoin) -> Outcome {
        let AdvanceJoin { node, from, to, problem } = command;
        let is_valid = from.is_in_progress() && to != JoinStage::Unused;
        let join = self.joins.get(&node).filter(|join| is_valid && join.stage == from).ok_or(Refusal::Conflict)?;
        self.joins.put(Join { problem, ..join.entering(to, self.stamped) });
        Ok(Applied::Noted)
    }

    /// Drops the join records, or the parts of them, that `level` cannot store.
    pub(crate) fn downgrade_joins(&mut self, level: Level) {
        if level < SUPPORTS_STANDBYS {
            for join in self.joins.clone().values().filter(|join| join.standby) {
                let stage = if join.stage == JoinStage::Unused { JoinStage::Revoked } else { join.stage };
                self.joins.put(Join { standby: false, ..join.entering(stage, self.stamped) });
            }
        }
        if level < SINCE {
            self.joins = Table::default();
        } else if level < TRACKS_ANCESTORS {
            for join in self.joins.clone().values() {
                self.joins.put(Join { creator: None, ..join.as_ref().clone() });
            }
        }
    }
}

fn ensure_same_addresses(node: NodeId, known: &JoiningMember, member: &JoiningMember) -> Outcome {
    let JoiningMember { peer_address, client_address, .. } = known;
    if (peer_address, client_address) == (&member.peer_address, &member.client_address) {
        return Ok(Applied::Noted);
    }
    let message = format!(
        "Node {node} began joining with the peer address {peer_address} and the client address {client_address}. \
         Repeat the command with the same ports."
    );
    Err(invalid(message).into())
}

fn invalid(message: String) -> ApiError {
    ApiError::new(ErrorCode::InvalidRequest, message)
}

impl Stored for Join {
    type Key = NodeId;
    const IN_ORDER: bool = true;

    fn key(&self) -> NodeId {
        self.node
    }

    fn number(&self) -> u64 {
        self.node.0
    }

    /// Only a join in progress blocks a downgrade. See the module documentation.
    fn level(&self) -> Level {
        match (self.stage.is_in_progress(), self.standby) {
            (true, true) => SUPPORTS_STANDBYS,
            (true, false) => SINCE,
            (false, _) => Level::FIRST,
        }
    }

    fn check(&self, _: &State) -> Check {
        ensure(!self.hosts.is_empty(), "has no host")?;
        ensure(self.member.is_some() || !self.stage.is_in_progress(), "is in progress but was never redeemed")
    }
}
