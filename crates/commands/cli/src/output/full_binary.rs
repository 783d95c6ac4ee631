//! Tells a user of the client when a message refers to a command that only the full binary has.
//!
//! Such messages come from help texts, from hints and from the nodes, so they are recognized as they are printed.

use std::sync::OnceLock;

static MISSING: OnceLock<&[&str]> = OnceLock::new();

/// Declares the commands that this binary lacks, such as `key policy reset`.
pub fn set_missing_commands(commands: &'static [&'static str]) {
    MISSING.get_or_init(|| commands);
}

/// Returns the explanation for a missing command.
pub fn explanation(command: &str) -> String {
    format!("`conclave {command}` needs the full binary, which is installed on the cluster's nodes; this is the client")
}

/// Returns the explanation for the first missing command that `text` mentions.
pub fn explanation_for(text: &str) -> Option<String> {
    MISSING.get()?.iter().find(|command| is_mentioned(command, text)).map(|command| explanation(command))
}

/// Recognizes `conclave cluster` and `` `cluster status` ``, even across the line breaks of wrapped help.
fn is_mentioned(command: &str, text: &str) -> bool {
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let is_word = |character: char| character.is_alphanumeric() || character == '-';
    text.split(&format!("conclave {command}")).skip(1).any(|rest| !rest.starts_with(is_word))
        || text.split(&format!("`{command} ")).skip(1).any(|rest| rest.starts_with(char::is_lowercase))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_commands_count_as_mentions() {
        for text in ["run `conclave cluster status`", "see `conclave\n    cluster`", "as in `cluster quotas`"] {
            assert!(is_mentioned("cluster", text), "{text}");
        }
        for text in ["conclave login --cluster prod", "`cluster` takes a name", "conclave clusters"] {
            assert!(!is_mentioned("cluster", text), "{text}");
        }
    }
}
