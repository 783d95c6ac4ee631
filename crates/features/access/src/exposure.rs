//! Finds the secrets whose values a removed identity has read or written.

use std::collections::BTreeSet;

use serde::Serialize;
use serde_json::Value;
use types::Timestamp;

use crate::activity::{Activity, Versions};
use crate::subjects::{self, Subject};
use crate::trail::{Trail, creation_time, is_by, user_names};

/// How many subjects of one name are examined. More than a few are workloads that share a session name.
const MAX_SUBJECTS: usize = 10;

/// The cluster, as the administrator may read it.
pub trait Source: Trail {
    /// Returns `None` if the secret does not exist. The region defaults to the administrator's.
    fn describe(
        &self,
        region: Option<&str>,
        secret: &str,
    ) -> impl Future<Output = Result<Option<StoredSecret>, Self::Error>> + Send;
}

/// A secret as DescribeSecret reports it.
#[derive(Debug)]
pub struct StoredSecret {
    pub arn: String,
    pub is_scheduled_for_deletion: bool,
    /// Each version's ID and staging labels.
    pub versions: Vec<(String, Vec<String>)>,
}

/// A user or role as RemoveIdentity reports it.
#[derive(Clone, Copy, Debug)]
pub struct RemovedIdentity<'a> {
    pub name: &'a str,
    pub id: &'a str,
    pub created: Option<Timestamp>,
}

#[derive(Debug, Default)]
pub struct Exposure {
    /// The secrets whose current or pending version the identity knows.
    pub secrets: Vec<ExposedSecret>,
    /// The secrets that have changed or been deleted since. A new version or a copy can keep the values.
    pub changed: Vec<ExposedSecret>,
    /// The subjects that have signed in under a removed user's name. The lists include their secrets.
    pub sign_ins: Vec<SignIn>,
    /// When the identity was created. Earlier gaps in the trail do not matter.
    pub since: Timestamp,
    /// Why secrets may be missing, or the person may still have access.
    pub gaps: Vec<String>,
    /// Why secrets are not [certain](ExposedSecret::certain).
    pub warnings: Vec<String>,
}

#[derive(Debug, Default, Serialize)]
pub struct ExposedSecret {
    pub name: String,
    pub region: String,
    pub arn: String,
    pub last_seen: String,
    /// False if the version that was read could not be compared with the current one.
    pub certain: bool,
    /// True if the secret no longer exists, or is scheduled for deletion.
    pub deleted: bool,
}

#[derive(Debug, Serialize)]
pub struct SignIn {
    #[serde(flatten)]
    pub subject: Subject,
    /// Whether a session may still be valid.
    pub live: bool,
}

/// Finds the secrets to change after a user or role has been removed.
///
/// # Errors
/// If a search of the audit trail fails.
pub async fn find<S: Source>(
    source: &mut S,
    identity: RemovedIdentity<'_>,
    now: Timestamp,
) -> Result<Exposure, S::Error> {
    let mut search = Search { source, activity: Activity::default(), exposure: Exposure::default() };
    match identity.name.split_once('/') {
        Some(("user", name)) => search.add_user(name, identity, now).await?,
        _ => search.add_role(identity).await?,
    }
    Ok(search.finish().await)
}

/// Finds the secrets to change after the sessions of a provider's subject have been revoked.
///
/// # Errors
/// If a search of the audit trail fails.
pub async fn find_for_subject<S: Source>(source: &mut S, subject: &Subject) -> Result<Exposure, S::Error> {
    let exposure = Exposure { since: Timestamp::from_millis(u64::MAX), ..Exposure::default() };
    let mut search = Search { source, activity: Activity::default(), exposure };
    // The cluster accepts any subject, so a typo must not look like a person who has read nothing.
    if !search.add_subject(subject).await? {
        search.exposure.gaps.push(format!("the audit trail has no request by the subject {:?}", subject.subject));
    }
    Ok(search.finish().await)
}

struct Search<'a, S> {
    source: &'a mut S,
    activity: Activity,
    exposure: Exposure,
}

impl<S: Source> Search<'_, S> {
    async fn add_user(&mut self, name: &str, user: RemovedIdentity<'_>, now: Timestamp) -> Result<(), S::Error> {
        self.exposure.since = self.creation_of(user, "CreateUser").await?;
        let names = user_names(self.source, name).await?;
        let mut namesakes = BTreeSet::new();
        for name in &names {
            let mut add = |event: &Value| match is_by(event, user.id) {
                true => self.activity.add(event),
                false => namesakes.extend(Subject::of(event)),
            };
            self.source.search(&[("Username", name)], &mut add).await?;
        }
        self.activity.add_sessions(self.source, None).await?;

        if namesakes.len() > MAX_SUBJECTS {
            let count = namesakes.len();
            self.exposure.gaps.push(format!("{count} subjects have the name {name}, and {MAX_SUBJECTS} were examined"));
        }
        for subject in namesakes.into_iter().take(MAX_SUBJECTS) {
            self.add_namesake(subject, now).await?;
        }
        self.activity.credential_owners.retain(|arn| !names.iter().any(|name| is_arn_of(arn, "user", name)));
        Ok(())
    }

    async fn add_role(&mut self, role: RemovedIdentity<'_>) -> Result<(), S::Error> {
        self.exposure.since = self.creation_of(role, "CreateRole").await?;
        let mut add = |event: &Value| {
            if is_by(event, role.id) {
                self.activity.add(event);
            }
        };
        self.source.search(&[("Caller", role.name)], &mut add).await?;
        let name = role.name.trim_start_matches("role/");
        self.activity.add_sessions(self.source, Some(name)).await?;
        self.activity.credential_owners.retain(|arn| !is_arn_of(arn, "role", name));
        Ok(())
    }

    async fn add_namesake(&mut self, subject: Subject, now: Timestamp) -> Result<(), S::Error> {
        self.add_subject(&subject).await?;
        let live = subjects::is_live(self.source, &subject, now).await?;
        if live {
            self.exposure.gaps.push(format!(
                "someone has signed in under this name through an identity provider, and their sessions are still \
                 valid. If that is the same person, run `{}`",
                subject.removal_command()
            ));
        }
        self.exposure.sign_ins.push(SignIn { subject, live });
        Ok(())
    }

    /// Returns whether the subject has made any request. Derived sessions keep the subject, so none is followed.
    async fn add_subject(&mut self, subject: &Subject) -> Result<bool, S::Error> {
        let registered = creation_time(self.source, "CreateOpenIDConnectProvider", &subject.provider).await?;
        self.exposure.since = self.exposure.since.min(registered);
        let mut is_known = false;
        let mut add = |event: &Value| {
            is_known = true;
            self.activity.add(event);
        };
        self.source.search(&subject.filters(), &mut add).await?;
        Ok(is_known)
    }

    /// Returns when the identity was created. For a deleted one, only the trail can tell.
    async fn creation_of(&mut self, identity: RemovedIdentity<'_>, operation: &str) -> Result<Timestamp, S::Error> {
        match identity.created {
            Some(created) => Ok(created),
            None => creation_time(self.source, operation, identity.id).await,
        }
    }

    async fn finish(self) -> Exposure {
        let Self { source, activity, mut exposure } = self;
        exposure.gaps.extend(unfollowed(&activity));
        for (arn, versions) in activity.seen {
            let is_foreign = arn.split(':').nth(4) != activity.account.as_deref();
            classify(source, arn, is_foreign, &versions, &mut exposure).await;
        }
        exposure
    }
}

/// Describes the ways to a secret that the trail cannot attribute to the caller.
fn unfollowed(activity: &Activity) -> BTreeSet<String> {
    let mut gaps: BTreeSet<String> = activity.sessions.gaps().collect();
    for (_, session) in activity.sessions.iter().filter(|(_, session)| session.is_in_other_account) {
        gaps.insert(format!("reads through {} are recorded in that role's account, and are not listed", session.arn));
    }
    for owner in &activity.credential_owners {
        gaps.insert(format!(
            "the identity has created a credential of {owner}, and reads with that credential are not listed. Replace it"
        ));
    }
    for time in &activity.interrupted_writes {
        gaps.insert(format!("a request that a crash interrupted at {time} may have written a secret"));
    }
    gaps
}

fn is_arn_of(arn: &str, kind: &str, name: &str) -> bool {
    let resource = arn.splitn(6, ':').nth(5).unwrap_or_default();
    let mut segments = resource.split('/');
    segments.next() == Some(kind) && segments.next_back().is_some_and(|last| last.eq_ignore_ascii_case(name))
}

/// Adds a secret to the right list. A deleted secret is listed too, because its value may live on elsewhere.
async fn classify(source: &impl Source, arn: String, is_foreign: bool, versions: &Versions, exposure: &mut Exposure) {
    let region = arn.split(':').nth(3).unwrap_or_default().to_owned();
    let tail = arn.split_once(":secret:").map_or(arn.as_str(), |(_, tail)| tail);
    let name = tail.rsplit_once('-').map_or(tail, |(name, _)| name).to_owned();
    let last_seen = versions.values().max().cloned().unwrap_or_default();
    let mut secret = ExposedSecret { name, region, arn, last_seen, certain: true, deleted: false };
    let stored = match describe(source, &secret, is_foreign).await {
        Ok(stored) => stored.filter(|stored| !stored.is_scheduled_for_deletion),
        Err(error) => {
            exposure.warnings.push(format!("cannot tell whether {} has changed: {error}", secret.name));
            secret.certain = false;
            return exposure.secrets.push(secret);
        }
    };
    let is_live = |stage: &String| stage == "AWSCURRENT" || stage == "AWSPENDING";
    let live = stored.iter().flat_map(|stored| &stored.versions).filter(|(_, stages)| stages.iter().any(is_live));
    let known_since = live.filter_map(|(id, _)| versions.get(&Some(id.clone()))).max();
    let exists = stored.is_some_and(|stored| without_region(&stored.arn) == without_region(&secret.arn));
    match (known_since, versions.get(&None)) {
        (Some(time), _) => exposure.secrets.push(ExposedSecret { last_seen: time.clone(), ..secret }),
        (None, Some(time)) if exists => {
            exposure.secrets.push(ExposedSecret { last_seen: time.clone(), certain: false, ..secret });
        }
        (None, _) => exposure.changed.push(ExposedSecret { deleted: !exists, ..secret }),
    }
}

/// Describes a secret. If it is gone, tries the caller's region, where the primary of a removed replica usually is.
///
/// Fails with the reason why the secret's state is unknown.
async fn describe(
    source: &impl Source,
    secret: &ExposedSecret,
    is_foreign: bool,
) -> Result<Option<StoredSecret>, String> {
    let described = match source.describe(Some(&secret.region), &secret.arn).await {
        // Another account's secret also looks missing to a caller who may not see it.
        Ok(None) if is_foreign => return Err("it belongs to another account".to_owned()),
        Ok(None) => source.describe(None, &secret.name).await,
        described => described,
    };
    described.map_err(|error| format!("{error:#}"))
}

/// Returns the part of an ARN that a secret shares with its replicas, but not with a later secret of its name.
fn without_region(arn: &str) -> Option<&str> {
    arn.splitn(5, ':').nth(4)
}
