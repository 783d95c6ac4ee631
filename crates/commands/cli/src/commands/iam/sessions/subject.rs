//! `conclave iam revoke-sessions --subject`.
//!
//! The cluster keeps no list of sessions, so it accepts any subject. The command therefore checks the audit trail
//! afterwards, so that a person's name or a typo does not look like a successful revocation. It never resolves a name
//! itself, because people can often choose their name at the provider.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use client::Client;
use client::audit::{LookupAttribute, SearchEventsRequest};
use client::sessions::RevokeSubjectSessionsRequest;
use serde_json::Value;

use crate::commands::audit::record_fields;
use crate::commands::iam::json::Json;
use crate::error::Incomplete;
use crate::output::{stdio, warn};

/// How far back the trail is searched. No session lasts longer than half of this.
const SEARCH_PERIOD: Duration = Duration::from_hours(24);
const PAGE_SIZE: i32 = 1_000;
/// How long a node may take to copy the audit records of the other nodes.
const REPLICATION_DELAY: Duration = Duration::from_secs(2);

/// What the audit trail shows about the value of `--subject`.
enum Finding {
    /// A session was issued to this subject.
    Subject,
    /// No session was. These subjects signed in with the value as their name.
    NameOf(BTreeSet<String>),
}

pub(crate) async fn revoke(client: &Client, provider: &str, subject: &str) -> anyhow::Result<Value> {
    let request =
        RevokeSubjectSessionsRequest { open_id_connect_provider_arn: provider.to_owned(), subject: subject.to_owned() };
    let response = client.sessions().revoke_subject_sessions(request).await?.json();
    match search_twice(async || look_up(client, provider, subject).await, REPLICATION_DELAY).await {
        Ok(Finding::Subject) => {}
        Ok(Finding::NameOf(subjects)) if subjects.is_empty() => warn(&stdio::escape(&format!(
            "the audit trail shows no sign-in by the subject {subject:?} in the last 24 hours, so it may have had no \
             sessions. `--subject` takes the `sub` claim, not a name"
        ))),
        Ok(Finding::NameOf(subjects)) => {
            let subjects: Vec<_> = subjects.iter().map(|subject| format!("{subject:?}")).collect();
            anyhow::bail!(
                "{subject:?} is a person's name, not a subject, so that person's sessions are still valid. Run the \
                 command again with the subject that signed in under this name: {}",
                subjects.join(", ")
            );
        }
        Err(error) => anyhow::bail!(Incomplete(format!(
            "the subject's sessions are revoked, but the audit trail could not be searched to confirm that \
             {subject:?} is a `sub` claim and not a name: {error}"
        ))),
    }
    Ok(response)
}

/// Repeats a search that found nothing, because a very recent sign-in may not have reached the node yet.
async fn search_twice(
    mut search: impl AsyncFnMut() -> Result<Finding, client::Error>,
    delay: Duration,
) -> Result<Finding, client::Error> {
    match search().await? {
        Finding::NameOf(subjects) if subjects.is_empty() => {
            tokio::time::sleep(delay).await;
            search().await
        }
        finding => Ok(finding),
    }
}

async fn look_up(client: &Client, provider: &str, given: &str) -> Result<Finding, client::Error> {
    let mut named = BTreeSet::new();
    let signed_in = any_caller(client, "ConsoleLogin", ("ResourceName", provider), |name, identity| {
        let subject = identity["sessionContext"]["webIdFederationData"]["attributes"]["sub"].as_str();
        named.extend(subject.filter(|_| name == Some(given)).map(str::to_owned));
        subject == Some(given)
    });
    let is_workload = |_: Option<&str>, identity: &Value| identity["identityProvider"] == provider;
    let is_subject =
        signed_in.await? || any_caller(client, "AssumeRoleWithWebIdentity", ("Username", given), is_workload).await?;
    Ok(if is_subject { Finding::Subject } else { Finding::NameOf(named) })
}

/// Returns whether `matches` accepts the user name and the `userIdentity` of a recent event with this name and attribute.
async fn any_caller(
    client: &Client,
    event: &str,
    attribute: (&str, &str),
    mut matches: impl FnMut(Option<&str>, &Value) -> bool,
) -> Result<bool, client::Error> {
    let attributes = [("EventName", event), attribute]
        .map(|(key, value)| LookupAttribute { attribute_key: key.to_owned(), attribute_value: value.to_owned() });
    let request = SearchEventsRequest {
        lookup_attributes: attributes.into(),
        start_time: SystemTime::now().checked_sub(SEARCH_PERIOD).map(Into::into),
        max_results: Some(PAGE_SIZE),
        ..SearchEventsRequest::default()
    };
    let mut events = client.list(request);
    while let Some(event) = events.next().await.transpose()? {
        if matches(event.username.as_deref(), &record_fields(&event)["userIdentity"]) {
            return Ok(true);
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::block_on;

    #[test]
    fn sign_in_that_reaches_the_trail_late_is_found() {
        let mut results = [BTreeSet::new(), BTreeSet::from(["id-bert".to_owned()])].into_iter();
        let search = async || Ok(Finding::NameOf(results.next().unwrap()));
        let finding = block_on(async { Ok(search_twice(search, Duration::ZERO).await?) }).unwrap();
        assert!(matches!(finding, Finding::NameOf(subjects) if subjects.contains("id-bert")));
    }
}
