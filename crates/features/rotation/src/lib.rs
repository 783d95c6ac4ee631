//! Rotation scheduling: the `rate()` and `cron()` expressions of AWS Secrets Manager and their rotation windows.
//!
//! A [`Schedule`] is parsed from `RotationRules`. It computes the next [`Window`] after a given time, and how many days
//! away that is. Both are pure functions of the rules and the time, so the next rotation date is never stored and nodes
//! cannot disagree on it.
//!
//! A [`Planner`] tracks all rotating secrets and decides which to start now. It starts none before its window, enforces
//! concurrency limits, and spreads the starts over time. [`Retries`] defines when a failed step is retried.
//!
//! A [`Timetable`] is a cron expression without the limits of Secrets Manager. Backup schedules use it.
//!
//! This crate deliberately has no clock: the time is an argument. Rotation progress is kept in `state`, the rotator is
//! chosen in `service`, and the steps are implemented in `rotators`.

#![warn(clippy::iter_over_hash_type, clippy::float_arithmetic, clippy::indexing_slicing)]

mod cron;
mod planner;
mod rotator;
mod schedule;

pub use cron::{InvalidTimetable, Timetable};
pub use planner::{ConcurrencyLimits, Entry, Planner, Progress, QueueClass, Retries, Task};
pub use rotator::{Failure, Invocation, Purpose, RotationFuture, Rotator, SecretStage, Step, Store};
pub use schedule::{InvalidSchedule, Schedule, Window};
