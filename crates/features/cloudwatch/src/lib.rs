//! CloudWatch logic: metrics, alarms, metric filters and usage reports.
//!
//! This crate computes results from the replicated state, and the `service` crate acts on them. It does no I/O, reads
//! no clock and spawns no tasks.
//!
//! ```text
//! audit trail -> aggregation -> data points -> statistics -> alarm_evaluation -> state_change -> topic messages
//!                  |                                         alarm_rule       ->
//!                  `----------> usage       -> usage_report
//! ```
//!
//! Patterns, rules and policies are written by tenants, so every matcher and graph traversal takes a [`types::Steps`]
//! budget and fails with [`OverBudget`] when it runs out. The parsers run in linear time, and the caller limits their
//! input size.

mod aggregation;
mod alarm_evaluation;
mod alarm_graph;
mod alarm_rule;
mod alarm_validation;
mod api_names;
mod budget;
mod decimal;
mod dynamic_label;
mod filter_pattern;
mod filter_policy;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
mod gauges;
pub mod presets;
mod state_change;
mod statistics;
mod usage_report;

pub use aggregation::{FilterBudgets, Tally};
pub use alarm_evaluation::{evaluate, evaluated_through};
pub use alarm_graph::{AlarmGraph, RuleCache};
pub use alarm_rule::Rule;
pub use alarm_validation::{RESERVED_NAMESPACES, check_can_fire};
pub use api_names::{COMPARISONS, MISSING_DATA, NO_UNIT, STATES, UNITS, api_name_of, iso_8601};
pub use budget::OverBudget;
pub use decimal::{decimal, float};
pub use dynamic_label::Labeled;
pub use filter_pattern::{Pattern, Selector, Text};
pub use filter_policy::FilterPolicy;
pub use gauges::{Gauge, Gauges};
pub use state_change::{NewState, email_text};
pub use statistics::{Statistic, periods, series_of};
pub use usage_report::{GroupBy, Line, Prices, Report, TrialKind, report};
