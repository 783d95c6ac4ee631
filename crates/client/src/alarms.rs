//! CloudWatch alarms, and the SNS topics that they notify.
//!
//! Requests and responses are the messages of `conclave.monitoring.v1` and `conclave.topics.v1`.

pub use proto::monitoring::v1::{
    AlarmHistoryItem, CompositeAlarm, DeleteAlarmsRequest, DeleteAlarmsResponse, DescribeAlarmHistoryRequest,
    DescribeAlarmHistoryResponse, DescribeAlarmsRequest, DescribeAlarmsResponse, Dimension, DisableAlarmActionsRequest,
    DisableAlarmActionsResponse, EnableAlarmActionsRequest, EnableAlarmActionsResponse, MetricAlarm,
    PutMetricAlarmRequest, PutMetricAlarmResponse, SetAlarmStateRequest, SetAlarmStateResponse,
};
pub use proto::topics::v1::{
    CreateTopicRequest, CreateTopicResponse, ListSubscriptionsRequest, ListSubscriptionsResponse, SubscribeRequest,
    SubscribeResponse, UnsubscribeRequest, UnsubscribeResponse,
};

use crate::messages::services;

services! {
    /// Client for managing alarms.
    Alarms as alarms {
        /// Creates or replaces a metric alarm.
        Idempotent put_metric_alarm(PutMetricAlarmRequest) -> PutMetricAlarmResponse;
        /// Returns one page of alarms.
        Read describe_alarms(DescribeAlarmsRequest) -> DescribeAlarmsResponse;
        /// Returns one page of the alarm history.
        Read describe_alarm_history(DescribeAlarmHistoryRequest) -> DescribeAlarmHistoryResponse;
        /// Sets an alarm's state until its next evaluation, and notifies the topics for that state.
        Idempotent set_alarm_state(SetAlarmStateRequest) -> SetAlarmStateResponse;
        /// Enables the notifications of alarms.
        Idempotent enable_alarm_actions(EnableAlarmActionsRequest) -> EnableAlarmActionsResponse;
        /// Disables the notifications of alarms.
        Idempotent disable_alarm_actions(DisableAlarmActionsRequest) -> DisableAlarmActionsResponse;
        /// Deletes alarms.
        Never delete_alarms(DeleteAlarmsRequest) -> DeleteAlarmsResponse;
    }
    /// Client for managing notification topics and their subscriptions.
    Topics as topics {
        /// Creates a topic, or returns the existing one.
        Idempotent create_topic(CreateTopicRequest) -> CreateTopicResponse;
        /// Subscribes an email address or a webhook to a topic.
        Idempotent subscribe(SubscribeRequest) -> SubscribeResponse;
        /// Deletes a subscription.
        Never unsubscribe(UnsubscribeRequest) -> UnsubscribeResponse;
        /// Returns one page of the account's subscriptions.
        Read list_subscriptions(ListSubscriptionsRequest) -> ListSubscriptionsResponse;
    }
}
