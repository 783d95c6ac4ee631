//! Appends a round of proposals to the leader's log.

use futures_util::StreamExt;
use openraft::errors::ClientWriteError;
use openraft::raft::WriteOption;
use state::Envelope;
use types::limits;

use crate::base::raft::type_config::SealedCommand;
use crate::protocol::write::Writes;
use crate::protocol::write::propose::{Attempt, Receipt};
use crate::protocol::write::queue::Queued;

impl Writes {
    /// Timestamps, encrypts and appends proposals on this node, which is expected to be the leader.
    pub(super) async fn append(&self, proposals: Vec<Queued>) {
        let may_timestamp = self.voter_poll.may_timestamp().await;
        // A sole voter commits without its peers, so nothing else stops it once it has been fenced.
        let may_append = may_timestamp && !self.reads.must_wait() && self.eviction.current().is_none();
        let mut commands = Vec::with_capacity(proposals.len());
        let mut appended = Vec::with_capacity(proposals.len());
        for Queued { proposal, waiter, .. } in proposals {
            // If the level is too low, either the proposer or this node has not applied a level change yet. The proposer
            // checks again and retries.
            if !may_append || !self.allows(&proposal.command) {
                waiter.complete(Attempt::NotLeader);
                continue;
            }
            let envelope = Envelope { proposal, stamped: self.clock.settled() };
            let sealed = self.codec.seal_command(&envelope);
            if sealed.len() > limits::LOG_PAYLOAD_BYTES {
                let kind = envelope.proposal.command.kind();
                tracing::error!(kind, bytes = sealed.len(), "a proposal is too large for the log");
                waiter.complete(Attempt::Busy);
                continue;
            }
            // Cache the plaintext so that this node need not decrypt it again. The in-flight limit bounds the cache.
            appended.push((waiter, envelope.proposal.id, self.codec.cache_envelope(&sealed, &envelope)));
            commands.push(SealedCommand(sealed));
        }
        if commands.is_empty() {
            return;
        }
        let Ok(results) = self.raft.client_write_many(commands, WriteOption::default()).await else { return };
        let mut results = results.fuse();
        // The results arrive in order. Those of cancelled callers are skipped only when a later caller still waits, so
        // a round that cannot commit ends with its last caller.
        let mut skipped = 0;
        for (mut waiter, id, _cached) in appended {
            let next = async {
                while skipped > 0 {
                    results.next().await;
                    skipped -= 1;
                }
                results.next().await
            };
            let result = tokio::select! {
                biased;
                result = next => result,
                () = waiter.cancelled() => {
                    skipped += 1;
                    continue;
                }
            };
            waiter.complete(match result {
                Some(Ok(Ok(written))) => match written.response.filter(|applied| applied.proposal == id) {
                    Some(applied) => {
                        Attempt::Applied(Receipt { index: written.log_id.index, outcome: applied.outcome })
                    }
                    None => Attempt::Unknown,
                },
                // openraft returns this only if it has appended nothing.
                Some(Ok(Err(ClientWriteError::ForwardToLeader(_)))) => Attempt::NotLeader,
                // The entry was appended here and then superseded by another leader, or this node is stopping.
                _ => Attempt::Unknown,
            });
        }
    }
}
