//! The commands that the login from `conclave access add-person --operator` cannot run.
//!
//! Findings say who can. The documentation test runs every other command of a finding or an alert with that login.

const ROOT: &str = "root";
const ADMINISTRATOR: &str = "an administrator";

/// The words that identify a command, and who can run it.
const RESTRICTED: &[(&str, &str)] = &[
    ("access add-person", ADMINISTRATOR),
    ("backup create --from-data-dir", ROOT),
    ("cluster add-node", ADMINISTRATOR),
    ("cluster authority", ROOT),
    ("cluster client-ca add", ROOT),
    ("cluster client-ca remove", ROOT),
    ("cluster client-ca rotate", ROOT),
    ("cluster config set", ADMINISTRATOR),
    ("cluster config unset", ADMINISTRATOR),
    ("cluster join-token create", ADMINISTRATOR),
    ("cluster recover", ROOT),
    ("cluster replace-node", ADMINISTRATOR),
    ("iam oidc-provider review-tokens", ADMINISTRATOR),
    ("key cancel-deletion", ADMINISTRATOR),
    ("key enable", ADMINISTRATOR),
    ("operator issue-client", ROOT),
    ("operator protect-keyfile", ROOT),
    ("operator provider", ROOT),
    ("operator renew-root", ROOT),
    ("operator rotate-barrier", ROOT),
    ("operator unseal", ROOT),
    ("secret rotate", ADMINISTRATOR),
    ("secret rotation --dry-run", ADMINISTRATOR),
    ("secret rotation --retire-now", ADMINISTRATOR),
    ("secret rotation --retry", ADMINISTRATOR),
];

/// Returns who must run a command line, or `None` if an operator can.
pub fn required_caller(command: &str) -> Option<&'static str> {
    let arguments = command.strip_prefix("conclave ")?;
    let matches = |pattern: &str| {
        let mut words = arguments.split(' ');
        pattern.split(' ').all(|expected| words.any(|word| word == expected))
    };
    RESTRICTED.iter().find(|(pattern, _)| matches(pattern)).map(|(_, caller)| *caller)
}

/// Appends to `text` who must run `command`, unless an operator can.
pub(crate) fn with_caller(text: &str, command: &str) -> String {
    required_caller(command).map_or_else(|| text.to_owned(), |caller| format!("{text} (as {caller})"))
}

/// Applies [`with_caller`] to each command in backticks.
pub(crate) fn annotate(action: &str) -> String {
    action.split_inclusive('`').map(|part| with_caller(part, part.trim_end_matches('`'))).collect()
}

#[cfg(test)]
mod tests {
    use crate::{Check, Finding};

    #[test]
    fn findings_say_who_can_run_their_commands() {
        let action = "See `conclave secret rotation a` or `conclave operator unseal`, and retry";
        assert_eq!(
            Finding::problem(Check::Rotation, "", action).run("conclave secret rotation a --retry").action,
            "See `conclave secret rotation a` or `conclave operator unseal` (as root), and retry (as an administrator)"
        );
    }
}
