//! Translates `audit lookup` options into a search. Each option accepts any form of a name that Conclave displays.

use std::time::SystemTime;

use client::audit::{Event, LookupAttribute, SearchEventsRequest};
use proto::to_wire_time;
use serde_json::Value;

use super::args::EventArgs;
use super::{record_fields, to_timestamp};

/// A search request, plus the conditions that the server cannot evaluate.
pub(super) struct Filter {
    pub(super) request: SearchEventsRequest,
    /// A qualified caller name, as opposed to a bare user or session name.
    caller: Option<String>,
    subject: Option<Subject>,
}

/// A person or workload, as an identity provider identifies it.
#[derive(Debug, PartialEq, Eq)]
struct Subject {
    /// The provider's ARN.
    provider: String,
    sub: String,
}

impl Subject {
    /// Returns the subject who made a request, either with a token or with a session that was derived from one.
    fn of(event: &Value) -> Option<Self> {
        let identity = &event["userIdentity"];
        let (provider, sub) = if identity["type"] == "WebIdentityUser" {
            // During single sign-on, the user name is a claim that the person may be able to edit.
            (&identity["identityProvider"], event["additionalEventData"].get("sub").unwrap_or(&identity["userName"]))
        } else {
            let federation = &identity["sessionContext"]["webIdFederationData"];
            (&federation["federatedProvider"], &federation["attributes"]["sub"])
        };
        Some(Self { provider: provider.as_str()?.to_owned(), sub: sub.as_str()?.to_owned() })
    }
}

impl Filter {
    pub(super) fn new(args: &EventArgs, now: SystemTime) -> Self {
        // Policies and denial messages prefix an operation with its service, so accept that form too.
        let action = args.event.as_deref().map(|event| event.split_once(':').unwrap_or(("", event)));
        let service = args.service.as_deref().or(action.map(|(service, _)| service).filter(|name| !name.is_empty()));
        let source = service.map(event_source);
        let caller = args.user.clone().filter(|user| user.contains([':', '/']));
        let attributes = [
            ("EventName", action.map(|(_, name)| name)),
            ("Username", args.user.as_deref().and_then(user_name)),
            ("ResourceName", args.resource.as_deref()),
            ("AccessKeyId", args.access_key.as_deref()),
            ("EventSource", source.as_deref()),
        ];
        let attribute = |(key, value): (&str, Option<&str>)| {
            Some(LookupAttribute { attribute_key: key.to_owned(), attribute_value: value?.to_owned() })
        };
        let request = SearchEventsRequest {
            lookup_attributes: attributes.into_iter().filter_map(attribute).collect(),
            start_time: args.since.and_then(|age| now.checked_sub(age)).map(|from| to_wire_time(to_timestamp(from))),
            error_code: args.error.clone(),
            all_accounts: args.all_accounts,
            ..SearchEventsRequest::default()
        };
        let subject = args.provider.clone().zip(args.subject.clone()).map(|(provider, sub)| Subject { provider, sub });
        Self { request, caller, subject }
    }

    /// Returns whether the server can evaluate the whole filter, so that no client-side filtering is needed.
    pub(super) const fn is_exact(&self) -> bool {
        self.caller.is_none() && self.subject.is_none()
    }

    pub(super) fn matches(&self, event: &Event) -> bool {
        self.is_exact() || self.matches_fields(&record_fields(event))
    }

    fn matches_fields(&self, event: &Value) -> bool {
        self.caller.as_deref().is_none_or(|caller| names_caller(caller, event))
            && (self.subject.is_none() || self.subject == Subject::of(event))
    }
}

/// Returns whether a search by name found the events of a federated subject together with someone else's.
pub(super) fn mixes_subjects(args: &EventArgs, events: &[Value]) -> bool {
    let mut subjects = events.iter().map(Subject::of);
    args.user.as_deref().and_then(user_name).is_some()
        && subjects.next().is_some_and(|first| subjects.any(|other| other != first))
}

fn event_source(service: &str) -> String {
    match service.to_ascii_lowercase().trim_end_matches(".amazonaws.com") {
        "conclave" | "conclave.internal" => "conclave.internal".to_owned(),
        "cloudwatch" => "monitoring.amazonaws.com".to_owned(),
        service => format!("{service}.amazonaws.com"),
    }
}

/// Returns the user or session name that the server can search for, if the caller has one.
fn user_name(caller: &str) -> Option<&str> {
    let short = match caller.split_once(':') {
        Some(("arn", _)) => caller.splitn(6, ':').nth(5)?,
        Some((account, short)) if account.len() == 12 && account.bytes().all(|byte| byte.is_ascii_digit()) => short,
        _ => caller,
    };
    let parts: Vec<&str> = short.split('/').collect();
    match parts[..] {
        [name] if !name.contains(':') => Some(name),
        ["user", .., name] | ["assumed-role", _, name] => Some(name),
        ["role", _, session] if !caller.starts_with("arn:") => Some(session),
        _ => None,
    }
}

/// Returns whether `caller` matches the ARN or display name of the event's caller, or of the caller's role.
fn names_caller(caller: &str, event: &Value) -> bool {
    let identity = &event["userIdentity"];
    let role = &identity["sessionContext"]["sessionIssuer"];
    let account = identity["accountId"].as_str().unwrap_or_default();
    let short = caller.strip_prefix(account).and_then(|rest| rest.strip_prefix(':')).unwrap_or(caller);
    identity["arn"] == caller
        || role["arn"] == caller
        || short == audit::caller_name(event)
        || short.strip_prefix("role/").is_some_and(|name| role["userName"] == name)
        || short.strip_prefix("user/").is_some_and(|name| identity["type"] == "IAMUser" && identity["userName"] == name)
        || identity["type"] == "WebIdentityUser" && Subject::of(event).is_some_and(|subject| subject.sub == caller)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn caller_matches_every_displayed_name() {
        let account = "123456789012";
        let user = json!({"type": "IAMUser", "userName": "anna", "arn": "arn:aws:iam::123456789012:user/team/anna"});
        let role = json!({"arn": "arn:aws:iam::123456789012:role/apps/ci", "userName": "ci"});
        let session = json!({
            "type": "AssumedRole",
            "arn": "arn:aws:sts::123456789012:assumed-role/ci/anna",
            "sessionContext": {"sessionIssuer": role},
        });
        let root = json!({"type": "Root", "arn": "arn:aws:iam::123456789012:root"});
        let events = [user, session, root].map(|mut identity| {
            identity["accountId"] = json!(account);
            json!({ "userIdentity": identity })
        });
        for (caller, event, name) in [
            ("arn:aws:iam::123456789012:user/team/anna", 0, Some("anna")),
            ("123456789012:anna", 0, Some("anna")),
            ("user/anna", 0, Some("anna")),
            ("role/ci/anna", 1, Some("anna")),
            ("123456789012:role/ci/anna", 1, Some("anna")),
            ("arn:aws:sts::123456789012:assumed-role/ci/anna", 1, Some("anna")),
            ("arn:aws:iam::123456789012:role/apps/ci", 1, None),
            ("role/ci", 1, None),
            ("arn:aws:iam::123456789012:root", 2, Some("root")),
        ] {
            let found: Vec<usize> = (0..events.len()).filter(|at| names_caller(caller, &events[*at])).collect();
            assert_eq!((found, user_name(caller)), (vec![event], name), "{caller}");
        }
        assert!(!names_caller("999999999999:anna", &events[0]));
    }

    #[test]
    fn subject_cannot_be_imitated_by_a_name() {
        let session = |provider: &str, sub: &str| {
            let federation = json!({"federatedProvider": provider, "attributes": {"sub": sub}});
            json!({"userIdentity": {"type": "AssumedRole", "sessionContext": {"webIdFederationData": federation}}})
        };
        let token = |name: &str, details: Value| {
            let identity = json!({"type": "WebIdentityUser", "identityProvider": "IDP", "userName": name});
            json!({"userIdentity": identity, "additionalEventData": details})
        };
        let events = [
            session("IDP", "id:anna"),
            token("anna", json!({"sub": "id:anna"})),
            token("id:anna", json!({})),
            token("id:anna", json!({"sub": "id:eve"})),
            session("IDP", "id:eve"),
            session("OTHER", "id:anna"),
            json!({"userIdentity": {"type": "AssumedRole", "arn": "arn:aws:sts::1:assumed-role/developer/anna"}}),
        ];
        let found = |args: EventArgs| {
            let filter = Filter::new(&args, SystemTime::now());
            (0..events.len()).filter(|at| filter.matches_fields(&events[*at])).collect::<Vec<_>>()
        };
        let [provider, subject, name] = ["IDP", "id:anna", "anna"].map(|text| Some(text.to_owned()));
        assert_eq!(found(EventArgs { provider, subject: subject.clone(), ..EventArgs::default() }), [0, 1, 2]);
        assert_eq!(found(EventArgs { user: subject, ..EventArgs::default() }), [1, 2]);

        let by_name = EventArgs { user: name, ..EventArgs::default() };
        assert!(mixes_subjects(&by_name, &events) && !mixes_subjects(&by_name, &events[..3]));
        assert!(!mixes_subjects(&EventArgs::default(), &events));
    }

    #[test]
    fn operation_may_name_its_service() {
        let args = EventArgs { event: Some("cloudwatch:DescribeAlarms".to_owned()), ..EventArgs::default() };
        let attributes = Filter::new(&args, SystemTime::now()).request.lookup_attributes;
        let values: Vec<&str> = attributes.iter().map(|attribute| attribute.attribute_value.as_str()).collect();
        assert_eq!(values, ["DescribeAlarms", "monitoring.amazonaws.com"]);
        assert_eq!(event_source("conclave.internal"), "conclave.internal");
    }
}
