//! The secrets that a rollback covers, and the plan for each.

use std::time::Duration;

use client::{Client, Error, ErrorCode};
use futures_util::{StreamExt, TryStreamExt, stream};
use inject::Denials;
use inject::listing::{Filter, Listed, Listing, predict_denial};
use types::shell::quoted;

use super::MAX_IN_FLIGHT;
use super::item::{ACTIONS, Item, recover_command, secret_id};
use super::moment::Moment;
use super::undo::Transition;
use crate::error::{not_found, with_hint};
use crate::output::format::date;
use crate::output::progress;
use crate::repeat;

pub(super) struct Plan {
    pub(super) goal: Goal,
    pub(super) items: Vec<Item>,
    /// The cluster's denial, if the caller has access to only a part of the folder.
    pub(super) denial: Option<String>,
}

pub(super) enum Goal {
    /// `target` is the secret or folder, as the user wrote it.
    Time {
        target: String,
        at: Moment,
    },
    Undo(Vec<Transition>),
}

impl Plan {
    /// Plans a rollback to `at`, and notes the secrets that changed within `margin` before it.
    pub(super) async fn returning_to(
        client: &Client,
        target: &str,
        at: Moment,
        margin: Duration,
    ) -> anyhow::Result<Self> {
        let (secrets, denial) = if target.ends_with('/') && !target.starts_with("arn:") {
            Box::pin(list(client, target, at)).await?
        } else {
            let secret = client.describe_secret(target).await.map_err(|error| explain_missing(error, target, at))?;
            (vec![Listed::Described(Box::new(secret))], None)
        };
        let denials = &Denials::new(client, &ACTIONS, secrets.iter().map(secret_id).collect());
        let items =
            stream::iter(secrets).map(|secret| Box::pin(Item::returning_to(client, denials, secret, at, margin)));
        let items = progress::tracked("Planning", " secrets", items.buffered(MAX_IN_FLIGHT)).try_collect().await?;
        Ok(Self { goal: Goal::Time { target: target.to_owned(), at }, items, denial })
    }

    pub(super) async fn undoing(client: &Client, transitions: Vec<Transition>) -> anyhow::Result<Self> {
        let denials = &Denials::new(client, &ACTIONS, transitions.iter().map(|it| it.name.clone()).collect());
        let items = stream::iter(transitions.clone()).map(|it| Box::pin(Item::undoing(client, denials, it)));
        let items = progress::tracked("Planning", " secrets", items.buffered(MAX_IN_FLIGHT)).try_collect().await?;
        Ok(Self { goal: Goal::Undo(transitions), items, denial: None })
    }

    /// Returns the command that applies this plan, however much later it runs.
    pub(super) fn command(&self) -> String {
        let arguments = match &self.goal {
            Goal::Time { target, at } => format!("rollback {} --at {}", quoted(target), date(at.time())),
            Goal::Undo(transitions) => {
                format!("undo {}", transitions.iter().map(ToString::to_string).collect::<Vec<_>>().join(" "))
            }
        };
        repeat::with_connection(&format!("secret {arguments}")) + " --yes"
    }

    pub(super) fn has_changes(&self) -> bool {
        self.items.iter().any(Item::has_changes)
    }
}

/// Returns the secrets of a folder, and the denial if the caller has access to only a part of it.
async fn list(client: &Client, path: &str, at: Moment) -> anyhow::Result<(Vec<Listed>, Option<String>)> {
    let filter = Filter { include_planned_deletion: true, ..Filter::prefix(path) };
    let mut listing = Listing::open(client, filter).await?;
    let mut secrets = Vec::new();
    while let Some(page) = listing.next_page().await? {
        // The API's name filter is looser than a prefix.
        secrets.extend(page.into_iter().filter(|secret| secret.name().starts_with(path)));
    }
    if secrets.is_empty() {
        let error = not_found(ErrorCode::ResourceNotFound, format!("there are no secrets in {path}"));
        let recover = recover_command("NAME", at);
        let hint = format!("check the name and the region. For a permanently deleted secret, run `{recover}`");
        return Err(with_hint(error.into(), hint));
    }
    if !listing.is_limited() {
        return Ok((secrets, None));
    }
    // A policy for `prod/*` also covers the name `prod/`.
    Ok((secrets, predict_denial(client, "secretsmanager:DescribeSecret", path).await?))
}

fn explain_missing(error: Error, name: &str, at: Moment) -> anyhow::Error {
    let folder = format!("for a folder, end the name with a slash: {}", quoted(&format!("{name}/")));
    let hint = match error.code() {
        Some(ErrorCode::ResourceNotFound) => {
            format!("{folder}. If the secret was permanently deleted, run `{}`", recover_command(name, at))
        }
        Some(ErrorCode::AccessDenied) if !name.contains('/') => folder,
        _ => return error.into(),
    };
    with_hint(error.into(), hint)
}
