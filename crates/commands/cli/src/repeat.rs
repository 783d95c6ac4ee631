//! The command that applies a plan which this process has only shown.

use std::env;

use types::shell::quoted;

use crate::output::redact::redacted;

/// Returns this process's command line without `preview_flag`. `fixed` replaces the value of an option that would
/// otherwise mean something else later, such as an age.
pub fn command_without(preview_flag: &str, fixed: Option<(&str, &str)>) -> String {
    let arguments = env::args_os().skip(1).map(|argument| argument.to_string_lossy().into_owned());
    redacted(&rewrite(arguments, preview_flag, fixed))
}

fn rewrite(mut arguments: impl Iterator<Item = String>, preview_flag: &str, fixed: Option<(&str, &str)>) -> String {
    let mut words = vec!["conclave".to_owned()];
    while let Some(argument) = arguments.next() {
        match fixed.filter(|(option, _)| argument.split('=').next() == Some(option)) {
            Some((option, value)) => {
                if argument == option {
                    arguments.next();
                }
                words.push(format!("{option} {}", quoted(value)));
            }
            None if argument == preview_flag => {}
            None => words.push(quoted(&argument).to_string()),
        }
    }
    words.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn age_becomes_a_fixed_time() {
        for line in ["restore backups --check --at 2h --host a", "restore backups --at=2h --host a --check"] {
            let command = rewrite(line.split(' ').map(str::to_owned), "--check", Some(("--at", "2027-01-05")));
            assert_eq!(command, "conclave restore backups --at 2027-01-05 --host a");
        }
    }
}
