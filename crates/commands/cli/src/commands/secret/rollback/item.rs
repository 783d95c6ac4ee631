//! Decides what a rollback does with one secret.

use std::time::{Duration, SystemTime};

use anyhow::Context;
use client::console::{CurrentPeriod, DescribeSecretHistoryRequest, DescribeSecretHistoryResponse, NumberedVersion};
use client::identity::Timestamp;
use client::{Client, Error, GetSecretValue, SecretDescription, SecretValue};
use diff::KeyChanges;
use inject::Denials;
use inject::listing::Listed;
use types::shell::quoted;

use super::moment::Moment;
use super::undo::{Snapshot, Transition};
use crate::commands::secret::history::{CURRENT, labeled};
use crate::output::format::date;

const READ: &str = "secretsmanager:GetSecretValue";
const RESTORE: &str = "secretsmanager:RestoreSecret";
const MOVE_LABEL: &str = "secretsmanager:UpdateSecretVersionStage";
const DELETE: &str = "secretsmanager:DeleteSecret";
/// The actions whose denials a plan can depend on.
pub(super) const ACTIONS: [&str; 4] = [READ, RESTORE, MOVE_LABEL, DELETE];

/// The plan for one secret and, once it has been applied, the outcome.
pub(super) struct Item {
    pub(super) name: String,
    /// Set if the secret has changed since. Unlike the name, it cannot come to mean another secret.
    pub(super) arn: String,
    pub(super) last_changed: SystemTime,
    /// The ID of the current version when the plan was made.
    current: Option<String>,
    /// Whether a slightly earlier time would give another value.
    pub(super) changed_within_margin: bool,
    /// Whether a scheduled deletion is cancelled.
    pub(super) restores: bool,
    /// Whether a deletion is scheduled again.
    pub(super) deletes: bool,
    pub(super) change: Option<Change>,
    /// Why the secret had no readable value at the time, although it exists now.
    pub(super) absence: Option<&'static str>,
    pub(super) obstacle: Option<Obstacle>,
    /// What has or may have been done.
    pub(super) applied: Option<Transition>,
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

/// What the cluster knows about a secret.
struct Facts {
    secret: SecretDescription,
    history: DescribeSecretHistoryResponse,
}

/// What the caller may do with a secret.
struct Access<'a> {
    denials: &'a Denials,
    secret_id: String,
}

impl Item {
    pub(super) async fn returning_to(
        client: &Client,
        denials: &Denials,
        secret: Listed,
        at: Moment,
        margin: Duration,
    ) -> anyhow::Result<Self> {
        let last_changed = match &secret {
            Listed::Described(secret) => Some(secret.last_changed_date),
            Listed::Found(secret) => system_time(secret.last_changed_date),
        };
        let mut item = Self::new(secret.name(), last_changed);
        if last_changed.is_some_and(|changed| changed + margin <= at.time()) {
            return Ok(item);
        }
        let access = Access { denials, secret_id: secret_id(&secret) };
        let decided = Box::pin(item.decide_for_time(client, &access, secret, at, margin)).await;
        item.settle(decided)
    }

    pub(super) async fn undoing(client: &Client, denials: &Denials, transition: Transition) -> anyhow::Result<Self> {
        let mut item = Self::new(&transition.name, None);
        let access = Access { denials, secret_id: transition.name.clone() };
        let decided = Box::pin(item.decide_undo(client, &access, &transition)).await;
        item.settle(decided)
    }

    pub(super) const fn has_changes(&self) -> bool {
        self.restores || self.deletes || self.change.is_some()
    }

    pub(super) const fn is_unchanged(&self) -> bool {
        !self.has_changes() && self.absence.is_none() && self.obstacle.is_none()
    }

    /// Returns the ID of the version that is current after the plan.
    pub(super) fn final_version(&self) -> Option<&String> {
        self.change.as_ref().map(|change| &change.to.version_id).or(self.current.as_ref())
    }

    /// Returns what the plan does to the secret, if anything.
    pub(super) fn transition(&self) -> Option<Transition> {
        self.has_changes().then(|| Transition {
            name: self.name.clone(),
            before: Snapshot::new(self.current.as_ref(), self.restores),
            after: Snapshot::new(self.final_version(), self.deletes),
        })
    }

    /// Gives up on the secret's value. A restore still goes ahead.
    pub(super) fn block(&mut self, kind: &'static str, reason: String) {
        self.change = None;
        self.deletes = false;
        self.obstacle = Some(Obstacle { kind, reason });
    }

    /// Gives up on the secret.
    pub(super) fn skip(&mut self, kind: &'static str, reason: String) {
        self.restores = false;
        self.block(kind, reason);
    }

    fn new(name: &str, last_changed: Option<SystemTime>) -> Self {
        Self {
            name: name.to_owned(),
            arn: String::new(),
            last_changed: last_changed.unwrap_or(SystemTime::UNIX_EPOCH),
            current: None,
            changed_within_margin: false,
            restores: false,
            deletes: false,
            change: None,
            absence: None,
            obstacle: None,
            applied: None,
        }
    }

    fn settle(mut self, decided: Result<(), Error>) -> anyhow::Result<Self> {
        match decided {
            Ok(()) => {}
            Err(Error::Refused(refusal)) => self.skip("failed", refusal.message),
            Err(error) => return Err(error).with_context(|| format!("cannot read the history of {}", self.name)),
        }
        Ok(self)
    }

    async fn load(&mut self, client: &Client, secret: SecretDescription) -> Result<Facts, Error> {
        let request = DescribeSecretHistoryRequest { secret_id: secret.arn.clone() };
        let history = client.console().describe_secret_history(request).await?;
        self.arn.clone_from(&secret.arn);
        self.last_changed = secret.last_changed_date;
        self.current = labeled(&history.versions, CURRENT).map(|version| version.version_id.clone());
        Ok(Facts { secret, history })
    }

    async fn decide_for_time(
        &mut self,
        client: &Client,
        access: &Access<'_>,
        secret: Listed,
        at: Moment,
        margin: Duration,
    ) -> Result<(), Error> {
        let secret = match secret {
            Listed::Described(secret) => *secret,
            Listed::Found(secret) => client.describe_secret(secret.name).await?,
        };
        let facts = self.load(client, secret).await?;
        let is_deleted = facts.secret.deleted_date.is_some();
        let timeline = &facts.history.timeline;
        let started_by = |period: &CurrentPeriod, margin| {
            system_time(period.start_date).is_some_and(|start| start + margin <= at.time())
        };
        let Some(position) = timeline.iter().rposition(|period| started_by(period, Duration::ZERO)) else {
            self.absence = (!is_deleted).then_some("created since");
            return Ok(());
        };
        let period = &timeline[position];
        let replaced_a_value = timeline[..position].iter().any(|earlier| earlier.state != "no-value");
        self.changed_within_margin = replaced_a_value && !started_by(period, margin);
        let was_rotated = system_time(facts.history.password_changed_date) > Some(at.time());
        match (period.state.as_str(), period.number) {
            ("deleted", _) => self.absence = (!is_deleted).then_some("was scheduled for deletion at that time"),
            ("no-value", _) if facts.history.versions.is_empty() => self.restores = is_deleted,
            ("no-value", _) => self.absence = (!is_deleted).then_some("had no value at that time"),
            ("version", Some(number)) => {
                self.restores = is_deleted;
                match facts.history.versions.iter().find(|version| version.number == number) {
                    Some(wanted) => Box::pin(self.choose(client, access, &facts, wanted)).await?,
                    None if was_rotated || facts.rotates() => self.skip_rotated(None),
                    None => {
                        let advice = recover_command(&self.name, at);
                        let reason = format!("version {number} is no longer stored. A backup may hold it: `{advice}`");
                        self.skip("evicted", reason);
                    }
                }
            }
            _ if was_rotated || facts.rotates() => self.skip_rotated(None),
            _ => self.block("unknown", unknown_advice(&self.name, is_deleted)),
        }
        Box::pin(self.check_access(access)).await
    }

    async fn decide_undo(
        &mut self,
        client: &Client,
        access: &Access<'_>,
        transition: &Transition,
    ) -> Result<(), Error> {
        let facts = self.load(client, client.describe_secret(&transition.name).await?).await?;
        let is_deleted = facts.secret.deleted_date.is_some();
        if !transition.accounts_for(Snapshot::new(self.current.as_ref(), is_deleted)) {
            self.skip("conflict", "it was changed since, and is left as it is".to_owned());
            return Ok(());
        }
        let before = transition.before;
        self.restores = is_deleted && !before.is_deleted;
        self.deletes = !is_deleted && before.is_deleted;
        if !before.has_version(self.current.as_ref()) {
            match facts.history.versions.iter().find(|version| before.has_version(Some(&version.version_id))) {
                Some(wanted) => Box::pin(self.choose(client, access, &facts, wanted)).await?,
                None => self.skip("evicted", "its earlier version is no longer stored".to_owned()),
            }
        }
        Box::pin(self.check_access(access)).await
    }

    /// Plans to make `to` current.
    async fn choose(
        &mut self,
        client: &Client,
        access: &Access<'_>,
        facts: &Facts,
        to: &NumberedVersion,
    ) -> Result<(), Error> {
        let from = labeled(&facts.history.versions, CURRENT).filter(|current| current.number != to.number);
        if to.replaced_by_rotation || from.is_some() && facts.rotates() {
            self.skip_rotated(Some(to.number));
            return Ok(());
        }
        let Some(from) = from else { return Ok(()) };
        let secret = &facts.secret;
        let mut keys = None;
        if !self.restores && access.denial(READ).await?.is_none() {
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
    async fn check_access(&mut self, access: &Access<'_>) -> Result<(), Error> {
        let actions = [(self.restores, RESTORE), (self.change.is_some(), MOVE_LABEL), (self.deletes, DELETE)];
        for (_, action) in actions.into_iter().filter(|(is_needed, _)| *is_needed) {
            if let Some(denial) = access.denial(action).await? {
                self.skip("denied", denial);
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

impl Facts {
    fn rotates(&self) -> bool {
        self.history.resumes_rotation || self.secret.rotation.as_ref().is_some_and(|rotation| rotation.enabled)
    }
}

impl Access<'_> {
    async fn denial(&self, action: &str) -> Result<Option<String>, Error> {
        self.denials.predict(action, &self.secret_id).await
    }
}

/// Returns the ARN, if the listing has it. A secret in another account cannot be found by its name.
pub(super) fn secret_id(secret: &Listed) -> String {
    match secret {
        Listed::Described(secret) => secret.arn.clone(),
        Listed::Found(secret) => secret.name.clone(),
    }
}

pub(super) fn recover_command(name: &str, at: Moment) -> String {
    format!("conclave secret recover {} --at {}", quoted(name), date(at.time()))
}

pub(super) fn system_time(time: Option<Timestamp>) -> Option<SystemTime> {
    SystemTime::try_from(time?).ok()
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
