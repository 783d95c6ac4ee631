//! Decides what a rollback to a point in time does with each secret.

use std::time::SystemTime;

use anyhow::Context;
use client::console::{DescribeSecretHistoryRequest, DescribeSecretHistoryResponse, NumberedVersion};
use client::identity::Timestamp;
use client::{Client, Error, ErrorCode, GetSecretValue, SecretDescription, SecretValue};
use diff::KeyChanges;
use futures_util::{StreamExt, TryStreamExt, stream};
use inject::listing::{Filter, Listed, Listing, predict_denial};
use types::shell::quoted;

use super::moment::Moment;
use super::{MAX_IN_FLIGHT, undo};
use crate::error::{not_found, with_hint};
use crate::output::format::date;

pub(super) struct Plan {
    /// The secret or folder, as the user wrote it.
    pub(super) target: String,
    pub(super) at: Moment,
    pub(super) items: Vec<Item>,
    /// The cluster's denial, if the caller has access to only a part of the folder.
    pub(super) denial: Option<String>,
    /// The last change to any of the secrets, by the cluster's clock. A rollback to it undoes this one.
    pub(super) last_change: SystemTime,
}

/// The plan for one secret and, once it has been applied, the outcome.
pub(super) struct Item {
    pub(super) name: String,
    /// Set if the secret has changed since. Unlike the name, it cannot come to mean another secret.
    pub(super) arn: String,
    pub(super) last_changed: SystemTime,
    /// Whether a scheduled deletion is cancelled.
    pub(super) restores: bool,
    pub(super) change: Option<Change>,
    /// Why the secret had no readable value at the time, although it exists now.
    pub(super) absence: Option<&'static str>,
    pub(super) obstacle: Option<Obstacle>,
}

/// A move of AWSCURRENT.
pub(super) struct Change {
    pub(super) from: NumberedVersion,
    pub(super) to: NumberedVersion,
    /// `None` if the values cannot be read.
    pub(super) keys: Option<KeyChanges>,
}

/// Why a secret's value cannot be returned.
pub(super) struct Obstacle {
    /// One word for reports.
    pub(super) kind: &'static str,
    pub(super) reason: String,
}

/// What was current at the time.
enum Past {
    Version(u64),
    NoValue,
    Deleted,
    Unknown,
}

impl Plan {
    pub(super) async fn new(client: &Client, target: &str, at: Moment) -> anyhow::Result<Self> {
        let (secrets, denial) = if target.ends_with('/') && !target.starts_with("arn:") {
            Box::pin(list(client, target, at)).await?
        } else {
            let secret = client.describe_secret(target).await.map_err(|error| explain_missing(error, target, at))?;
            (vec![Listed::Described(Box::new(secret))], None)
        };
        let items = stream::iter(secrets).map(|secret| Box::pin(Item::new(client, secret, at)));
        let items: Vec<Item> = items.buffered(MAX_IN_FLIGHT).try_collect().await?;
        Ok(Self {
            target: target.to_owned(),
            at,
            denial,
            last_change: items.iter().map(|item| item.last_changed).max().unwrap_or(at.time()),
            items,
        })
    }

    /// Returns the command that applies this plan, however much later it runs.
    pub(super) fn command(&self) -> String {
        undo::command_at(&self.target, self.at.time()) + " --yes"
    }

    pub(super) fn has_changes(&self) -> bool {
        self.items.iter().any(Item::has_changes)
    }
}

impl Item {
    pub(super) const fn has_changes(&self) -> bool {
        self.restores || self.change.is_some()
    }

    pub(super) const fn is_unchanged(&self) -> bool {
        !self.has_changes() && self.absence.is_none() && self.obstacle.is_none()
    }

    /// Gives up on the secret's value.
    pub(super) fn block(&mut self, kind: &'static str, reason: String) {
        self.change = None;
        self.obstacle = Some(Obstacle { kind, reason });
    }

    async fn new(client: &Client, secret: Listed, at: Moment) -> anyhow::Result<Self> {
        let last_changed = match &secret {
            Listed::Described(secret) => Some(secret.last_changed_date),
            Listed::Found(secret) => system_time(secret.last_changed_date),
        };
        let mut item = Self {
            name: secret.name().to_owned(),
            arn: String::new(),
            last_changed: last_changed.unwrap_or(SystemTime::UNIX_EPOCH),
            restores: false,
            change: None,
            absence: None,
            obstacle: None,
        };
        if last_changed.is_some_and(|changed| changed <= at.time()) {
            return Ok(item);
        }
        match Box::pin(item.decide(client, secret, at)).await {
            Ok(()) => {}
            Err(Error::Refused(refusal)) => {
                item.restores = false;
                item.block("failed", refusal.message);
            }
            Err(error) => return Err(error).with_context(|| format!("cannot read the history of {}", item.name)),
        }
        Ok(item)
    }

    async fn decide(&mut self, client: &Client, secret: Listed, at: Moment) -> Result<(), Error> {
        let secret = match secret {
            Listed::Described(secret) => *secret,
            Listed::Found(secret) => client.describe_secret(secret.name).await?,
        };
        self.arn.clone_from(&secret.arn);
        self.last_changed = secret.last_changed_date;
        let is_deleted = secret.deleted_date.is_some();
        if secret.created_date > at.time() {
            self.absence = (!is_deleted).then_some("created since");
            return Ok(());
        }
        let request = DescribeSecretHistoryRequest { secret_id: secret.arn.clone() };
        let history = client.console().describe_secret_history(request).await?;
        match past(&history, at.time()) {
            Past::Deleted => self.absence = (!is_deleted).then_some("was scheduled for deletion at that time"),
            Past::NoValue if history.versions.is_empty() => self.restores = is_deleted,
            Past::NoValue => self.absence = (!is_deleted).then_some("had no value at that time"),
            Past::Unknown if is_rotated(&secret, at) => self.skip_rotated(None),
            Past::Unknown => self.block("unknown", unknown_advice(&self.name, is_deleted)),
            Past::Version(number) => {
                self.restores = is_deleted;
                Box::pin(self.choose_version(client, &secret, &history.versions, number, at)).await?;
            }
        }
        Box::pin(self.check_access(client)).await
    }

    async fn choose_version(
        &mut self,
        client: &Client,
        secret: &SecretDescription,
        versions: &[NumberedVersion],
        number: u64,
        at: Moment,
    ) -> Result<(), Error> {
        let current = versions.iter().find(|version| version.version_stages.iter().any(|it| it == "AWSCURRENT"));
        if current.is_some_and(|current| current.number == number) {
            return Ok(());
        }
        let wanted = versions.iter().find(|version| version.number == number);
        if is_rotated(secret, at) {
            self.skip_rotated(wanted.map(|version| version.number));
            return Ok(());
        }
        let Some((from, to)) = current.zip(wanted) else {
            self.restores = false;
            let advice = recover_command(&self.name, at);
            self.block("evicted", format!("version {number} is no longer stored. A backup may hold it: `{advice}`"));
            return Ok(());
        };
        let mut keys = None;
        if !self.restores && predict_denial(client, "secretsmanager:GetSecretValue", &self.arn).await?.is_none() {
            // A version that cannot be decrypted must not become current, but it may be replaced.
            let after = read(client, &self.arn, to).await?;
            match read(client, &self.arn, from).await {
                Ok(before) if is_same(&before, &after) => return Ok(()),
                Ok(before) => keys = Some(key_changes(&before, &after)),
                Err(Error::Refused(_)) => {}
                Err(error) => return Err(error),
            }
        }
        match secret.primary_region.as_deref().filter(|primary| secret.arn.split(':').nth(3) != Some(primary)) {
            Some(primary) => self.block("replica", format!("roll back its primary, with --region {primary}")),
            None => self.change = Some(Change { from: from.clone(), to: to.clone(), keys }),
        }
        Ok(())
    }

    /// Keeps the plan from promising a change that the caller may not make.
    async fn check_access(&mut self, client: &Client) -> Result<(), Error> {
        let actions = [(self.restores, "RestoreSecret"), (self.change.is_some(), "UpdateSecretVersionStage")];
        for (_, action) in actions.into_iter().filter(|(is_needed, _)| *is_needed) {
            if let Some(denial) = predict_denial(client, &format!("secretsmanager:{action}"), &self.arn).await? {
                self.restores = false;
                self.block("denied", denial);
                break;
            }
        }
        Ok(())
    }

    fn skip_rotated(&mut self, number: Option<u64>) {
        let name = quoted(&self.name);
        let version = number.map_or_else(|| "VERSION".to_owned(), |number| number.to_string());
        let reason = format!(
            "its database may no longer accept the old password. For a new one, an administrator runs `conclave secret \
             rotate {name}`. If the value was overwritten by hand, run `conclave secret rollback {name} --to {version} \
             --label-only`"
        );
        self.block("rotating", reason);
    }
}

pub(super) fn recover_command(name: &str, at: Moment) -> String {
    format!("conclave secret recover {} --at {}", quoted(name), date(at.time()))
}

pub(super) fn system_time(time: Option<Timestamp>) -> Option<SystemTime> {
    SystemTime::try_from(time?).ok()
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

fn past(history: &DescribeSecretHistoryResponse, at: SystemTime) -> Past {
    let has_started = |start| system_time(start).is_some_and(|start| start <= at);
    let period = history.timeline.iter().rfind(|period| has_started(period.start_date));
    match period.map(|period| (period.state.as_str(), period.number)) {
        Some(("version", Some(number))) => Past::Version(number),
        Some(("no-value", _)) => Past::NoValue,
        Some(("deleted", _)) => Past::Deleted,
        _ => Past::Unknown,
    }
}

/// Deleting a secret turns its rotation off, but does not bring the old password back.
fn is_rotated(secret: &SecretDescription, at: Moment) -> bool {
    let Some(rotation) = &secret.rotation else { return false };
    rotation.enabled || rotation.last_rotated_date.is_some_and(|rotated| rotated > at.time())
}

fn unknown_advice(name: &str, is_deleted: bool) -> String {
    let name = quoted(name);
    let restore = if is_deleted { format!("run `conclave secret restore {name}`, ") } else { String::new() };
    format!(
        "the cluster has no record of which version was current then. To choose one, {restore}see `conclave secret \
         history {name}` and pass --to"
    )
}

async fn read(client: &Client, arn: &str, version: &NumberedVersion) -> Result<SecretValue, Error> {
    Ok(Box::pin(client.get_secret_value(GetSecretValue::new(arn).version_id(&version.version_id))).await?.value)
}

fn is_same(first: &SecretValue, second: &SecretValue) -> bool {
    first.expose_bytes() == second.expose_bytes() && first.expose_str().is_some() == second.expose_str().is_some()
}

fn key_changes(before: &SecretValue, after: &SecretValue) -> KeyChanges {
    KeyChanges::between(before.expose_str().unwrap_or_default(), after.expose_str().unwrap_or_default())
}
