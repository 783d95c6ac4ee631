//! Appends a round of proposals to the leader's log.

use futures_util::StreamExt;
use openraft::errors::ClientWriteError;
use openraft::raft::WriteOption;
use state::Envelope;
use storage::EntryDraft;
use types::{ProposalId, limits};

use crate::base::raft::type_config::{Applied, SealedCommand};
use crate::protocol::write::propose::{Attempt, Receipt};
use crate::protocol::write::queue::{Queued, Waiter};
use crate::protocol::write::{Writes, sharing};

impl Writes {
    /// Timestamps, encrypts and appends proposals on this node, which is expected to be the leader.
    pub(super) async fn append(&self, proposals: Vec<Queued>) {
        let may_timestamp = self.voter_poll.may_timestamp().await;
        let appending = self.appending.lock().await;
        // A sole voter commits without its peers, so nothing else stops it once it has been fenced.
        let may_append = may_timestamp && !self.reads.must_wait() && self.eviction.current().is_none();
        let mut payloads = Vec::new();
        let mut appended = Vec::new();
        for (draft, callers) in self.draft_entries(proposals, may_append) {
            let sealed = self.codec.seal_commands(&draft);
            if sealed.len() > limits::LOG_PAYLOAD_BYTES {
                let kind = draft.envelopes().first().map(|envelope| envelope.proposal.command.kind());
                tracing::error!(kind, bytes = sealed.len(), "a proposal is too large for the log");
                callers.fail(|| Attempt::Busy);
                continue;
            }
            if draft.envelopes().len() > 1 {
                tracing::debug!(commands = draft.envelopes().len(), "appending a shared entry");
            }
            // Cache the plaintext so that this node need not decrypt it again. The in-flight limit bounds the cache.
            appended.push((callers, self.codec.cache_envelopes(&sealed, draft)));
            payloads.push(SealedCommand(sealed));
        }
        if payloads.is_empty() {
            return;
        }
        let Ok(results) = self.raft.client_write_many(payloads, WriteOption::default()).await else { return };
        drop(appending);
        let mut results = results.fuse();
        // The results arrive in order. Those of cancelled callers are skipped only when a later caller still waits, so
        // a round that cannot commit ends with its last caller.
        let mut skipped = 0;
        for (mut callers, _cached) in appended {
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
                () = callers.all_cancelled() => {
                    skipped += 1;
                    continue;
                }
            };
            match result {
                // A revert has overtaken this shared entry, so it has no effect. The proposers retry.
                Some(Ok(Ok(written))) if written.response.is_empty() => callers.fail(|| Attempt::NotLeader),
                Some(Ok(Ok(written))) => callers.complete(written.log_id.index, written.response),
                // openraft returns this only if it has appended nothing.
                Some(Ok(Err(ClientWriteError::ForwardToLeader(_)))) => callers.fail(|| Attempt::NotLeader),
                // The entry was appended here and then superseded by another leader, or this node is stopping.
                _ => callers.fail(|| Attempt::Unknown),
            }
        }
    }

    /// Timestamps proposals and groups them into entries, in their order.
    fn draft_entries(&self, proposals: Vec<Queued>, may_append: bool) -> Vec<(EntryDraft, Callers)> {
        // A new leader may not have applied a revert yet.
        let may_share = self.view.has_applied_current_term() && self.publisher.current().state.allows_shared_entries();
        let mut entries: Vec<(EntryDraft, Callers)> = Vec::new();
        for Queued { proposal, waiter, .. } in proposals {
            // If the level is too low, either the proposer or this node has not applied a level change yet. The proposer
            // checks again and retries.
            if !may_append || !self.allows(&proposal.command) {
                waiter.complete(Attempt::NotLeader);
                continue;
            }
            let caller = (proposal.id, waiter);
            let draft = EntryDraft::new(Envelope { proposal, stamped: self.clock.settled() });
            match entries.last_mut() {
                Some((entry, callers)) if may_share && sharing::can_share(entry, &draft) => {
                    entry.append(draft);
                    callers.0.push(caller);
                }
                _ => entries.push((draft, Callers(vec![caller]))),
            }
        }
        entries
    }
}

/// The callers that wait for one entry, in the order of its commands.
struct Callers(Vec<(ProposalId, Waiter)>);

impl Callers {
    fn complete(self, index: u64, results: Vec<Applied>) {
        for ((id, waiter), Applied { proposal, outcome }) in self.0.into_iter().zip(results) {
            let attempt = if proposal == id { Attempt::Applied(Receipt { index, outcome }) } else { Attempt::Unknown };
            waiter.complete(attempt);
        }
    }

    fn fail(self, attempt: fn() -> Attempt) {
        for (_, waiter) in self.0 {
            waiter.complete(attempt());
        }
    }

    async fn all_cancelled(&mut self) {
        for (_, waiter) in &mut self.0 {
            waiter.cancelled().await;
        }
    }
}
