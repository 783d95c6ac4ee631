//! Points out where the result of `audit lookup` is not the whole answer.

use std::collections::BTreeSet;

use serde_json::Value;

use super::args::EventArgs;
use super::search::is_abandoned;
use crate::output::{note, warn};

pub(super) struct Hints<'a> {
    args: &'a EventArgs,
    /// The first two distinct subjects. `None` stands for any caller without one.
    subjects: BTreeSet<Option<[String; 2]>>,
    has_announced_keys: bool,
    has_abandoned: bool,
}

impl<'a> Hints<'a> {
    pub(super) const fn new(args: &'a EventArgs) -> Self {
        Self { args, subjects: BTreeSet::new(), has_announced_keys: false, has_abandoned: false }
    }

    /// Says once which keys an alias stands for.
    pub(super) fn announce_keys(&mut self, keys: &[String]) {
        if !keys.is_empty() && !self.has_announced_keys {
            note(&format!("including all KMS requests for the key that this alias refers to: {}", keys.join(", ")));
            self.has_announced_keys = true;
        }
    }

    pub(super) fn add(&mut self, event: &Value) {
        if self.subjects.len() < 2 {
            self.subjects.insert(subject(event).map(|(provider, sub)| [provider, sub].map(str::to_owned)));
        }
        self.has_abandoned |= is_abandoned(event);
    }

    pub(super) fn print(&self) {
        if self.has_abandoned {
            warn("the changes marked `abandoned` are not in effect: a takeover, recovery or restore discarded them");
        }
        if self.mixes_subjects() {
            warn(
                "these events belong to more than one identity, because callers can choose their session names. To \
                 select one person or workload, use --provider and --subject",
            );
        }
    }

    /// Returns whether a search by name found the events of a federated subject together with someone else's.
    fn mixes_subjects(&self) -> bool {
        self.args.user.as_deref().is_some_and(audit_event::is_named_caller) && self.subjects.len() > 1
    }
}

/// Returns the provider and the subject of the token that the caller presented, or derived a session from.
fn subject(event: &Value) -> Option<(&str, &str)> {
    let identity = &event["userIdentity"];
    let (provider, sub) = if identity["type"] == "WebIdentityUser" {
        (&identity["identityProvider"], event["additionalEventData"].get("sub").unwrap_or(&identity["userName"]))
    } else {
        let federation = &identity["sessionContext"]["webIdFederationData"];
        (&federation["federatedProvider"], &federation["attributes"]["sub"])
    };
    provider.as_str().zip(sub.as_str())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn shared_name_is_detected() {
        let events = ["id:anna", "id:anna", "id:eve"].map(|sub| {
            let identity = json!({"type": "WebIdentityUser", "identityProvider": "IDP", "userName": "anna"});
            json!({"userIdentity": identity, "additionalEventData": {"sub": sub}})
        });
        let is_mixed = |name: &str, events: &[Value]| {
            let args = EventArgs { user: Some(name.to_owned()), ..EventArgs::default() };
            let mut hints = Hints::new(&args);
            for event in events.iter() {
                hints.add(event);
            }
            hints.mixes_subjects()
        };
        assert!(is_mixed("anna", &events) && !is_mixed("anna", &events[..2]));
        assert!(!is_mixed("role/ci", &events));
    }
}
