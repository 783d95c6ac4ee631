//! Parses the command line, accepting some conventions of other tools.
//!
//! AWS-style options such as `--secret-id prod/db` are accepted in place of positional arguments. `conclave get` fails
//! with a suggestion for the full command.

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Error, FromArgMatches};

use super::{Cli, help, positionals, tree};

/// Command groups to search, in order, when a subcommand is given without its group.
const GROUPS: [&str; 5] = ["secret", "cluster", "operator", "key", "iam"];

/// Parses the process's arguments. Exits on a usage error or after printing help.
pub(crate) fn parse() -> Cli {
    let words: Vec<OsString> = std::env::args_os().collect();
    read(&words).unwrap_or_else(|error| error.exit())
}

fn read(words: &[OsString]) -> Result<Cli, Error> {
    let error = match parse_strict(words) {
        Ok(cli) => return Ok(cli),
        Err(error) => error,
    };
    match error.kind() {
        ErrorKind::UnknownArgument => match options_to_positionals(words) {
            Some(words) => parse_strict(&words),
            None => Err(error),
        },
        ErrorKind::InvalidSubcommand => Err(with_tip(error, words)),
        _ => Err(error),
    }
}

fn parse_strict(words: &[OsString]) -> Result<Cli, Error> {
    let mut command = help::command();
    let mut matches = command.try_get_matches_from_mut(words)?;
    if positionals::is_used(&matches) {
        command = positionals::with_defaults(help::command(), &matches);
        matches = command.try_get_matches_from_mut(words)?;
    }
    Cli::from_arg_matches_mut(&mut matches).map_err(|error| error.format(&mut command))
}

/// Rewrites AWS-style options as positional arguments. Returns `None` if there are none.
fn options_to_positionals(words: &[OsString]) -> Option<Vec<OsString>> {
    let command = tree();
    let (mut last, mut end) = (&command, 1);
    for (place, word) in words.iter().enumerate().skip(1) {
        if let Some(next) = last.find_subcommand(word) {
            (last, end) = (next, place + 1);
        }
    }
    let (before, behind) = words.split_at_checked(end)?;
    let mut behind = behind.to_vec();
    let mut values = Vec::new();
    // Only leading positionals can be rewritten, so stop at the first one that was not passed as an option.
    for argument in last.get_positionals() {
        // `aws` writes tags as `Key=team,Value=payments`, which would be parsed as a tag named `Key`.
        if argument.get_id() == "tags" {
            break;
        }
        match take(&mut behind, &format!("--{}", argument.get_id().as_str().replace('_', "-"))) {
            Some(value) if value.as_encoded_bytes().starts_with(b"-") => return None,
            Some(value) => values.push(value),
            None => break,
        }
    }
    (!values.is_empty()).then(|| [before, &values, &behind].concat())
}

/// Removes an option from `words` and returns its value.
fn take(words: &mut Vec<OsString>, option: &str) -> Option<OsString> {
    let with_value = format!("{option}=");
    let place = words.iter().position(|word| word == option || word.to_string_lossy().starts_with(&with_value))?;
    let word = words.remove(place);
    match word.to_str().and_then(|word| word.strip_prefix(&with_value)) {
        Some(value) => Some(value.into()),
        None => (place < words.len()).then(|| words.remove(place)),
    }
}

/// Suggests the full command when a subcommand was given without its group.
fn with_tip(mut error: Error, words: &[OsString]) -> Error {
    let Some(ContextValue::String(typed)) = error.get(ContextKind::InvalidSubcommand) else { return error };
    let is_first = words.get(1).is_some_and(|word| word.as_os_str() == typed.as_str());
    if let Some(meant) = full_command(typed).filter(|_| is_first) {
        error.remove(ContextKind::SuggestedSubcommand);
        let tip = format!("did you mean `conclave {meant}`?");
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}

fn full_command(typed: &str) -> Option<String> {
    let command = tree();
    GROUPS.iter().find_map(|group| {
        let found = command.find_subcommand(group)?.find_subcommand(typed)?;
        Some(format!("{group} {}", found.get_name()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::secret::args::SecretCommand;
    use crate::parser::Command;

    fn words(line: &str) -> Vec<OsString> {
        line.split(' ').map(OsString::from).collect()
    }

    #[test]
    fn aws_options_map_to_positionals() {
        for line in [
            "conclave secret get --secret-id prod/db",
            "conclave secret get --version-stage AWSCURRENT --secret-id=prod/db",
            "conclave --output json secret get --secret-id prod/db",
        ] {
            let Command::Secret(SecretCommand::Get { secret_id, .. }) = read(&words(line)).unwrap().command else {
                panic!("{line}");
            };
            assert_eq!(secret_id, "prod/db");
        }
        let tagged = read(&words("conclave secret tag --secret-id prod/db a=b")).unwrap().command;
        let Command::Secret(SecretCommand::Tag { secret_id, tags, .. }) = tagged else { panic!("{tagged:?}") };
        assert_eq!((secret_id.as_str(), tags), ("prod/db", vec!["a=b".to_owned()]));
        assert!(read(&words("conclave secret create --name prod/db")).is_ok());
        for line in ["conclave secret get --secret-id", "conclave secret get x --nothing y"] {
            assert!(read(&words(line)).is_err(), "{line}");
        }
    }

    #[test]
    fn positional_names_mean_the_same_as_options() {
        let parsed = |line: &str| read(&words(&format!("conclave {line}"))).map(|cli| format!("{:?}", cli.command));
        for (positional, options) in [
            ("iam create-user anna", "iam create-user --user-name anna"),
            ("iam get-user anna", "iam get-user --user-name anna"),
            ("iam add-user-to-group anna ops", "iam add-user-to-group --group-name ops --user-name anna"),
            (
                "iam put-role-policy app --policy-document {} read",
                "iam put-role-policy --role-name app --policy-name read --policy-document {}",
            ),
            ("iam delete-user-policy anna --policy-name p", "iam delete-user-policy --user-name anna --policy-name p"),
            ("iam delete-access-key K --user-name anna", "iam delete-access-key --access-key-id K --user-name anna"),
            ("iam mfa ls anna", "iam mfa list --user-name anna"),
            ("secret ls prod/", "secret list --name prod/"),
            ("secretsmanager get-secret-value --secret-id db", "secret get db"),
        ] {
            assert_eq!(parsed(positional).unwrap(), parsed(options).unwrap());
        }
        for (line, kind) in [
            ("iam create-user", ErrorKind::MissingRequiredArgument),
            ("iam add-user-to-group anna", ErrorKind::MissingRequiredArgument),
            ("iam delete-user anna --user-name bert", ErrorKind::ArgumentConflict),
            ("iam revoke-sessions anna", ErrorKind::UnknownArgument),
        ] {
            assert_eq!(parsed(line).unwrap_err().kind(), kind, "{line}");
        }
    }

    #[test]
    fn bare_subcommand_suggests_full_command() {
        let error_text = |line: &str| read(&words(line)).unwrap_err().to_string();
        for (line, command) in [
            ("conclave get prod/db", "`conclave secret get`"),
            ("conclave list", "`conclave secret list`"),
            ("conclave ls", "`conclave secret list`"),
            ("conclave status", "`conclave cluster status`"),
            ("conclave unseal", "`conclave operator unseal`"),
        ] {
            assert!(error_text(line).contains(command), "{}", error_text(line));
        }
        assert!(error_text("conclave secert").contains("'secret'"));
        assert!(!error_text("conclave key status").contains("cluster status"));
    }
}
