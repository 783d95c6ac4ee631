//! The table: what is asked, and what is answered, by subject.

mod deletion;
mod labels;
mod names;
mod values;

use super::trace::Trace;

const NOT_FOUND: &str = "Secrets Manager can't find the specified secret.";

/// All of them.
pub(super) fn traces() -> impl Iterator<Item = &'static Trace> {
    [labels::TRACES, values::TRACES, names::TRACES, deletion::TRACES].into_iter().flatten()
}
