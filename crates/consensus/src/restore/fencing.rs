//! Members of the life before a founding, and their end.
//!
//! A cluster that was founded anew from a backup has the id and the keys of the life before. Nodes of that life may
//! come back at any time: they would elect a leader among themselves, and clients would write to both. So every call
//! between nodes names the life that the caller is of, and each node tells the former members that theirs has ended,
//! for as long as the cluster lives. A node that hears it writes that down and ends for good.
//!
//! # Errors of people
//! A backup may be restored while the cluster lives, where its nodes cannot be reached. They do not end when they hear
//! of it later. A node goes on if it has a quorum, and its life has outlasted the founding: at its start its data had a
//! command that is younger, or a member has run for longer than the new life is old. The nodes of the new life say so
//! then, and its rotations and deletions stay held.
//!
//! # What remains
//! Former nodes that are never reached serve their own clients.

use std::collections::BTreeSet;
use std::sync::{PoisonError, Weak};
use std::time::Duration;

use futures_util::future::join_all;
use proto::raft::v1 as pb;
use state::{FormerMember, Founding, Lineage};
use tonic::Status;
use tonic::metadata::MetadataMap;
use types::Timestamp;

use crate::data_dir::tombstone::NextLife;
use crate::membership::eviction::Expelled;
use crate::peer::client::Traffic;
use crate::raft::type_config::{Member, Node};
use crate::replica::{Inner, Replica};
use crate::status::STATUS_TIMEOUT;

/// The metadata of a call that names the life of the cluster that its sender is of. It is absent in the first one.
pub(crate) const LINEAGE_METADATA: &str = "conclave-lineage";

/// Pause between two rounds of calls.
const TELL_EVERY: Duration = Duration::from_secs(5);

impl Replica {
    /// Client address of a node that serves although the cluster was founded anew without it, if one was found.
    pub fn rival(&self) -> Option<String> {
        self.inner.rival.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// Tells former members that the cluster went on, until the replica is gone.
pub(crate) async fn run(inner: Weak<Inner>) {
    loop {
        tokio::time::sleep(TELL_EVERY).await;
        let Some(inner) = inner.upgrade() else { return };
        if inner.has_stopped() || inner.expelled().is_some() {
            return;
        }
        inner.tell_former_members().await;
    }
}

impl Inner {
    /// Refuses the call of a node that is of another life of the cluster.
    pub(crate) fn must_be_of_this_life(&self, metadata: &MetadataMap) -> Result<(), Status> {
        let own = self.publisher.current().state.lineage();
        let named = metadata.get(LINEAGE_METADATA);
        let is_same = match (named, own) {
            (None, None) => true,
            (Some(named), Some(own)) => named.to_str().ok().and_then(Lineage::from_text) == Some(own),
            _ => false,
        };
        // A node that joins learns from its leader which life it is of.
        if is_same || self.members().is_empty() {
            return Ok(());
        }
        Err(Status::permission_denied("the sender is of another life of the cluster: it was restored from a backup"))
    }

    pub(crate) async fn tell_former_members(&self) {
        let published = self.publisher.current();
        let Some(founding) = published.state.founding().filter(|_| !self.quorum.is_lost()) else { return };
        // The address of a former node may be that of a new one.
        let own: BTreeSet<String> = self.members().into_values().map(|member| member.peer_address).collect();
        let mut calls = Vec::new();
        for former in founding.former.iter().filter(|former| !own.contains(&*former.peer_address)) {
            calls.push(self.tell(founding, former));
        }
        let rival = join_all(calls).await.into_iter().flatten().find(|at| !at.is_empty());
        let mut known = self.rival.lock().unwrap_or_else(PoisonError::into_inner);
        if rival.is_some() && *known != rival {
            tracing::error!(
                at = rival,
                "the cluster was restored from a backup, and nodes of the life before still serve: stop either this \
                 cluster or those nodes"
            );
        }
        *known = rival;
    }

    /// Tells one former member; its address if it goes on serving, and `None` without an answer.
    async fn tell(&self, founding: &Founding, former: &FormerMember) -> Option<String> {
        let member = Member { peer_address: former.peer_address.to_string(), client_address: String::new() };
        let node = Node { member, ..Node::default() };
        let mut client = self.peers.calls(former.node, &node, Traffic::Command).ok()?;
        let age = self.clock.now().since(founding.at);
        let request = pb::SupersedeRequest {
            epoch: founding.epoch,
            lineage: founding.lineage.0.to_vec().into(),
            founded_ms: founding.at.as_millis(),
            age_ms: u64::try_from(age.as_millis()).unwrap_or(u64::MAX),
        };
        let answer = tokio::time::timeout(STATUS_TIMEOUT, client.supersede(request)).await.ok()?;
        answer.ok().map(|answer| answer.into_inner().serves_at)
    }

    /// Takes notice that the cluster was founded anew without this node, and ends it unless its own life goes on.
    pub(crate) async fn hear_of_founding(&self, told: &pb::SupersedeRequest) -> pb::SupersedeResponse {
        let published = self.publisher.current();
        let is_own = Lineage::from_bytes(&told.lineage) == published.state.lineage();
        if is_own || told.epoch <= published.state.epoch() {
            return pb::SupersedeResponse::default();
        }
        let founded = Timestamp::from_millis(told.founded_ms);
        let has_outlasted = self.lived_until > founded && self.status().quorum;
        if has_outlasted || self.has_lived_for(Duration::from_millis(told.age_ms)).await {
            let own = self.members().remove(&self.id).unwrap_or_default();
            return pb::SupersedeResponse { serves_at: own.client_address };
        }
        let life = NextLife { epoch: told.epoch, at: founded };
        self.peers.expel(Expelled::Superseded(life));
        pb::SupersedeResponse::default()
    }

    /// Returns whether this node, or another member that answers, has a quorum and has run for so long.
    async fn has_lived_for(&self, age: Duration) -> bool {
        let own = self.status();
        if !own.quorum {
            return false;
        }
        let others = self.voters().into_iter().filter(|id| *id != self.id);
        let others = join_all(others.map(|id| self.peer_status_of(id))).await;
        let others = others.into_iter().flatten().map(|peer| peer.status);
        others.chain([own]).any(|status| status.quorum && status.levels.steady >= age)
    }
}
