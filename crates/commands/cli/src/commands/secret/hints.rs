//! Hints for failed secret requests: similar names and suggested commands.
//!
//! A hint costs an extra request and reveals nothing that the caller is not authorized to see.

use std::time::SystemTime;

use client::{Client, ErrorCode, Reason};
use inject::listing;
use types::edit_distance;
use types::shell::quoted;

use super::args::SecretCommand;
use crate::commands::connect;
use crate::connection::Connection;
use crate::error::grant::Need;
use crate::error::with_hint;
use crate::output::format::day;

/// Maximum number of names to suggest.
const MAX_SUGGESTIONS: usize = 3;

/// The secret that a command acts on.
pub(super) struct Target {
    secret_id: String,
    connection: Connection,
    intent: Intent,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Intent {
    Create,
    StoreValue,
    Other,
}

impl Target {
    pub(super) fn of(command: &SecretCommand, connection: &Connection) -> Option<Self> {
        let (secret_id, intent) = match command {
            SecretCommand::Create { name, .. } => (name, Intent::Create),
            SecretCommand::Put { .. } | SecretCommand::Set(_) | SecretCommand::Edit(_) => {
                (command.secret()?, Intent::StoreValue)
            }
            // The error can be about either of the two.
            SecretCommand::Diff(args) if args.others.len() == 1 => return None,
            // These have hints of their own.
            SecretCommand::Rollback(args) if args.at.is_some() || args.secret_id.ends_with('/') => return None,
            _ => (command.secret()?, Intent::Other),
        };
        Some(Self { secret_id: secret_id.clone(), connection: connection.clone(), intent })
    }
}

/// Returns what a grant would have to allow for the whole command to succeed.
pub(super) fn need_of(command: &SecretCommand) -> Need {
    use SecretCommand as Command;
    let only_expiry = |tags: &[String]| tags.iter().all(|tag| tag.split('=').next() == Some(expiry::TAG));
    match command {
        Command::Create { tags, .. } | Command::Tag { tags, .. } | Command::Untag { tag_keys: tags, .. }
            if !only_expiry(tags) =>
        {
            Need::MoreThanGrant
        }
        Command::Create { replica_regions, .. } if !replica_regions.is_empty() => Need::MoreThanGrant,
        Command::Update { kms_key_id: Some(_), .. } => Need::MoreThanGrant,
        Command::Create { .. }
        | Command::Put { .. }
        | Command::Update { .. }
        | Command::Tag { .. }
        | Command::Untag { .. } => Need::WriteWithExpiry,
        Command::Set(_)
        | Command::Edit(_)
        | Command::Consumers(_)
        | Command::Rollback(_)
        | Command::Undo(_)
        | Command::Stage { .. }
        | Command::Delete { force: false, .. } => Need::Write,
        Command::Delete { force: true, .. }
        | Command::Access { .. }
        | Command::Recover { .. }
        | Command::Rotate { .. }
        | Command::Replicate { .. }
        | Command::Policy(_) => Need::MoreThanGrant,
        _ => Need::DeniedAction,
    }
}

/// Returns the hint for a command that was given `NAME#KEY`, and will fail because it needs a whole secret.
pub(super) fn for_key_in_name(command: &SecretCommand) -> Option<String> {
    let secret_id = match command {
        SecretCommand::Create { name, .. } => name,
        SecretCommand::Copy(args) => &args.secret_id,
        _ => command.secret()?,
    };
    let (name, rest) = secret_id.split_once('#')?;
    // What follows `=` may be a value.
    let key = quoted(rest.split(['=', '?']).next()?);
    let name = quoted(name);
    let get = format!("conclave secret get {name} --field {key}");
    Some(match command {
        SecretCommand::Copy(_) => format!("to copy one key, run `{get} | conclave secret set DESTINATION {key}`"),
        _ => format!(
            "for the whole secret, pass {name}. For one key, run `{get}` or `conclave secret set {name} {key}`, which \
             can also --remove it"
        ),
    })
}

/// Attaches a hint to `error` if one applies.
pub(super) async fn add_secret_hint(error: anyhow::Error, target: &Target) -> anyhow::Error {
    let Some(failure) = error.downcast_ref::<client::Error>() else { return error };
    let Target { secret_id, connection, intent } = target;
    let hint = match failure.reason() {
        Some(Reason::VersionNotFound) => {
            Some(format!("`conclave secret versions {secret_id} --include-deprecated` lists the versions"))
        }
        Some(Reason::SecretNotFound) if *intent == Intent::StoreValue && !secret_id.starts_with("arn:") => {
            let missing = not_found(secret_id, connection).await;
            Some(format!("{missing}. To create it, run `conclave secret create {secret_id}`"))
        }
        Some(Reason::SecretNotFound) => Some(not_found(secret_id, connection).await),
        Some(Reason::SecretPendingDeletion) => Some(pending_deletion_hint(secret_id, connection).await),
        _ if *intent == Intent::Create && !failure.is_outcome_unknown() => match failure.code() {
            Some(ErrorCode::ResourceExists) => Some(format!(
                "to replace its whole value, run `conclave secret put {secret_id}`. `conclave secret set` changes one \
                     JSON key and keeps the others"
            )),
            Some(ErrorCode::InvalidRequest) => {
                deletion_date(secret_id, connection).await.map(|at| restore_hint(secret_id, Some(at)))
            }
            _ => None,
        },
        _ if failure.is_outcome_unknown() => {
            Some(format!("the request may have succeeded: check with `conclave secret describe {secret_id}`"))
        }
        _ => None,
    };
    match hint {
        Some(hint) => with_hint(error, hint),
        None => error,
    }
}

async fn not_found(secret_id: &str, connection: &Connection) -> String {
    let region = connection.region.as_deref().unwrap_or("the cluster's default region");
    let near = match connect(connection) {
        Ok(client) => similar_names(secret_id, &client).await,
        Err(_) => Ok(Vec::new()),
    };
    let advice = match near {
        Ok(near) if !near.is_empty() => format!("similar names: {}", near.join(", ")),
        Err(error) if error.code() == Some(ErrorCode::AccessDenied) => "check the name and the region".into(),
        _ => "see `conclave secret list`".into(),
    };
    format!("there is no secret {secret_id} in {region}; {advice}")
}

/// Returns secret names similar to `typed`, closest first.
async fn similar_names(typed: &str, client: &Client) -> Result<Vec<String>, client::Error> {
    for prefix in prefixes(typed) {
        let near = nearest(typed, listing::suggestions(client, prefix).await?.into_iter());
        if !near.is_empty() {
            return Ok(near);
        }
    }
    Ok(Vec::new())
}

/// Returns prefixes that are likely to be spelled correctly: the first half of the name, followed by its parent path
/// (or its first letter if it has no path).
fn prefixes(typed: &str) -> impl Iterator<Item = &str> {
    let half = typed.char_indices().nth(typed.chars().count() / 2).map_or(0, |(index, _)| index);
    let dir = typed.rfind('/').map_or(1, |index| index + 1);
    [typed.get(..half), typed.get(..dir)].into_iter().flatten().filter(|prefix| !prefix.is_empty())
}

fn nearest(typed: &str, names: impl Iterator<Item = String>) -> Vec<String> {
    let max = 1 + typed.chars().count() / 4;
    let distance = |name: &String| {
        let is_longer = name.starts_with(typed);
        if is_longer { 1 } else { edit_distance::edit_distance(&typed.to_lowercase(), &name.to_lowercase()) }
    };
    let mut near: Vec<(usize, String)> =
        names.map(|name| (distance(&name), name)).filter(|(distance, _)| *distance <= max).collect();
    near.sort_unstable();
    near.into_iter().take(MAX_SUGGESTIONS).map(|(_, name)| name).collect()
}

async fn pending_deletion_hint(secret_id: &str, connection: &Connection) -> String {
    restore_hint(secret_id, deletion_date(secret_id, connection).await)
}

/// Returns when the secret was deleted, if it is in its recovery window and the caller may describe it.
async fn deletion_date(secret_id: &str, connection: &Connection) -> Option<SystemTime> {
    let client = connect(connection).ok()?;
    client.describe_secret(secret_id).await.ok()?.deleted_date
}

fn restore_hint(secret_id: &str, deleted: Option<SystemTime>) -> String {
    let since = deleted.map(|at| format!("it was deleted on {}; ", day(at))).unwrap_or_default();
    format!("{since}`conclave secret restore {secret_id}` can restore it until its recovery window ends")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn closest_names_come_first() {
        let names = ["prod/db", "prod/db-2", "prod/dev", "stage/db"];
        let near = |typed: &str| nearest(typed, names.iter().map(|name| (*name).to_owned()));
        assert_eq!(near("prod/bd"), ["prod/db"]);
        assert_eq!(near("Prod/DB"), ["prod/db", "prod/db-2", "prod/dev"]);
        assert_eq!(near("prod/"), ["prod/db", "prod/db-2", "prod/dev"]);
        assert!(near("web").is_empty());
    }

    #[test]
    fn prefixes_cover_first_half_then_path() {
        let of = |typed: &'static str| prefixes(typed).collect::<Vec<_>>();
        assert_eq!(of("prod/db"), ["pro", "prod/"]);
        assert_eq!(of("nope"), ["no", "n"]);
        assert_eq!(of("ä"), [""; 0]);
        assert_eq!(of(""), [""; 0]);
    }
}
