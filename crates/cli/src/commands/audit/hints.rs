//! Points out where the result of `audit lookup` is not the whole answer.

use serde_json::Value;

use super::args::EventArgs;
use crate::output::{note, warn};

/// The maximum number of session keys that a hint lists.
const LISTED_KEYS: usize = 10;

pub(super) fn print(args: &EventArgs, events: &[Value], is_truncated: bool) {
    if mixes_subjects(args, events) {
        warn(
            "these events belong to more than one identity, because callers can choose their session names. To select \
             one person or workload, use --provider and --subject",
        );
    }
    if let Some(hint) = args.access_key.as_ref().and_then(|_| derived_sessions(events, is_truncated)) {
        note(&hint);
    }
}

/// Returns whether a search by name found the events of a federated subject together with someone else's.
fn mixes_subjects(args: &EventArgs, events: &[Value]) -> bool {
    let mut subjects = events.iter().map(subject);
    args.user.as_deref().is_some_and(audit::is_named_caller)
        && subjects.next().is_some_and(|first| subjects.any(|other| other != first))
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

/// Leads from the events of an access key to the STS sessions that it started, whose records do not name it.
fn derived_sessions(events: &[Value], is_truncated: bool) -> Option<String> {
    let keys: Vec<&str> =
        events.iter().filter_map(|event| event["responseElements"]["credentials"]["accessKeyId"].as_str()).collect();
    let advice = match keys.len() {
        0 if !is_truncated => return None,
        1..=LISTED_KEYS if !is_truncated => format!("Repeat the search with each of {}", keys.join(", ")),
        _ => "To list them, add `--service sts --output json` and see `responseElements.credentials`".to_owned(),
    };
    Some(format!("sessions started with this key have their own key IDs, so their requests are not shown. {advice}"))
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
        let by = |name: &str| EventArgs { user: Some(name.to_owned()), ..EventArgs::default() };
        assert!(mixes_subjects(&by("anna"), &events) && !mixes_subjects(&by("anna"), &events[..2]));
        assert!(!mixes_subjects(&by("role/ci"), &events));
    }

    #[test]
    fn key_leads_to_its_sessions() {
        let events = [json!({}), json!({"responseElements": {"credentials": {"accessKeyId": "ASIAONE"}}})];
        assert!(derived_sessions(&events, false).unwrap().ends_with("ASIAONE"));
        assert!(derived_sessions(&events[..1], true).unwrap().contains("--service sts"));
        assert_eq!(derived_sessions(&events[..1], false), None);
    }
}
