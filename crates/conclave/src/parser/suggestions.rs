//! Suggestions for unknown commands and options.

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue};
use clap::{Command, Error};
use types::edit_distance::edit_distance;

use super::tree;

/// Command groups to search, in order, when a subcommand is given without its group.
const GROUPS: [&str; 6] = ["secret", "cluster", "operator", "access", "key", "iam"];
/// Commands that users guess: the parent command, the guessed names, and the command to suggest.
const GUESSES: [(&str, &[&str], &str); 4] = [
    ("conclave", &["version"], "--version"),
    ("secret", &["unset"], "secret set NAME KEY --remove"),
    ("key", &["delete", "remove", "rm"], "key schedule-deletion"),
    ("cluster", &["list", "ls", "members", "nodes"], "cluster status"),
];
/// The IAM entities that other tools manage with commands such as `user create`.
const IAM_ENTITIES: [&str; 3] = ["user", "group", "role"];

/// Suggests the command that the user probably meant, and removes clap's suggestions that only look similar.
pub(super) fn with_tip(mut error: Error, words: &[OsString]) -> Error {
    if let Some(ContextValue::String(typed)) = error.get(ContextKind::InvalidSubcommand).cloned() {
        let similar = error.remove(ContextKind::SuggestedSubcommand);
        if let Some(intended) = intended_command(&typed, words) {
            let tip = format!("did you mean `conclave {intended}`?");
            error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
        } else if let Some(ContextValue::Strings(mut names)) = similar {
            names.retain(|name| is_close(&typed, name));
            if !names.is_empty() {
                error.insert(ContextKind::SuggestedSubcommand, ContextValue::Strings(names));
            }
        }
    }
    if let Some(ContextValue::String(typed)) = error.get(ContextKind::InvalidArg)
        && let Some(ContextValue::String(option)) = error.get(ContextKind::SuggestedArg)
        && !is_close(typed.trim_start_matches('-'), option.trim_start_matches('-'))
    {
        error.remove(ContextKind::SuggestedArg);
        // The usage line includes the suggested option.
        error.remove(ContextKind::Usage);
    }
    error
}

/// Returns whether `typed` is a part or a misspelling of `name`.
fn is_close(typed: &str, name: &str) -> bool {
    name.contains(typed) || edit_distance(typed, name) <= (typed.chars().count() / 3).max(1)
}

fn intended_command(typed: &str, words: &[OsString]) -> Option<String> {
    let root = tree();
    let position = words.iter().skip(1).position(|word| word == typed)? + 1;
    let parent = words[1..position].iter().try_fold(&root, |command, word| command.find_subcommand(word))?.get_name();
    let verb = words.get(position + 1).and_then(|word| word.to_str());
    let guess = GUESSES.iter().find(|(of, names, _)| *of == parent && names.contains(&typed));
    guess.map(|(_, _, intended)| (*intended).to_owned()).or_else(|| match parent {
        "conclave" => iam_command(&root, typed, verb).or_else(|| full_command(&root, typed)),
        "iam" => iam_command(&root, typed, verb),
        _ => None,
    })
}

/// Translates `user create` to `iam create-user`. Without a known verb, returns the command that lists the entities.
fn iam_command(root: &Command, noun: &str, verb: Option<&str>) -> Option<String> {
    let entity = IAM_ENTITIES.into_iter().find(|entity| *entity == noun.trim_end_matches('s'))?;
    let command = verb.and_then(|verb| root.find_subcommand("iam")?.find_subcommand(format!("{verb}-{entity}")));
    Some(command.map_or_else(|| format!("iam list-{entity}s"), |command| format!("iam {}", command.get_name())))
}

fn full_command(root: &Command, typed: &str) -> Option<String> {
    GROUPS.iter().find_map(|group| {
        let found = root.find_subcommand(group)?.find_subcommand(typed)?;
        Some(format!("{group} {}", found.get_name()))
    })
}
