//! CloudWatch alarms and their history.

use std::sync::Arc;

use types::{Namespace, Tag, Timestamp, limits};

use super::notification::NoticeText;
use super::series::Metric;
use super::topic_policy::PublishDecision;
use super::{Monitoring, SINCE, scan_namespace};
use crate::cluster::level::Level;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;
use crate::store::table::Stored;

/// The state reason of a new alarm, as recorded from AWS.
const UNCHECKED: &str = "Unchecked: Initial alarm creation";

#[derive(Clone, PartialEq, Eq)]
pub struct Alarm {
    pub uid: u64,
    pub home: Namespace,
    /// Unique within the account and region.
    pub name: Arc<str>,
    pub settings: AlarmSettings,
    pub tags: Vec<Tag>,
    /// When the configuration was last set.
    pub configured: Timestamp,
    pub status: AlarmStatus,
    /// The log index of the last change.
    pub changed_at: u64,
}

/// An alarm's configuration: its condition and its actions.
#[derive(Clone, PartialEq, Eq)]
pub struct AlarmSettings {
    pub description: Option<Arc<str>>,
    /// If false, state changes send no notifications.
    pub actions_enabled: bool,
    /// The ARNs of the topics to notify on entering `OK`.
    pub ok_actions: Vec<Arc<str>>,
    /// The ARNs of the topics to notify on entering `ALARM`.
    pub alarm_actions: Vec<Arc<str>>,
    /// The ARNs of the topics to notify on entering `INSUFFICIENT_DATA`.
    pub insufficient_data_actions: Vec<Arc<str>>,
    pub watched: Watched,
}

/// What an alarm evaluates.
#[derive(Clone, PartialEq, Eq)]
pub enum Watched {
    Metric(Arc<MetricWatch>),
    /// The rule expression of a composite alarm.
    Rule(Arc<str>),
}

/// The metric, threshold and evaluation settings of a metric alarm.
#[derive(Clone, PartialEq, Eq)]
pub struct MetricWatch {
    pub metric: Metric,
    /// A statistic such as `Sum`, or a percentile such as `p99`.
    pub statistic: Arc<str>,
    /// The unit that data points must have.
    pub unit: Option<Arc<str>>,
    pub period_seconds: u32,
    /// The number of periods to evaluate.
    pub evaluation_periods: u32,
    /// The number of evaluated periods that must breach the threshold. If `None`, all of them must.
    pub datapoints_to_alarm: Option<u32>,
    /// The threshold, as text that round-trips to the same float.
    pub threshold: Arc<str>,
    pub comparison: Comparison,
    /// How to treat periods without data, if the owner specified it.
    pub missing_data: Option<MissingData>,
    /// True if a percentile with too few samples leaves the alarm state unchanged. `None` if the owner did not specify
    /// it.
    pub ignores_few_samples: Option<bool>,
}

/// The comparison with the threshold that counts as a breach.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparison {
    AtLeast,
    Above,
    Below,
    AtMost,
}

/// How an alarm treats a period without data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MissingData {
    /// The period counts as unknown.
    Missing,
    /// The alarm keeps its current state.
    Ignore,
    /// The period counts as breaching.
    Breaching,
    /// The period counts as within the threshold.
    NotBreaching,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AlarmState {
    Ok,
    Alarm,
    InsufficientData,
}

impl AlarmState {
    /// Returns the name used in the API.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Ok => "OK",
            Self::Alarm => "ALARM",
            Self::InsufficientData => "INSUFFICIENT_DATA",
        }
    }
}

/// An alarm's state and the reason for it.
#[derive(Clone, PartialEq, Eq)]
pub struct AlarmStatus {
    pub value: AlarmState,
    /// The human-readable reason.
    pub reason: Arc<str>,
    /// The machine-readable reason, in JSON.
    pub reason_data: Option<Arc<str>>,
    /// When the state or the reason was last set.
    pub updated: Timestamp,
    /// When the alarm entered this state.
    pub transitioned: Timestamp,
}

/// An alarm history entry. It outlives its alarm.
#[derive(Clone, PartialEq, Eq)]
pub struct AlarmEvent {
    pub uid: u64,
    pub home: Namespace,
    /// The entry's position in the history of its account and region.
    pub sequence: u64,
    pub alarm: Arc<str>,
    /// True if the alarm is a composite alarm.
    pub is_composite: bool,
    pub kind: AlarmEventKind,
    pub at: Timestamp,
    /// A one-sentence description.
    pub summary: Arc<str>,
    /// The details, in JSON.
    pub data: Arc<str>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AlarmEventKind {
    /// The alarm was created, updated or deleted.
    ConfigurationUpdate,
    /// The alarm's state changed.
    StateUpdate,
    /// A topic was notified of a state change, or the notification failed.
    Action,
}

/// Atomically changes alarms in one account and region.
#[derive(Clone, PartialEq, Eq)]
pub struct EditAlarms {
    pub home: Namespace,
    /// At most one edit per alarm.
    pub edits: Vec<AlarmEdit>,
}

/// A change to one alarm.
#[derive(Clone, PartialEq, Eq)]
pub struct AlarmEdit {
    pub name: Arc<str>,
    /// The [`Alarm::changed_at`] that the proposer saw, or 0 if the alarm did not exist.
    pub decided_on: u64,
    pub change: AlarmChange,
}

#[derive(Clone, PartialEq, Eq)]
pub enum AlarmChange {
    /// Creates the alarm, or replaces its configuration and keeps its state.
    Put(NewAlarm),
    /// Enables or disables the alarm's actions.
    EnableActions(bool),
    Retag {
        /// The complete new set of tags.
        tags: Vec<Tag>,
    },
    SetState(NewAlarmState),
    Delete,
}

/// The parameters for creating or updating an alarm.
#[derive(Clone, PartialEq, Eq)]
pub struct NewAlarm {
    pub settings: AlarmSettings,
    /// Ignored if the alarm already exists.
    pub tags: Vec<Tag>,
}

/// A new alarm state. If it differs from the current state, the included history entry and notification are emitted.
#[derive(Clone, PartialEq, Eq)]
pub struct NewAlarmState {
    pub value: AlarmState,
    /// See [`AlarmStatus::reason`].
    pub reason: Arc<str>,
    /// See [`AlarmStatus::reason_data`].
    pub reason_data: Option<Arc<str>>,
    /// See [`AlarmEvent::data`].
    pub history_data: Arc<str>,
    /// The message for the topics that are configured for this state.
    pub text: NoticeText,
    /// One decision for each topic returned by [`Monitoring::topics_to_authorize`].
    pub decisions: Vec<PublishDecision>,
}

impl Alarm {
    /// `arn:aws:cloudwatch:REGION:ACCOUNT:alarm:NAME`.
    pub fn arn(&self) -> String {
        Self::arn_of(&self.home, &self.name)
    }

    pub fn arn_of(home: &Namespace, name: &str) -> String {
        format!("arn:aws:cloudwatch:{}:{}:alarm:{name}", home.region, home.account)
    }

    pub const fn is_composite(&self) -> bool {
        matches!(self.settings.watched, Watched::Rule(_))
    }

    /// Returns an edit that applies `change` only if this alarm has not changed in the meantime.
    pub fn edit(&self, change: AlarmChange) -> AlarmEdit {
        AlarmEdit { name: self.name.clone(), decided_on: self.changed_at, change }
    }
}

impl AlarmSettings {
    /// Returns the ARNs of the topics to notify on entering `state`.
    pub fn actions(&self, state: AlarmState) -> &[Arc<str>] {
        match state {
            AlarmState::Ok => &self.ok_actions,
            AlarmState::Alarm => &self.alarm_actions,
            AlarmState::InsufficientData => &self.insufficient_data_actions,
        }
    }
}

impl Monitoring {
    pub fn alarm(&self, home: &Namespace, name: &str) -> Option<&Arc<Alarm>> {
        self.alarms.get(&(home.clone(), name.into()))
    }

    /// Returns the alarms of an account and region in name order, starting at `name`.
    pub fn alarms_from<'a>(&'a self, home: &Namespace, name: &str) -> impl Iterator<Item = &'a Arc<Alarm>> + use<'a> {
        scan_namespace(&self.alarms, (home.clone(), name.into())..)
    }

    /// Returns the alarms of all accounts.
    pub fn all_alarms(&self) -> impl Iterator<Item = &Arc<Alarm>> {
        self.alarms.values()
    }

    /// Returns the alarm history of an account and region, oldest first.
    pub fn alarm_events<'a>(
        &'a self,
        home: &Namespace,
    ) -> impl DoubleEndedIterator<Item = &'a Arc<AlarmEvent>> + use<'a> {
        self.events.range((home.clone(), 0)..=(home.clone(), u64::MAX)).map(|(_, event)| event)
    }

    /// Returns when an alarm was created, unless that has expired from the history.
    pub fn alarm_created(&self, alarm: &Alarm) -> Option<Timestamp> {
        // The entry for the creation gets the next UID after the alarm's.
        let event = self.first_event_after(&alarm.home, alarm.uid)?;
        (event.uid == alarm.uid + 1 && event.alarm == alarm.name).then_some(event.at)
    }

    /// Finds the first history entry that was created after the record `uid`, by binary search.
    pub(super) fn first_event_after(&self, home: &Namespace, uid: u64) -> Option<&Arc<AlarmEvent>> {
        let event = |sequence: u64| self.events.get(&(home.clone(), sequence));
        let mut low = self.alarm_events(home).next()?.sequence;
        let mut high = self.alarm_events(home).next_back()?.sequence + 1;
        while low < high {
            let middle = low.midpoint(high);
            if event(middle).is_some_and(|event| event.uid > uid) {
                high = middle;
            } else {
                low = middle + 1;
            }
        }
        event(low)
    }
}

impl State {
    pub(crate) fn edit_alarms(&mut self, index: u64, command: EditAlarms) -> Outcome {
        let EditAlarms { home, edits } = command;
        let changed_at =
            |edit: &AlarmEdit| self.monitoring.alarm(&home, &edit.name).map_or(0, |alarm| alarm.changed_at);
        if !self.is_open(home.account) || edits.iter().any(|edit| changed_at(edit) != edit.decided_on) {
            return Err(Refusal::Conflict);
        }
        if !edits.iter().all(|edit| self.monitoring.has_current_decisions(&home, edit)) {
            return Err(Refusal::Conflict);
        }
        let new = edits.iter().filter(|edit| edit.decided_on == 0).count();
        if new > 0 && self.monitoring.alarms_from(&home, "").count() + new > limits::ALARMS_PER_REGION {
            return Err(self.errors().regional_limit("alarms", limits::ALARMS_PER_REGION).into());
        }
        for AlarmEdit { name, change, .. } in edits {
            let next = match (self.monitoring.alarms.remove(&(home.clone(), name.clone())), change) {
                (Some(alarm), change) => self.apply_alarm_change(Arc::unwrap_or_clone(alarm), change),
                (None, AlarmChange::Put(new)) => Some(self.new_alarm(&home, name, new)),
                (None, _) => None,
            };
            if let Some(next) = next {
                self.monitoring.alarms.put(Alarm { changed_at: index, ..next });
            }
        }
        Ok(Applied::Noted)
    }

    fn new_alarm(&mut self, home: &Namespace, name: Arc<str>, NewAlarm { settings, tags }: NewAlarm) -> Alarm {
        let status = AlarmStatus {
            value: AlarmState::InsufficientData,
            reason: UNCHECKED.into(),
            reason_data: None,
            updated: self.time,
            transitioned: self.time,
        };
        let uid = self.allocate_uid();
        let alarm =
            Alarm { uid, home: home.clone(), name, settings, tags, configured: self.time, status, changed_at: 0 };
        self.record_configuration_event(&alarm, "created", "Create");
        alarm
    }

    /// Applies `change` and returns the updated alarm, or `None` if it was deleted.
    fn apply_alarm_change(&mut self, mut alarm: Alarm, change: AlarmChange) -> Option<Alarm> {
        match change {
            AlarmChange::Put(NewAlarm { settings, .. }) => self.configure(&mut alarm, settings),
            AlarmChange::EnableActions(actions_enabled) => {
                let settings = AlarmSettings { actions_enabled, ..alarm.settings.clone() };
                self.configure(&mut alarm, settings);
            }
            AlarmChange::Retag { tags } => alarm.tags = tags,
            AlarmChange::SetState(new) => self.set_alarm_state(&mut alarm, new),
            AlarmChange::Delete => {
                self.record_configuration_event(&alarm, "deleted", "Delete");
                return None;
            }
        }
        Some(alarm)
    }

    fn configure(&mut self, alarm: &mut Alarm, settings: AlarmSettings) {
        alarm.settings = settings;
        alarm.configured = self.time;
        self.record_configuration_event(alarm, "updated", "Update");
    }

    /// Sets the alarm's state. The history entry and the notifications are part of the same command, so they are
    /// neither lost nor duplicated.
    fn set_alarm_state(&mut self, alarm: &mut Alarm, new: NewAlarmState) {
        let NewAlarmState { value, reason, reason_data, history_data, text, decisions } = new;
        let before = alarm.status.value;
        let transitioned = if value == before { alarm.status.transitioned } else { self.time };
        alarm.status = AlarmStatus { value, reason, reason_data, updated: self.time, transitioned };
        if value == before {
            return;
        }
        let summary = format!("Alarm updated from {} to {}", before.name(), value.name());
        self.record_alarm_event(alarm, AlarmEventKind::StateUpdate, summary, history_data);
        for action in alarm.settings.actions(value).iter().filter(|_| alarm.settings.actions_enabled) {
            if decisions.iter().any(|decision| decision.topic_arn == *action && !decision.is_allowed) {
                self.note_denied_action(alarm, action);
                continue;
            }
            self.execute_action(alarm, action, &text);
        }
    }

    fn record_configuration_event(&mut self, alarm: &Alarm, verb: &str, kind: &str) {
        let data = format!(r#"{{"version":"1.0","type":"{kind}"}}"#);
        let summary = format!("Alarm \"{}\" {verb}", alarm.name);
        self.record_alarm_event(alarm, AlarmEventKind::ConfigurationUpdate, summary, data.into());
    }

    pub(super) fn record_alarm_event(&mut self, alarm: &Alarm, kind: AlarmEventKind, summary: String, data: Arc<str>) {
        let sequence = self.monitoring.alarm_events(&alarm.home).next_back().map_or(0, |last| last.sequence + 1);
        if let Some(oldest) = sequence.checked_sub(limits::ALARM_EVENTS_PER_REGION) {
            self.monitoring.events.remove(&(alarm.home.clone(), oldest));
        }
        let event = AlarmEvent {
            uid: self.allocate_uid(),
            home: alarm.home.clone(),
            sequence,
            alarm: alarm.name.clone(),
            is_composite: alarm.is_composite(),
            kind,
            at: self.time,
            summary: summary.into(),
            data,
        };
        self.monitoring.events.put(event);
    }
}

impl Stored for Alarm {
    type Key = (Namespace, Arc<str>);

    fn key(&self) -> Self::Key {
        (self.home.clone(), self.name.clone())
    }

    fn number(&self) -> u64 {
        self.uid
    }

    fn level(&self) -> Level {
        SINCE
    }
}

impl Stored for AlarmEvent {
    type Key = (Namespace, u64);

    fn key(&self) -> Self::Key {
        (self.home.clone(), self.sequence)
    }

    fn number(&self) -> u64 {
        self.uid
    }

    fn level(&self) -> Level {
        Level::FIRST
    }
}

debug_as_name!(Alarm, AlarmSettings, Watched, MetricWatch, AlarmStatus, AlarmEvent);
debug_as_name!(EditAlarms, AlarmEdit, AlarmChange, NewAlarm, NewAlarmState);
