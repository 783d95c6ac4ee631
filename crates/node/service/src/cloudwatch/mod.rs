//! CloudWatch, SNS and CloudWatch Logs operations, the usage report, and their background tasks.
//!
//! ```text
//! every node   audit_metrics      audit records -> data points and call counts
//! the leader   gauges             samples gauges and expires old data points
//!              alarm_evaluation   data points -> alarm states and notifications
//!              delivery           notifications -> receivers
//! ```
//!
//! Requests never wait for these tasks. The evaluation logic is in the `cloudwatch` crate, and the data is in the
//! replicated state.

mod alarm_evaluation;
mod alarms;
pub(crate) mod audit_metrics;
mod composite_rules;
mod delivery;
mod delivery_worker;
mod describe_alarms;
mod email;
mod endpoint;
mod gauges;
mod log_group;
mod metric_filters;
mod metric_queries;
mod publish;
mod put_metric_data;
mod receivers;
mod smtp_connection;
mod subscriptions;
mod tags;
mod targets;
mod topic_policy;
mod topics;
mod usage;
mod validate;
mod webhook_signature;
mod workers;

use std::sync::{Arc, OnceLock};
use std::time::Instant;

use ::cloudwatch::{Prices, RuleCache};
use consensus::Proposal;
use state::Command;
use types::{KeyId, Principal, ProposalId, limits};

pub(crate) use self::alarms::{
    DeleteAlarms, DisableAlarmActions, EnableAlarmActions, PutCompositeAlarm, PutMetricAlarm, SetAlarmState,
};
#[cfg(test)]
pub(crate) use self::audit_metrics::count;
pub(crate) use self::describe_alarms::{DescribeAlarmHistory, DescribeAlarms, DescribeAlarmsForMetric};
pub use self::email::{MailServer, MailTls};
#[cfg(test)]
pub(crate) use self::gauges::state_gauges;
pub(crate) use self::log_group::{DescribeLogGroups, DescribeLogStreams, FilterLogEvents};
pub(crate) use self::metric_filters::{DeleteMetricFilter, DescribeMetricFilters, PutMetricFilter, TestMetricFilter};
pub(crate) use self::metric_queries::{GetMetricData, GetMetricStatistics, ListMetrics};
pub(crate) use self::publish::Publish;
pub(crate) use self::put_metric_data::PutMetricData;
pub use self::receivers::NotifySettings;
use self::receivers::Receivers;
pub use self::subscriptions::REPLACE_PASSWORD;
pub(crate) use self::subscriptions::{
    GetSubscriptionAttributes, ListSubscriptions, ListSubscriptionsByTopic, SetSubscriptionAttributes, Unsubscribe,
};
pub(crate) use self::tags::{
    ListAlarmTags, ListLogGroupTags, ListTopicTags, TagAlarm, TagTopic, UntagAlarm, UntagTopic,
};
pub(crate) use self::targets::LOG_GROUP;
pub(crate) use self::topics::{CreateTopic, DeleteTopic, GetTopicAttributes, ListTopics, SetTopicAttributes};
pub(crate) use self::usage::GetUsageReport;
use crate::pipeline::Pipeline;
use crate::pipeline::egress::{Destinations, EgressPolicy};
use crate::pipeline::live::Live;
use crate::pipeline::replicated::Replicated;
use crate::service::Service;
use crate::workers::Workers;

/// The monitoring settings that a node starts with.
#[derive(Debug, Default)]
pub struct MonitoringSettings {
    /// Allowed notification receivers.
    pub notify: NotifySettings,
    /// Prices used in usage reports.
    pub prices: Prices,
    /// Defers counting this node's requests in metrics and usage. The backlog is counted once the option is turned off.
    pub skips_counting: bool,
    /// Ports that this node listens on besides those in its membership entry.
    pub ports: Vec<u16>,
}

impl MonitoringSettings {
    /// Validates the settings without starting anything.
    ///
    /// # Errors
    /// Names the invalid mail server setting.
    pub fn prepare(self) -> Result<Monitoring, String> {
        let Self { notify, prices, skips_counting, ports } = self;
        let destinations = notify.destinations();
        let receivers = Receivers::new(notify, EgressPolicy::default())?;
        Ok(Monitoring { receivers, destinations, prices, skips_counting, ports })
    }
}

/// Validated settings for [`Service::monitor`].
pub struct Monitoring {
    /// The receivers' egress policy is a placeholder until the cluster's members are known.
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

/// The monitoring settings and resources of a running node.
pub(crate) struct Monitor {
    receivers: Arc<Live<Receivers>>,
    prices: Live<Prices>,
    rules: Arc<RuleCache>,
    workers: Workers,
}

impl Service {
    /// Starts the monitoring tasks: request counting, and on the leader, alarm evaluation and message delivery.
    /// `sink_lag` returns the lag of this node's slowest audit sink, in audit records.
    pub fn monitor(&self, settings: Monitoring, sink_lag: impl Fn() -> u64 + Send + 'static) {
        let Monitoring { mut receivers, destinations, prices, skips_counting, ports } = settings;
        receivers.reach = self.reach(destinations, ports);
        let receivers = Arc::new(Live::new(receivers));
        let rules = Arc::<RuleCache>::default();
        let workers = workers::for_requests();
        self.pipeline.extension::<OnceLock<Monitor>>().get_or_init(|| Monitor {
            receivers: receivers.clone(),
            prices: Live::new(prices),
            rules: rules.clone(),
            workers,
        });
        let pipeline = &self.pipeline;
        let isolated = pipeline.supervisor.isolated();
        if !skips_counting {
            isolated.spawn_loop("request counting", pipeline, audit_metrics::run);
        }
        isolated.spawn_loop("cluster metrics", pipeline, |ticker| gauges::run(ticker, sink_lag));
        isolated.spawn_loop(alarm_evaluation::TASK, pipeline, |ticker| alarm_evaluation::run(ticker, rules));
        isolated.spawn_loop(delivery::TASK, pipeline, |ticker| delivery::run(ticker, receivers));
    }

    /// Replaces the allowed notification receivers. Pending messages use them from their next attempt.
    ///
    /// # Errors
    /// Names the invalid mail server setting.
    pub fn set_notify_settings(&self, notify: NotifySettings, ports: Vec<u16>) -> Result<(), String> {
        let reach = self.reach(notify.destinations(), ports);
        let receivers = Receivers::new(notify, reach)?;
        if let Some(monitor) = self.pipeline.extension::<OnceLock<Monitor>>().get() {
            monitor.receivers.store(receivers);
        }
        Ok(())
    }

    /// Replaces the prices used in usage reports.
    pub fn set_prices(&self, prices: Prices) {
        if let Some(monitor) = self.pipeline.extension::<OnceLock<Monitor>>().get() {
            monitor.prices.store(prices);
        }
    }
}

/// Proposes a command as the system principal and returns whether it succeeded.
async fn propose(pipeline: &Pipeline<impl Replicated>, command: Command) -> bool {
    let decided_at = pipeline.replicated.local_state().applied_index;
    let id = ProposalId::new(decided_at, key_service::random());
    let proposal = Proposal { id, principal: Principal::System, decided_at, command };
    let receipt = pipeline.replicated.propose(proposal, Instant::now() + limits::REQUEST_DEADLINE).await;
    receipt.is_ok_and(|receipt| receipt.outcome.is_ok())
}

/// Generates a random UUID.
fn new_id() -> String {
    KeyId(crate::pipeline::request_id::new_uuid()).to_string()
}
