//! Finds the alarms whose notifications were not delivered, in the alarm history.

use std::collections::BTreeSet;
use std::time::Duration;

use ::health::AlarmFacts;
use serde::Deserialize;
use state::{AlarmEventKind, State};
use types::{Namespace, Timestamp};

/// How long a failed notification is reported.
const WINDOW: Duration = Duration::from_hours(24);
/// The number of history entries examined per region of a tenant. It bounds the work that tenants can cause.
const TENANT_EVENTS: usize = 50;

/// The data of an action's history entry.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ActionData {
    action_state: String,
    notification_resource: String,
}

/// Counts the alarms whose latest notification failed.
pub(super) fn undelivered(state: &State, now: Timestamp) -> AlarmFacts {
    let homes: BTreeSet<&Namespace> = state.monitoring().all_alarms().map(|alarm| &alarm.home).collect();
    let mut facts = AlarmFacts::default();
    // Delivery is paused until the cluster is resumed, which has its own check.
    for home in homes.into_iter().filter(|_| !state.is_paused_after_restore()) {
        if state.cluster().is_none_or(|cluster| cluster.account != home.account) {
            facts.tenants += failed_alarms(state, home, TENANT_EVENTS, now);
        } else if let failed @ 1.. = failed_alarms(state, home, usize::MAX, now) {
            facts.own.insert(home.region.to_string(), failed);
        }
    }
    facts
}

/// Counts the alarms whose latest action on some topic failed, and that have not been reconfigured since.
fn failed_alarms(state: &State, home: &Namespace, max_events: usize, now: Timestamp) -> u64 {
    let monitoring = state.monitoring();
    let mut seen = BTreeSet::new();
    let mut failed = BTreeSet::new();
    let recent = monitoring.alarm_events(home).rev().take(max_events).take_while(|it| now.since(it.at) < WINDOW);
    for event in recent.filter(|event| event.kind == AlarmEventKind::Action) {
        let is_current = monitoring.alarm(home, &event.alarm).is_some_and(|alarm| alarm.configured <= event.at);
        if is_current
            && let Ok(action) = serde_json::from_str::<ActionData>(&event.data)
            && seen.insert((&event.alarm, action.notification_resource))
            && action.action_state == "Failed"
        {
            failed.insert(&event.alarm);
        }
    }
    failed.len() as u64
}
