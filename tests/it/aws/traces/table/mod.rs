//! The recorded requests and expected responses, by topic.

mod deletion;
mod labels;
mod names;
mod values;

use super::trace::Trace;

const NOT_FOUND: &str = "Secrets Manager can't find the specified secret.";

pub(super) fn traces() -> impl Iterator<Item = &'static Trace> {
    [labels::TRACES, values::TRACES, names::TRACES, deletion::TRACES].into_iter().flatten()
}
