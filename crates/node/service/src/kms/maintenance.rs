//! The leader's background key maintenance: rotating keys automatically, rewrapping data keys after each rotation, and
//! creating missing wrapped data keys for replica secrets.
//!
//! A rewrap is a sequence of small commands that the leader plans from the replicated state. Its progress and all
//! pending work are stored in that state, and nothing essential is kept in memory between iterations, so a new leader
//! resumes where the previous one stopped. A step planned against stale state fails with `Conflict` and is planned
//! again, so a step proposed by two leaders is applied only once.
//!
//! Every node evicts a key's decrypted material as soon as the key becomes unusable.

use std::sync::Arc;
use std::time::{Duration, Instant};

use audit::SystemEvent;
use consensus::{Proposal, Published, Replica};
use key_service::Barrier;
use state::{
    ChangeKey, Command, KeyChange, KeyVersion, Rewrap, RewrapDataKeys, RewrapJob, RotationKind, Secret, SecretUid,
    State, SymmetricKey, VersionEntry,
};
use tasks::Ticker;
use types::backoff::Backoff;
use types::{KeyId, Principal, ProposalId, Timestamp, limits};

use super::Signer;
use super::rotation::new_material;
use crate::pipeline::Pipeline;
use crate::pipeline::encryption::{UnwrapError, Vault, WrappedDataKey};
use crate::pipeline::replicated::Replicated;
use crate::secrets::{DateOrders, missing_wraps};

/// Interval at which an idle leader checks for work.
const IDLE_POLL_INTERVAL: Duration = Duration::from_secs(5);
/// Delay between consecutive steps. Together with [`limits::REWRAPS_PER_COMMAND`], it bounds the log bandwidth and CPU
/// that a rewrap uses.
const STEP_INTERVAL: Duration = Duration::from_millis(100);
/// Delay after a failed step.
const BACKOFF: Backoff = Backoff { initial: STEP_INTERVAL, max: IDLE_POLL_INTERVAL };
/// Maximum number of secrets that one rewrap step scans.
const SECRETS_PER_STEP: usize = limits::LIST_SCAN_ENTRIES;
/// Maximum number of replicas scanned for missing wrapped keys in one iteration. A replica whose KMS key is unusable
/// remains in the set to be scanned.
const REPLICAS_PER_TURN: usize = 256;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Turn {
    /// A step was applied.
    Step,
    Nothing,
    /// The step failed because the state changed or there is no quorum.
    Failed,
}

/// Maintains the keys whenever this node is the leader, until the service is dropped.
pub(crate) async fn run(ticker: Ticker<Pipeline<Replica>>) {
    let mut pause = IDLE_POLL_INTERVAL;
    let mut work = KeyMaintenance::default();
    while let Some(pipeline) = ticker.after(pause).await {
        let leads = pipeline.replicated.status().leader == Some(pipeline.replicated.id());
        let turn = if leads { work.turn(&pipeline).await } else { work.rest() };
        pause = delay_after(turn, pause);
    }
}

fn delay_after(turn: Turn, before: Duration) -> Duration {
    match turn {
        Turn::Step => STEP_INTERVAL,
        Turn::Nothing => IDLE_POLL_INTERVAL,
        Turn::Failed => BACKOFF.after(before),
    }
}

/// Evicts decrypted key material and access key secrets after each key change. Evicts them again once the request
/// deadline has passed, because an in-flight request that uses an older state may have cached them again.
pub(crate) async fn evict_cached_keys(ticker: Ticker<Pipeline<Replica>>) {
    let Some(mut changes) = ticker.owner().map(|pipeline| pipeline.replicated.access_changes()) else { return };
    loop {
        let published = match tokio::time::timeout(limits::REQUEST_DEADLINE, changes.next()).await {
            Ok(Some(published)) => published,
            Ok(None) => return,
            Err(_) => changes.current(),
        };
        let Some(pipeline) = ticker.owner() else { return };
        pipeline.evict_unusable(&published.state);
        pipeline.extension::<Arc<Signer>>().evict_unusable(&published.state);
        pipeline.extension::<DateOrders>().evict_unused();
    }
}

/// State carried between iterations, so that blocked replicas do not starve others.
#[derive(Debug, Default)]
pub(crate) struct KeyMaintenance {
    next_replica: SecretUid,
    /// The key whose data keys this leader is rewrapping.
    rewraps: Option<KeyId>,
}

impl KeyMaintenance {
    /// Runs one iteration on a node that is not the leader.
    const fn rest(&mut self) -> Turn {
        self.rewraps = None;
        Turn::Nothing
    }

    /// Performs the next step, if one is due. Planning runs on a blocking thread because it unwraps and wraps hundreds
    /// of keys.
    async fn turn(&mut self, pipeline: &Arc<Pipeline<Replica>>) -> Turn {
        let published = pipeline.replicated.local_state();
        let first = self.next_replica;
        let planner = pipeline.clone();
        let planned_on = published.clone();
        let plan = move || plan(&planned_on.state, planner.clock.settled(), planner.vault(), planner.barrier(), first);
        let Ok(planned) = tasks::blocking(plan).await else { return Turn::Failed };
        self.take(planned, &published, pipeline.as_ref()).await
    }

    /// Like [`Self::turn`], but plans on the calling thread.
    #[cfg(test)]
    pub(crate) async fn turn_inline<R: Replicated>(&mut self, pipeline: &Pipeline<R>) -> Turn {
        let published = pipeline.replicated.local_state();
        let planned =
            plan(&published.state, pipeline.clock.settled(), pipeline.vault(), pipeline.barrier(), self.next_replica);
        self.take(planned, &published, pipeline).await
    }

    async fn take<R: Replicated>(&mut self, planned: Planned, published: &Published, pipeline: &Pipeline<R>) -> Turn {
        self.next_replica = planned.next_replica;
        let Some(command) = planned.command else { return Turn::Nothing };
        let kind = command.kind();
        let rewraps = match &command {
            Command::RewrapDataKeys(step) => Some(step.to.key),
            _ => None,
        };
        let rotated = match &command {
            Command::ChangeKey(ChangeKey { key, change: KeyChange::Rotate(_) }) => published.state.encryption_key(key),
            _ => None,
        };
        let proposal = Proposal {
            id: ProposalId::new(published.applied_index, key_service::random()),
            principal: Principal::System,
            decided_at: published.applied_index,
            command,
        };
        match pipeline.replicated.propose(proposal, Instant::now() + limits::REQUEST_DEADLINE).await {
            Ok(receipt) if receipt.outcome.is_ok() => {
                for key in rewraps.iter() {
                    self.note(key, &pipeline.replicated.local_state().state);
                }
                for key in rotated.iter() {
                    pipeline.recording.key(SystemEvent::RotateKey.name(), key);
                }
                Turn::Step
            }
            Ok(_) => Turn::Failed,
            Err(error) => {
                tracing::warn!(%error, command = kind, "key maintenance failed and will be retried");
                Turn::Failed
            }
        }
    }
}

impl KeyMaintenance {
    /// Logs when this leader starts working on a rewrap, and when the rewrap completes.
    fn note(&mut self, key: &KeyId, state: &State) {
        let Some(job) = state.encryption_key(key).and_then(|key| state.rewrap_job(key)) else { return };
        let RewrapJob { material, secrets, rewrapped, failed, .. } = **job;
        if job.finished.is_some() {
            tracing::info!(%key, material, secrets, rewrapped, failed, "finished rewrapping data keys");
            self.rewraps = None;
        } else if self.rewraps.replace(*key) != Some(*key) {
            tracing::info!(%key, material, secrets, rewrapped, failed, "rewrapping data keys");
        }
    }
}

struct Planned {
    command: Option<Command>,
    /// The replica at which the next scan starts.
    next_replica: SecretUid,
}

fn plan(state: &State, now: Timestamp, vault: &Vault, barrier: &Barrier, first: SecretUid) -> Planned {
    let due = due_rotation(state, now, barrier).or_else(|| next_rewrap(state, vault));
    match due {
        Some(command) => Planned { command: Some(command), next_replica: first },
        None => next_wraps(state, vault, first),
    }
}

/// Plans the first automatic rotation that is due.
fn due_rotation(state: &State, now: Timestamp, barrier: &Barrier) -> Option<Command> {
    let can_rotate = |key: &SymmetricKey<'_>| key.material.len() < limits::MATERIALS_PER_KEY;
    let mut due = state.rotations_due(now).filter_map(|id| state.symmetric_key(&id)).filter(can_rotate);
    let key = due.next()?;
    let change = KeyChange::Rotate(new_material(key, RotationKind::Automatic, barrier));
    Some(Command::ChangeKey(ChangeKey { key: key.id, change }))
}

/// Finds the first replica, starting at `first`, whose missing wrapped keys can be created now, and plans their
/// creation.
fn next_wraps(state: &State, vault: &Vault, first: SecretUid) -> Planned {
    for (looked_at, replica) in state.replicas_without_wraps(first).enumerate() {
        if looked_at >= REPLICAS_PER_TURN {
            return Planned { command: None, next_replica: replica.uid };
        }
        if let Some(command) = missing_wraps(replica, state, vault) {
            return Planned { command: Some(Command::WrapForReplica(command)), next_replica: replica.uid };
        }
    }
    Planned { command: None, next_replica: SecretUid(0) }
}

/// Plans the next step of the first rewrap that can proceed. A rewrap is paused while its key is disabled.
fn next_rewrap(state: &State, vault: &Vault) -> Option<Command> {
    state.rewrap_jobs().filter(|job| job.finished.is_none()).find_map(|job| {
        let key = state.symmetric_key(&job.key).filter(|key| key.newest_material() == job.material)?;
        vault.newest_usable_material(key)?;
        Some(Command::RewrapDataKeys(step(state, vault, job, key)))
    })
}

fn step(state: &State, vault: &Vault, job: &RewrapJob, key: SymmetricKey<'_>) -> RewrapDataKeys {
    let to = KeyVersion { key: key.id, material: job.material };
    let mut step = RewrapDataKeys { to, cursor: job.cursor, next: None, secrets: 0, failed: 0, rewraps: Vec::new() };
    let mut tried = 0;
    let mut first_failure = None;
    for (looked_at, secret) in state.secrets_from(job.cursor).enumerate() {
        let older = stale_wraps(state, secret, to);
        // A single secret may exceed the limit, because its versions in all regions are rewrapped together.
        let is_full = tried > 0 && tried + older.len() > limits::REWRAPS_PER_COMMAND;
        if looked_at >= SECRETS_PER_STEP || is_full {
            step.next = Some(secret.uid);
            break;
        }
        step.secrets += 1;
        tried += older.len();
        for older in older {
            match vault.rewrap(state, &older.wrapped, key) {
                Ok(wrapped_key) => {
                    let secret = older.secret;
                    let from = older.wrapped.by.material;
                    step.rewraps.push(Rewrap { secret, part: older.part, from, wrapped_key });
                }
                Err(unopened) => {
                    step.failed += 1;
                    first_failure.get_or_insert((older.wrapped.by, unopened));
                }
            }
        }
    }
    // Log only the first failure of each step. The job counts all of them.
    if let Some((by, unopened)) = first_failure {
        UnwrapError::log(&unopened, by);
    }
    step
}

/// A secret version whose data key is wrapped under old key material.
struct StaleWrap<'a> {
    /// The primary secret or one of its replicas.
    secret: SecretUid,
    part: u64,
    wrapped: WrappedDataKey<'a>,
}

/// Returns the data keys of a secret and its replicas that are wrapped under material older than `to`.
fn stale_wraps<'a>(state: &'a State, primary: &'a Secret, to: KeyVersion) -> Vec<StaleWrap<'a>> {
    let replicas = state.materialized_replicas(primary).map(AsRef::as_ref);
    let of_one = |secret: &'a Secret| {
        let older = move |entry: &'a VersionEntry| {
            let version = entry.version.as_ref();
            let wrap = state.used_wrap(secret, version)?;
            // A wrapped key that a replica borrows belongs to the primary.
            let is_own = secret.uid == primary.uid || !wrap.is_borrowed;
            let is_older = wrap.by.key == to.key && wrap.by.material < to.material;
            (is_own && is_older).then(|| StaleWrap {
                secret: secret.uid,
                part: version.part,
                wrapped: WrappedDataKey {
                    arn: state.sealed_under(secret, version),
                    version: &version.id,
                    by: wrap.by,
                    wrapped_key: wrap.wrapped_key,
                },
            })
        };
        secret.versions.iter().filter_map(older)
    };
    std::iter::once(primary).chain(replicas).flat_map(of_one).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_back_off_exponentially() {
        let mut pause = delay_after(Turn::Step, IDLE_POLL_INTERVAL);
        assert_eq!(pause, STEP_INTERVAL);
        let mut pauses = Vec::new();
        while pause < IDLE_POLL_INTERVAL {
            pause = delay_after(Turn::Failed, pause);
            pauses.push(pause);
        }
        assert!(pauses.is_sorted_by(|one, next| one < next), "{pauses:?}");
        assert_eq!(delay_after(Turn::Failed, IDLE_POLL_INTERVAL), IDLE_POLL_INTERVAL);
        assert_eq!(delay_after(Turn::Step, pause), STEP_INTERVAL);
        assert_eq!(delay_after(Turn::Nothing, STEP_INTERVAL), IDLE_POLL_INTERVAL);
    }
}
