//! The last use of each access key, by which an administrator sees which keys are not needed any more.
//!
//! The date is true to the hour: each key is dated once an hour, in one command with the other keys that were used
//! shortly after it. No request waits for that, and a node that stops forgets the uses that it has gathered.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use consensus::{Proposal, Published};
use state::{Command, KeyUse, KeysUsed};
use types::{AccessKeyId, Principal, ProposalId, Region, Timestamp, limits};

use crate::pipeline::caller::SignatureCheck;
use crate::pipeline::replicated::{Propose, Replicated, proposer};

/// Greatest age of a key's date while the key is used.
const PRECISION: Duration = Duration::from_hours(1);
/// Time for which uses are gathered.
const GATHER: Duration = Duration::from_secs(10);

/// Gathers uses of access keys.
pub(crate) struct KeyUses {
    gathered: Mutex<Gathered>,
    propose: Box<Propose>,
}

#[derive(Default)]
struct Gathered {
    uses: BTreeMap<AccessKeyId, KeyUse>,
    /// The latest state on which one of them was to be dated.
    decided_at: u64,
}

impl KeyUses {
    pub(crate) fn new<R: Replicated + Clone + 'static>(replicated: R) -> Arc<Self> {
        Arc::new(Self { gathered: Mutex::default(), propose: proposer(replicated) })
    }

    /// Notes that a key has signed a request, if that is not known well enough. Nothing comes of it when too many wait.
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
        let mut gathered = self.lock();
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
                tokio::time::sleep(GATHER).await;
                gathering.propose().await;
            });
        }
    }

    /// Has all that was gathered dated.
    pub(crate) async fn propose(&self) {
        let Gathered { uses, decided_at } = std::mem::take(&mut *self.lock());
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
            tracing::debug!(%error, "access keys may have older dates of their last use");
        }
    }

    fn lock(&self) -> MutexGuard<'_, Gathered> {
        // An insertion that was cut short leaves a use or none.
        self.gathered.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
