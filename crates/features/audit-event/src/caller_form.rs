//! The forms in which a search can name a caller.

/// What a caller's ARN or [display name](crate::caller_name()) says about the matching records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallerForm<'a> {
    /// Root, a user or a role session with this name.
    Named(&'a str),
    /// Any session of the role with this name.
    Role(&'a str),
    /// The holder of a token, or a caller from another account, with this principal ID.
    External(&'a str),
    Service,
    Unauthenticated,
    /// The text can only be a token's subject.
    Subject,
}

impl<'a> CallerForm<'a> {
    pub fn of(caller: &'a str) -> Self {
        let resource = caller.strip_prefix("arn:").and_then(|arn| arn.splitn(5, ':').nth(4));
        let short = resource.unwrap_or_else(|| split_account(caller).1);
        let last = short.rsplit('/').next().unwrap_or_default();
        match short.split_once('/') {
            None if !short.contains(':') => Self::Named(short),
            Some(("role", rest)) if resource.is_some() || rest == last => Self::Role(last),
            Some(("user" | "role" | "assumed-role", _)) => Self::Named(last),
            Some(("web-identity", id)) => Self::External(id),
            Some(("account", rest)) => rest.split_once('/').map_or(Self::Subject, |(_, id)| Self::External(id)),
            Some(("service", _)) => Self::Service,
            Some(("unauthenticated", _)) => Self::Unauthenticated,
            _ => Self::Subject,
        }
    }
}

/// Returns whether a caller's name or ARN ends with a user or session name, which several subjects can share.
pub fn is_named_caller(caller: &str) -> bool {
    matches!(CallerForm::of(caller), CallerForm::Named(_))
}

/// Returns the attribute key with which SearchEvents finds a caller, given any form of the caller's name.
pub fn caller_attribute_key(caller: &str) -> &'static str {
    if caller.contains([':', '/']) { "Caller" } else { "Username" }
}

/// Splits off the account ID that precedes a display name in a search of all accounts.
pub fn split_account(caller: &str) -> (Option<&str>, &str) {
    match caller.split_once(':') {
        Some((id, short)) if id.len() == 12 && id.bytes().all(|byte| byte.is_ascii_digit()) => (Some(id), short),
        _ => (None, caller),
    }
}
