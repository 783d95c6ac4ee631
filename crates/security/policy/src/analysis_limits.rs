//! Limits on the work and the output of analyses.
//!
//! Every analysis takes a [`Steps`] budget and pays for work before doing it. One that cannot pay never reports a
//! partial result as complete.

use types::{ApiError, ErrorCode, Steps};

/// The work budget of one analysis on a node. An analysis cannot be interrupted.
pub const ANALYSIS_STEPS: u64 = 1 << 24;
/// The cost of comparing one unit of a statement's size.
pub(crate) const SCAN_STEPS: u64 = 8;
/// The cost of copying, compiling or formatting one unit of a statement's size.
pub(crate) const COPY_STEPS: u64 = 128;
/// The maximum number of sentences in a list, before the one that counts the rest.
pub(crate) const MAX_SENTENCES: usize = 20;
pub(crate) const MAX_SENTENCE_BYTES: usize = 2_048;
/// The maximum length of a value or statement ID that a result quotes.
pub(crate) const MAX_QUOTED_BYTES: usize = 256;

/// An analysis exceeded its budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("The analysis exceeds the work limit. Use policies with fewer statements, conditions or wildcards.")]
pub struct TooComplex;

impl From<TooComplex> for ApiError {
    fn from(error: TooComplex) -> Self {
        Self::new(ErrorCode::Validation, error.to_string())
    }
}

/// Pays for `items` units of work that cost `each` steps.
pub(crate) fn charge(steps: &Steps, items: usize, each: u64) -> Result<(), TooComplex> {
    steps.take(each.saturating_mul(items as u64));
    if steps.is_exhausted() { Err(TooComplex) } else { Ok(()) }
}

/// Runs `analysis` with at most [`ANALYSIS_STEPS`] of a request's budget.
pub(crate) fn capped<T>(request: &Steps, analysis: impl FnOnce(&Steps) -> T) -> T {
    let given = ANALYSIS_STEPS.min(request.left());
    let steps = Steps::new(given);
    let result = analysis(&steps);
    request.take(given - steps.left());
    result
}

/// Copies up to `max_bytes` of `text`, and marks an omission with an ellipsis.
pub(crate) fn shorten(text: &str, max_bytes: usize) -> String {
    let (start, rest) = text.split_at(text.floor_char_boundary(max_bytes));
    [start, if rest.is_empty() { "" } else { "..." }].concat()
}

/// Describes the first [`MAX_SENTENCES`] items, and counts the rest.
pub(crate) fn summarize<T>(items: impl IntoIterator<Item = T>, describe: impl Fn(T) -> String) -> Vec<String> {
    let mut items = items.into_iter().fuse();
    let described = items.by_ref().take(MAX_SENTENCES).map(|item| shorten(&describe(item), MAX_SENTENCE_BYTES));
    let mut sentences: Vec<_> = described.collect();
    let omitted = items.count();
    sentences.extend((omitted > 0).then(|| format!("{omitted} more (not shown)")));
    sentences
}
