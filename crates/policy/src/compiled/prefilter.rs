//! Hints: a few words for each statement that tell most requests apart without a look at the statement.
//!
//! A user may have hundreds of statements, scattered over the memory, and a request concerns one or two of them. Their
//! hints lie side by side.

use super::action::ActionHint;
use super::{CompiledStatement, Request, RequestResource, ResourceSet};

/// Words of the beginning of a resource's last part.
const WORDS: usize = 3;

/// The traits that a request must have for a statement to concern it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Hint {
    actions: ActionHint,
    beginning: Beginning,
    /// The bits of the beginning that count.
    mask: Beginning,
}

/// The first bytes of the last part of an ARN, with zeros behind a shorter one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Beginning([u64; WORDS]);

impl Beginning {
    fn of(text: &[u8]) -> Self {
        let mut words = [0; WORDS];
        for (word, bytes) in words.iter_mut().zip(text.chunks(size_of::<u64>())) {
            *word = bytes.iter().rev().fold(0, |word, byte| word << 8 | u64::from(*byte));
        }
        Self(words)
    }
}

/// The traits of a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Traits {
    actions: ActionHint,
    beginning: Beginning,
}

impl Traits {
    pub(super) fn of(request: &Request<'_>) -> Self {
        let text = match &request.resource {
            RequestResource::Arn(arn) => arn.rest().as_bytes(),
            // Only a star is about it, which has no beginning.
            RequestResource::None => &[],
        };
        Self { actions: request.action.hint(), beginning: Beginning::of(text) }
    }
}

impl Hint {
    pub(super) fn of(statement: &CompiledStatement) -> Self {
        let text = statement.resources.as_ref().map(ResourceSet::common_beginning).unwrap_or_default();
        let known = vec![u8::MAX; text.len()];
        Self { actions: statement.actions.hint(), beginning: Beginning::of(text), mask: Beginning::of(&known) }
    }

    /// Returns whether the statement may concern a request. If the answer is no, it does not.
    pub(super) fn lets_through(&self, request: &Traits) -> bool {
        let words = self.beginning.0.iter().zip(&self.mask.0).zip(&request.beginning.0);
        let differences = words.fold(0, |all, ((wanted, mask), word)| all | (wanted ^ word) & mask);
        differences == 0 && self.actions.lets_through(request.actions)
    }
}
