//! What a caller has done, under its own name and through its sessions.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::sessions::{Sessions, caller_key};
use crate::trail::{Trail, has_succeeded, text, was_interrupted};

/// The events in which the caller supplies the value of a new version.
const WRITES: [&str; 3] = ["CreateSecret", "PutSecretValue", "UpdateSecret"];
/// The events after which the caller holds a long-term credential of the record's first resource.
const CREDENTIALS: [&str; 5] =
    ["CreateAccessKey", "CreateLoginProfile", "UpdateLoginProfile", "BindCertificate", "CreateAccount"];

/// The time of the last read or write of each version. The version is `None` if a crash interrupted the request.
pub(crate) type Versions = BTreeMap<Option<String>, String>;

#[derive(Default)]
pub(crate) struct Activity {
    /// The account whose trail has the records.
    pub(crate) account: Option<String>,
    /// Keyed by the secret's ARN.
    pub(crate) seen: BTreeMap<String, Versions>,
    pub(crate) sessions: Sessions,
    /// The ARNs of the identities and accounts for which the caller has created a credential.
    pub(crate) credential_owners: BTreeSet<String>,
    /// The times of the interrupted writes whose secret is unknown.
    pub(crate) interrupted_writes: BTreeSet<String>,
}

impl Activity {
    pub(crate) fn add(&mut self, event: &Value) {
        if self.account.is_none() {
            self.account = text(event, "/recipientAccountId").map(str::to_owned);
        }
        let name = text(event, "/eventName").unwrap_or_default();
        let time = text(event, "/eventTime").unwrap_or_default();
        let version = text(event, "/additionalEventData/versionId");
        let resource = text(event, "/resources/0/ARN");
        let arns = event["resources"].as_array().into_iter().flatten().filter_map(|resource| resource["ARN"].as_str());
        for arn in arns.filter(|arn| audit_event::is_read_of(event, arn)) {
            self.add_version(arn, version, time);
        }
        if WRITES.contains(&name) && was_interrupted(event) {
            // A new secret's ARN appears only in the response.
            if let Some(arn) = resource.filter(|_| name != "CreateSecret") {
                self.add_version(arn, None, time);
            } else {
                self.interrupted_writes.insert(time.to_owned());
            }
        } else if WRITES.contains(&name)
            && let Some(arn) = text(event, "/responseElements/arn")
            && version.is_some()
        {
            self.add_version(arn, version, time);
        }
        if CREDENTIALS.contains(&name) && (has_succeeded(event) || was_interrupted(event)) {
            self.credential_owners.extend(resource.map(str::to_owned));
        }
        self.sessions.add(event);
    }

    /// Adds the requests of the role sessions that descend from the requests so far, except those of
    /// `own_role`, which have all been added.
    pub(crate) async fn add_sessions<T: Trail>(
        &mut self,
        trail: &mut T,
        own_role: Option<&str>,
    ) -> Result<(), T::Error> {
        self.sessions.follow(trail).await?;
        let mut keys_by_arn = BTreeMap::<String, BTreeSet<String>>::new();
        for (key, session) in self.sessions.iter() {
            if session.role().is_some_and(|role| Some(role) != own_role) && !session.is_in_other_account {
                keys_by_arn.entry(session.arn.clone()).or_default().insert(key.to_owned());
            }
        }
        // A search by name skips most of the trail, which a search by keys cannot.
        for (arn, keys) in keys_by_arn {
            let mut add = |event: &Value| {
                if caller_key(event).is_some_and(|key| keys.contains(key)) {
                    self.add(event);
                }
            };
            trail.search(&[("Caller", &arn)], &mut add).await?;
        }
        Ok(())
    }

    fn add_version(&mut self, arn: &str, version: Option<&str>, time: &str) {
        let last = self.seen.entry(arn.to_owned()).or_default().entry(version.map(str::to_owned)).or_default();
        if time > last.as_str() {
            time.clone_into(last);
        }
    }
}
