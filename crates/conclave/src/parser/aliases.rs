//! Parses the command line, accepting some conventions of other tools.
//!
//! AWS-style options such as `--secret-id prod/db` are accepted in place of positional arguments.

use std::ffi::OsString;
use std::io::Write;

use clap::error::ErrorKind;
use clap::{Error, FromArgMatches};
use cli::output::redact::redacted;
use cli::output::{full_binary, note, stdio};

use super::{Cli, groups, help, positionals, suggestions, tree};

/// Parses the process's arguments. Exits on a usage error or after printing help.
pub(crate) fn parse() -> Cli {
    let words: Vec<OsString> = std::env::args_os().collect();
    read(&words).unwrap_or_else(|error| exit(&error))
}

/// clap quotes the arguments that it rejects.
fn exit(error: &Error) -> ! {
    let text = error.to_string();
    if error.use_stderr() && redacted(&text) != text {
        note(text.trim_end());
        std::process::exit(error.exit_code());
    }
    if let Some(explanation) = full_binary::explanation_for(&text) {
        let _closed = error.print().and_then(|()| writeln!(stdio::stderr(), "note: {explanation}"));
        std::process::exit(error.exit_code());
    }
    error.exit()
}

fn read(words: &[OsString]) -> Result<Cli, Error> {
    let error = match parse_strict(words) {
        Ok(cli) => return Ok(cli),
        Err(error) => error,
    };
    let result = match error.kind() {
        ErrorKind::UnknownArgument => options_to_positionals(words).map_or(Err(error), |words| parse_strict(&words)),
        // Rendering the grouped command lists in advance would slow down every command.
        ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            Err(groups::add(help::command(), "").try_get_matches_from(words).err().unwrap_or(error))
        }
        _ => Err(error),
    };
    result.map_err(|error| suggestions::with_tip(error, words))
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
    let mut last = &command;
    let mut end = 1;
    for (index, word) in words.iter().enumerate().skip(1) {
        if let Some(next) = last.find_subcommand(word) {
            last = next;
            end = index + 1;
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
    let index = words.iter().position(|word| word == option || word.to_string_lossy().starts_with(&with_value))?;
    let word = words.remove(index);
    match word.to_str().and_then(|word| word.strip_prefix(&with_value)) {
        Some(value) => Some(value.into()),
        None => (index < words.len()).then(|| words.remove(index)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parser::Command;
    use cli::commands::secret::args::SecretCommand;

    fn words(line: &str) -> Vec<OsString> {
        line.split(' ').map(OsString::from).collect()
    }

    fn secret_command(line: &str) -> SecretCommand {
        let Command::Secret(group) = read(&words(line)).unwrap().command else { panic!("{line}") };
        group.command
    }

    #[test]
    fn connection_options_may_follow_the_group_or_the_command() {
        for line in [
            "conclave iam --endpoints a:1 --region r mfa list anna",
            "conclave iam mfa --endpoints a:1 list anna --region r",
            "conclave iam mfa list --user-name anna --region r --endpoints a:1",
        ] {
            let Command::Iam(group) = read(&words(line)).unwrap().command else { panic!("{line}") };
            assert_eq!(group.connection.endpoints.as_deref(), Some("a:1"), "{line}");
            assert_eq!(group.connection.region.as_deref(), Some("r"), "{line}");
        }
    }

    #[test]
    fn aws_options_map_to_positionals() {
        for line in [
            "conclave secret get --secret-id prod/db",
            "conclave secret get --version-stage AWSCURRENT --secret-id=prod/db",
            "conclave --output json secret get --secret-id prod/db",
        ] {
            let SecretCommand::Get { secret_id, .. } = secret_command(line) else { panic!("{line}") };
            assert_eq!(secret_id, "prod/db");
        }
        let tagged = secret_command("conclave secret tag --secret-id prod/db a=b");
        let SecretCommand::Tag { secret_id, tags } = tagged else { panic!("{tagged:?}") };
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

    #[test]
    fn guessed_command_suggests_the_real_one() {
        for (line, command) in [
            ("version", "--version"),
            ("user", "iam list-users"),
            ("user create anna", "iam create-user"),
            ("roles list", "iam list-roles"),
            ("iam group delete ops", "iam delete-group"),
            ("secret unset db#port", "secret set NAME KEY --remove"),
            ("kms delete k", "key schedule-deletion"),
            ("cluster nodes", "cluster status"),
        ] {
            let error = read(&words(&format!("conclave {line}"))).unwrap_err();
            let text = error.to_string();
            assert!(text.contains(&format!("`conclave {command}`")) && !text.contains("similar"), "{text}");
            assert_eq!(error.exit_code(), 2);
        }
    }

    #[test]
    fn only_close_spellings_are_suggested() {
        let error_text = |line: &str| read(&words(line)).unwrap_err().to_string();
        for (line, unrelated) in [("conclave key list --secret x", "--cert"), ("conclave secret remove-tag", "'rm'")] {
            assert!(!error_text(line).contains(unrelated), "{}", error_text(line));
        }
        for (line, intended) in [("conclave secret get x --feild y", "'--field'"), ("conclave key sched", "'schedule-")]
        {
            assert!(error_text(line).contains(intended), "{}", error_text(line));
        }
    }

    #[test]
    fn every_form_of_help_is_grouped() {
        for line in ["conclave secret", "conclave secret -h", "conclave secrets --help", "conclave help secret"] {
            let help = read(&words(line)).unwrap_err().to_string();
            assert!(help.contains("\nVersions:\n") && help.contains("[alias: ls]"), "{line}: {help}");
        }
    }
}
