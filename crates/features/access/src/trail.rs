//! The audit trail as a client sees it: searches that return CloudTrail records.

use std::collections::BTreeSet;
use std::fmt::Display;

use audit_event::Outcome;
use serde_json::Value;
use types::Timestamp;

/// The key and value of a lookup attribute of SearchEvents.
pub type Filter<'a> = (&'a str, &'a str);

/// An account's audit trail. An implementation reports the trail's gaps itself.
pub trait Trail: Send + Sync {
    type Error: Display + Send;

    /// Visits the records that match all filters, newest first.
    fn search(
        &mut self,
        filters: &[Filter<'_>],
        visit: &mut (dyn FnMut(&Value) + Send),
    ) -> impl Future<Output = Result<(), Self::Error>> + Send;

    /// Runs independent searches, and visits each record with the position of its search. A remote trail runs them
    /// concurrently, so only the records of one search are in order.
    fn search_each(
        &mut self,
        searches: &[Vec<Filter<'_>>],
        visit: &mut (dyn FnMut(usize, &Value) + Send),
    ) -> impl Future<Output = Result<(), Self::Error>> + Send {
        async move {
            for (position, filters) in searches.iter().enumerate() {
                self.search(filters, &mut |event| visit(position, event)).await?;
            }
            Ok(())
        }
    }
}

/// Returns a user's name, and the earlier ones if the user was renamed.
pub(crate) async fn user_names<T: Trail>(trail: &mut T, current: &str) -> Result<BTreeSet<String>, T::Error> {
    let mut names = BTreeSet::from([current.to_owned()]);
    let mut add_earlier = |event: &Value| {
        let new = text(event, "/requestParameters/newUserName").unwrap_or_default();
        let old = text(event, "/resources/0/ARN").and_then(|arn| arn.rsplit('/').next());
        if let Some(old) = old.filter(|_| may_have_succeeded(event) && names.contains(new)) {
            names.insert(old.to_owned());
        }
    };
    trail.search(&[("EventName", "UpdateUser")], &mut add_earlier).await?;
    Ok(names)
}

/// Returns the time of the oldest `operation` whose response has this ID or ARN, or zero if the trail has none.
pub(crate) async fn creation_time<T: Trail>(trail: &mut T, operation: &str, id: &str) -> Result<Timestamp, T::Error> {
    let quoted = Value::from(id).to_string();
    let mut created = Timestamp::ZERO;
    let mut find = |event: &Value| {
        if event["responseElements"].to_string().contains(&quoted) {
            created = time_of(event).unwrap_or_default();
        }
    };
    trail.search(&[("EventName", operation)], &mut find).await?;
    Ok(created)
}

/// Returns whether the caller is the user with this unique ID, or a session of the role with this ID.
pub(crate) fn is_by(event: &Value, id: &str) -> bool {
    text(event, "/userIdentity/principalId").is_some_and(|principal| principal.starts_with(id))
}

pub(crate) fn has_succeeded(event: &Value) -> bool {
    Outcome::of_event(event) == Outcome::Succeeded
}

pub(crate) fn may_have_succeeded(event: &Value) -> bool {
    Outcome::of_event(event).may_have_succeeded()
}

/// Returns whether the caller may have received a response that was not recorded.
pub(crate) fn was_interrupted(event: &Value) -> bool {
    Outcome::of(event["errorCode"].as_str(), true) == Outcome::Unknown
}

pub(crate) fn text<'a>(event: &'a Value, pointer: &str) -> Option<&'a str> {
    event.pointer(pointer)?.as_str()
}

pub(crate) fn time_of(event: &Value) -> Option<Timestamp> {
    to_timestamp(text(event, "/eventTime")?.parse().ok()?)
}

pub(crate) fn to_timestamp(time: jiff::Timestamp) -> Option<Timestamp> {
    time.as_millisecond().try_into().ok().map(Timestamp::from_millis)
}
