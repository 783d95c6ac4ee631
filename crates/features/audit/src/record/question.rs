//! The questions that the authorizer asked for a request, from which a replay decides it again.

use std::borrow::Cow;

/// A permission that a request needed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Question {
    pub action: Cow<'static, str>,
    /// The ARN that policies were matched against, or `None` for `*`.
    pub resource: Option<String>,
    /// The requested region, if it is not the record's.
    pub region: Option<String>,
    pub requirement: Requirement,
    pub is_allowed: bool,
}

/// What the caller's identity policies must say, given all other policies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Requirement {
    Allow,
    /// A resource policy or a grant allows the action, or it is allowed by default.
    NoDeny,
    /// Another policy or a built-in rule denies the action.
    Unsatisfiable,
    /// The resource is the start of an ARN. An Allow on `*` is enough, and so is the permission to describe any secret
    /// with that start, unless the action is denied.
    Folder,
}
