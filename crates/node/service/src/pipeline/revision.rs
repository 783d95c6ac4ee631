//! Makes a request's writes conditional on the revision of a resource that the caller has seen.
//!
//! # Correctness
//! The condition is checked on the snapshot that a write is planned on, and again whenever it is planned anew. Commands
//! name their resource by a unique ID, so a write never reaches a later resource of the same name. `apply` also rejects
//! a command if its identity, key or alarm has changed since that snapshot. It does not compare a secret's settings, so
//! the later of two changes that are in flight together wins.

use std::fmt::Debug;
use std::sync::atomic::{AtomicBool, Ordering};

use aws_lc_rs::digest::{SHA256, digest};
use state::{PolicyRef, Secret, State};
use types::{AccountId, ApiError, ErrorCode, GroupName, Namespace, Region, RoleName, SecretId, UserName};

use super::RequestContext;
use super::caller::Caller;
use super::resource_id::{self, KeyTarget};

/// A resource, or the part of one that a page shows, by the name that the user gave.
#[derive(Clone, Debug)]
pub enum Subject {
    /// A secret's values. They have no revision here, because each write names the version that it replaces.
    SecretValue(String),
    /// A secret's description, key, tags, replicas, rotation settings and deletion schedule.
    SecretSettings(String),
    SecretPolicy(String),
    Key(String),
    User(String),
    Group(String),
    Role(String),
    /// A managed policy, by its ARN.
    Policy(String),
    Alarm(String),
    /// A rotator, and its account unless that is the caller's.
    Rotator(String, Option<AccountId>),
}

/// The digest of a resource's unique ID, and the version of its settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Revision {
    pub identity: u64,
    /// For a key or an IAM identity, the log index of its last change, and otherwise a digest. `None` matches any.
    pub version: Option<u64>,
}

/// The condition that a resource is still the one that the caller has seen. See [`Caller::condition`].
#[derive(Debug)]
pub struct Unchanged {
    subject: Subject,
    region: Region,
    seen: Revision,
    has_written: AtomicBool,
}

impl crate::Service {
    /// Returns the revision of a resource in this node's state, or `None` if it does not exist in `account`. This is not
    /// authorized, so show it only to a user who may see the resource.
    pub fn revision(&self, caller: &Caller, account: AccountId, subject: &Subject) -> Option<Revision> {
        let home = Namespace { account, region: caller.region.clone() };
        subject.revision(&self.pipeline.system_view(caller, self.pipeline.replicated.local_state(), home))
    }

    /// Returns the ARN of the role that has this name, under whatever path. This is not authorized either.
    pub fn role_arn(&self, account: AccountId, name: &str) -> Option<String> {
        let published = self.pipeline.replicated.local_state();
        Some(published.state.role_named(account, &RoleName::parse(name).ok()?)?.arn())
    }
}

impl Unchanged {
    pub const fn new(subject: Subject, region: Region, seen: Revision) -> Self {
        Self { subject, region, seen, has_written: AtomicBool::new(false) }
    }

    /// Returns whether a write has begun under this condition, which may have changed the resource.
    pub fn has_written(&self) -> bool {
        self.has_written.load(Ordering::Relaxed)
    }

    /// Compares the resource's `current` revision with the one that was seen.
    ///
    /// # Errors
    /// PreconditionNotMet. A missing resource gives the same error as another one, so a forged revision reveals nothing.
    pub fn check(&self, current: Option<Revision>) -> Result<(), ApiError> {
        let change = match current.filter(|current| current.identity == self.seen.identity) {
            Some(current) if self.seen.version.is_none_or(|seen| current.version == Some(seen)) => return Ok(()),
            Some(_) => "has changed",
            None => "has been deleted or replaced",
        };
        let message = format!(
            "The {} {change} since this page was loaded, so your change was not made. Review the current state and \
             try again.",
            self.subject.noun()
        );
        Err(ApiError::new(ErrorCode::PreconditionNotMet, message))
    }

    /// Returns the check for each plan of one write. The first write may change or delete the resource, so later ones
    /// require only that no other resource has taken its name.
    pub(super) fn begin_write(&self) -> impl Fn(&RequestContext<'_>) -> Result<(), ApiError> + '_ {
        let is_first = !self.has_written.swap(true, Ordering::Relaxed);
        move |ctx| match self.subject.revision(&ctx.in_region(&self.region)) {
            current if is_first => self.check(current),
            Some(current) => self.check(Some(Revision { version: self.seen.version, ..current })),
            None => Ok(()),
        }
    }
}

impl Subject {
    /// Returns what a message calls the resource.
    pub const fn noun(&self) -> &'static str {
        match self {
            Self::SecretValue(_) | Self::SecretSettings(_) | Self::SecretPolicy(_) => "secret",
            Self::Key(_) => "key",
            Self::User(_) => "user",
            Self::Group(_) => "group",
            Self::Role(_) => "role",
            Self::Policy(_) => "policy",
            Self::Alarm(_) => "alarm",
            Self::Rotator(..) => "rotator",
        }
    }

    /// Returns `None` if the resource does not exist.
    pub(crate) fn revision(&self, ctx: &RequestContext<'_>) -> Option<Revision> {
        let state = ctx.state();
        let home = &ctx.namespace;
        let secret = |name: &str| state.find(home, &SecretId::parse(name, home).ok()?);
        let of_secret =
            |secret: &Secret, version| Revision { identity: fingerprint(&(secret.uid, secret.arn.as_str())), version };
        Some(match self {
            Self::SecretValue(name) => of_secret(secret(name)?, None),
            Self::SecretSettings(name) => {
                let secret = secret(name)?;
                of_secret(secret, Some(settings_version(secret, state)))
            }
            Self::SecretPolicy(name) => {
                let secret = secret(name)?;
                of_secret(secret, Some(fingerprint(&state.resource_policy(secret))))
            }
            Self::Key(name) => {
                let key = resource_id::find(&KeyTarget::parse(name.clone(), home).ok()?, ctx).ok()?;
                revision(&key.id, key.changed_at)
            }
            Self::User(name) => {
                let user = state.user_named(home.account, &UserName::parse(name).ok()?)?;
                revision(&user.id, user.changed_at)
            }
            Self::Group(name) => {
                let group = state.group_named(home.account, &GroupName::parse(name).ok()?)?;
                revision(&group.id, group.changed_at)
            }
            Self::Role(name) => {
                let role = state.role_named(home.account, &RoleName::parse(name).ok()?)?;
                revision(&role.id, role.changed_at)
            }
            Self::Policy(arn) => {
                let PolicyRef::Customer(id) = state.policy_ref(arn)? else { return None };
                revision(&id, state.managed_policy(&id)?.changed_at)
            }
            // An alarm's `changed_at` also follows its state.
            Self::Alarm(name) => {
                let alarm = state.monitoring().alarm(home, name)?;
                revision(&(alarm.uid, &alarm.name), fingerprint(&(alarm.configured, alarm.settings.actions_enabled)))
            }
            // A rotator cannot be changed.
            Self::Rotator(name, account) => {
                let home = Namespace { account: account.unwrap_or(home.account), region: home.region.clone() };
                let rotator = state.rotators(&home).find(|rotator| *rotator.name == **name)?;
                Revision { identity: fingerprint(&(rotator.uid, rotator.created)), version: None }
            }
        })
    }
}

fn revision(id: &dyn Debug, version: u64) -> Revision {
    Revision { identity: fingerprint(id), version: Some(version) }
}

/// Leaves out what reads, new values and rotations change.
fn settings_version(secret: &Secret, state: &State) -> u64 {
    let rotation = secret.rotation.as_ref().map(|it| (it.enabled, &it.rules, it.retire_after_seconds));
    let replicas: Vec<_> = state.replication(secret).into_iter().map(|replica| replica.region.to_string()).collect();
    let changes = (secret.key_changed_at, secret.facts_changed_at);
    fingerprint(&(&secret.description, secret.deletion, changes, rotation, replicas))
}

/// A digest lasts only as long as an open page, so the text that it covers may differ between releases.
fn fingerprint(value: &dyn Debug) -> u64 {
    let hash = digest(&SHA256, format!("{value:?}").as_bytes());
    hash.as_ref().first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes))
}
