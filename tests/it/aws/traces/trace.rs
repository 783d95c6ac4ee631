//! Types and constructors for defining traces.

/// A sequence of operations on one secret.
pub(super) struct Trace {
    pub(super) name: &'static str,
    pub(super) steps: &'static [Step],
}

/// A request and its expected outcome.
pub(super) struct Step {
    pub(super) operation: &'static str,
    pub(super) request: &'static str,
    pub(super) expected: Expected,
}

#[derive(Debug)]
pub(super) enum Expected {
    /// Exactly these fields.
    Answer(&'static str),
    /// At least these fields.
    Part(&'static str),
    /// A success with an empty response.
    Nothing,
    /// An error with this code and message.
    Refusal(&'static str, &'static str),
    /// An error with this code. AWS's message is unknown.
    Code(&'static str),
}

pub(super) const fn answers(operation: &'static str, request: &'static str, answer: &'static str) -> Step {
    Step { operation, request, expected: Expected::Answer(answer) }
}

pub(super) const fn shows(operation: &'static str, request: &'static str, part: &'static str) -> Step {
    Step { operation, request, expected: Expected::Part(part) }
}

pub(super) const fn is_silent(operation: &'static str, request: &'static str) -> Step {
    Step { operation, request, expected: Expected::Nothing }
}

pub(super) const fn refuses(
    operation: &'static str,
    request: &'static str,
    code: &'static str,
    text: &'static str,
) -> Step {
    Step { operation, request, expected: Expected::Refusal(code, text) }
}

pub(super) const fn refuses_somehow(operation: &'static str, request: &'static str, code: &'static str) -> Step {
    Step { operation, request, expected: Expected::Code(code) }
}
