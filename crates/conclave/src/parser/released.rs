//! Tests that the command lines in the last release's manual still parse.
//!
//! Each line of the golden file has a command with its required arguments, a `|`, and the command's options. An
//! option that takes a value ends with `=`. The connection options are listed only for `whoami`, and an alias of a
//! command has a line without options.

use clap::error::ErrorKind;

use super::help;

const COMMANDS: &str = include_str!("../../../../tests/golden/released/commands-0.7.0.txt");
/// The options that have no job left. The changelog has an upgrade step for each.
const DELETED: [(&str, &str); 1] = [("conclave account create 1", "--yes")];

#[test]
fn released_commands_and_options_still_parse() {
    let mut root = help::command();
    root.build();
    for line in COMMANDS.lines() {
        let (required, options) = line.split_once(" |").unwrap();
        let words: Vec<&str> = required.split(' ').collect();
        if let Err(error) = root.try_get_matches_from_mut(&words) {
            // The file has placeholders instead of valid values.
            assert!(matches!(error.kind(), ErrorKind::InvalidValue | ErrorKind::ValueValidation), "{line}: {error}");
        }
        let command = words[1..].iter().fold(&root, |command, word| command.find_subcommand(word).unwrap_or(command));
        for option in options.split_whitespace().filter(|option| !DELETED.contains(&(required, option))) {
            let name = option.trim_start_matches('-').trim_end_matches('=');
            let found = command.get_arguments().find(|argument| {
                argument.get_long() == Some(name) || argument.get_all_aliases().is_some_and(|all| all.contains(&name))
            });
            let takes_value = found.map(|argument| argument.get_action().takes_values());
            assert_eq!(takes_value, Some(option.ends_with('=')), "{required} {option}");
        }
    }
}
