//! Links from audit events to the pages of their callers and resources.
//!
//! The trail also names resources that were deleted or never existed. Asking the API about each one would add dozens
//! of records to the trail for every search, so existence is checked in this node's state. It only ever suppresses a
//! link, and only one to a page that the user may open.

use std::cell::RefCell;
use std::collections::HashMap;

use service::Action;
use types::{Namespace, SecretArn};

use super::event::{Event, short_name};
use crate::form::query;
use crate::request::Visit;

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
        let ["arn", "aws", service, region, account, resource] = arn.splitn(6, ':').collect::<Vec<_>>()[..] else {
            return None;
        };
        if account != visit.visitor.account.to_string() || !["", visit.region.as_str()].contains(&region) {
            return None;
        }
        let (kind, name) = resource.split_once([':', '/'])?;
        let published = visit.service.replica().local_state();
        let state = &published.state;
        let identity_url = |name| visit.page_url("person", &[("kind", kind), ("name", name)]);
        match (service, kind) {
            ("secretsmanager", "secret") => {
                state.secret_by_arn(&SecretArn::from_stored(arn))?;
                visit.can_open_secret(arn).then(|| visit.secret_url(short_name(arn)))
            }
            ("kms", "key") => {
                state.encryption_key(&name.parse().ok()?)?;
                let url = || format!("/{}/key?{}", visit.region, query([("name", name)]));
                visit.can_on_key(Action::DescribeKey, arn).then(url)
            }
            ("iam", "user" | "role") => {
                state.id_of_arn(arn)?;
                let action = if kind == "user" { Action::GetUser } else { Action::GetRole };
                visit.can_on_arn(action, arn).then(|| identity_url(name.rsplit('/').next().unwrap_or(name)))
            }
            ("iam", "policy") => {
                state.policy_ref(arn)?;
                visit.can_on_arn(Action::GetPolicy, arn).then(|| identity_url(arn))
            }
            ("cloudwatch", "alarm") => {
                let home = Namespace { account: visit.visitor.account, region: visit.region.clone() };
                state.monitoring().alarm(&home, name)?;
                visit.can_open("alarms").then(|| visit.page_url("alarm", &[("name", name)]))
            }
            _ => None,
        }
    }
}
