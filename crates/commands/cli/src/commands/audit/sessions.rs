//! `--with-sessions`: finds the sessions that a caller has started, directly or through other sessions.
//!
//! A session's records name only its own access key ID, which appears in the record of the request that started it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use audit::Attribute;
use client::Client;
use client::audit::{LookupAttribute, SearchEventsRequest};
use proto::from_wire_time;
use serde_json::Value;
use types::Timestamp;

use super::args::EventArgs;
use super::coverage::Coverage;
use super::filter::search_request;
use super::search::{Pages, before, record_fields};
use crate::output::warn;

/// The longest that a session can last.
const MAX_LIFETIME: Duration = Duration::from_hours(36);
const ISSUING_SERVICES: [&str; 2] = ["sts", "signin"];

pub(super) struct Sessions<'a> {
    client: &'a Client,
    args: &'a EventArgs,
    /// The start of each session, by its access key ID.
    started: BTreeMap<String, Timestamp>,
    /// The accounts of assumed roles whose trails are not searched.
    other_accounts: BTreeSet<String>,
    has_searched_history: bool,
}

impl<'a> Sessions<'a> {
    pub(super) const fn new(client: &'a Client, args: &'a EventArgs) -> Self {
        Self { client, args, started: BTreeMap::new(), other_accounts: BTreeSet::new(), has_searched_history: false }
    }

    pub(super) fn are_all_visible(&self) -> bool {
        self.other_accounts.is_empty()
    }

    /// Extends a search to the sessions that can have been valid in its period, if the user has asked for that.
    pub(super) async fn add_to(
        &mut self,
        request: &mut SearchEventsRequest,
        coverage: &mut Coverage,
    ) -> anyhow::Result<()> {
        if !self.args.with_sessions {
            return Ok(());
        }
        let earliest = before(request.start_time.as_ref().and_then(from_wire_time).unwrap_or_default(), MAX_LIFETIME);
        // Sessions can renew each other indefinitely, so the first one may be much older than the period.
        let start_time = request.start_time.filter(|_| self.has_searched_history);
        let period = SearchEventsRequest { start_time, ..request.clone() };
        self.has_searched_history = true;

        let mut searched = Coverage::default();
        let mut parents: Vec<String> = self.started.keys().cloned().collect();
        parents.extend(self.find_children(&period, &[], earliest, &mut searched).await?);
        while !parents.is_empty() {
            let batch = parents.split_off(parents.len().saturating_sub(Attribute::MAX_SESSIONS));
            parents.extend(self.find_children(&period, &batch, earliest, &mut searched).await?);
        }
        coverage.add_since(searched, earliest);

        self.started.retain(|_, start| *start >= earliest);
        anyhow::ensure!(
            self.started.len() <= Attribute::MAX_SESSIONS,
            "the caller started {} sessions, but one search can follow only {}. Shorten the period with --since and --until",
            self.started.len(),
            Attribute::MAX_SESSIONS
        );
        add_keys(request, &Vec::from_iter(self.started.keys().cloned()));
        Ok(())
    }

    /// Returns the new sessions that were started by `parents` or, if that is empty, by the caller.
    async fn find_children(
        &mut self,
        period: &SearchEventsRequest,
        parents: &[String],
        earliest: Timestamp,
        coverage: &mut Coverage,
    ) -> anyhow::Result<Vec<String>> {
        let mut children = Vec::new();
        for service in ISSUING_SERVICES {
            let mut filter = EventArgs { service: Some(service.to_owned()), ..EventArgs::default() };
            if parents.is_empty() {
                filter.user.clone_from(&self.args.user);
                filter.access_key.clone_from(&self.args.access_key);
            }
            let lookup_attributes = search_request(&filter, Timestamp::ZERO).lookup_attributes;
            let mut request = SearchEventsRequest { lookup_attributes, error_code: None, ..period.clone() };
            add_keys(&mut request, parents);
            let mut pages = Pages::new(self.client, request, usize::MAX);
            while let Some(page) = pages.next(coverage).await? {
                for event in page.events {
                    let record = record_fields(&event);
                    let Some(key) = issued_key(&record) else { continue };
                    let start = event.event_time.as_ref().and_then(from_wire_time).unwrap_or(earliest);
                    if self.started.insert(key.to_owned(), start).is_none() {
                        children.push(key.to_owned());
                    }
                    if start >= earliest && !self.args.all_accounts {
                        self.warn_about_other_account(&record);
                    }
                }
            }
        }
        Ok(children)
    }

    fn warn_about_other_account(&mut self, record: &Value) {
        let role = record["responseElements"]["assumedRoleUser"]["arn"].as_str().unwrap_or_default();
        if let Some(account) = role.split(':').nth(4).filter(|account| record["recipientAccountId"] != *account)
            && self.other_accounts.insert(account.to_owned())
        {
            warn(&format!("this result is incomplete: the requests of {role} are recorded in that role's account"));
        }
    }
}

/// Returns the access key ID of the session that a request started.
pub(super) fn issued_key(record: &Value) -> Option<&str> {
    record["responseElements"]["credentials"]["accessKeyId"].as_str()
}

fn add_keys(request: &mut SearchEventsRequest, keys: &[String]) {
    if !keys.is_empty() {
        let attribute = LookupAttribute { attribute_key: "SessionKeys".to_owned(), attribute_value: keys.join(",") };
        request.lookup_attributes.push(attribute);
    }
}
