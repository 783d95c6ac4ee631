//! The meaning of metrics, alarms, filters and usage. It reads a state and says what follows from it; `service` does
//! that. There is no clock, socket or task in here.
//!
//! ```text
//! audit trail -> aggregation -> points -> statistics -> alarm_evaluation -> state_change -> messages of topics
//!                  |                                    alarm_rule       ->
//!                  `----------> usage  -> usage_report
//! ```
//!
//! Tenants write the patterns, rules and policies, so every matcher and graph walk takes a [`types::Steps`] budget and
//! fails with [`OverBudget`]. The parsers are linear in their input, whose size the caller limits.

#![warn(missing_docs)]

mod aggregation;
mod alarm_check;
mod alarm_evaluation;
mod alarm_graph;
mod alarm_rule;
mod api_names;
mod budget;
mod decimal;
mod dynamic_label;
mod filter_pattern;
mod filter_policy;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
mod gauges;
mod state_change;
mod statistics;
mod usage_report;

pub use aggregation::{FilterBudgets, Tally};
pub use alarm_check::{RESERVED_NAMESPACES, check_can_fire};
pub use alarm_evaluation::{evaluate, evaluated_through};
pub use alarm_graph::{AlarmGraph, RuleCache};
pub use alarm_rule::Rule;
pub use api_names::{COMPARISONS, MISSING_DATA, NO_UNIT, STATES, UNITS, iso_8601, word_of};
pub use budget::OverBudget;
pub use decimal::{decimal, float};
pub use dynamic_label::Labeled;
pub use filter_pattern::{Pattern, Selector, Text};
pub use filter_policy::FilterPolicy;
pub use gauges::{Gauge, Gauges};
pub use state_change::{NewState, for_people};
pub use statistics::{Statistic, periods, series_of};
pub use usage_report::{GroupBy, Line, Prices, Report, TrialKind, report};
