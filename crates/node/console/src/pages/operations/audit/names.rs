//! The known event names and error codes, for suggestions and for correcting what the user typed.

use std::collections::BTreeSet;

use service::{Action, SystemEvent};
use types::ErrorCode;

/// Events that are not named after an action.
const SERVICE_EVENTS: [&str; 14] = [
    "CheckMfa",
    "SwitchRole",
    "SsoRedirect",
    "SsoCallback",
    "ApproveDeviceSignIn",
    "DescribeSecrets",
    "ListSecretFields",
    "RotationStarted",
    "RotationSucceeded",
    "RotationFailed",
    "RotationAbandoned",
    "TestRotationStarted",
    "TestRotationSucceeded",
    "TestRotationFailed",
];

pub(super) fn events() -> BTreeSet<&'static str> {
    let actions = Action::ALL.iter().map(|action| without_service(action.name()));
    actions.chain(SERVICE_EVENTS).chain(SystemEvent::ALL.iter().map(|event| event.name())).collect()
}

pub(super) fn errors() -> BTreeSet<&'static str> {
    ErrorCode::ALL.iter().map(|code| without_suffix(code.aws_name())).collect()
}

/// Returns the known event that `typed` names, ignoring case, spaces and a service prefix.
pub(super) fn event(typed: &str) -> Option<&'static str> {
    let typed = normalize(without_service(typed));
    events().into_iter().find(|name| name.eq_ignore_ascii_case(&typed))
}

/// Returns the known error code that `typed` names, ignoring case, spaces and the suffix `Exception`.
pub(super) fn error(typed: &str) -> Option<&'static str> {
    let typed = normalize(typed);
    let typed = typed.strip_suffix("exception").unwrap_or(&typed);
    errors().into_iter().find(|name| name.eq_ignore_ascii_case(typed))
}

/// Converts to lowercase and removes separators, so that `get-secret-value` equals `GetSecretValue`.
pub(super) fn normalize(name: &str) -> String {
    name.replace([' ', '-', '_'], "").to_lowercase()
}

fn without_service(action: &str) -> &str {
    action.split_once(':').map_or(action, |(_, name)| name)
}

fn without_suffix(code: &str) -> &str {
    code.strip_suffix("Exception").unwrap_or(code)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_names_need_no_exact_spelling() {
        for typed in ["getsecretvalue", "get-secret-value", "Get secret value", "secretsmanager:GetSecretValue"] {
            assert_eq!(event(typed), Some("GetSecretValue"), "{typed}");
        }
        for typed in ["access denied", "AccessDeniedException"] {
            assert_eq!(error(typed), Some("AccessDenied"), "{typed}");
        }
        assert_eq!((event("secret"), error("denied")), (None, None));
    }
}
