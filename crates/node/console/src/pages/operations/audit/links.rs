//! Links from audit events to the pages of their callers and resources.
//!
//! The trail also names resources that were deleted or never existed. Asking the API about each one would add dozens
//! of records to the trail for every search, so existence comes from the session's permission snapshot. It only ever
//! suppresses a link, and only one to a page that the user may open.

use std::cell::RefCell;
use std::collections::HashMap;

use service::Action;

use super::event::{Event, short_name};
use crate::form::query;
use crate::request::Visit;
use crate::response_tree::last_segment;

pub(super) struct Links<'a> {
    visit: &'a Visit<'a>,
    /// The URL of each ARN seen so far, so that policies are evaluated once per resource.
    cache: RefCell<HashMap<String, Option<String>>>,
}

impl<'a> Links<'a> {
    pub(super) fn new(visit: &'a Visit<'a>) -> Self {
        Self { visit, cache: RefCell::default() }
    }

    pub(super) fn event_url(&self, event: &Event) -> String {
        self.visit.page_url("event", &[("id", event.text("/eventID"))])
    }

    /// Returns the URL of a resource's page, if the resource exists in this region and the user can open the page.
    pub(super) fn resource_url(&self, arn: &str) -> Option<String> {
        let mut cache = self.cache.borrow_mut();
        cache.entry(arn.to_owned()).or_insert_with(|| self.resolve(arn)).clone()
    }

    fn resolve(&self, arn: &str) -> Option<String> {
        let visit = self.visit;
        let ["arn", "aws", service, _, _, resource] = arn.splitn(6, ':').collect::<Vec<_>>()[..] else { return None };
        let (kind, name) = resource.split_once([':', '/']).filter(|_| visit.permissions.resource_exists(arn))?;
        let identity_url = |name| visit.page_url("person", &[("kind", kind), ("name", name)]);
        match (service, kind) {
            ("secretsmanager", "secret") => visit.can_open_secret(arn).then(|| visit.secret_url(short_name(arn))),
            ("kms", "key") => {
                let url = || format!("/{}/key?{}", visit.region, query([("name", name)]));
                visit.can_on_key(Action::DescribeKey, arn).then(url)
            }
            ("iam", "user" | "role") => {
                let action = if kind == "user" { Action::GetUser } else { Action::GetRole };
                visit.can_on_arn(action, arn).then(|| identity_url(last_segment(name)))
            }
            ("iam", "policy") => visit.can_on_arn(Action::GetPolicy, arn).then(|| identity_url(arn)),
            ("cloudwatch", "alarm") => visit.can_open("alarms").then(|| visit.page_url("alarm", &[("name", name)])),
            _ => None,
        }
    }
}
