//! Finds the secrets whose current values a removed identity has read or written.
//!
//! An audit record names only the session that made the request. The identity's role sessions are therefore found by
//! following its `AssumeRole` records, and are told apart from others of the same name by their access key IDs.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use client::access::RemoveIdentityResponse;
use client::{Client, SecretDescription};
use proto::from_wire_time;
use serde::Serialize;
use serde_json::Value;
use types::{ErrorCode, Timestamp};

use crate::commands::audit::args::EventArgs;
use crate::commands::audit::{Coverage, for_each_event, record_fields};
use crate::output::warn;
use crate::period;

/// The events in which the caller supplies the value of a new version.
const WRITES: [&str; 3] = ["CreateSecret", "PutSecretValue", "UpdateSecret"];

#[derive(Default)]
pub(super) struct Exposure {
    pub(super) secrets: Vec<ExposedSecret>,
    pub(super) is_complete: bool,
}

#[derive(Serialize)]
pub(super) struct ExposedSecret {
    pub(super) name: String,
    pub(super) region: String,
    arn: String,
    pub(super) last_seen: String,
    /// False if the version that was read could not be compared with the current one.
    pub(super) certain: bool,
}

/// Warns about everything that makes the result incomplete.
pub(super) async fn unchanged_secrets(client: &Client, identity: &RemoveIdentityResponse) -> anyhow::Result<Exposure> {
    let mut search = Search { client, coverage: Coverage::default() };
    let mut activity = search.own_activity(identity).await?;
    search.add_role_sessions(&mut activity).await?;
    for role in &activity.foreign_roles {
        warn(&format!("reads through {role} are recorded in that role's account, and are not listed"));
    }
    let created = search.creation_of(identity).await?;
    let mut coverage = Coverage::default();
    coverage.add_since(search.coverage, created);
    let is_complete = coverage.report(Some(period::now().since(created))) && activity.foreign_roles.is_empty();
    let mut secrets = Vec::new();
    for (arn, versions) in activity.seen {
        secrets.extend(if_unchanged(client, arn, &versions).await);
    }
    Ok(Exposure { secrets, is_complete })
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
            versions.into_iter().for_each(|(version, time)| self.add_version(&arn, version, time));
        }
        self.sessions.extend(other.sessions);
        self.foreign_roles.extend(other.foreign_roles);
    }
}

struct Search<'a> {
    client: &'a Client,
    coverage: Coverage,
}

impl Search<'_> {
    async fn own_activity(&mut self, identity: &RemoveIdentityResponse) -> anyhow::Result<Activity> {
        let mut activity = Activity::default();
        for name in self.all_names(&identity.identity_name).await? {
            let own = |event: &Value| {
                if event["userIdentity"]["principalId"].as_str().is_some_and(|id| id.starts_with(&identity.id)) {
                    activity.add(event);
                }
            };
            self.visit(EventArgs { user: Some(name), ..EventArgs::default() }, own).await?;
        }
        Ok(activity)
    }

    /// Returns the identity's qualified name, and the earlier ones of a renamed user.
    async fn all_names(&mut self, current: &str) -> anyhow::Result<BTreeSet<String>> {
        let mut names = BTreeSet::from([current.to_owned()]);
        let renamed = |event: &Value| {
            let new = event["requestParameters"]["newUserName"].as_str().unwrap_or_default();
            let old = event["resources"][0]["ARN"].as_str().and_then(|arn| arn.rsplit('/').next());
            if let Some(old) = old.filter(|_| names.contains(&format!("user/{new}"))) {
                names.insert(format!("user/{old}"));
            }
        };
        self.visit(EventArgs { event: Some("UpdateUser".to_owned()), ..EventArgs::default() }, renamed).await?;
        Ok(names)
    }

    async fn add_role_sessions(&mut self, activity: &mut Activity) -> anyhow::Result<()> {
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

    async fn activity_by_key(&mut self, session_arn: String) -> anyhow::Result<BTreeMap<String, Activity>> {
        let mut by_key = BTreeMap::<String, Activity>::new();
        let add = |event: &Value| {
            let key = event["userIdentity"]["accessKeyId"].as_str().unwrap_or_default();
            by_key.entry(key.to_owned()).or_default().add(event);
        };
        self.visit(EventArgs { user: Some(session_arn), ..EventArgs::default() }, add).await?;
        Ok(by_key)
    }

    /// Returns when the identity was created. For a deleted one, only the trail can tell.
    async fn creation_of(&mut self, identity: &RemoveIdentityResponse) -> anyhow::Result<Timestamp> {
        let mut created = identity.create_date;
        if created.is_none() {
            let event = if identity.identity_name.starts_with("role/") { "CreateRole" } else { "CreateUser" };
            let args = EventArgs { event: Some(event.to_owned()), ..EventArgs::default() };
            for_each_event(self.client, &args, &mut self.coverage, |event| {
                if record_fields(&event)["responseElements"].to_string().contains(&identity.id) {
                    created = event.event_time;
                }
            })
            .await?;
        }
        Ok(created.as_ref().and_then(from_wire_time).unwrap_or_default())
    }

    /// Visits the matching events, newest first.
    async fn visit(&mut self, args: EventArgs, mut visit: impl FnMut(&Value)) -> anyhow::Result<()> {
        for_each_event(self.client, &args, &mut self.coverage, |event| visit(&record_fields(&event))).await
    }
}

/// Returns the secret unless it has certainly been changed or permanently deleted.
async fn if_unchanged(client: &Client, arn: String, versions: &Versions) -> Option<ExposedSecret> {
    let region = arn.split(':').nth(3).unwrap_or_default().to_owned();
    let tail = arn.split_once(":secret:").map_or(arn.as_str(), |(_, tail)| tail);
    let name = tail.rsplit_once('-').map_or(tail, |(name, _)| name).to_owned();
    let (last_seen, certain) = match describe(client, &arn, &region, &name).await {
        Ok(secret) => {
            let is_live = |stage: &String| stage == "AWSCURRENT" || stage == "AWSPENDING";
            let live = secret?.version_ids_to_stages.into_iter().filter(|(_, stages)| stages.iter().any(is_live));
            match live.filter_map(|(id, _)| versions.get(&Some(id))).max() {
                Some(time) => (time, true),
                None => (versions.get(&None)?, false),
            }
        }
        Err(error) => {
            warn(&format!("cannot tell whether {name} has changed: {error:#}"));
            (versions.values().max()?, false)
        }
    };
    Some(ExposedSecret { name, region, arn, last_seen: last_seen.clone(), certain })
}

/// Describes a secret. If it is gone, tries the caller's region, where the primary of a removed replica usually is.
async fn describe(client: &Client, arn: &str, region: &str, name: &str) -> anyhow::Result<Option<SecretDescription>> {
    for (client, id) in [(&client.with_region(region)?, arn), (client, name)] {
        match client.describe_secret(id).await {
            Err(error) if error.code() == Some(ErrorCode::ResourceNotFound) => {}
            described => return Ok(Some(described?)),
        }
    }
    Ok(None)
}
