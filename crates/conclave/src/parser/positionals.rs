//! Positional forms of options: `iam create-user anna` means `iam create-user --user-name anna`.
//!
//! The commands themselves declare only the options. A positional value is passed on by parsing the command line again,
//! with that value as the option's default.

use clap::{Arg, ArgMatches, Command};

/// The suffix that turns an option's ID into the ID of its positional form.
pub(super) const SUFFIX: &str = "_argument";
/// The options that identify IAM entities, in the order of their positional forms.
const IAM_NAMES: [&str; 11] = [
    "user_name",
    "group_name",
    "role_name",
    "policy_name",
    "policy_arn",
    "version_id",
    "permissions_boundary",
    "access_key_id",
    "serial_number",
    "certificate_uri",
    "policy_source_arn",
];

/// Adds the positional forms to all subcommands of `command`, whose path is `words`.
pub(super) fn add(command: Command, words: &str) -> Command {
    let options = match words {
        "secret list" => vec!["name"],
        _ if words.starts_with("iam ") => iam_names(&command),
        _ => Vec::new(),
    };
    options.into_iter().fold(command, add_positional).mut_subcommands(|command| {
        let words = format!("{words} {}", command.get_name());
        add(command, words.trim_start())
    })
}

/// Returns the required names or, if there are none, the optional name of a user.
fn iam_names(command: &Command) -> Vec<&'static str> {
    let option = |id: &str| command.get_arguments().find(|argument| argument.get_id() == id);
    let required: Vec<_> = IAM_NAMES.into_iter().filter(|id| option(id).is_some_and(Arg::is_required_set)).collect();
    // A bare name would be ambiguous if the command also accepts a role.
    let is_about_user = option("user_name").is_some() && option("role_name").is_none();
    if required.is_empty() && is_about_user { vec!["user_name"] } else { required }
}

fn add_positional(command: Command, id: &'static str) -> Command {
    let Some(option) = command.get_arguments().find(|argument| argument.get_id() == id) else { return command };
    let name = option.get_value_names().and_then(<[_]>::first).map_or_else(|| id.to_uppercase(), ToString::to_string);
    let help = option.get_help().cloned().unwrap_or_default();
    let mut positional = Arg::new(format!("{id}{SUFFIX}")).value_name(name.clone()).help(help).conflicts_with(id);
    if option.is_required_set() {
        positional = positional.required_unless_present(id);
    }
    command.mut_arg(id, |option| option.required(false).help(format!("Same as the {name} argument"))).arg(positional)
}

/// Returns whether a positional form was used.
pub(super) fn is_used(matches: &ArgMatches) -> bool {
    matches.ids().any(|id| id.as_str().ends_with(SUFFIX)) || matches.subcommand().is_some_and(|(_, it)| is_used(it))
}

/// Makes each positional value in `matches` the default of its option.
pub(super) fn with_defaults(mut command: Command, matches: &ArgMatches) -> Command {
    for id in matches.ids().map(clap::Id::as_str) {
        let Some(option) = id.strip_suffix(SUFFIX) else { continue };
        if let Some(value) = matches.get_one::<String>(id) {
            command = command.mut_arg(option, |option| option.default_value(value.clone()));
        }
    }
    match matches.subcommand() {
        Some((name, matches)) => command.mut_subcommand(name, |command| with_defaults(command, matches)),
        None => command,
    }
}
