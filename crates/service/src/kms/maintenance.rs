//! The leader's own work on keys: rotations that are due, the rewrap that follows each of them, and missing wraps of
//! replicas.
//!
//! A rewrap is a row of small commands that the leader plans on the state. Its progress is a record of the state, and
//! so is everything that is due; nothing that matters is kept between two turns. So a new leader goes on where the last
//! one stopped. A step that was planned on a state that has changed is a Conflict and is planned again, so a step that
//! two leaders propose is taken once.
//!
//! Every node drops the opened material of a key as soon as the key may not be used any more.

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use consensus::{Proposal, Published, Replica};
use key_service::Barrier;
use state::{
    ChangeKey, Command, EncryptionKey, KeyChange, KeyVersion, Rewrap, RewrapDataKeys, RewrapJob, RotationKind, Secret,
    SecretUid, State, VersionEntry,
};
use types::{KeyId, Principal, ProposalId, Timestamp, limits};

use super::rotation::new_material;
use crate::pipeline::Pipeline;
use crate::pipeline::replicated::Replicated;
use crate::pipeline::vault::{Unopened, Vault, Wrapped};
use crate::secrets::{DateOrders, missing_wraps};

/// Pause between two looks of the leader for work, and the longest pause after failures.
const LOOK_EVERY: Duration = Duration::from_secs(5);
/// From one step to the next while there is: with [`limits::REWRAPS_PER_COMMAND`] it bounds how much of the log and of
/// the processors a rewrap takes.
const PAUSE: Duration = Duration::from_millis(100);
/// Secrets that one step of a rewrap looks at.
const SECRETS_PER_STEP: usize = limits::LIST_SCAN_ENTRIES;
/// Replicas without wraps that one turn looks at. Replicas whose keys cannot be used stay among them.
const REPLICAS_PER_TURN: usize = 256;

/// The result of a turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Turn {
    /// A step was taken.
    Step,
    /// There was nothing to do.
    Nothing,
    /// A step was not taken: the state has changed meanwhile, or there is no quorum.
    Failed,
}

/// Works until the service is gone, whenever this node leads.
pub(crate) async fn run(pipeline: Weak<Pipeline<Replica>>) {
    tokio::join!(lead(pipeline.clone()), forget(pipeline));
}

async fn lead(pipeline: Weak<Pipeline<Replica>>) {
    let mut pause = LOOK_EVERY;
    let mut work = Work::default();
    loop {
        tokio::time::sleep(pause).await;
        let Some(pipeline) = pipeline.upgrade() else { return };
        let leads = pipeline.replicated.status().leader == Some(pipeline.replicated.id());
        let turn = if leads { work.turn(&pipeline).await } else { work.rest() };
        pause = pause_after(turn, pause);
    }
}

fn pause_after(turn: Turn, before: Duration) -> Duration {
    match turn {
        Turn::Step => PAUSE,
        Turn::Nothing => LOOK_EVERY,
        Turn::Failed => (before * 2).clamp(PAUSE, LOOK_EVERY),
    }
}

/// Drops opened material, and secrets of access keys, when a change of keys has been applied, and again after the time
/// of a request: one that goes on upon an older state may have opened it once more.
async fn forget(pipeline: Weak<Pipeline<Replica>>) {
    let Some(mut changes) = pipeline.upgrade().map(|pipeline| pipeline.replicated.access_changes()) else { return };
    loop {
        let published = match tokio::time::timeout(limits::REQUEST_DEADLINE, changes.next()).await {
            Ok(Some(published)) => published,
            Ok(None) => return,
            Err(_) => changes.current(),
        };
        let Some(pipeline) = pipeline.upgrade() else { return };
        pipeline.forget_unusable(&published.state);
        pipeline.extension::<DateOrders>().forget_unused();
    }
}

/// The memory between two turns, so that replicas that have to wait do not stand in the way of others.
#[derive(Debug, Default)]
pub(crate) struct Work {
    next_replica: SecretUid,
    /// The key whose data keys this leader wraps anew.
    rewraps: Option<KeyId>,
}

impl Work {
    /// The turn of a node that does not lead.
    const fn rest(&mut self) -> Turn {
        self.rewraps = None;
        Turn::Nothing
    }

    /// Takes one step, if one is due. The step is planned off the runtime's threads, since it opens and wraps hundreds
    /// of keys.
    async fn turn(&mut self, pipeline: &Arc<Pipeline<Replica>>) -> Turn {
        let published = pipeline.replicated.local_state();
        let (first, planner, planned_on) = (self.next_replica, pipeline.clone(), published.clone());
        let plan = move || plan(&planned_on.state, planner.clock.now(), planner.vault(), planner.barrier(), first);
        let Ok(planned) = tasks::blocking(plan).await else { return Turn::Failed };
        self.take(planned, &published, pipeline.as_ref()).await
    }

    /// Takes a turn as [`Self::turn`] does, and plans it on the calling thread.
    #[cfg(test)]
    pub(crate) async fn turn_here<R: Replicated>(&mut self, pipeline: &Pipeline<R>) -> Turn {
        let published = pipeline.replicated.local_state();
        let planned =
            plan(&published.state, pipeline.clock.now(), pipeline.vault(), pipeline.barrier(), self.next_replica);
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
                rewraps.iter().for_each(|key| self.note(key, &pipeline.replicated.local_state().state));
                rotated.iter().for_each(|key| pipeline.recording.key("RotateKey", key));
                Turn::Step
            }
            Ok(_) => Turn::Failed,
            Err(error) => {
                tracing::warn!(%error, command = kind, "work on keys has to wait");
                Turn::Failed
            }
        }
    }
}

impl Work {
    /// Tells operators of the first step that this leader has taken of a rewrap, and of the last one.
    fn note(&mut self, key: &KeyId, state: &State) {
        let Some(job) = state.encryption_key(key).and_then(|key| state.rewrap_job(key)) else { return };
        let RewrapJob { material, secrets, rewrapped, failed, .. } = **job;
        if job.finished.is_some() {
            tracing::info!(%key, material, secrets, rewrapped, failed, "the data keys of a key are wrapped anew");
            self.rewraps = None;
        } else if self.rewraps.replace(*key) != Some(*key) {
            tracing::info!(%key, material, secrets, rewrapped, failed, "wrapping the data keys of a key anew");
        }
    }
}

/// The next piece of work.
struct Planned {
    command: Option<Command>,
    /// The replica at which the next look begins.
    next_replica: SecretUid,
}

fn plan(state: &State, now: Timestamp, vault: &Vault, barrier: &Barrier, first: SecretUid) -> Planned {
    let due = due_rotation(state, now, barrier).or_else(|| next_rewrap(state, vault));
    match due {
        Some(command) => Planned { command: Some(command), next_replica: first },
        None => next_wraps(state, vault, first),
    }
}

/// The first rotation whose time has come.
fn due_rotation(state: &State, now: Timestamp, barrier: &Barrier) -> Option<Command> {
    let can_rotate = |key: &&Arc<EncryptionKey>| key.material.len() < limits::MATERIALS_PER_KEY;
    let mut due = state.rotations_due(now).filter_map(|id| state.encryption_key(&id)).filter(can_rotate);
    let key = due.next()?;
    let change = KeyChange::Rotate(new_material(key, RotationKind::Automatic, barrier));
    Some(Command::ChangeKey(ChangeKey { key: key.id, change }))
}

/// The wraps of the first replica, from a number on, that lacks some which can be made now.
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

/// The next step of the first rewrap that can go on. That of a disabled key waits.
fn next_rewrap(state: &State, vault: &Vault) -> Option<Command> {
    state.rewrap_jobs().filter(|job| job.finished.is_none()).find_map(|job| {
        let key = state.encryption_key(&job.key).filter(|key| key.newest_material() == job.material)?;
        vault.usable(key)?;
        Some(Command::RewrapDataKeys(step(state, vault, job, key)))
    })
}

fn step(state: &State, vault: &Vault, job: &RewrapJob, key: &EncryptionKey) -> RewrapDataKeys {
    let to = KeyVersion { key: key.id, material: job.material };
    let mut step = RewrapDataKeys { to, cursor: job.cursor, next: None, secrets: 0, failed: 0, rewraps: Vec::new() };
    let (mut tried, mut first_failure) = (0, None);
    for (looked_at, secret) in state.secrets_from(job.cursor).enumerate() {
        let older = under_older(state, secret, to);
        // A single secret may pass the bound: its versions in every region are rewrapped together.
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
                    let (secret, from) = (older.secret, older.wrapped.by.material);
                    step.rewraps.push(Rewrap { secret, part: older.part, from, wrapped_key });
                }
                Err(unopened) => {
                    step.failed += 1;
                    first_failure.get_or_insert((older.wrapped.by, unopened));
                }
            }
        }
    }
    // One line a step, however many there are; the job counts them.
    if let Some((by, unopened)) = first_failure {
        Unopened::log(&unopened, by);
    }
    step
}

/// A version whose data key is under older material.
struct Older<'a> {
    /// The secret or the replica.
    secret: SecretUid,
    part: u64,
    wrapped: Wrapped<'a>,
}

/// The data keys that are under older material of a key, of a secret and each of its replicas.
fn under_older<'a>(state: &'a State, primary: &'a Secret, to: KeyVersion) -> Vec<Older<'a>> {
    let replicas = state.replicas_shown(primary).map(AsRef::as_ref);
    let of_one = |secret: &'a Secret| {
        let older = move |entry: &'a VersionEntry| {
            let version = entry.version.as_ref();
            let wrap = state.used_wrap(secret, version)?;
            // A borrowed wrap of a replica is the primary's.
            let is_own = secret.uid == primary.uid || !wrap.is_borrowed;
            let is_older = wrap.by.key == to.key && wrap.by.material < to.material;
            (is_own && is_older).then(|| Older {
                secret: secret.uid,
                part: version.part,
                wrapped: Wrapped {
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
    fn failures_are_tried_again_after_ever_longer_pauses() {
        let mut pause = pause_after(Turn::Step, LOOK_EVERY);
        assert_eq!(pause, PAUSE);
        let mut pauses = Vec::new();
        while pause < LOOK_EVERY {
            pause = pause_after(Turn::Failed, pause);
            pauses.push(pause);
        }
        assert!(pauses.is_sorted_by(|one, next| one < next), "{pauses:?}");
        assert_eq!(pause_after(Turn::Failed, LOOK_EVERY), LOOK_EVERY);
        assert_eq!(pause_after(Turn::Step, pause), PAUSE);
        assert_eq!(pause_after(Turn::Nothing, PAUSE), LOOK_EVERY);
    }
}
