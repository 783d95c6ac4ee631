//! The leader's loop that evaluates alarms.
//!
//! The loop keeps nothing a new leader needs. An evaluation proposes only a change, and the change names the version
//! of the alarm that it was decided on.

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use ::monitoring::{evaluate, evaluate_composite, evaluated_through};
use consensus::Replica;
use futures_util::{StreamExt, stream};
use state::{Alarm, Command, EditAlarms, Monitoring, State, Watched};
use types::{Timestamp, limits};

use super::{new_id, propose};
use crate::door::Door;
use crate::replicated::Replicated;

const LOOK_EVERY: Duration = Duration::from_millis(500);
/// Changes that are proposed at once.
const CHANGES_AT_ONCE: usize = 32;

/// The alarms and the time of the last evaluation whose changes were all made.
#[derive(Default)]
struct Seen {
    alarms: Monitoring,
    at: Timestamp,
}

/// Works until the service is gone, whenever this node leads.
pub(super) async fn run(door: Weak<Door<Replica>>) {
    let mut seen = Seen::default();
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        let Some(door) = door.upgrade() else { return };
        if door.replicated.leading_term().is_none() {
            seen = Seen::default();
            continue;
        }
        let now = door.clock.now();
        if is_any_due(&door.replicated.local_state().state, &seen, now)
            && let Some(next) = take_turn(&door, seen.at, now).await
        {
            seen = next;
        }
    }
}

/// Looks at every alarm of the cluster.
fn is_any_due(state: &State, seen: &Seen, now: Timestamp) -> bool {
    let have_changed = !state.monitoring().has_same_alarms_as(&seen.alarms);
    state.monitoring().all_alarms().any(|alarm| is_due(alarm, seen.at, now, have_changed))
}

/// Returns whether an alarm has something new to look at. A state that was set by hand stays until a period ends.
fn is_due(alarm: &Alarm, last: Timestamp, now: Timestamp, have_changed: bool) -> bool {
    match &alarm.terms.watched {
        Watched::Metric(watch) => {
            // A leader whose clock was ahead must not silence the alarm until that time has come.
            let before = [last, alarm.status.updated].into_iter().filter(|at| *at <= now).max().unwrap_or_default();
            evaluated_through(watch, now) > evaluated_through(watch, before)
        }
        Watched::Rule(_) => have_changed,
    }
}

/// Evaluates the alarms that are due; `None` if it has to be done again.
async fn take_turn(door: &Door<Replica>, last: Timestamp, now: Timestamp) -> Option<Seen> {
    let published = door.replicated.read_barrier(Instant::now() + limits::REQUEST_DEADLINE).await.ok()?;
    let alarms = published.state.monitoring().only_alarms();
    let changes = tasks::blocking(move || changes(&published.state, last, now)).await.ok()?;
    let proposed = stream::iter(changes).map(|change| propose(door, change)).buffer_unordered(CHANGES_AT_ONCE);
    let are_made: Vec<bool> = proposed.collect().await;
    (!are_made.contains(&false)).then_some(Seen { alarms, at: now })
}

fn changes(state: &State, last: Timestamp, now: Timestamp) -> Vec<Command> {
    let all = state.monitoring();
    let change = |alarm: &Arc<Alarm>| {
        let next = match &alarm.terms.watched {
            Watched::Metric(watch) => evaluate(all, alarm, watch, now),
            Watched::Rule(_) => evaluate_composite(all, alarm),
        };
        Some(Command::EditAlarms(EditAlarms {
            home: alarm.home.clone(),
            edits: vec![next?.edit(alarm, new_id(), now)],
        }))
    };
    let due = all.all_alarms().filter(|alarm| state.is_open(alarm.home.account) && is_due(alarm, last, now, true));
    due.filter_map(change).collect()
}
