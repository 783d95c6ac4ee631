//! Headings for the long command lists in the help output.

use clap::Command;

use super::help::{STYLES, examples_section};

/// Headings and their subcommands, in display order. The help only [mentions](mention) the other subcommands.
type Groups = &'static [(&'static str, &'static [&'static str])];

/// The commands whose subcommands are grouped, keyed by subcommand path.
const GROUPS: &[(&str, Groups)] = &[
    ("", ROOT),
    ("secret", SECRET),
    ("key", KEY),
    ("iam", IAM),
    ("cluster", CLUSTER),
    ("operator", OPERATOR),
    ("alarm", ALARM),
    ("dev fault", FAULT),
];

const ROOT: Groups = &[
    (
        "Everyday commands",
        &["secret", "run", "render", "agent", "import", "export", "key", "login", "logout", "whoami", "console"],
    ),
    ("Access control", &["access", "iam", "policy", "sts", "credential-process", "audit", "alarm"]),
    (
        "Cluster administration",
        &["cluster", "operator", "backup", "restore", "account", "rotator", "usage", "support-bundle"],
    ),
    ("Running nodes", &["init", "join", "dev", "server", "chaos"]),
    ("Other commands", &["manual", "completions"]),
];

const SECRET: Groups = &[
    ("Values", &["create", "get", "put", "set", "edit", "copy", "watch", "random-password"]),
    ("Metadata", &["list", "describe", "update", "tag", "untag"]),
    ("Versions", &["history", "diff", "rollback", "undo"]),
    ("Access", &["access", "consumers", "unused", "policy"]),
    ("Rotation", &["rotate", "rotation", "cancel-rotate"]),
    ("Replication", &["replicate", "remove-regions", "stop-replication"]),
    ("Deletion and recovery", &["delete", "restore", "recover"]),
];

const KEY: Groups = &[
    ("Keys", &["create", "list", "describe", "set-description", "enable", "disable", "alias", "tag", "untag", "tags"]),
    ("Encryption", &["encrypt", "decrypt", "re-encrypt", "generate-data-key"]),
    ("Signing", &["sign", "verify", "public-key"]),
    ("Access", &["policy", "grant"]),
    ("Rotation", &["rotate", "enable-rotation", "disable-rotation", "rotation-status", "rotations"]),
    ("Deletion", &["schedule-deletion", "cancel-deletion", "shred-status"]),
];

const IAM: Groups = &[
    ("Users", &["create-user", "list-users", "delete-user"]),
    ("Access keys", &["create-access-key", "list-access-keys", "delete-access-key"]),
    ("Passwords", &["create-login-profile", "update-login-profile", "change-password"]),
    ("Client certificates", &["bind-certificate", "unbind-certificate", "list-certificate-bindings"]),
    ("Sessions, MFA and identity providers", &["revoke-sessions", "mfa", "oidc-provider"]),
    ("Groups and roles", &["list-groups", "add-user-to-group", "remove-user-from-group", "create-role", "list-roles"]),
    ("Policies", &["list-policies", "attach-user-policy", "attach-group-policy", "attach-role-policy"]),
];

const CLUSTER: Groups = &[
    ("Status", &["status", "health", "digest"]),
    ("Membership", &["join-token", "replace-node", "add-node", "remove-node", "set-voters", "transfer-leader"]),
    ("Certificates", &["certificates", "authority", "client-ca"]),
    ("Settings", &["config", "quotas", "set-quota"]),
    ("Maintenance", &["upgrade", "snapshot", "repair-time"]),
    ("Disaster recovery", &["recover", "resume", "unfence"]),
];

const OPERATOR: Groups = &[
    ("Setup and certificates", &["init", "issue-node", "issue-client", "issue-root", "renew-root", "rebuild"]),
    ("Sealing", &["seal-status", "seal", "unseal", "protect-keyfile"]),
    ("Root and barrier keys", &["provider", "rekey", "rotate-root", "rotate-barrier"]),
];

const ALARM: Groups = &[
    ("Alarms", &["list", "describe", "put", "delete", "history", "set-state"]),
    ("Notifications", &["mute", "unmute", "subscribe", "subscriptions", "unsubscribe"]),
];

const FAULT: Groups = &[
    ("Node faults", &["kill", "pause", "suspend", "power", "power-all", "clock"]),
    ("Network faults", &["isolate", "partition", "delay", "bandwidth"]),
    ("Disk faults", &["disk-slow", "disk-slow-all", "disk-hang", "disk-error", "disk-full", "corrupt"]),
    ("Status and recovery", &["status", "resume", "heal"]),
];

/// Maximum number of less common subcommands that the help names.
const MAX_MENTIONED: usize = 5;
const FOOTER: &str = if cfg!(feature = "server") {
    "Run `conclave manual --out manual.html` for the manual."
} else {
    "This is the client. The commands that run and administer a cluster, such as `dev`, `server` and `cluster`, need the \
     full binary.\nThe web console serves the manual at /manual."
};
const EXIT_CODES: &str =
    "Exit codes: 0 success, 1 failed, 2 usage error, 3 difference found, 4 not found, 5 sealed, 6 inconclusive.";

/// Adds the headings to the help of `command`, whose path is `words`, and to that of its subcommands.
pub(super) fn add(command: Command, words: &str) -> Command {
    let command = command.mut_subcommands(|command| {
        let words = format!("{words} {}", command.get_name());
        add(command, words.trim_start())
    });
    if groups_of(words).is_empty() {
        return command;
    }
    let template = template(&command, words);
    command.help_template(template)
}

fn groups_of(words: &str) -> Groups {
    GROUPS.iter().find(|(of, _)| *of == words).map_or(&[], |(_, groups)| groups)
}

/// Returns each heading with the visible subcommands of `parent` that belong under it. `words` is the parent's path.
pub(super) fn grouped<'a>(parent: &'a Command, words: &str) -> Vec<(&'static str, Vec<&'a Command>)> {
    let find = |names: &[&str]| names.iter().filter_map(|name| parent.find_subcommand(name)).collect::<Vec<_>>();
    let mut groups: Vec<_> = groups_of(words).iter().map(|(heading, names)| (*heading, find(names))).collect();
    // The client lacks whole groups.
    groups.retain(|(_, commands)| !commands.is_empty());
    groups
}

/// Returns the visible subcommands that have no heading. Unlike hidden ones, they have man pages and are completed.
pub(super) fn less_common<'a>(parent: &'a Command, words: &str) -> Vec<&'a Command> {
    let is_grouped = |name: &str| groups_of(words).iter().any(|(_, names)| names.contains(&name));
    parent.get_subcommands().filter(|command| !command.is_hide_set() && !is_grouped(command.get_name())).collect()
}

fn mention(commands: &[&Command]) -> String {
    let names: Vec<&str> = commands.iter().map(|command| command.get_name()).collect();
    match names.len() {
        0 => String::new(),
        1..=MAX_MENTIONED => format!("Less common commands: {}.\n", names.join(", ")),
        count => format!("Tab completion and the manual's command-line reference list {count} more commands.\n"),
    }
}

fn template(parent: &Command, words: &str) -> String {
    let header = *STYLES.get_header();
    let examples = examples_section(words);
    let commands = command_list(parent, words);
    let others = mention(&less_common(parent, words));
    let (path, footer) = match words {
        "" => (String::new(), format!("\n{FOOTER}\n{EXIT_CODES}")),
        _ => (format!("{words} "), String::new()),
    };
    format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}{examples}\n\n{commands}{header}Options:{header:#}\n\
         {{options}}\n\n{others}Run `conclave help {path}<COMMAND>` for the options and examples of a command.{footer}"
    )
}

/// Renders the grouped command list. clap does not support subcommand headings, so this lets clap align and wrap a
/// single list, then inserts the headings.
fn command_list(parent: &Command, words: &str) -> String {
    let groups = grouped(parent, words);
    let commands = groups.iter().flat_map(|(_, commands)| commands).enumerate();
    let stubs = commands.map(|(position, command)| {
        Command::new(command.get_name().to_owned())
            .display_order(position)
            .visible_aliases(command.get_visible_aliases().map(str::to_owned))
            .about(command.get_about().cloned().unwrap_or_default())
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

    /// The longest command list that is readable without headings.
    const MAX_UNGROUPED: usize = 10;
    const LESS_COMMON: [&str; 5] = [" provision", " probe", " env", "secret versions", "secret stage"];

    fn check_groups(command: &Command, words: &str) {
        let visible = || command.get_subcommands().filter(|command| !command.is_hide_set());
        let mut names: Vec<&str> = visible().map(Command::get_name).collect();
        let mut listed: Vec<&str> = groups_of(words).iter().flat_map(|(_, names)| names.iter().copied()).collect();
        names.retain(|name| listed.contains(name) || words != "iam");
        names.retain(|name| !LESS_COMMON.contains(&format!("{words} {name}").as_str()));
        if names.len() > MAX_UNGROUPED || !listed.is_empty() {
            names.sort_unstable();
            listed.sort_unstable();
            assert_eq!(listed, names, "conclave {words}");
        }
        for command in visible() {
            check_groups(command, format!("{words} {}", command.get_name()).trim_start());
        }
    }

    #[test]
    fn every_common_command_is_in_exactly_one_group() {
        check_groups(&Cli::command(), "");
    }

    #[test]
    fn help_lists_each_command_under_its_heading() {
        for (words, groups) in GROUPS {
            let line = format!("conclave {words} --help");
            let help = add(help::command(), "").try_get_matches_from(line.split_whitespace()).unwrap_err().to_string();
            for (heading, names) in *groups {
                let (_, section) = help.split_once(&format!("\n{heading}:\n")).unwrap_or_else(|| panic!("{help}"));
                let entries = entries(section.split("\n\n").next().unwrap());
                let listed: Vec<&str> = entries.iter().filter_map(|entry| entry.split_whitespace().next()).collect();
                assert_eq!(listed, *names, "{help}");
            }
        }
    }

    #[test]
    fn help_mentions_what_it_omits() {
        for (words, omitted, mention) in [
            ("", "\n  probe", "Less common commands: provision, probe, env."),
            ("secret", "\n  stage", "Less common commands: versions, stage."),
            ("iam", "tag-role", "command-line reference list"),
            ("import", "Tables with headings", "undo"),
        ] {
            let line = format!("conclave {words} --help");
            let help = add(help::command(), "").try_get_matches_from(line.split_whitespace()).unwrap_err().to_string();
            assert!(!help.contains(omitted), "{help}");
            assert!(help.contains(mention), "{help}");
        }
    }

    #[test]
    fn wrapped_lines_stay_with_their_command() {
        assert_eq!(entries("  a  one\n     two\n  b  three\n"), ["  a  one\n     two\n", "  b  three\n"]);
    }
}
