//! Commands for the user to run later, derived from the command line of this process.

use std::env;

use types::shell::quoted;

use crate::output::redact::redacted;

/// A command must repeat these options and [`NO_PROJECT`], or it could reach another cluster or region.
const CONNECTION_OPTIONS: [&str; 7] = ["--cluster", "--region", "--endpoints", "--ca", "--cert", "--key", "--project"];
const NO_PROJECT: &str = "--no-project";

/// Returns a `conclave` command with the connection options of this process.
pub(crate) fn with_connection(arguments: &str) -> String {
    format!("conclave {arguments}{}", connection_options(true))
}

/// Returns the connection options of this process, for the end of a command that has its own region.
pub(crate) fn cluster_options() -> String {
    connection_options(false)
}

fn connection_options(includes_region: bool) -> String {
    let mut options = String::new();
    let mut given = env::args_os().map(|argument| argument.to_string_lossy().into_owned());
    while let Some(argument) = given.next() {
        let (option, value) = argument.split_once('=').map_or((&*argument, None), |(key, value)| (key, Some(value)));
        if option == NO_PROJECT {
            options = format!("{options} {option}");
        } else if CONNECTION_OPTIONS.contains(&option)
            && let Some(value) = value.map(str::to_owned).or_else(|| given.next())
            && (includes_region || option != "--region")
        {
            options = format!("{options} {option} {}", quoted(&value));
        }
    }
    options
}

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
    fn every_connection_option_is_repeated() {
        let command = <crate::connection::ConnectionOptions as clap::Args>::augment_args(clap::Command::new("test"));
        for option in command.get_arguments().filter_map(clap::Arg::get_long).map(|name| format!("--{name}")) {
            assert!(option == NO_PROJECT || CONNECTION_OPTIONS.contains(&&*option), "{option}");
        }
    }

    #[test]
    fn age_becomes_a_fixed_time() {
        for line in ["restore backups --check --at 2h --host a", "restore backups --at=2h --host a --check"] {
            let command = rewrite(line.split(' ').map(str::to_owned), "--check", Some(("--at", "2027-01-05")));
            assert_eq!(command, "conclave restore backups --at 2027-01-05 --host a");
        }
    }
}
