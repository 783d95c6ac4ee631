//! Monitoring: the operations of CloudWatch, SNS and CloudWatch Logs, the report of usage, and the loops behind them.
//!
//! ```text
//! every node   count      its audit records -> points and calls in the state
//! the leader   measure    gauges, and the end of old points
//!              evaluate   points -> states of alarms, with their messages
//!              deliver    messages -> receivers
//! ```
//!
//! No request waits for any of it. The crate `monitoring` has the meaning, and `state` the records.

mod alarm_lists;
mod alarms;
pub(crate) mod count;
mod courier;
mod deliver;
mod endpoint;
mod evaluate;
mod filters;
mod log_group;
mod mail;
mod measure;
mod points;
mod publish;
mod queries;
mod receivers;
mod rules;
mod shape;
mod signature;
mod subject;
mod subscriptions;
mod tags;
mod topic_policy;
mod topics;
mod usage;
mod workers;

use std::sync::{Arc, OnceLock};
use std::time::Instant;

use ::monitoring::{Prices, RuleCache};
use consensus::Proposal;
use state::Command;
use types::{KeyId, Principal, ProposalId, limits};

pub(crate) use self::alarm_lists::{DescribeAlarmHistory, DescribeAlarms, DescribeAlarmsForMetric};
pub(crate) use self::alarms::{
    DeleteAlarms, DisableAlarmActions, EnableAlarmActions, PutCompositeAlarm, PutMetricAlarm, SetAlarmState,
};
#[cfg(test)]
pub(crate) use self::count::count;
pub(crate) use self::filters::{DeleteMetricFilter, DescribeMetricFilters, PutMetricFilter, TestMetricFilter};
pub(crate) use self::log_group::{DescribeLogGroups, DescribeLogStreams, FilterLogEvents};
pub use self::mail::{MailServer, MailTls};
pub(crate) use self::points::PutMetricData;
pub(crate) use self::publish::Publish;
pub(crate) use self::queries::{GetMetricData, GetMetricStatistics, ListMetrics};
pub use self::receivers::NotifySettings;
use self::receivers::Receivers;
pub(crate) use self::subject::LOG_GROUP;
pub(crate) use self::subscriptions::{
    GetSubscriptionAttributes, ListSubscriptions, ListSubscriptionsByTopic, SetSubscriptionAttributes, Unsubscribe,
};
pub(crate) use self::tags::{
    ListAlarmTags, ListLogGroupTags, ListTopicTags, TagAlarm, TagTopic, UntagAlarm, UntagTopic,
};
pub(crate) use self::topics::{CreateTopic, DeleteTopic, GetTopicAttributes, ListTopics, SetTopicAttributes};
pub(crate) use self::usage::GetUsageReport;
use self::workers::Workers;
use crate::door::Door;
use crate::reach::{Destinations, Reach};
use crate::replicated::Replicated;
use crate::service::Service;

/// The settings of monitoring. They must be the same on every node, or a change of the leader changes them.
#[derive(Debug, Default)]
pub struct MonitoringSettings {
    /// The receivers that messages may go to.
    pub notify: NotifySettings,
    /// The prices in reports of usage.
    pub prices: Prices,
    /// True if this node puts off counting its requests in metrics and usage. They are counted when it is false again.
    pub skips_counting: bool,
    /// Ports of this node that are not in its membership.
    pub ports: Vec<u16>,
}

impl MonitoringSettings {
    /// Validates the settings without starting anything.
    ///
    /// # Errors
    /// The setting of the mail server that cannot be used.
    pub fn prepare(self) -> Result<Monitoring, String> {
        let Self { notify, prices, skips_counting, ports } = self;
        let destinations = notify.destinations();
        let receivers = Receivers::new(notify, Reach::default())?;
        Ok(Monitoring { receivers, destinations, prices, skips_counting, ports })
    }
}

/// Validated settings for [`Service::monitor`].
pub struct Monitoring {
    /// The receivers' reach is a placeholder until the cluster's members are known.
    receivers: Receivers,
    destinations: Destinations,
    prices: Prices,
    skips_counting: bool,
    ports: Vec<u16>,
}

impl std::fmt::Debug for Monitoring {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Monitoring").finish_non_exhaustive()
    }
}

/// The settings as the node uses them.
pub(crate) struct Monitor {
    receivers: Arc<Receivers>,
    prices: Prices,
    rules: Arc<RuleCache>,
    workers: Workers,
}

impl Service {
    /// Has the node count its requests, and look after alarms and messages whenever it leads. `sink_lag` tells how
    /// many audit records the slowest receiver of this node's trail lacks.
    pub fn monitor(&self, settings: Monitoring, sink_lag: impl Fn() -> u64 + Send + 'static) {
        let Monitoring { mut receivers, destinations, prices, skips_counting, ports } = settings;
        receivers.reach = self.reach(destinations, ports);
        let receivers = Arc::new(receivers);
        let (rules, workers) = (Arc::<RuleCache>::default(), Workers::for_requests());
        self.door.extension::<OnceLock<Monitor>>().get_or_init(|| Monitor {
            receivers: receivers.clone(),
            prices,
            rules: rules.clone(),
            workers,
        });
        let door = Arc::downgrade(&self.door);
        if !skips_counting {
            tasks::spawn(count::run(door.clone()));
        }
        tasks::spawn(measure::run(door.clone(), sink_lag));
        tasks::spawn(evaluate::run(door.clone(), rules));
        tasks::spawn(deliver::run(door, receivers));
    }
}

/// Proposes a command of the cluster itself, and returns whether it was carried out.
async fn propose(door: &Door<impl Replicated>, command: Command) -> bool {
    let decided_at = door.replicated.local_state().applied_index;
    let id = ProposalId::new(decided_at, key_service::random());
    let proposal = Proposal { id, principal: Principal::System, decided_at, command };
    let receipt = door.replicated.propose(proposal, Instant::now() + limits::REQUEST_DEADLINE).await;
    receipt.is_ok_and(|receipt| receipt.outcome.is_ok())
}

/// A random UUID.
fn new_id() -> String {
    KeyId(crate::request_id::new_uuid()).to_string()
}
