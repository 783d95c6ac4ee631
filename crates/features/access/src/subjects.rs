//! The subjects of identity providers that have signed in under a person's name.
//!
//! People can often choose their name at a provider, so a name is a reason to report a subject, never to revoke it.

use std::collections::BTreeSet;

use serde::Serialize;
use serde_json::Value;
use types::{Timestamp, limits, shell};

use crate::sessions::MAX_ROLE_SESSION;
use crate::trail::{Filter, Trail, has_succeeded, text, time_of, was_interrupted};

/// A person or workload at an identity provider.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Subject {
    /// The provider's ARN.
    pub provider: String,
    /// The `sub` claim.
    pub subject: String,
}

impl Subject {
    pub fn removal_command(&self) -> String {
        let [provider, subject] = [&self.provider, &self.subject].map(|value| shell::quoted(value));
        format!("conclave access remove --provider {provider} --subject {subject}")
    }

    pub(crate) fn filters(&self) -> [Filter<'_>; 2] {
        [("Subject", &self.subject), ("IdentityProvider", &self.provider)]
    }

    /// Returns the subject behind a request, if the request shows that it has or gets a session.
    pub(crate) fn of(event: &Value) -> Option<Self> {
        let identity = &event["userIdentity"];
        let (provider, subject) = if identity["type"] == "WebIdentityUser" {
            if !has_succeeded(event) && !was_interrupted(event) {
                return None;
            }
            // During single sign-on, the user name is the name claim.
            let subject = text(event, "/additionalEventData/sub").or_else(|| text(identity, "/userName"));
            (text(identity, "/identityProvider")?, subject?)
        } else {
            let federation = &identity["sessionContext"]["webIdFederationData"];
            (text(federation, "/federatedProvider")?, text(federation, "/attributes/sub")?)
        };
        Some(Self { provider: provider.to_owned(), subject: subject.to_owned() })
    }
}

/// Returns the subjects that have made requests under this name.
///
/// # Errors
/// If the search fails.
pub async fn named<T: Trail>(trail: &mut T, name: &str) -> Result<BTreeSet<Subject>, T::Error> {
    let mut subjects = BTreeSet::new();
    trail.search(&[("Username", name)], &mut |event| subjects.extend(Subject::of(event))).await?;
    Ok(subjects)
}

/// Returns whether a session of the subject may still be valid.
///
/// The request that issues a session is recorded under the subject. All of them have therefore ended if the subject has
/// made no request for a session's longest lifetime, or since its revocation.
pub(crate) async fn is_live<T: Trail>(trail: &mut T, subject: &Subject, now: Timestamp) -> Result<bool, T::Error> {
    let mut revocation = None;
    let mut find_last = |event: &Value| {
        let parameters = &event["requestParameters"];
        if has_succeeded(event)
            && parameters["subject"] == *subject.subject
            && parameters["openIDConnectProviderArn"] == *subject.provider
        {
            revocation.get_or_insert_with(|| Moment::of(event));
        }
    };
    trail.search(&[("EventName", "RevokeSubjectSessions")], &mut find_last).await?;

    let mut is_live = false;
    let mut check = |event: &Value| {
        let request = Moment::of(event);
        let has_expired = now.since(request.time) > MAX_ROLE_SESSION + limits::SESSION_CLOCK_SKEW;
        let is_revoked = revocation.is_some_and(|revocation| request.precedes(revocation));
        is_live |= (has_succeeded(event) || was_interrupted(event)) && !has_expired && !is_revoked;
    };
    trail.search(&subject.filters(), &mut check).await?;
    Ok(is_live)
}

#[derive(Clone, Copy)]
struct Moment {
    time: Timestamp,
    index: Option<u64>,
}

impl Moment {
    fn of(event: &Value) -> Self {
        Self { time: time_of(event).unwrap_or_default(), index: event["additionalEventData"]["appliedIndex"].as_u64() }
    }

    /// Prefers log indexes, because clocks can disagree and records show only whole seconds.
    fn precedes(self, other: Self) -> bool {
        self.index.zip(other.index).map_or(self.time < other.time, |(own, others)| own < others)
    }
}
