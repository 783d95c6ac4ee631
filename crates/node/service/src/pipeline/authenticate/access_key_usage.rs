//! Tracks when each access key was last used, so that administrators can find unused keys.
//!
//! The timestamp is accurate to one hour: each key is updated at most once an hour, and updates for keys used at about
//! the same time are batched into one command. Requests do not wait for the update, and a node that crashes loses its
//! pending batch.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use consensus::{Proposal, Published};
use parking_lot::Mutex;
use state::{Command, KeyUse, KeysUsed};
use types::{AccessKeyId, Principal, ProposalId, Region, Timestamp, limits};

use crate::pipeline::caller::SignatureCheck;
use crate::pipeline::replicated::{Propose, Replicated, proposer};

/// Maximum staleness of an active key's last-used timestamp.
const PRECISION: Duration = Duration::from_hours(1);
/// How long uses are batched before they are proposed.
const BATCH_DELAY: Duration = Duration::from_secs(10);

/// Batches last-used updates for access keys.
pub(crate) struct KeyUses {
    gathered: Mutex<PendingKeyUses>,
    propose: Box<Propose>,
}

#[derive(Default)]
struct PendingKeyUses {
    uses: BTreeMap<AccessKeyId, KeyUse>,
    /// The highest applied index at which a use in this batch was observed.
    decided_at: u64,
}

impl KeyUses {
    pub(crate) fn new<R: Replicated + Clone + 'static>(replicated: R) -> Arc<Self> {
        Arc::new(Self { gathered: Mutex::default(), propose: proposer(replicated) })
    }

    /// Records that a key signed a request, unless its timestamp is recent enough. Drops the use if the batch is full.
    pub(crate) fn note(
        self: &Arc<Self>,
        signature: &dyn SignatureCheck,
        region: &Region,
        now: Timestamp,
        published: &Published,
    ) {
        let id = signature.access_key_id();
        if published.state.last_use(id).is_some_and(|last| now.since(last.at) < PRECISION) {
            return;
        }
        let mut gathered = self.gathered.lock();
        if gathered.uses.len() >= limits::KEY_USES_PER_COMMAND || gathered.uses.contains_key(id) {
            return;
        }
        let is_first = gathered.uses.is_empty();
        let service = signature.service().into();
        gathered.uses.insert(id.clone(), KeyUse { key: id.clone(), at: now, region: region.clone(), service });
        gathered.decided_at = gathered.decided_at.max(published.applied_index);
        drop(gathered);
        if is_first {
            let gathering = self.clone();
            tasks::spawn(async move {
                tokio::time::sleep(BATCH_DELAY).await;
                gathering.propose().await;
            });
        }
    }

    /// Proposes the pending batch.
    pub(crate) async fn propose(&self) {
        let PendingKeyUses { uses, decided_at } = std::mem::take(&mut *self.gathered.lock());
        if uses.is_empty() {
            return;
        }
        let proposal = Proposal {
            id: ProposalId::new(decided_at, key_service::random()),
            principal: Principal::System,
            decided_at,
            command: Command::KeysUsed(KeysUsed { uses: uses.into_values().collect() }),
        };
        if let Err(error) = (self.propose)(proposal, Instant::now() + limits::REQUEST_DEADLINE).await {
            tracing::debug!(%error, "failed to update the last-used timestamps of access keys");
        }
    }
}
