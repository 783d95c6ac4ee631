//! Finds the secrets whose values a removed identity has read or written.
//!
//! An audit record names only the session that made the request. The identity's role sessions are therefore found by
//! following its `AssumeRole` records, and are told apart from others of the same name by their access key IDs.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use serde::Serialize;
use serde_json::Value;
use types::Timestamp;

/// The events in which the caller supplies the value of a new version.
const WRITES: [&str; 3] = ["CreateSecret", "PutSecretValue", "UpdateSecret"];

/// Each version's ID and staging labels.
pub type VersionStages = Vec<(String, Vec<String>)>;

/// The cluster, as the administrator may read it. An implementation reports the trail's gaps itself.
pub trait Source: Send + Sync {
    type Error: Display + Send;

    /// Visits the matching CloudTrail records, newest first.
    fn search(
        &mut self,
        events: Events<'_>,
        visit: &mut (dyn FnMut(&Value) + Send),
    ) -> impl Future<Output = Result<(), Self::Error>> + Send;

    /// Returns `None` if the secret does not exist. The region defaults to the administrator's.
    fn versions(
        &self,
        region: Option<&str>,
        secret: &str,
    ) -> impl Future<Output = Result<Option<VersionStages>, Self::Error>> + Send;
}

/// Selects audit records by their caller or their event name.
#[derive(Clone, Copy, Debug)]
pub enum Events<'a> {
    By(&'a str),
    Named(&'a str),
}

/// An identity as RemoveIdentity reports it.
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
    /// The secrets of which it knows only earlier versions. A new version can keep values, such as other JSON keys.
    pub changed: Vec<ExposedSecret>,
    /// When the identity was created. Earlier gaps in the trail do not matter.
    pub since: Timestamp,
    /// Why secrets may be missing.
    pub gaps: Vec<String>,
    /// Why secrets are not [certain](ExposedSecret::certain).
    pub warnings: Vec<String>,
}

#[derive(Debug, Default, Serialize)]
pub struct ExposedSecret {
    pub name: String,
    pub region: String,
    arn: String,
    pub last_seen: String,
    /// False if the version that was read could not be compared with the current one.
    pub certain: bool,
}

/// Finds the secrets to change.
///
/// # Errors
/// If a search of the audit trail fails.
pub async fn find<S: Source>(source: &mut S, identity: RemovedIdentity<'_>) -> Result<Exposure, S::Error> {
    let mut search = Search(source);
    let mut activity = search.own_activity(identity).await?;
    search.add_role_sessions(&mut activity).await?;
    let mut exposure = Exposure { since: search.creation_of(identity).await?, ..Exposure::default() };
    for role in &activity.foreign_roles {
        exposure.gaps.push(format!("reads through {role} are recorded in that role's account, and are not listed"));
    }
    for (arn, versions) in activity.seen {
        classify(source, arn, &versions, &mut exposure).await;
    }
    Ok(exposure)
}

/// The time of the last read or write of each version. The version is `None` if a crash interrupted the read.
type Versions = BTreeMap<Option<String>, String>;

/// What a caller has done.
#[derive(Default)]
struct Activity {
    /// Keyed by the secret's ARN.
    seen: BTreeMap<String, Versions>,
    /// The role sessions that it has started: each one's ARN and, if it is known, access key ID.
    sessions: BTreeSet<(String, Option<String>)>,
    foreign_roles: BTreeSet<String>,
}

impl Activity {
    fn add(&mut self, event: &Value) {
        let text = |pointer| event.pointer(pointer).and_then(Value::as_str).map(str::to_owned);
        let arns = event["resources"].as_array().into_iter().flatten().filter_map(|resource| resource["ARN"].as_str());
        for arn in arns.filter(|arn| audit::is_read_of(event, arn)) {
            self.add_version(arn, text("/additionalEventData/versionId"), text("/eventTime").unwrap_or_default());
        }
        if WRITES.iter().any(|name| event["eventName"] == *name)
            && let Some((arn, version)) = text("/responseElements/arn").zip(text("/additionalEventData/versionId"))
        {
            self.add_version(&arn, Some(version), text("/eventTime").unwrap_or_default());
        }
        if let Some(session) = text("/responseElements/assumedRoleUser/arn") {
            if session.split(':').nth(4) == event["userIdentity"]["accountId"].as_str() {
                self.sessions.insert((session, text("/responseElements/credentials/accessKeyId")));
            } else {
                self.foreign_roles.insert(session);
            }
        }
        // The record of a link does not identify the console session that it starts.
        if event["eventName"] == "CreateConsoleLink" && event["userIdentity"]["type"] == "AssumedRole" {
            self.sessions.extend(text("/userIdentity/arn").map(|arn| (arn, None)));
        }
    }

    fn add_version(&mut self, arn: &str, version: Option<String>, time: String) {
        let last = self.seen.entry(arn.to_owned()).or_default().entry(version).or_default();
        if time > *last {
            *last = time;
        }
    }

    fn merge(&mut self, other: Self) {
        for (arn, versions) in other.seen {
            for (version, time) in versions {
                self.add_version(&arn, version, time);
            }
        }
        self.sessions.extend(other.sessions);
        self.foreign_roles.extend(other.foreign_roles);
    }
}

struct Search<'a, S>(&'a mut S);

impl<S: Source> Search<'_, S> {
    async fn own_activity(&mut self, identity: RemovedIdentity<'_>) -> Result<Activity, S::Error> {
        let mut activity = Activity::default();
        for name in self.all_names(identity.name).await? {
            let own = |event: &Value| {
                if event["userIdentity"]["principalId"].as_str().is_some_and(|id| id.starts_with(identity.id)) {
                    activity.add(event);
                }
            };
            self.visit(Events::By(&name), own).await?;
        }
        Ok(activity)
    }

    /// Returns the identity's qualified name, and the earlier ones of a renamed user.
    async fn all_names(&mut self, current: &str) -> Result<BTreeSet<String>, S::Error> {
        let mut names = BTreeSet::from([current.to_owned()]);
        let renamed = |event: &Value| {
            let new = event["requestParameters"]["newUserName"].as_str().unwrap_or_default();
            let old = event["resources"][0]["ARN"].as_str().and_then(|arn| arn.rsplit('/').next());
            if let Some(old) = old.filter(|_| names.contains(&format!("user/{new}"))) {
                names.insert(format!("user/{old}"));
            }
        };
        self.visit(Events::Named("UpdateUser"), renamed).await?;
        Ok(names)
    }

    async fn add_role_sessions(&mut self, activity: &mut Activity) -> Result<(), S::Error> {
        let mut unclaimed = BTreeMap::new();
        while let Some((arn, access_key)) = activity.sessions.pop_first() {
            let by_key = match unclaimed.entry(arn.clone()) {
                Entry::Occupied(entry) => entry.into_mut(),
                Entry::Vacant(entry) => entry.insert(self.activity_by_key(arn).await?),
            };
            match access_key {
                Some(key) => activity.merge(by_key.remove(&key).unwrap_or_default()),
                None => std::mem::take(by_key).into_values().for_each(|session| activity.merge(session)),
            }
        }
        Ok(())
    }

    async fn activity_by_key(&mut self, session_arn: String) -> Result<BTreeMap<String, Activity>, S::Error> {
        let mut by_key = BTreeMap::<String, Activity>::new();
        let add = |event: &Value| {
            let key = event["userIdentity"]["accessKeyId"].as_str().unwrap_or_default();
            by_key.entry(key.to_owned()).or_default().add(event);
        };
        self.visit(Events::By(&session_arn), add).await?;
        Ok(by_key)
    }

    /// Returns when the identity was created. For a deleted one, only the trail can tell.
    async fn creation_of(&mut self, identity: RemovedIdentity<'_>) -> Result<Timestamp, S::Error> {
        let mut created = identity.created;
        if created.is_none() {
            let name = if identity.name.starts_with("role/") { "CreateRole" } else { "CreateUser" };
            let find = |event: &Value| {
                if event["responseElements"].to_string().contains(identity.id) {
                    created = time_of(event);
                }
            };
            self.visit(Events::Named(name), find).await?;
        }
        Ok(created.unwrap_or_default())
    }

    async fn visit(&mut self, events: Events<'_>, mut visit: impl FnMut(&Value) + Send) -> Result<(), S::Error> {
        self.0.search(events, &mut visit).await
    }
}

fn time_of(event: &Value) -> Option<Timestamp> {
    let time: jiff::Timestamp = event["eventTime"].as_str()?.parse().ok()?;
    time.as_millisecond().try_into().ok().map(Timestamp::from_millis)
}

/// Adds a secret to the right list, unless it has been permanently deleted.
async fn classify(source: &impl Source, arn: String, versions: &Versions, exposure: &mut Exposure) {
    let region = arn.split(':').nth(3).unwrap_or_default().to_owned();
    let tail = arn.split_once(":secret:").map_or(arn.as_str(), |(_, tail)| tail);
    let name = tail.rsplit_once('-').map_or(tail, |(name, _)| name).to_owned();
    let Some(latest) = versions.values().max() else { return };
    let (list, last_seen, certain) = match describe(source, &arn, &region, &name).await {
        Ok(None) => return,
        Ok(Some(stored)) => {
            let is_live = |stage: &String| stage == "AWSCURRENT" || stage == "AWSPENDING";
            let live = stored.into_iter().filter(|(_, stages)| stages.iter().any(is_live));
            match (live.filter_map(|(id, _)| versions.get(&Some(id))).max(), versions.get(&None)) {
                (Some(time), _) => (&mut exposure.secrets, time, true),
                (None, Some(time)) => (&mut exposure.secrets, time, false),
                (None, None) => (&mut exposure.changed, latest, true),
            }
        }
        Err(error) => {
            exposure.warnings.push(format!("cannot tell whether {name} has changed: {error:#}"));
            (&mut exposure.secrets, latest, false)
        }
    };
    list.push(ExposedSecret { name, region, arn, last_seen: last_seen.clone(), certain });
}

/// Describes a secret. If it is gone, tries the caller's region, where the primary of a removed replica usually is.
async fn describe<S: Source>(
    source: &S,
    arn: &str,
    region: &str,
    name: &str,
) -> Result<Option<VersionStages>, S::Error> {
    match source.versions(Some(region), arn).await? {
        None => source.versions(None, name).await,
        found => Ok(found),
    }
}
