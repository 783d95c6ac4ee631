//! The meaning of metrics, alarms, filters and usage. It reads a state and says what follows from it; `service` does
//! that. There is no clock, socket or task in here.
//!
//! ```text
//! audit trail -> tally -> points in the state -> statistics -> evaluation -> change -> messages of topics
//!                  |                                           rule      ->
//!                  `----> usage in the state  -> report
//! ```

#![warn(missing_docs)]

mod change;
mod evaluation;
mod filter_policy;
mod gauges;
mod number;
mod pattern;
mod report;
mod rule;
mod statistics;
mod tally;
mod words;

pub use change::{NewState, for_people};
pub use evaluation::{evaluate, evaluated_through};
pub use filter_policy::FilterPolicy;
pub use gauges::{Gauge, Gauges};
pub use number::{decimal, float};
pub use pattern::{Pattern, Selector, Text};
pub use report::{GroupBy, Line, Prices, Report, TrialKind, report};
pub use rule::{Rule, children_of, evaluate_composite, leads_to, parents_after};
pub use statistics::{Statistic, periods, series_of};
pub use tally::Tally;
pub use words::{COMPARISONS, MISSING_DATA, NO_UNIT, STATES, UNITS, iso_8601, word_of};
