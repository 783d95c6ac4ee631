//! The versions of a secret that a caller has seen, in the form in which a node compares them with what is live.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;
use types::Timestamp;

use crate::trail::{text, time_of};

/// The limit of ListExposedSecrets.
const MAX_VERSIONS: usize = 100;
/// How long after its record a request can still have created or returned a version.
const IN_FLIGHT: Duration = Duration::from_mins(1);

#[derive(Debug, Default)]
pub struct SeenSecret {
    pub region: String,
    /// An ARN, or a name if the request's outcome is unknown.
    pub secret_id: String,
    pub version_ids: Vec<String>,
    /// The tokens of the writes whose outcome is unknown.
    pub attempted_version_ids: Vec<String>,
    /// Any version that existed at this time may have been seen too.
    pub any_version_until: Option<Timestamp>,
    pub(crate) last_seen: String,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Sighting {
    Version(String),
    Attempt(String),
    /// The record does not name the version.
    Unknown,
}

/// The time of each last sighting, by region and secret ID.
#[derive(Default)]
pub(crate) struct Sightings(BTreeMap<(String, String), BTreeMap<Sighting, Timestamp>>);

impl Sightings {
    pub(crate) fn add(&mut self, secret_id: &str, sighting: Sighting, event: &Value) {
        let region = secret_id.split(':').nth(3).or_else(|| text(event, "/awsRegion")).unwrap_or_default();
        let last = self.0.entry((region.to_owned(), secret_id.to_owned())).or_default().entry(sighting).or_default();
        *last = time_of(event).unwrap_or_default().max(*last);
    }

    pub(crate) fn into_secrets(self) -> Vec<SeenSecret> {
        let mut secrets = Vec::new();
        for ((region, secret_id), sightings) in self.0 {
            let mut sightings = Vec::from_iter(sightings);
            sightings.sort_by_key(|(_, time)| std::cmp::Reverse(*time));
            let last_seen = sightings.first().map(|(_, time)| format_time(*time)).unwrap_or_default();
            let mut secret = SeenSecret { region, secret_id, last_seen, ..SeenSecret::default() };
            for (position, (sighting, time)) in sightings.into_iter().enumerate() {
                match sighting {
                    Sighting::Version(id) if position < MAX_VERSIONS => secret.version_ids.push(id),
                    Sighting::Attempt(id) if position < MAX_VERSIONS => secret.attempted_version_ids.push(id),
                    _ => secret.any_version_until = secret.any_version_until.max(Some(time.plus(IN_FLIGHT))),
                }
            }
            secrets.push(secret);
        }
        secrets
    }
}

fn format_time(time: Timestamp) -> String {
    jiff::Timestamp::from_millisecond(time.as_millis().cast_signed()).unwrap_or_default().to_string()
}
