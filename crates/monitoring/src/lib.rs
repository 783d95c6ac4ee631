//! The meaning of metrics, alarms, filters and usage. It reads a state and says what follows from it; `service` does
//! that. There is no clock, socket or task in here.
//!
//! ```text
//! audit trail -> tally -> points in the state -> statistics -> evaluation -> change -> messages of topics
//!                  |                                           rule      ->
//!                  `----> usage in the state  -> report
//! ```
//!
//! Tenants write the patterns, rules and policies, so every matcher and graph walk takes a [`types::Steps`] budget and
//! fails with [`OverBudget`]. The parsers are linear in their input, whose size the caller limits.

#![warn(missing_docs)]

mod budget;
mod change;
mod evaluation;
mod feasibility;
mod filter_policy;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
mod gauges;
mod graph;
mod label;
mod number;
mod pattern;
mod report;
mod rule;
mod statistics;
mod tally;
mod words;

pub use budget::OverBudget;
pub use change::{NewState, for_people};
pub use evaluation::{evaluate, evaluated_through};
pub use feasibility::{RESERVED_NAMESPACES, check_can_fire};
pub use filter_policy::FilterPolicy;
pub use gauges::{Gauge, Gauges};
pub use graph::{AlarmGraph, RuleCache};
pub use label::Labeled;
pub use number::{decimal, float};
pub use pattern::{Pattern, Selector, Text};
pub use report::{GroupBy, Line, Prices, Report, TrialKind, report};
pub use rule::Rule;
pub use statistics::{Statistic, periods, series_of};
pub use tally::{FilterBudgets, Tally};
pub use words::{COMPARISONS, MISSING_DATA, NO_UNIT, STATES, UNITS, iso_8601, word_of};
