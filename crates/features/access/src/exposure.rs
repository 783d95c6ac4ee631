//! Finds the secrets whose values a removed identity has read or written, and asks a node which of them are still live.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt, stream};
use serde::Serialize;
use serde_json::Value;
use types::Timestamp;
use types::format::counted;
use types::shell::quoted;

use crate::activity::Activity;
pub use crate::seen::SeenSecret;
use crate::subjects::{self, Subject};
use crate::trail::{Trail, creation_time, is_by, user_names};

/// How many subjects of one name are examined. More than a few are workloads that share a session name.
const MAX_SUBJECTS: usize = 10;
/// The limit of ListExposedSecrets.
const SECRETS_PER_REQUEST: usize = 100;
/// Maximum number of concurrent comparisons.
const MAX_IN_FLIGHT: usize = 8;
/// The number of rotations that a pending password of alternating users survives, which is the highest.
const MAX_ROTATIONS: u64 = 3;

/// The cluster, as the administrator may read it.
pub trait Source: Trail {
    /// Calls ListExposedSecrets.
    fn compare(&self, seen: &[SeenSecret]) -> impl Future<Output = Result<Comparison, Self::Error>> + Send;
}

/// The response of ListExposedSecrets.
#[derive(Debug)]
pub struct Comparison {
    pub findings: Vec<Finding>,
    pub examined: usize,
}

/// An entry of that response.
#[derive(Debug, Default)]
pub struct Finding {
    pub position: usize,
    pub arn: Option<String>,
    pub state: String,
    pub doubt: Option<String>,
    pub known_keys: Vec<String>,
    pub rotations_remaining: u64,
    pub retirable: bool,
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
    /// The secrets of which the identity knows, or may know, something that is still live.
    pub secrets: Vec<ExposedSecret>,
    /// The secrets that have been replaced or deleted since. Their values can still be valid elsewhere.
    pub changed: Vec<ExposedSecret>,
    /// The subjects that have signed in under a removed user's name. The lists include their secrets.
    pub sign_ins: Vec<SignIn>,
    /// When the identity was created. Earlier gaps in the trail do not matter.
    pub since: Timestamp,
    /// Why secrets may be missing, or the person may still have access.
    pub gaps: Vec<String>,
}

#[derive(Debug, Default, Serialize)]
pub struct ExposedSecret {
    pub name: String,
    pub region: String,
    pub arn: String,
    pub last_seen: String,
    /// False if the secret is listed for lack of evidence.
    pub certain: bool,
    /// Why it is not certain.
    pub doubt: Option<String>,
    /// True if the secret no longer exists, or is scheduled for deletion.
    pub deleted: bool,
    /// The keys that still have a known value, if the administrator may read the secret.
    pub known_keys: Vec<String>,
    /// The number of rotations after which the database rejects the known password.
    pub rotations_remaining: u64,
    /// True if a rotation has left a known credential valid, which can be retired.
    pub retirable: bool,
    /// The commands that revoke the known credential, in order. Empty if no rotator can do that.
    pub commands: Vec<String>,
}

impl ExposedSecret {
    /// Describes what is known, and what it takes to end that.
    pub fn remark(&self) -> String {
        let mut parts = Vec::new();
        if !self.known_keys.is_empty() {
            parts.push(self.known_keys.join(", "));
        }
        if self.rotations_remaining > 0 {
            parts.push(format!("the password works for {}", counted(self.rotations_remaining, "more rotation")));
        } else if self.retirable {
            parts.push("the previous credential works until it is retired".to_owned());
        }
        parts.extend(self.doubt.clone());
        parts.join("; ")
    }

    fn new(seen: &SeenSecret, finding: Finding) -> Self {
        let arn = finding.arn.unwrap_or_else(|| seen.secret_id.clone());
        let region = arn.split(':').nth(3).unwrap_or(&seen.region).to_owned();
        let name = match arn.split_once(":secret:") {
            Some((_, tail)) => tail.rsplit_once('-').map_or(tail, |(name, _)| name),
            None => &arn,
        };
        Self {
            name: name.to_owned(),
            region,
            last_seen: seen.last_seen.clone(),
            certain: finding.doubt.is_none(),
            doubt: finding.doubt,
            deleted: finding.state == "deleted",
            known_keys: finding.known_keys,
            rotations_remaining: finding.rotations_remaining,
            retirable: finding.retirable,
            commands: Vec::new(),
            arn,
        }
    }

    fn revocation_commands(&self) -> Vec<String> {
        // Such a name would be taken for an option.
        let secret = quoted(if self.name.starts_with('-') { &self.arn } else { &self.name });
        let options = format!("--wait --region {}", quoted(&self.region));
        let rotate = format!("conclave secret rotate {secret} {options}");
        let retire = format!("conclave secret rotation {secret} --retire-now {options}");
        let mut commands = Vec::new();
        if self.retirable {
            commands.push(retire.clone());
        }
        match self.rotations_remaining {
            0 => {}
            1 if self.retirable => {}
            1 => commands.push(rotate),
            // The last rotation would only have revoked the credential, which a retirement does too.
            remaining => {
                for _ in 1..remaining.min(MAX_ROTATIONS) {
                    commands.extend([rotate.clone(), retire.clone()]);
                }
            }
        }
        commands
    }

    fn merge(mut self, weaker: Self) -> Self {
        self.last_seen = self.last_seen.max(weaker.last_seen);
        self.rotations_remaining = self.rotations_remaining.max(weaker.rotations_remaining);
        self.retirable |= weaker.retirable;
        self.known_keys.extend(weaker.known_keys);
        self.known_keys.sort();
        self.known_keys.dedup();
        self
    }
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
        classify(source, &activity.seen.into_secrets(), &mut exposure).await;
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
    for time in &activity.unattributed_writes {
        gaps.insert(format!("a request at {time}, whose outcome is unknown, may have written a secret"));
    }
    gaps
}

fn is_arn_of(arn: &str, kind: &str, name: &str) -> bool {
    let resource = arn.splitn(6, ':').nth(5).unwrap_or_default();
    let mut segments = resource.split('/');
    segments.next() == Some(kind) && segments.next_back().is_some_and(|last| last.eq_ignore_ascii_case(name))
}

/// Asks the node about the secrets that were seen, and adds them to the right lists.
async fn classify(source: &impl Source, seen: &[SeenSecret], exposure: &mut Exposure) {
    let mut findings = Vec::new();
    let mut compared = 0;
    let comparisons: Vec<_> = seen.chunks(SECRETS_PER_REQUEST).map(|batch| compare_batch(source, batch)).collect();
    let mut comparisons = stream::iter(comparisons).buffered(MAX_IN_FLIGHT);
    while let Some(result) = comparisons.next().await {
        match result {
            Ok(found) => findings.extend(found),
            Err(error) => {
                exposure.gaps.push(format!("the secrets could not be compared with their current values: {error:#}"));
                let doubtful = || Finding { doubt: Some("it could not be compared".to_owned()), ..Finding::default() };
                findings.extend(seen[compared..].iter().map(|seen| (seen, doubtful())));
                break;
            }
        }
        compared += SECRETS_PER_REQUEST;
    }

    // Reads in several regions lead to the same secret.
    let mut merged = BTreeMap::<(String, String), (bool, ExposedSecret)>::new();
    for (seen, finding) in findings {
        let is_live = !["changed", "deleted"].contains(&finding.state.as_str());
        let mut secret = ExposedSecret::new(seen, finding);
        let key = (secret.region.clone(), secret.arn.clone());
        let mut was_live = false;
        if let Some((is_other_live, other)) = merged.remove(&key) {
            was_live = is_other_live;
            let is_other_stronger = (is_other_live, other.certain) > (is_live, secret.certain);
            secret = if is_other_stronger { other.merge(secret) } else { secret.merge(other) };
        }
        merged.insert(key, (is_live || was_live, secret));
    }
    for (is_live, mut secret) in merged.into_values() {
        secret.commands = secret.revocation_commands();
        if is_live { exposure.secrets.push(secret) } else { exposure.changed.push(secret) }
    }
}

/// Compares the secrets of one request. The node may examine only some of them at a time.
async fn compare_batch<'a, S: Source>(
    source: &S,
    mut batch: &'a [SeenSecret],
) -> Result<Vec<(&'a SeenSecret, Finding)>, S::Error> {
    let mut findings = Vec::new();
    while !batch.is_empty() {
        let comparison = source.compare(batch).await?;
        findings.extend(comparison.findings.into_iter().filter_map(|it| Some((batch.get(it.position)?, it))));
        batch = &batch[comparison.examined.clamp(1, batch.len())..];
    }
    Ok(findings)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn commands(retirable: bool, rotations_remaining: u64) -> Vec<String> {
        let name = "prod/db".to_owned();
        let region = "eu-west-1".to_owned();
        ExposedSecret { name, region, retirable, rotations_remaining, ..ExposedSecret::default() }.revocation_commands()
    }

    #[test]
    fn commands_revoke_every_known_credential() {
        let rotate = "conclave secret rotate prod/db --wait --region eu-west-1";
        let retire = "conclave secret rotation prod/db --retire-now --wait --region eu-west-1";
        assert_eq!(commands(false, 0), [""; 0]);
        assert_eq!(commands(false, 1), [rotate]);
        assert_eq!(commands(true, 1), [retire]);
        assert_eq!(commands(false, 2), [rotate, retire]);
        assert_eq!(commands(true, 2), [retire, rotate, retire]);
    }
}
