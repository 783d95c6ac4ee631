//! The page of a single audit event.

use api::audit::{LookupAttributeInput, SearchEventsInput};
use askama::Template;
use axum::response::Response;
use types::{ApiError, ErrorCode};

use super::event::Event;
use super::links::Links;
use crate::request::{Visit, call, input};

/// The label and JSON pointer of each field that is shown if the record has it.
const FIELDS: [(&str, &str); 13] = [
    ("Principal", "/userIdentity/arn"),
    ("Source identity", "/userIdentity/sessionContext/sourceIdentity"),
    ("MFA used", "/userIdentity/sessionContext/attributes/mfaAuthenticated"),
    ("Access key ID", "/userIdentity/accessKeyId"),
    ("Source address", "/sourceIPAddress"),
    ("User agent", "/userAgent"),
    ("Service", "/eventSource"),
    ("Region", "/awsRegion"),
    ("Secret version", "/additionalEventData/versionId"),
    ("Deciding policy", "/additionalEventData/decision/policy"),
    ("Deciding statement", "/additionalEventData/decision/statement"),
    ("Request ID", "/requestID"),
    ("Event ID", "/eventID"),
];

#[derive(Template)]
#[template(path = "event.html")]
struct Page<'a> {
    visit: &'a Visit<'a>,
    links: Links<'a>,
    event: Event,
}

impl Page<'_> {
    fn fields(&self) -> Vec<(&'static str, &str)> {
        let fields = FIELDS.into_iter().map(|(label, pointer)| (label, self.event.text(pointer)));
        let (provider, subject) = self.event.subject().unwrap_or_default();
        let federation = [("Identity provider", provider), ("Subject", subject)];
        federation.into_iter().chain(fields).filter(|(_, text)| !text.is_empty()).collect()
    }

    /// Returns the label and URL of each search for related events.
    fn related(&self) -> Vec<(&'static str, String)> {
        let searches = [
            ("Events by this user", "user", self.event.user_name()),
            ("Events on this resource", "secret", self.event.resource_arn()),
        ];
        let searches = searches.into_iter().filter(|(_, _, value)| !value.is_empty());
        let searches = searches.map(|(label, name, value)| (label, self.visit.page_url("audit", &[(name, value)])));
        let by_subject = self.event.subject().map(|(provider, subject)| {
            ("Events by this subject", self.visit.page_url("audit", &[("provider", provider), ("subject", subject)]))
        });
        by_subject.into_iter().chain(searches).collect()
    }
}

pub(crate) async fn show(visit: &Visit<'_>) -> Result<Response, ApiError> {
    let id = input!(LookupAttributeInput { attribute_key: "EventId", attribute_value: visit.query.get("id") });
    let found = call!(visit, SearchEventsInput { lookup_attributes: vec![id] })?;
    let event = match found["Events"].list().first() {
        Some(event) => Event::parse(event)?,
        None if found["NextToken"].is_present() => {
            return Err(ApiError::new(ErrorCode::ServiceUnavailable, "The search timed out. Reload to try again."));
        }
        None if found["Incomplete"].is_present() => {
            let message = "This node has no event with this ID, but its copy of the audit trail is incomplete.";
            return Err(ApiError::new(ErrorCode::NotFound, message));
        }
        None => return Err(ApiError::new(ErrorCode::NotFound, "No event in the audit trail has this ID.")),
    };
    visit.show(&Page { visit, links: Links::new(visit), event })
}
