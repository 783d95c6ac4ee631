//! Other names for commands: those that users guess, and those of the AWS CLI.

use clap::Command;

/// Short names that the help shows. They apply to every subcommand with the given name.
const SHORT: [(&str, &str); 3] = [("list", "ls"), ("delete", "rm"), ("copy", "cp")];
/// Synonyms for the subcommands of every group, which the help omits.
const GENERAL: [(&str, &[&str]); 5] = [
    ("create", &["new", "add"]),
    ("delete", &["remove", "del"]),
    ("remove", &["rm", "delete"]),
    ("describe", &["show", "info"]),
    ("get", &["show"]),
];
/// Synonyms for individual commands, keyed by subcommand path. They take precedence over [`GENERAL`].
const SPECIFIC: [(&str, &[&str]); 30] = [
    ("secret", &["secrets", "secretsmanager"]),
    ("key", &["keys", "kms"]),
    ("alarm", &["alarms"]),
    ("account", &["accounts"]),
    ("backup", &["backups"]),
    ("rotator", &["rotators"]),
    ("completions", &["completion"]),
    ("secret create", &["create-secret"]),
    ("secret get", &["read", "cat", "get-secret-value"]),
    ("secret put", &["write", "put-secret-value"]),
    // `show` must not reveal a value.
    ("secret describe", &["show", "describe-secret"]),
    ("secret list", &["list-secrets"]),
    ("secret update", &["update-secret"]),
    ("secret delete", &["delete-secret"]),
    ("secret restore", &["undelete", "restore-secret"]),
    ("secret rotate", &["rotate-secret"]),
    ("secret rotation", &["rotation-status"]),
    ("secret history", &["log"]),
    ("secret access", &["readers"]),
    ("secret random-password", &["generate", "get-random-password"]),
    ("key create", &["create-key"]),
    ("key describe", &["describe-key"]),
    ("key list", &["list-keys"]),
    ("key public-key", &["get-public-key"]),
    ("key schedule-deletion", &["schedule-key-deletion"]),
    ("alarm put", &["create"]),
    ("audit lookup", &["search"]),
    ("iam list-users", &["users"]),
    ("iam list-roles", &["roles"]),
    ("iam list-policies", &["policies"]),
];

/// Adds the synonyms to all subcommands of `command`, whose path is `words`. A name that is taken is left alone.
pub(super) fn add(command: Command, words: &str) -> Command {
    let path = |command: &Command| format!("{words} {}", command.get_name()).trim_start().to_owned();
    let mut taken: Vec<String> = Vec::new();
    for subcommand in command.get_subcommands() {
        let names = subcommand.get_all_aliases().chain([subcommand.get_name()]).map(str::to_owned);
        taken.extend(names);
        taken.extend(look_up(&SPECIFIC, &path(subcommand)).iter().map(|name| (*name).to_owned()));
    }
    command.mut_subcommands(|subcommand| {
        let name = subcommand.get_name().to_owned();
        let path = path(&subcommand);
        let mut claim = |synonym: &&str| {
            let is_free = !taken.iter().any(|name| name == synonym);
            taken.push((*synonym).to_owned());
            is_free
        };
        let short = SHORT.iter().filter(|(of, _)| *of == name).map(|(_, short)| *short);
        let subcommand = subcommand.visible_aliases(short.filter(&mut claim));
        let subcommand = subcommand.aliases(look_up(&GENERAL, &name).iter().copied().filter(&mut claim));
        add(subcommand.aliases(look_up(&SPECIFIC, &path).iter().copied()), &path)
    })
}

/// Returns the top-level command that `word` is a synonym of, or else `word`.
pub(super) fn top_level_name(word: &str) -> &str {
    SPECIFIC.iter().find(|(of, synonyms)| !of.contains(' ') && synonyms.contains(&word)).map_or(word, |(of, _)| of)
}

fn look_up(table: &[(&str, &'static [&'static str])], key: &str) -> &'static [&'static str] {
    table.iter().find(|(of, _)| *of == key).map_or(&[], |(_, synonyms)| synonyms)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parser::tree;

    fn resolve(root: &Command, words: &str) -> Option<String> {
        let mut command = root;
        let mut names = Vec::new();
        for word in words.split(' ') {
            command = command.find_subcommand(word)?;
            names.push(command.get_name());
        }
        Some(names.join(" "))
    }

    #[test]
    fn synonyms_select_their_command() {
        let root = tree();
        for (path, _) in SPECIFIC {
            assert_eq!(resolve(&root, path).as_deref(), Some(path));
        }
        for (typed, intended) in [
            ("secret ls", "secret list"),
            ("secrets rm", "secret delete"),
            ("secret show", "secret describe"),
            ("secret policy show", "secret policy get"),
            ("kms alias ls", "key alias list"),
            ("iam mfa ls", "iam mfa list"),
            ("secretsmanager get-secret-value", "secret get"),
        ] {
            assert_eq!(resolve(&root, typed).as_deref(), Some(intended));
        }
    }
}
