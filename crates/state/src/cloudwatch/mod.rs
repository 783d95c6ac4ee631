//! Monitoring: metrics, alarms, topics with the messages that wait for their receivers, and usage.
//!
//! The state keeps and counts. It knows nothing of thresholds, rules or patterns: the crate `monitoring` reads these
//! and the leader proposes what follows. A command on an alarm or a topic names the change of that record which it was
//! decided on, and is a Conflict after another one. So two leaders cannot both report one change of an alarm.
//!
//! Topic policies need level 3, and the rest level 2. Alarms, topics and filters keep the level from falling. All else is made by the cluster
//! itself and ends with the level.

mod alarm;
mod alarm_action;
mod datapoint;
mod metric_filter;
mod notification;
mod request_counts;
mod retention;
mod series;
mod topic;
mod topic_policy;
mod usage;

use std::ops::RangeFrom;
use std::sync::Arc;

use types::{AccountId, ApiError, ErrorCode, Namespace, Region};

pub use self::alarm::{
    Alarm, AlarmChange, AlarmEdit, AlarmEvent, AlarmEventKind, AlarmState, AlarmStatus, AlarmTerms, Comparison,
    EditAlarms, MetricWatch, MissingData, NewAlarm, NewAlarmState, Watched,
};
pub use self::datapoint::{Point, WeightedValue};
pub use self::metric_filter::{FilterTerms, MetricFilter, PutMetricFilter};
pub use self::notification::{Delivery, MessageAttribute, NoteDeliveries, Notice, NoticeText, Publish};
pub use self::request_counts::{CountRecords, CountedCalls, Meter};
pub use self::retention::TidyMonitoring;
pub use self::series::{Datum, Dimension, Metric, Points, PutPoints, Series, SeriesKind};
pub use self::topic::{PutTopic, Subscription, Topic, TopicTerms};
pub use self::topic_policy::PublishDecision;
pub use self::usage::{Stretch, Trial, Usage, UsageAmounts, UsageGroup, UsageRow};
use crate::cluster::level::Level;
use crate::outcome::Refusal;
use crate::state::State;
use crate::store::table::{Stored, Table};

/// The level that came with monitoring.
const SINCE: Level = Level(2);

/// The records of monitoring.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Monitoring {
    pub(crate) alarms: Table<Alarm>,
    pub(crate) events: Table<AlarmEvent>,
    pub(crate) topics: Table<Topic>,
    pub(crate) notices: Table<Notice>,
    pub(crate) filters: Table<MetricFilter>,
    pub(crate) series: Table<Series>,
    pub(crate) points: Table<Points>,
    pub(crate) meters: Table<Meter>,
    pub(crate) usage: Table<Usage>,
    pub(crate) stretches: Table<Stretch>,
    pub(crate) trials: Table<Trial>,
}

impl State {
    /// The records of monitoring.
    pub const fn monitoring(&self) -> &Monitoring {
        &self.monitoring
    }

    /// Returns whether the level of the cluster has monitoring.
    pub fn is_monitored(&self) -> bool {
        self.level() >= SINCE
    }

    /// Ends all that the cluster has counted, for a level that has no place for it.
    pub(crate) fn forget_monitoring(&mut self) {
        self.monitoring = Monitoring::default();
    }

    /// Ends subscriptions and their messages, and the places in trails that stay with another cluster.
    pub(crate) fn end_notifications(&mut self) {
        for mut topic in self.monitoring.topics.values().map(|topic| topic.as_ref().clone()).collect::<Vec<_>>() {
            topic.terms.subscriptions.clear();
            self.monitoring.topics.put(topic);
        }
        (self.monitoring.notices, self.monitoring.meters) = (Table::default(), Table::default());
    }

    /// Removes records of an account, and says how many. Its sums of usage stay for the last bill.
    pub(crate) fn purge_monitoring_of(&mut self, account: AccountId, at_most: usize) -> usize {
        let series: Vec<_> = self.monitoring.series_of(account).take(at_most).cloned().collect();
        series.iter().for_each(|series| self.monitoring.remove_series(series));
        let Monitoring { alarms, events, topics, notices, filters, usage, .. } = &mut self.monitoring;
        let mut room = at_most - series.len();
        room -= remove_where(alarms, room, |alarm| alarm.home.account == account);
        room -= remove_where(events, room, |event| event.home.account == account);
        room -= remove_where(topics, room, |topic| topic.home.account == account);
        room -= remove_where(notices, room, |notice| notice.home.account == account);
        room -= remove_where(filters, room, |filter| filter.home.account == account);
        room -= remove_where(usage, room, |usage| usage.account == account && usage.group != UsageGroup::All);
        at_most - room
    }
}

/// Removes records of a table, and says how many.
fn remove_where<R: Stored>(table: &mut Table<R>, at_most: usize, is_gone: impl Fn(&R) -> bool) -> usize {
    let keys: Vec<R::Key> = table.values().filter(|row| is_gone(row)).take(at_most).map(|row| row.key()).collect();
    keys.iter().for_each(|key| drop(table.remove(key)));
    keys.len()
}

/// The records of a table whose keys begin with an account and a region, from a key on.
fn of_home<'a, K, R>(
    table: &'a Table<R>,
    from: RangeFrom<(Namespace, K)>,
) -> impl Iterator<Item = &'a Arc<R>> + use<'a, K, R>
where
    K: Ord + Clone + 'static,
    R: Stored<Key = (Namespace, K)>,
{
    let home = from.start.0.clone();
    table.range(from).take_while(move |((of, _), _)| *of == home).map(|(_, row)| row)
}

/// A place before every region of an account: no region's name comes before a hyphen.
fn before_regions(account: AccountId) -> Option<Namespace> {
    Region::parse("-").ok().map(|region| Namespace { account, region })
}

/// The refusal of one more than a region may have.
fn too_many(what: &str, most: usize) -> Refusal {
    ApiError::new(ErrorCode::LimitExceeded, format!("A region of an account has at most {most} {what}.")).into()
}
