//! The commands that this build lacks. They are refused before parsing, so that their arguments do not matter.

use std::ffi::OsString;
use std::process::ExitCode;

use cli::error;
use cli::output::{Output, full_binary};
use types::report::Usage;

use super::synonyms;

/// The commands that need the `server` feature.
const FULL_ONLY: &[&str] = &[
    "cluster",
    "operator",
    "backup",
    "restore",
    "account",
    "support-bundle",
    "init",
    "join",
    "provision",
    "probe",
    "dev",
    "server",
    "chaos",
    "manual",
    "audit verify",
    "audit anchors",
    "key policy reset",
    "man-pages",
];
pub(crate) const MISSING: &[&str] = if cfg!(feature = "server") { &[] } else { FULL_ONLY };
const NO_AGENT: &str = "`conclave agent` is not available on Windows: use `conclave run`, or give the AWS tools your login \
                        with `conclave credential-process`";
/// The depth of the deepest missing command.
const MAX_DEPTH: usize = 3;

/// If the process's arguments name a missing command, reports that and returns the exit code.
pub(crate) fn refuse() -> Option<ExitCode> {
    let arguments: Vec<OsString> = std::env::args_os().skip(1).collect();
    let words: Vec<&str> = arguments.iter().map(|word| word.to_str().unwrap_or_default()).collect();
    let message = match find(MISSING, &words) {
        Some(command) => full_binary::explanation(command),
        None if cfg!(windows) && find(&["agent"], &words).is_some() => NO_AGENT.to_owned(),
        None => return None,
    };
    let is_json =
        words.windows(2).any(|pair| matches!(pair, ["--output" | "-o", "json"])) || words.contains(&"--output=json");
    let output = Output::resolve(is_json.then_some(Output::Json), false).unwrap_or_default();
    Some(error::report(&Usage(message).into(), output))
}

/// Returns the one of `commands` that the arguments run, or ask for help with.
fn find(commands: &[&'static str], arguments: &[&str]) -> Option<&'static str> {
    let mut path = Vec::new();
    let mut arguments = arguments.iter().copied();
    while let Some(word) = arguments.next().filter(|word| *word != "--" && path.len() < MAX_DEPTH) {
        match word {
            "help" | "--help" | "-h" => {}
            // Every option that can precede a subcommand takes a value.
            _ if word == "-o" || word.starts_with("--") && !word.contains('=') => _ = arguments.next(),
            _ if word.starts_with('-') => {}
            _ if path.is_empty() => path.push(synonyms::top_level_name(word)),
            _ => path.push(word),
        }
    }
    commands.iter().copied().find(|command| path.starts_with(&command.split(' ').collect::<Vec<_>>()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parser::tree;

    #[test]
    fn missing_command_is_found_among_any_arguments() {
        for (line, expected) in [
            ("dev", Some("dev")),
            ("server --help", Some("server")),
            ("help cluster status", Some("cluster")),
            ("-o json backups list --unknown", Some("backup")),
            ("kms --region eu policy reset id", Some("key policy reset")),
            ("key policy get reset", None),
            ("secret restore dev", None),
            ("run --environment dev -- server", None),
        ] {
            assert_eq!(find(FULL_ONLY, &line.split(' ').collect::<Vec<_>>()), expected, "{line}");
        }
    }

    /// CI also runs this without the `server` feature.
    #[test]
    fn documented_commands_exist_or_are_refused() {
        let root = tree();
        let headings =
            include_str!("../../../../deploy/docs/reference/generated/cli.md").lines().filter(|it| it.starts_with('#'));
        let commands: Vec<&str> =
            headings.filter_map(|line| Some(line.split_once("conclave ")?.1.trim_end_matches('`'))).collect();
        assert!(commands.contains(&"server"), "{commands:?}");

        for command in commands {
            let words: Vec<&str> = command.split(' ').collect();
            let found = words.iter().try_fold(&root, |parent, word| parent.find_subcommand(word));
            let is_offered = found.is_some_and(|command| !command.is_hide_set());
            assert_eq!(is_offered, find(MISSING, &words).is_none(), "{command}");
        }
    }
}
