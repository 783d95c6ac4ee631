//! Arguments of `conclave alarm`.

use std::num::ParseIntError;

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
    /// Create or change an alarm on a metric.
    ///
    /// By default, a new alarm fires if a security metric counts at least one event in a minute. In an existing alarm,
    /// omitted options keep their values. A repeatable option replaces the whole list, and an empty value clears it.
    Put(Box<PutArgs>),
    /// Delete an alarm.
    Delete {
        /// Alarm name.
        alarm_name: String,
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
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
    /// Metric name, such as AccessDenied or RotationFailed. Required for a new alarm.
    #[arg(long, value_name = "NAME")]
    pub(super) metric: Option<String>,
    /// Namespace of the metric [default: Conclave/Security].
    #[arg(long)]
    pub(super) namespace: Option<String>,
    /// Dimension of the metric (repeatable).
    #[arg(long = "dimension", value_name = "NAME=VALUE")]
    pub(super) dimensions: Vec<String>,
    /// Sum, Average, Minimum, Maximum, SampleCount, or a percentile such as p99 [default: Sum].
    #[arg(long)]
    pub(super) statistic: Option<String>,
    /// How the statistic must compare with the threshold for a period to count as breaching [default: ge].
    #[arg(long, value_enum)]
    pub(super) comparison: Option<Comparison>,
    /// Value to compare the statistic with [default: 1].
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true)]
    pub(super) threshold: Option<f64>,
    /// Length of a period: 10, 20, 30 or a multiple of 60 [default: 60].
    #[arg(long, value_name = "SECONDS")]
    pub(super) period: Option<i32>,
    /// Number of recent periods to evaluate [default: 1].
    #[arg(long, value_name = "N")]
    pub(super) evaluation_periods: Option<i32>,
    /// Number of those periods that must be breaching, or `all` [default: all].
    #[arg(long, value_name = "N", value_parser = parse_datapoints)]
    pub(super) datapoints_to_alarm: Option<Datapoints>,
    /// How to treat a period without data [default: notBreaching].
    #[arg(long, value_name = "MODE")]
    #[arg(value_parser = ["notBreaching", "breaching", "ignore", "missing"])]
    pub(super) treat_missing_data: Option<String>,
    /// Topic to notify when the alarm fires, by name or ARN (repeatable).
    #[arg(long = "topic", value_name = "TOPIC")]
    pub(super) topics: Vec<String>,
    /// Also notify the topics when the alarm returns to OK.
    #[arg(long)]
    pub(super) notify_ok: bool,
    /// Stop notifying when the alarm returns to OK.
    #[arg(long, conflicts_with = "notify_ok")]
    pub(super) no_notify_ok: bool,
    /// Alarm description.
    #[arg(long, value_name = "TEXT")]
    pub(super) description: Option<String>,
}

/// How many periods must be breaching. `None` stands for all.
#[derive(Clone, Copy, Debug)]
pub(super) struct Datapoints(pub(super) Option<i32>);

fn parse_datapoints(text: &str) -> Result<Datapoints, ParseIntError> {
    Ok(Datapoints(if text == "all" { None } else { Some(text.parse()?) }))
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
