//! The role sessions that outlive the removal of a group.
//!
//! A session does not record which policy allowed it, so those of the group cannot be revoked apart from the others.

use std::collections::BTreeMap;

use serde_json::Value;
use types::Timestamp;

use crate::sessions::Sessions;
use crate::trail::{Trail, is_by, user_names};

/// Returns the ARNs of a member's role sessions that have not expired, each with its latest expiry.
///
/// # Errors
/// If a search fails.
pub async fn unexpired_sessions<T: Trail>(
    trail: &mut T,
    user_name: &str,
    user_id: &str,
    now: Timestamp,
) -> Result<BTreeMap<String, Timestamp>, T::Error> {
    let mut sessions = Sessions::default();
    for name in user_names(trail, user_name).await? {
        let mut add = |event: &Value| {
            if is_by(event, user_id) {
                sessions.add(event);
            }
        };
        trail.search(&[("EventName", "AssumeRole"), ("Username", &name)], &mut add).await?;
    }
    sessions.follow(trail).await?;

    let mut unexpired = BTreeMap::<String, Timestamp>::new();
    for (_, session) in sessions.iter().filter(|(_, session)| session.role().is_some() && session.latest_expiry() > now)
    {
        let expiry = unexpired.entry(session.arn.clone()).or_default();
        *expiry = session.latest_expiry().max(*expiry);
    }
    Ok(unexpired)
}
