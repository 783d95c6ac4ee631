//! Generates the manual's command-line reference from the command tree, and tests that the committed page is current.

use std::fs;
use std::path::Path;

use clap::{Arg, ArgAction, Command};
use cli::connection::HEADING;

use super::help::is_connection_option;
use super::positionals::SUFFIX;
use super::{groups, tree};

const PAGE: &str = "deploy/docs/reference/generated/cli.md";
const UPDATE: &str = "UPDATE_GOLDEN=1 cargo xtask test -p conclave reference";
const INTRODUCTION: &str = "\
This page lists every `conclave` command with its options. For longer descriptions and examples, run
`conclave help COMMAND`, or read the command's man page, such as `man conclave-secret-get`. See also
[Exit codes](../exit-codes.md).";

#[test]
fn reference_page_is_current() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(PAGE);
    let page = page();
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        fs::write(&path, &page).unwrap();
    }
    let is_current = fs::read_to_string(&path).unwrap() == page;
    assert!(is_current, "{PAGE} is out of date. Run `{UPDATE}`.");
}

fn page() -> String {
    let mut root = tree().disable_help_subcommand(true);
    root.build();
    let mut groups = groups::grouped(&root, "");
    groups.push(("Less common commands", groups::less_common(&root, "")));
    let connection = root.find_subcommand("whoami").unwrap().get_arguments();

    let mut blocks = vec![
        "# Command-line reference".to_owned(),
        format!("<!-- Generated from the command definitions. To update it, run: {UPDATE} -->"),
        INTRODUCTION.to_owned(),
        lines(groups.iter().map(|(heading, commands)| index_entry(heading, commands))),
        "## Global options".to_owned(),
        lines(root.get_arguments().map(argument_entry)),
        "## Connection options".to_owned(),
        "Every command that contacts a cluster accepts these options.".to_owned(),
        lines(connection.filter(|argument| is_connection_option(argument)).map(argument_entry)),
    ];
    for command in groups.iter().flat_map(|(_, commands)| commands) {
        describe(command, "##", &mut blocks);
    }
    blocks.retain(|block| !block.is_empty());
    blocks.join("\n\n") + "\n"
}

fn index_entry(heading: &str, commands: &[&Command]) -> String {
    let link = |command: &&Command| format!("[`{0}`](#conclave-{0})", command.get_name());
    format!("* **{heading}:** {}", commands.iter().map(link).collect::<Vec<_>>().join(", "))
}

/// Appends the sections of a command and of its subcommands.
fn describe(command: &Command, heading_level: &str, blocks: &mut Vec<String>) {
    let is_own = |argument: &&Arg| {
        !argument.is_hide_set() && !is_shared(argument) && !matches!(argument.get_action(), ArgAction::Help)
    };
    let (positionals, mut options): (Vec<&Arg>, Vec<&Arg>) =
        command.get_arguments().filter(is_own).partition(|argument| argument.is_positional());

    blocks.push(format!("{heading_level} {}", command.get_bin_name().unwrap()));
    let mut summary = vec![sentence(command.get_about())];
    summary.extend(Some(labelled("Aliases", command.get_all_aliases().map(str::to_owned))).filter(|it| !it.is_empty()));
    // A command that only groups others has no usage worth showing.
    if !command.is_subcommand_required_set() {
        let usage = command.clone().render_usage().to_string();
        summary.extend(usage.trim_start_matches("Usage:").lines().map(|form| format!("Usage: `{}`", form.trim())));
    }
    blocks.push(summary.join("\n"));
    let mut entries = Vec::new();
    for positional in positionals {
        let mut names = format!("`{positional}`");
        // An option shares the entry of its positional form.
        let option_id = positional.get_id().as_str().strip_suffix(SUFFIX);
        if let Some(index) = options.iter().position(|option| Some(option.get_id().as_str()) == option_id) {
            names = format!("{names} or `--{}`", options.remove(index).get_long().unwrap());
        }
        entries.push(entry(&names, positional));
    }
    blocks.push(lines(entries.into_iter().chain(options.into_iter().map(argument_entry))));
    for subcommand in command.get_subcommands().filter(|subcommand| !subcommand.is_hide_set()) {
        describe(subcommand, "###", blocks);
    }
}

/// Returns whether an argument is shared between commands, and therefore described only once at the top of the page.
fn is_shared(argument: &Arg) -> bool {
    argument.get_help_heading() == Some(HEADING)
}

fn argument_entry(argument: &Arg) -> String {
    let short = argument.get_short().map(|short| format!("-{short}, ")).unwrap_or_default();
    entry(&format!("`{short}{argument}`"), argument)
}

fn entry(names: &str, argument: &Arg) -> String {
    let mut parts = vec![format!("* {names}:"), sentence(argument.get_help())];
    if argument.get_action().takes_values() {
        let values = argument.get_possible_values();
        let values = values.iter().filter(|value| !value.is_hide_set()).map(|value| value.get_name().to_owned());
        let defaults = argument.get_default_values().iter().map(|value| value.to_string_lossy().into_owned());
        parts.extend([labelled("Values", values), labelled("Default", defaults)]);
    }
    let aliases = argument.get_visible_aliases().unwrap_or_default();
    parts.push(labelled("Aliases", aliases.into_iter().map(|alias| format!("--{alias}"))));
    parts.push(labelled("Environment", argument.get_env().map(|name| name.to_string_lossy().into_owned())));
    parts.retain(|part| !part.is_empty());
    parts.join(" ").trim_end_matches(':').to_owned()
}

/// Formats values as ``Label: `a`, `b`.``, or as nothing if there are none.
fn labelled(label: &str, values: impl IntoIterator<Item = String>) -> String {
    let values: Vec<String> = values.into_iter().map(|value| format!("`{value}`")).collect();
    if values.is_empty() { String::new() } else { format!("{label}: {}.", values.join(", ")) }
}

/// Converts help text to one line of Markdown that ends with a period.
fn sentence(help: Option<&impl ToString>) -> String {
    let Some(help) = help else { return String::new() };
    let line = help.to_string().split_whitespace().collect::<Vec<_>>().join(" ");
    let escape = |(position, part): (usize, &str)| match position % 2 {
        0 => part.replace('<', "\\<").replace('*', "\\*"),
        _ => part.to_owned(),
    };
    let line = line.split('`').enumerate().map(escape).collect::<Vec<_>>().join("`");
    if line.ends_with('.') { line } else { line + "." }
}

fn lines(lines: impl Iterator<Item = String>) -> String {
    lines.collect::<Vec<_>>().join("\n")
}
