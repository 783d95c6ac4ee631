//! Alarms and their history.

use std::sync::Arc;

use types::{Namespace, Tag, Timestamp, limits};

use super::notification::NoticeText;
use super::series::Metric;
use super::topic_policy::PublishDecision;
use super::{Monitoring, SINCE, of_home, too_many};
use crate::cluster::level::Level;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;
use crate::store::table::Stored;

/// The reason of a new alarm's state. Source: recorded from AWS.
const UNCHECKED: &str = "Unchecked: Initial alarm creation";

/// An alarm.
#[derive(Clone, PartialEq, Eq)]
pub struct Alarm {
    /// Number of the record.
    pub uid: u64,
    /// Account and region.
    pub home: Namespace,
    /// Name, which is unique there.
    pub name: Arc<str>,
    /// The terms that its owner has set.
    pub terms: AlarmTerms,
    /// Tags.
    pub tags: Vec<Tag>,
    /// Time when the terms were set.
    pub configured: Timestamp,
    /// The state.
    pub status: AlarmStatus,
    /// Log index of the last change.
    pub changed_at: u64,
}

/// The subject of an alarm, and its actions.
#[derive(Clone, PartialEq, Eq)]
pub struct AlarmTerms {
    /// Description.
    pub description: Option<Arc<str>>,
    /// False while changes of the state are told to nobody.
    pub actions_enabled: bool,
    /// ARNs of the topics that are told of the state OK.
    pub ok_actions: Vec<Arc<str>>,
    /// The same of ALARM.
    pub alarm_actions: Vec<Arc<str>>,
    /// The same of INSUFFICIENT_DATA.
    pub insufficient_data_actions: Vec<Arc<str>>,
    /// The subject.
    pub watched: Watched,
}

/// The subject of an alarm.
#[derive(Clone, PartialEq, Eq)]
pub enum Watched {
    /// A metric.
    Metric(Arc<MetricWatch>),
    /// Other alarms, by the text of a rule.
    Rule(Arc<str>),
}

/// A metric with its threshold.
#[derive(Clone, PartialEq, Eq)]
pub struct MetricWatch {
    /// The metric.
    pub metric: Metric,
    /// `Sum`, or another statistic, or a percentile such as `p99`.
    pub statistic: Arc<str>,
    /// The unit that points must have.
    pub unit: Option<Arc<str>>,
    /// Seconds of a period.
    pub period_seconds: u32,
    /// Number of the periods that are looked at.
    pub evaluation_periods: u32,
    /// Number of those that must breach; all of them if absent.
    pub datapoints_to_alarm: Option<u32>,
    /// The threshold, as a text that reads back as the same float.
    pub threshold: Arc<str>,
    /// The side of the threshold that breaches.
    pub comparison: Comparison,
    /// The meaning of a period without data, if the owner has named one.
    pub missing_data: Option<MissingData>,
    /// True if percentiles of few samples leave the state as it is; absent if the owner has not said so.
    pub ignores_few_samples: Option<bool>,
}

/// The side of a threshold that breaches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparison {
    /// The threshold and above.
    AtLeast,
    /// Above.
    Above,
    /// Below.
    Below,
    /// The threshold and below.
    AtMost,
}

/// The meaning of a period without data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MissingData {
    /// Nothing is known.
    Missing,
    /// The state stays.
    Ignore,
    /// The period breaches.
    Breaching,
    /// The period is fine.
    NotBreaching,
}

/// States of an alarm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AlarmState {
    /// All is well.
    Ok,
    /// The threshold is breached.
    Alarm,
    /// Too little is known.
    InsufficientData,
}

impl AlarmState {
    /// Name in the API.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Ok => "OK",
            Self::Alarm => "ALARM",
            Self::InsufficientData => "INSUFFICIENT_DATA",
        }
    }
}

/// The state of an alarm with its reason.
#[derive(Clone, PartialEq, Eq)]
pub struct AlarmStatus {
    /// The state.
    pub value: AlarmState,
    /// The reason, for people.
    pub reason: Arc<str>,
    /// The reason in JSON.
    pub reason_data: Option<Arc<str>>,
    /// Time when the state or the reason was set.
    pub updated: Timestamp,
    /// Time when the state began.
    pub transitioned: Timestamp,
}

/// An entry in the history of alarms. It outlives its alarm.
#[derive(Clone, PartialEq, Eq)]
pub struct AlarmEvent {
    /// Number of the record.
    pub uid: u64,
    /// Account and region.
    pub home: Namespace,
    /// Place in the history of the region.
    pub sequence: u64,
    /// Name of the alarm.
    pub alarm: Arc<str>,
    /// True for an alarm on other alarms.
    pub is_composite: bool,
    /// Kind of the entry.
    pub kind: AlarmEventKind,
    /// Time of the event.
    pub at: Timestamp,
    /// The event in a sentence.
    pub summary: Arc<str>,
    /// The event in JSON.
    pub data: Arc<str>,
}

/// Kinds of entries in the history of alarms.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AlarmEventKind {
    /// The alarm was made, changed or deleted.
    ConfigurationUpdate,
    /// The state has changed.
    StateUpdate,
    /// A topic was told of that, or could not be.
    Action,
}

/// Changes of alarms of one region: all of them are made, or none.
#[derive(Clone, PartialEq, Eq)]
pub struct EditAlarms {
    /// Account and region.
    pub home: Namespace,
    /// One change for each alarm.
    pub edits: Vec<AlarmEdit>,
}

/// A change of one alarm.
#[derive(Clone, PartialEq, Eq)]
pub struct AlarmEdit {
    /// Name of the alarm.
    pub name: Arc<str>,
    /// [`Alarm::changed_at`] that the change was decided on; 0 if there was no such alarm.
    pub decided_on: u64,
    /// The change.
    pub change: AlarmChange,
}

/// Changes of an alarm.
#[derive(Clone, PartialEq, Eq)]
pub enum AlarmChange {
    /// The alarm is made, or gets other terms and keeps its state.
    Put(NewAlarm),
    /// The actions are switched on or off.
    EnableActions(bool),
    /// The alarm gets other tags.
    Retag {
        /// All its tags from now on.
        tags: Vec<Tag>,
    },
    /// The alarm gets a state.
    SetState(NewAlarmState),
    /// The alarm ends.
    Delete,
}

/// The terms of an alarm, and the tags of a new one.
#[derive(Clone, PartialEq, Eq)]
pub struct NewAlarm {
    /// The terms.
    pub terms: AlarmTerms,
    /// The tags. An alarm that is there keeps its own.
    pub tags: Vec<Tag>,
}

/// A state for an alarm, with all that is told of it if it differs from the present one.
#[derive(Clone, PartialEq, Eq)]
pub struct NewAlarmState {
    /// The state.
    pub value: AlarmState,
    /// See [`AlarmStatus::reason`].
    pub reason: Arc<str>,
    /// See [`AlarmStatus::reason_data`].
    pub reason_data: Option<Arc<str>>,
    /// See [`AlarmEvent::data`].
    pub history_data: Arc<str>,
    /// The message for the topics of that state.
    pub text: NoticeText,
    /// One decision for each of [`Monitoring::topics_to_authorize`].
    pub decisions: Vec<PublishDecision>,
}

impl Alarm {
    /// `arn:aws:cloudwatch:REGION:ACCOUNT:alarm:NAME`.
    pub fn arn(&self) -> String {
        Self::arn_of(&self.home, &self.name)
    }

    /// The ARN of an alarm of that name.
    pub fn arn_of(home: &Namespace, name: &str) -> String {
        format!("arn:aws:cloudwatch:{}:{}:alarm:{name}", home.region, home.account)
    }

    /// Returns whether the alarm watches other alarms.
    pub const fn is_composite(&self) -> bool {
        matches!(self.terms.watched, Watched::Rule(_))
    }

    /// The edit that makes a change of this alarm as it is now.
    pub fn edit(&self, change: AlarmChange) -> AlarmEdit {
        AlarmEdit { name: self.name.clone(), decided_on: self.changed_at, change }
    }
}

impl AlarmTerms {
    /// ARNs of the topics that are told of a state.
    pub fn actions(&self, state: AlarmState) -> &[Arc<str>] {
        match state {
            AlarmState::Ok => &self.ok_actions,
            AlarmState::Alarm => &self.alarm_actions,
            AlarmState::InsufficientData => &self.insufficient_data_actions,
        }
    }
}

impl Monitoring {
    /// The alarm of that name.
    pub fn alarm(&self, home: &Namespace, name: &str) -> Option<&Arc<Alarm>> {
        self.alarms.get(&(home.clone(), name.into()))
    }

    /// The alarms of a region by name, from a name on.
    pub fn alarms_from<'a>(&'a self, home: &Namespace, name: &str) -> impl Iterator<Item = &'a Arc<Alarm>> + use<'a> {
        of_home(&self.alarms, (home.clone(), name.into())..)
    }

    /// The alarms of all accounts.
    pub fn all_alarms(&self) -> impl Iterator<Item = &Arc<Alarm>> {
        self.alarms.values()
    }

    /// The history of the alarms of a region, the oldest entry first.
    pub fn alarm_events<'a>(
        &'a self,
        home: &Namespace,
    ) -> impl DoubleEndedIterator<Item = &'a Arc<AlarmEvent>> + use<'a> {
        self.events.range((home.clone(), 0)..=(home.clone(), u64::MAX)).map(|(_, event)| event)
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
            return Err(too_many("alarms", limits::ALARMS_PER_REGION));
        }
        for AlarmEdit { name, change, .. } in edits {
            let next = match (self.monitoring.alarms.remove(&(home.clone(), name.clone())), change) {
                (Some(alarm), change) => self.changed(Arc::unwrap_or_clone(alarm), change),
                (None, AlarmChange::Put(new)) => Some(self.new_alarm(&home, name, new)),
                (None, _) => None,
            };
            if let Some(next) = next {
                self.monitoring.alarms.put(Alarm { changed_at: index, ..next });
            }
        }
        Ok(Applied::Noted)
    }

    fn new_alarm(&mut self, home: &Namespace, name: Arc<str>, NewAlarm { terms, tags }: NewAlarm) -> Alarm {
        let status = AlarmStatus {
            value: AlarmState::InsufficientData,
            reason: UNCHECKED.into(),
            reason_data: None,
            updated: self.time,
            transitioned: self.time,
        };
        let uid = self.draw_uid();
        let alarm = Alarm { uid, home: home.clone(), name, terms, tags, configured: self.time, status, changed_at: 0 };
        self.note_configuration(&alarm, "created", "Create");
        alarm
    }

    /// The alarm after a change; `None` if it has ended.
    fn changed(&mut self, mut alarm: Alarm, change: AlarmChange) -> Option<Alarm> {
        match change {
            AlarmChange::Put(NewAlarm { terms, .. }) => self.configure(&mut alarm, terms),
            AlarmChange::EnableActions(actions_enabled) => {
                let terms = AlarmTerms { actions_enabled, ..alarm.terms.clone() };
                self.configure(&mut alarm, terms);
            }
            AlarmChange::Retag { tags } => alarm.tags = tags,
            AlarmChange::SetState(new) => self.set_alarm_state(&mut alarm, new),
            AlarmChange::Delete => {
                self.note_configuration(&alarm, "deleted", "Delete");
                return None;
            }
        }
        Some(alarm)
    }

    fn configure(&mut self, alarm: &mut Alarm, terms: AlarmTerms) {
        (alarm.terms, alarm.configured) = (terms, self.time);
        self.note_configuration(alarm, "updated", "Update");
    }

    /// Sets the state. The entry in the history and the messages are part of the same change, so none is lost or made
    /// twice.
    fn set_alarm_state(&mut self, alarm: &mut Alarm, new: NewAlarmState) {
        let NewAlarmState { value, reason, reason_data, history_data, text, decisions } = new;
        let before = alarm.status.value;
        let transitioned = if value == before { alarm.status.transitioned } else { self.time };
        alarm.status = AlarmStatus { value, reason, reason_data, updated: self.time, transitioned };
        if value == before {
            return;
        }
        let summary = format!("Alarm updated from {} to {}", before.name(), value.name());
        self.note_event(alarm, AlarmEventKind::StateUpdate, summary, history_data);
        for action in alarm.terms.actions(value).iter().filter(|_| alarm.terms.actions_enabled) {
            if decisions.iter().any(|decision| decision.topic_arn == *action && !decision.is_allowed) {
                self.note_denied_action(alarm, action);
                continue;
            }
            self.execute_action(alarm, action, &text);
        }
    }

    fn note_configuration(&mut self, alarm: &Alarm, verb: &str, kind: &str) {
        let data = format!(r#"{{"version":"1.0","type":"{kind}"}}"#);
        let summary = format!("Alarm \"{}\" {verb}", alarm.name);
        self.note_event(alarm, AlarmEventKind::ConfigurationUpdate, summary, data.into());
    }

    pub(super) fn note_event(&mut self, alarm: &Alarm, kind: AlarmEventKind, summary: String, data: Arc<str>) {
        let sequence = self.monitoring.alarm_events(&alarm.home).next_back().map_or(0, |last| last.sequence + 1);
        if let Some(oldest) = sequence.checked_sub(limits::ALARM_EVENTS_PER_REGION) {
            self.monitoring.events.remove(&(alarm.home.clone(), oldest));
        }
        let event = AlarmEvent {
            uid: self.draw_uid(),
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
}

debug_as_name!(Alarm, AlarmTerms, Watched, MetricWatch, AlarmStatus, AlarmEvent);
debug_as_name!(EditAlarms, AlarmEdit, AlarmChange, NewAlarm, NewAlarmState);
