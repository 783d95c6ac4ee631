//! The time when secrets are rotated: `rate()` and `cron()` in the dialect of AWS Secrets Manager, and the windows that
//! they give.
//!
//! A [`Schedule`] is read from the members of `RotationRules` and answers two questions: which [`Window`] comes next
//! after a moment, and how many days away it is. Both are functions of the rules and the moment alone. So the date of
//! the next rotation is computed and never stored, and no node can hold another date.
//!
//! A [`Planner`] knows all secrets that rotate and says which of them to take up now: none before its window, no more
//! at once than allowed, and not all of them in the first second. [`Retries`] say when a failed step is tried again.
//!
//! A [`Timetable`] is a cron expression without the limits of Secrets Manager. Backup schedules use it.
//!
//! What is deliberately not here: a clock (the moment is an argument), the progress of a secret's rotation (`state`),
//! the choice of the rotator (`service`), and the steps themselves (`rotators`, behind the port).

#![warn(missing_docs, clippy::iter_over_hash_type, clippy::float_arithmetic, clippy::indexing_slicing)]

mod cron;
mod planner;
mod rotator;
mod schedule;

pub use cron::{InvalidTimetable, Timetable};
pub use planner::{Bounds, Entry, Planner, Progress, Retries, Task, Turn};
pub use rotator::{Answering, Failure, Invocation, Rotator, Step, Store, Which};
pub use schedule::{Invalid, Schedule, Window};
