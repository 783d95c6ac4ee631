//! The structure of the exception tables that supplement a service's model.

/// The tables for one service, with a reason for each entry. The tests fail on stale entries.
pub(super) struct Tables {
    /// The service name in botocore.
    pub(super) service: &'static str,
    /// The name of the conformance sheet.
    pub(super) sheet: &'static str,
    /// True if modeled errors use the key `Message` rather than `message`.
    pub(super) capital_messages: bool,
    /// Errors that have no message, so that they reveal nothing but their code.
    pub(super) silent: &'static [&'static str],
    /// Errors that an operation returns although its model omits them: operation, error and reason.
    pub(super) beyond: &'static [(&'static str, &'static str, &'static str)],
    /// Fields that are required although the model marks them optional.
    pub(super) needed: &'static [(&'static str, &'static str)],
    /// All operations in the model.
    pub(super) operations: &'static [&'static str],
    /// Unsupported operations.
    pub(super) not_served: &'static [(&'static str, &'static str)],
    /// Request fields that the server ignores.
    pub(super) ignored: &'static [(&'static str, &'static str)],
    /// Request fields that the server reads but that no successful call here uses.
    pub(super) not_used: &'static [(&'static str, &'static str)],
    /// Response fields that no call here returns.
    pub(super) not_shown: &'static [(&'static str, &'static str)],
    /// Constraints that AWS itself does not enforce as modeled: field, bound and reason.
    pub(super) exceptions: &'static [(&'static str, &'static str, &'static str)],
    /// Modeled errors: operation or `*`, error, and how it is tested. An entry for a specific operation takes
    /// precedence over `*`.
    pub(super) errors: &'static [(&'static str, &'static str, ErrorTest)],
}

/// The way in which a modeled error is tested.
pub(super) enum ErrorTest {
    /// Triggered by this request, which is merged into the operation's minimal request. A null removes a field.
    Here(&'static str),
    /// Covered by the named test.
    Test(&'static str),
    /// Untested, for this reason.
    Not(&'static str),
}

impl Tables {
    /// Looks up how an error of an operation is tested.
    pub(super) fn error_test(&self, operation: &str, error: &str) -> Option<&'static ErrorTest> {
        let of = |name: &str| self.errors.iter().find(|(listed, known, _)| *listed == name && *known == error);
        of(operation).or_else(|| of("*")).map(|(_, _, how)| how)
    }
}

/// Returns the reason why a field is listed as an exception.
pub(super) fn reason(list: &[(&str, &'static str)], operation: &str, member: &str) -> Option<&'static str> {
    let covers = |listed: &str| {
        let (member, Some((of, name))) = (format!(".{member}."), listed.split_once('.')) else {
            return listed == operation;
        };
        let name = format!(".{name}.");
        if of == "*" { member.contains(&name) } else { of == operation && member.starts_with(&name) }
    };
    // An entry for a specific operation takes precedence over `*`.
    let line = list.iter().filter(|(listed, _)| covers(listed)).max_by_key(|(listed, _)| !listed.starts_with('*'));
    line.map(|(_, reason)| *reason)
}
