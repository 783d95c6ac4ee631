//! Informational history of a secret: the authors of its versions, and its earlier rotations.
//!
//! Both were introduced in level 2. They do not block a downgrade, which drops them.

use std::sync::Arc;

use arcstr::ArcStr;
use types::{AccountId, Principal, RoleName, SessionName, UserName, limits};

use crate::cluster::level::Level;
use crate::rotation::job::RotationJob;
use crate::secrets::secret::{Secret, SecretUid, Version, VersionEntry};
use crate::state::State;
use crate::store::table::{Stored, Table};

/// The author of the versions that the cluster writes itself. A rotation function writes under its own identity.
pub(crate) const CLUSTER_AUTHOR: &str = "rotation";

/// A secret's rotations before the most recent one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PastRotations {
    pub secret: SecretUid,
    /// Oldest first.
    pub jobs: Vec<RotationJob>,
}

impl State {
    /// Returns a secret's rotations before the most recent one, oldest first.
    pub fn past_rotations(&self, secret: SecretUid) -> &[RotationJob] {
        self.past_rotations.get(&secret).map_or(&[], |past| &past.jobs)
    }

    /// Returns the name to record for `principal` as the author of a version in `account`, or `None` at level 1.
    pub(crate) fn author(&self, principal: &Principal, account: AccountId) -> Option<ArcStr> {
        (self.level() > Level::FIRST).then(|| match principal {
            Principal::System => CLUSTER_AUTHOR.into(),
            _ if principal.account() != Some(account) => principal.arn().into(),
            Principal::Root(_) => "root".into(),
            // Disambiguate users who have the same name as a built-in author.
            Principal::User(user) if ["root", CLUSTER_AUTHOR].contains(&user.name.as_str()) => {
                format!("user/{}", user.name).into()
            }
            Principal::User(user) => user.name.as_str().into(),
            Principal::Session(session) => format!("role/{}/{}", session.role_name, session.session).into(),
        })
    }

    /// Returns the client that wrote a version of a secret in `account`. Returns `None` if that is unknown, or if the
    /// client has been deleted or renamed since.
    pub fn author_of(&self, version: &Version, account: AccountId) -> Option<Principal> {
        let author = version.author.as_deref().filter(|_| version.is_from_client())?;
        let (account, author) = match author.split(':').collect::<Vec<_>>()[..] {
            ["arn", _, _, _, other, resource] => (other.parse().ok()?, resource),
            _ => (account, author),
        };
        // An identity that is younger than the version only has the author's name.
        match author.split('/').collect::<Vec<_>>()[..] {
            ["root"] => Some(Principal::Root(account)),
            ["role" | "assumed-role", role, session] => {
                let role = self.role_named(account, &RoleName::parse(role).ok()?)?;
                let session = SessionName::parse(session).ok()?;
                (role.created <= version.created).then(|| role.session(session))
            }
            [.., user] => {
                let user = self.user_named(account, &UserName::parse(user).ok()?)?;
                (user.created <= version.created).then(|| user.principal())
            }
            [] => None,
        }
    }

    /// Archives the secret's most recent rotation if `next` is a different one.
    pub(crate) fn archive_previous_rotation(&mut self, next: &RotationJob) {
        let is_other =
            |last: &&Arc<RotationJob>| (last.began, &last.token, last.task) != (next.began, &next.token, next.task);
        let Some(last) = self.rotation_job(next.secret).filter(|_| self.level() > Level::FIRST).filter(is_other) else {
            return;
        };
        let before = self.past_rotations(next.secret);
        let retained = &before[before.len().saturating_sub(limits::PAST_ROTATIONS - 1)..];
        let jobs = retained.iter().cloned().chain([last.without_message()]).collect();
        self.past_rotations.put(PastRotations { secret: next.secret, jobs });
    }

    /// Drops version authors and past rotations, for a downgrade to a level that cannot store them.
    pub(crate) fn clear_authors_and_past_rotations(&mut self) {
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

    fn level(&self) -> Level {
        Level::FIRST
    }
}
