//! Arguments of `conclave alarm`.

use clap::{Args, Subcommand, ValueEnum};

#[derive(Debug, Subcommand)]
pub enum AlarmCommand {
    /// List alarms and their states.
    List {
        /// Filter by name prefix.
        prefix: Option<String>,
        /// Filter by state.
        #[arg(long, value_enum, ignore_case = true)]
        state: Option<AlarmState>,
    },
    /// Show an alarm's definition and state.
    Describe {
        /// Alarm name.
        alarm_name: String,
    },
    /// Create or replace an alarm on a metric.
    ///
    /// By default, the alarm fires if a security metric counts at least one event in a minute.
    Put(Box<PutArgs>),
    /// Delete an alarm.
    Delete {
        /// Alarm name.
        alarm_name: String,
    },
    /// Show state changes and notifications from the last 14 days, newest first.
    History {
        /// Alarm name [default: all alarms].
        alarm_name: Option<String>,
    },
    /// Set an alarm's state until its next evaluation, to test its notifications.
    SetState {
        /// Alarm name.
        alarm_name: String,
        /// New state.
        #[arg(value_enum, ignore_case = true)]
        state: AlarmState,
        /// Reason to include in the notifications and the history.
        #[arg(long, value_name = "TEXT", default_value = "Set from the command line")]
        reason: String,
    },
    /// Stop an alarm's notifications. The alarm is still evaluated.
    Mute {
        /// Alarm name.
        alarm_name: String,
    },
    /// Resume an alarm's notifications.
    Unmute {
        /// Alarm name.
        alarm_name: String,
    },
    /// Send a topic's notifications to an email address or a webhook. Creates the topic if needed.
    Subscribe {
        /// Topic name.
        topic: String,
        /// Email address or `https://` URL. Pass `-` to read it from a prompt or stdin, as a URL with a password
        /// requires.
        endpoint: String,
    },
    /// List the subscriptions of all topics.
    Subscriptions,
    /// Delete a subscription.
    Unsubscribe {
        /// Subscription ARN, as shown by `alarm subscriptions`.
        subscription_arn: String,
    },
}

#[derive(Debug, Args)]
pub struct PutArgs {
    /// Alarm name.
    pub(super) alarm_name: String,
    /// Metric name, such as AccessDenied or RotationFailed.
    #[arg(long, value_name = "NAME")]
    pub(super) metric: String,
    /// Namespace of the metric.
    #[arg(long, default_value = "Conclave/Security")]
    pub(super) namespace: String,
    /// Dimension of the metric (repeatable).
    #[arg(long = "dimension", value_name = "NAME=VALUE")]
    pub(super) dimensions: Vec<String>,
    /// Sum, Average, Minimum, Maximum, SampleCount, or a percentile such as p99.
    #[arg(long, default_value = "Sum")]
    pub(super) statistic: String,
    /// How the statistic must compare with the threshold for a period to count as breaching.
    #[arg(long, value_enum, default_value = "ge")]
    pub(super) comparison: Comparison,
    /// Value to compare the statistic with.
    #[arg(long, value_name = "NUMBER", default_value = "1", allow_negative_numbers = true)]
    pub(super) threshold: f64,
    /// Length of a period: 10, 20, 30 or a multiple of 60.
    #[arg(long, value_name = "SECONDS", default_value_t = 60)]
    pub(super) period: i32,
    /// Number of recent periods to evaluate.
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub(super) evaluation_periods: i32,
    /// Number of those periods that must be breaching [default: all].
    #[arg(long, value_name = "N")]
    pub(super) datapoints_to_alarm: Option<i32>,
    /// How to treat a period without data.
    #[arg(long, value_name = "MODE", default_value = "notBreaching")]
    #[arg(value_parser = ["notBreaching", "breaching", "ignore", "missing"])]
    pub(super) treat_missing_data: String,
    /// Topic to notify when the alarm fires, by name or ARN (repeatable).
    #[arg(long = "topic", value_name = "TOPIC")]
    pub(super) topics: Vec<String>,
    /// Also notify the topics when the alarm returns to OK.
    #[arg(long, requires = "topics")]
    pub(super) notify_ok: bool,
    /// Alarm description.
    #[arg(long, value_name = "TEXT")]
    pub(super) description: Option<String>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
#[value(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum AlarmState {
    Ok,
    Alarm,
    InsufficientData,
}

impl AlarmState {
    pub(super) const fn aws_name(self) -> &'static str {
        match self {
            Self::Ok => "OK",
            Self::Alarm => "ALARM",
            Self::InsufficientData => "INSUFFICIENT_DATA",
        }
    }
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum Comparison {
    /// Greater than or equal.
    Ge,
    /// Greater than.
    Gt,
    /// Less than or equal.
    Le,
    /// Less than.
    Lt,
}

impl Comparison {
    pub(super) const fn aws_name(self) -> &'static str {
        match self {
            Self::Ge => "GreaterThanOrEqualToThreshold",
            Self::Gt => "GreaterThanThreshold",
            Self::Le => "LessThanOrEqualToThreshold",
            Self::Lt => "LessThanThreshold",
        }
    }
}
