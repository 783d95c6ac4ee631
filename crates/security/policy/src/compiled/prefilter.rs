//! Hints: a prefilter of a few machine words per statement, which rules out most requests without reading the
//! statement.
//!
//! A user may have hundreds of statements scattered across the heap, of which a request matches one or two. Hints are
//! stored contiguously, so scanning them is cache-friendly.

use super::action::ActionHint;
use super::{CompiledStatement, Request, RequestResource, ResourceSet};

/// The length of a resource prefix, in 64-bit words.
const WORDS: usize = 3;

/// A necessary condition for a statement to apply to a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Hint {
    actions: ActionHint,
    prefix: ResourcePrefix,
    /// The significant bits of `prefix`.
    mask: ResourcePrefix,
}

/// The first bytes of an ARN's last part, padded with zeros.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ResourcePrefix([u64; WORDS]);

impl ResourcePrefix {
    fn of(text: &[u8]) -> Self {
        let mut words = [0; WORDS];
        for (word, bytes) in words.iter_mut().zip(text.chunks(size_of::<u64>())) {
            *word = bytes.iter().rev().fold(0, |word, byte| word << 8 | u64::from(*byte));
        }
        Self(words)
    }
}

/// The summary of a request that hints are checked against.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RequestSummary {
    actions: ActionHint,
    prefix: ResourcePrefix,
}

impl RequestSummary {
    pub(super) fn of(request: &Request<'_>) -> Self {
        let text = match &request.resource {
            RequestResource::Arn(arn) => arn.rest().as_bytes(),
            // Only the pattern `*` matches such a request, and its prefix is empty.
            RequestResource::None => &[],
        };
        Self { actions: request.action.hint(), prefix: ResourcePrefix::of(text) }
    }
}

impl Hint {
    pub(super) fn of(statement: &CompiledStatement) -> Self {
        let text = statement.resources.as_ref().map(ResourceSet::common_resource_prefix).unwrap_or_default();
        let known = vec![u8::MAX; text.len()];
        Self { actions: statement.actions.hint(), prefix: ResourcePrefix::of(text), mask: ResourcePrefix::of(&known) }
    }

    /// Returns whether the statement may apply to the request. There are no false negatives.
    pub(super) fn may_match(&self, request: &RequestSummary) -> bool {
        let words = self.prefix.0.iter().zip(&self.mask.0).zip(&request.prefix.0);
        let differences = words.fold(0, |all, ((wanted, mask), word)| all | (wanted ^ word) & mask);
        differences == 0 && self.actions.may_match(request.actions)
    }
}
