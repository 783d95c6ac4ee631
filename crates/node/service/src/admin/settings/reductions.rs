//! Delays the settings that lower the audit retention, because deleted records cannot be brought back.
//!
//! The stored value stays the one in effect, so nothing that reads the settings needs to know about the delay. The leader
//! replaces it once the reduction is due.

use std::time::Duration;

use ::health::ReductionFacts;
use consensus::Replica;
use key_service::Barrier;
use state::{Command, PendingReduction, SettingKey, State};
use tasks::Ticker;
use types::{ApiError, Timestamp, limits};

use super::SettingValues;
use super::update::invalid;
use crate::pipeline::{Pipeline, RequestContext};

const POLL_INTERVAL: Duration = Duration::from_secs(20);
/// The protected keys and their defaults.
const LIMITS: [(SettingKey, u64); 2] = [
    (SettingKey::AUDIT_DAYS, limits::AUDIT_DEFAULT_DAYS as u64),
    (SettingKey::AUDIT_MAX_BYTES, limits::AUDIT_DEFAULT_BYTES),
];

/// Turns each limit that `next` lowers into a pending reduction. A request replaces or cancels the earlier reductions of
/// the keys that it has `named`.
pub(super) fn defer(
    current: &SettingValues,
    next: &mut SettingValues,
    named: &[SettingKey],
    ctx: &RequestContext<'_>,
) -> Result<(), ApiError> {
    for (key, default) in LIMITS.into_iter().filter(|(key, _)| named.contains(key)) {
        let in_effect = number(current, key)?;
        let value = number(next, key)?;
        let is_repeated = pending(current, key).is_some_and(|earlier| earlier.value == value);
        if !is_repeated {
            next.reductions.retain(|reduction| *reduction.key != *key.name);
        }
        if value.unwrap_or(default) >= in_effect.unwrap_or(default) {
            continue;
        }
        store(next, key, in_effect);
        if !is_repeated {
            let due = ctx.now.max(ctx.state().time()).plus(limits::AUDIT_REDUCTION_DELAY);
            next.reductions.push(PendingReduction { key: key.name.into(), value, due });
        }
    }
    Ok(())
}

pub(super) fn describe(values: &SettingValues) -> Vec<ReductionFacts> {
    let describe = |(key, default): (SettingKey, u64)| {
        let reduction = pending(values, key)?;
        // `defer` has stored the current value as a number.
        let current = number(values, key).ok().flatten().unwrap_or(default);
        Some(ReductionFacts { key: key.name, current, new: reduction.value.unwrap_or(default), due: reduction.due })
    };
    LIMITS.into_iter().filter_map(describe).collect()
}

/// Applies the reductions that are due whenever this node is the leader. Runs until the service is dropped.
pub(super) async fn apply(mut ticker: Ticker<Pipeline<Replica>>) {
    while let Some(pipeline) = ticker.tick(POLL_INTERVAL).await {
        let replica = &pipeline.replicated;
        let is_leader = replica.status().leader == Some(replica.id());
        let Some(cutoff) = pipeline.agreed_cutoff().filter(|_| is_leader) else { continue };
        if let Err(error) = apply_due(&pipeline, cutoff.for_deletion()).await {
            tracing::warn!(%error, "cannot lower the audit retention");
        }
    }
}

async fn apply_due(pipeline: &Pipeline<Replica>, now: Timestamp) -> Result<(), ApiError> {
    let published = pipeline.replicated.local_state();
    let Some(command) = due_command(&published.state, pipeline.barrier(), now)? else { return Ok(()) };
    let proposed = pipeline.replicated.propose_as_system(command, limits::REQUEST_DEADLINE).await;
    // After a conflict or a change of leader, the next pass plans again.
    if proposed.is_ok_and(|receipt| receipt.outcome.is_ok()) {
        let reductions = describe(&SettingValues::open(&published.state, pipeline.barrier()));
        for reduction in reductions.iter().filter(|reduction| reduction.due <= now) {
            pipeline.recording.retention_reduced(reduction.key, reduction.current, reduction.new);
        }
    }
    Ok(())
}

/// Returns the command that applies the reductions that are due at `now`, if there are any.
pub(crate) fn due_command(state: &State, barrier: &Barrier, now: Timestamp) -> Result<Option<Command>, ApiError> {
    let is_due = |reduction: &PendingReduction| reduction.due <= now;
    if state.is_paused_after_restore() || !state.settings().is_some_and(|it| it.reductions.iter().any(is_due)) {
        return Ok(None);
    }
    let mut values = SettingValues::open(state, barrier);
    for (key, _) in LIMITS {
        if let Some(reduction) = pending(&values, key).cloned().filter(is_due) {
            store(&mut values, key, reduction.value);
        }
    }
    values.reductions.retain(|reduction| !is_due(reduction));
    Ok(Some(Command::SetSettings(values.to_command(state.settings_revision(), barrier)?)))
}

fn pending(values: &SettingValues, key: SettingKey) -> Option<&PendingReduction> {
    values.reductions.iter().find(|reduction| *reduction.key == *key.name)
}

/// Parses a limit as the nodes do. Returns `None` if it is not set.
fn number(values: &SettingValues, key: SettingKey) -> Result<Option<u64>, ApiError> {
    let Some(text) = values.get(key).map_err(invalid)? else { return Ok(None) };
    let number = text.trim().parse::<toml::Value>().ok().and_then(|value| u64::try_from(value.as_integer()?).ok());
    number.map(Some).ok_or_else(|| invalid(format!("{} must be a positive integer", key.name)))
}

fn store(values: &mut SettingValues, key: SettingKey, limit: Option<u64>) {
    match limit {
        Some(limit) => values.insert(key, &limit.to_string()),
        None => values.remove(key),
    }
}
