//! The command list of `conclave --help`, grouped by audience.

use clap::Command;

use super::help::STYLES;

/// Headings and their commands, in display order. A command that is missing here is listed under the last heading.
const GROUPS: [(&str, &[&str]); 5] = [
    (
        "Everyday commands",
        &["secret", "run", "render", "agent", "import", "export", "key", "login", "logout", "whoami", "console"],
    ),
    ("Access control", &["iam", "policy", "sts", "credential-process", "audit", "alarm"]),
    (
        "Cluster administration",
        &["cluster", "operator", "backup", "restore", "account", "rotator", "usage", "support-bundle"],
    ),
    ("Running nodes", &["init", "join", "provision", "probe", "dev", "server", "chaos"]),
    ("Other commands", &["completions"]),
];

/// Returns each heading with the visible subcommands of `root` that belong under it.
pub(super) fn grouped(root: &Command) -> Vec<(&'static str, Vec<&Command>)> {
    let find = |names: &[&str]| names.iter().filter_map(|name| root.find_subcommand(name)).collect::<Vec<_>>();
    let mut groups: Vec<_> = GROUPS.iter().map(|(heading, names)| (*heading, find(names))).collect();
    if let Some((_, last)) = groups.last_mut() {
        last.extend(ungrouped(root));
    }
    groups
}

fn ungrouped(root: &Command) -> impl Iterator<Item = &Command> {
    let is_grouped = |name: &str| GROUPS.iter().any(|(_, names)| names.contains(&name));
    root.get_subcommands().filter(move |command| !command.is_hide_set() && !is_grouped(command.get_name()))
}

/// Returns the help template of the top-level command. `examples` is its formatted examples section.
pub(super) fn template(root: &Command, examples: &str) -> String {
    let header = *STYLES.get_header();
    format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}{examples}\n\n{}{header}Options:{header:#}\n{{options}}\n\n\
         Run `conclave help <COMMAND>` for the options and examples of a command.\n\
         Exit codes: 0 success, 1 failed, 2 usage error, 3 difference found, 4 not found, 5 sealed, 6 inconclusive.",
        command_list(root)
    )
}

/// Renders the grouped command list. clap does not support subcommand headings, so this lets clap align and wrap a
/// single list, then inserts the headings.
fn command_list(root: &Command) -> String {
    let groups = grouped(root);
    let commands = groups.iter().flat_map(|(_, commands)| commands).enumerate();
    // Only the names and summaries are needed, and cloning the whole tree would slow down every command.
    let stubs = commands.map(|(position, command)| {
        let stub = Command::new(command.get_name().to_owned()).display_order(position);
        stub.about(command.get_about().cloned().unwrap_or_default())
    });
    let mut list = Command::new("conclave")
        .styles(STYLES)
        .disable_help_subcommand(true)
        .help_template("{subcommands}")
        .subcommands(stubs);
    let list = list.render_help().ansi().to_string();

    let header = *STYLES.get_header();
    let mut entries = entries(&list).into_iter();
    let section = |(heading, commands): &(&str, Vec<&Command>)| {
        let entries: String = entries.by_ref().take(commands.len()).collect();
        format!("{header}{heading}:{header:#}\n{entries}\n")
    };
    groups.iter().map(section).collect()
}

/// Splits a rendered list into one entry per command. Wrapped lines are indented further than command names.
fn entries(list: &str) -> Vec<String> {
    let mut entries: Vec<String> = Vec::new();
    for line in list.split_inclusive('\n') {
        match entries.last_mut() {
            Some(entry) if line.starts_with("   ") || line.trim().is_empty() => entry.push_str(line),
            _ => entries.push(line.to_owned()),
        }
    }
    entries
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::parser::{Cli, help};

    #[test]
    fn every_command_is_in_exactly_one_group() {
        let root = Cli::command();
        let mut listed: Vec<&str> = GROUPS.iter().flat_map(|(_, names)| names.iter().copied()).collect();
        let visible = root.get_subcommands().filter(|command| !command.is_hide_set());
        let mut visible: Vec<&str> = visible.map(Command::get_name).collect();
        listed.sort_unstable();
        visible.sort_unstable();
        assert_eq!(listed, visible);
    }

    #[test]
    fn help_lists_each_command_under_its_heading() {
        let help = help::command().render_help().to_string();
        for (heading, names) in GROUPS {
            let (_, section) = help.split_once(&format!("\n{heading}:\n")).unwrap_or_else(|| panic!("{help}"));
            let entries = entries(section.split("\n\n").next().unwrap());
            let listed: Vec<&str> = entries.iter().filter_map(|entry| entry.split_whitespace().next()).collect();
            assert_eq!(listed, names, "{help}");
        }
    }

    #[test]
    fn ungrouped_command_is_still_listed() {
        let list = command_list(&Cli::command().subcommand(Command::new("novel").about("Do something new")));
        assert!(list.split_once("Other commands").unwrap().1.contains("novel"), "{list}");
    }

    #[test]
    fn wrapped_lines_stay_with_their_command() {
        assert_eq!(entries("  a  one\n     two\n  b  three\n"), ["  a  one\n     two\n", "  b  three\n"]);
    }
}
