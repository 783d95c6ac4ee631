//! What a caller has done, under its own name and through its sessions.

use std::collections::{BTreeMap, BTreeSet};

use audit_event::Outcome;
use serde_json::Value;
use types::VersionId;

use crate::seen::{Sighting, Sightings};
use crate::sessions::{Sessions, caller_key};
use crate::trail::{Trail, may_have_succeeded, text};

/// The events in which the caller supplies the value of a new version.
const WRITES: [&str; 3] = ["CreateSecret", "PutSecretValue", "UpdateSecret"];
/// The events after which the caller holds a long-term credential of the record's first resource.
const CREDENTIALS: [&str; 5] =
    ["CreateAccessKey", "CreateLoginProfile", "UpdateLoginProfile", "BindCertificate", "CreateAccount"];

#[derive(Default)]
pub(crate) struct Activity {
    pub(crate) seen: Sightings,
    pub(crate) sessions: Sessions,
    /// The ARNs of the identities and accounts for which the caller has created a credential.
    pub(crate) credential_owners: BTreeSet<String>,
    /// The times of the writes whose outcome and secret are unknown.
    pub(crate) unattributed_writes: BTreeSet<String>,
}

impl Activity {
    pub(crate) fn add(&mut self, event: &Value) {
        let name = text(event, "/eventName").unwrap_or_default();
        let arns = event["resources"].as_array().into_iter().flatten().filter_map(|resource| resource["ARN"].as_str());
        for arn in arns.filter(|arn| audit_event::is_read_of(event, arn)) {
            let version = text(event, "/additionalEventData/versionId");
            self.seen.add(arn, version.map_or(Sighting::Unknown, |id| Sighting::Version(id.to_owned())), event);
        }
        if WRITES.contains(&name) {
            self.add_write(event);
        }
        if CREDENTIALS.contains(&name) && may_have_succeeded(event) {
            self.credential_owners.extend(text(event, "/resources/0/ARN").map(str::to_owned));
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
        let searches: Vec<_> = keys_by_arn.keys().map(|arn| vec![("Caller", arn.as_str())]).collect();
        let keys: Vec<_> = keys_by_arn.values().collect();
        let mut add = |position: usize, event: &Value| {
            if caller_key(event).is_some_and(|key| keys[position].contains(key)) {
                self.add(event);
            }
        };
        trail.search_each(&searches, &mut add).await
    }

    fn add_write(&mut self, event: &Value) {
        match Outcome::of_event(event) {
            Outcome::Failed => {}
            Outcome::Succeeded => {
                let version = text(event, "/additionalEventData/versionId");
                if let Some((arn, version)) = text(event, "/responseElements/arn").zip(version) {
                    self.seen.add(arn, Sighting::Version(version.to_owned()), event);
                }
            }
            Outcome::Unknown => {
                // A new secret's ARN appears only in the response.
                let is_new = event["eventName"] == "CreateSecret";
                let Some(secret) = text(event, if is_new { "/requestParameters/name" } else { "/resources/0/ARN" })
                else {
                    return self.unattributed_writes.extend(text(event, "/eventTime").map(str::to_owned));
                };
                let token = text(event, "/requestParameters/clientRequestToken");
                let token = token.filter(|token| VersionId::parse(token).is_ok());
                let sighting = token.map_or(Sighting::Unknown, |token| Sighting::Attempt(token.to_owned()));
                self.seen.add(secret, sighting, event);
            }
        }
    }
}
