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
    Exact(&'static str),
    /// At least these fields.
    Subset(&'static str),
    /// A success with an empty response.
    Empty,
    /// An error with this code and message.
    Failure(&'static str, &'static str),
    /// An error with this code. AWS's message is unknown.
    Code(&'static str),
}

pub(super) const fn returns(operation: &'static str, request: &'static str, response: &'static str) -> Step {
    Step { operation, request, expected: Expected::Exact(response) }
}

pub(super) const fn returns_subset(operation: &'static str, request: &'static str, part: &'static str) -> Step {
    Step { operation, request, expected: Expected::Subset(part) }
}

pub(super) const fn returns_empty(operation: &'static str, request: &'static str) -> Step {
    Step { operation, request, expected: Expected::Empty }
}

pub(super) const fn fails(
    operation: &'static str,
    request: &'static str,
    code: &'static str,
    text: &'static str,
) -> Step {
    Step { operation, request, expected: Expected::Failure(code, text) }
}

pub(super) const fn fails_with_code(operation: &'static str, request: &'static str, code: &'static str) -> Step {
    Step { operation, request, expected: Expected::Code(code) }
}
