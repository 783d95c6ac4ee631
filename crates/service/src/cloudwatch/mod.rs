//! Monitoring: the operations of CloudWatch, SNS and CloudWatch Logs, the report of usage, and the loops behind them.
//!
//! ```text
//! every node   audit_metrics      its audit records -> points and calls in the state
//! the leader   gauges             gauges, and the end of old points
//!              alarm_evaluation   points -> states of alarms, with their messages
//!              delivery           messages -> receivers
//! ```
//!
//! No request waits for any of it. The crate `monitoring` has the meaning, and `state` the records.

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
pub(crate) use self::log_group::{DescribeLogGroups, DescribeLogStreams, FilterLogEvents};
pub(crate) use self::metric_filters::{DeleteMetricFilter, DescribeMetricFilters, PutMetricFilter, TestMetricFilter};
pub(crate) use self::metric_queries::{GetMetricData, GetMetricStatistics, ListMetrics};
pub(crate) use self::publish::Publish;
pub(crate) use self::put_metric_data::PutMetricData;
pub use self::receivers::NotifySettings;
use self::receivers::Receivers;
pub(crate) use self::subscriptions::{
    GetSubscriptionAttributes, ListSubscriptions, ListSubscriptionsByTopic, SetSubscriptionAttributes, Unsubscribe,
};
pub(crate) use self::tags::{
    ListAlarmTags, ListLogGroupTags, ListTopicTags, TagAlarm, TagTopic, UntagAlarm, UntagTopic,
};
pub(crate) use self::targets::LOG_GROUP;
pub(crate) use self::topics::{CreateTopic, DeleteTopic, GetTopicAttributes, ListTopics, SetTopicAttributes};
pub(crate) use self::usage::GetUsageReport;
use self::workers::Workers;
use crate::pipeline::Pipeline;
use crate::pipeline::egress::{Destinations, Reach};
use crate::pipeline::replicated::Replicated;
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
        self.pipeline.extension::<OnceLock<Monitor>>().get_or_init(|| Monitor {
            receivers: receivers.clone(),
            prices,
            rules: rules.clone(),
            workers,
        });
        let pipeline = Arc::downgrade(&self.pipeline);
        if !skips_counting {
            tasks::spawn(audit_metrics::run(pipeline.clone()));
        }
        tasks::spawn(gauges::run(pipeline.clone(), sink_lag));
        tasks::spawn(alarm_evaluation::run(pipeline.clone(), rules));
        tasks::spawn(delivery::run(pipeline, receivers));
    }
}

/// Proposes a command of the cluster itself, and returns whether it was carried out.
async fn propose(pipeline: &Pipeline<impl Replicated>, command: Command) -> bool {
    let decided_at = pipeline.replicated.local_state().applied_index;
    let id = ProposalId::new(decided_at, key_service::random());
    let proposal = Proposal { id, principal: Principal::System, decided_at, command };
    let receipt = pipeline.replicated.propose(proposal, Instant::now() + limits::REQUEST_DEADLINE).await;
    receipt.is_ok_and(|receipt| receipt.outcome.is_ok())
}

/// A random UUID.
fn new_id() -> String {
    KeyId(crate::pipeline::request_id::new_uuid()).to_string()
}
