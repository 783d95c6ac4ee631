//! The past of a secret, for people: the authors of its versions, and its earlier rotations.
//!
//! Both came with level 2. They keep no level from falling, and end when it falls.

use std::sync::Arc;

use types::{AccountId, Principal, limits};

use crate::cluster::level::Level;
use crate::rotation::job::RotationJob;
use crate::secrets::secret::{Secret, SecretUid, Version, VersionEntry};
use crate::state::State;
use crate::store::table::{Stored, Table};

/// The rotations of a secret before its last one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PastRotations {
    /// The secret.
    pub secret: SecretUid,
    /// The rotations, the oldest one first.
    pub jobs: Vec<RotationJob>,
}

impl State {
    /// The rotations of a secret before its last one, the oldest one first.
    pub fn past_rotations(&self, secret: SecretUid) -> &[RotationJob] {
        self.past_rotations.get(&secret).map_or(&[], |past| &past.jobs)
    }

    /// The name of a principal as the author of a version in an account.
    pub(crate) fn author(&self, principal: &Principal, account: AccountId) -> Option<Arc<str>> {
        (self.level() > Level::FIRST).then(|| match principal {
            Principal::System => "rotation".into(),
            _ if principal.account() != Some(account) => principal.arn().into(),
            Principal::Root(_) => "root".into(),
            // A user may be called root too.
            Principal::User(user) if ["root", "rotation"].contains(&user.name.as_str()) => {
                format!("user/{}", user.name).into()
            }
            Principal::User(user) => user.name.as_str().into(),
            Principal::Session(session) => format!("role/{}/{}", session.role_name, session.session).into(),
        })
    }

    /// Keeps the last rotation of a secret if `next` is another one.
    pub(crate) fn keep_rotation_before(&mut self, next: &RotationJob) {
        let is_other =
            |last: &&Arc<RotationJob>| (last.began, &last.token, last.task) != (next.began, &next.token, next.task);
        let Some(last) = self.rotation_job(next.secret).filter(|_| self.level() > Level::FIRST).filter(is_other) else {
            return;
        };
        let before = self.past_rotations(next.secret);
        let kept = &before[before.len().saturating_sub(limits::PAST_ROTATIONS - 1)..];
        let jobs = kept.iter().chain([last.as_ref()]).cloned().collect();
        self.past_rotations.put(PastRotations { secret: next.secret, jobs });
    }

    /// Ends authors and earlier rotations, for a level that has no place for them.
    pub(crate) fn forget_the_past(&mut self) {
        self.past_rotations = Table::default();
        let has_author = |entry: &&VersionEntry| entry.version.author.is_some();
        let named = self.secrets.values().filter(|secret| secret.versions.iter().any(|entry| has_author(&entry)));
        for secret in named.cloned().collect::<Vec<_>>() {
            let mut next = Secret::clone(&secret);
            for entry in secret.versions.iter().filter(has_author) {
                let version = Version { author: None, ..entry.version.as_ref().clone() };
                next.versions.replace(VersionEntry::new(Arc::new(version), entry.last_accessed));
            }
            self.replace(next);
        }
    }
}

impl Stored for PastRotations {
    type Key = SecretUid;

    const IN_ORDER: bool = true;

    fn key(&self) -> SecretUid {
        self.secret
    }

    fn number(&self) -> u64 {
        self.secret.0
    }
}
