//! Extends a search for a caller to the sessions that it has started.

use std::collections::BTreeSet;

use access::sessions::earliest_start;
use client::Client;
use client::audit::{LookupAttribute, SearchEventsRequest};
use proto::from_wire_time;

use super::args::EventArgs;
use super::coverage::Coverage;
use super::search::ClusterTrail;
use crate::output::warn;

pub(super) struct Sessions<'a> {
    client: &'a Client,
    args: &'a EventArgs,
    found: access::sessions::Sessions,
    /// The reasons for missing requests that the user has been warned about.
    gaps: BTreeSet<String>,
    has_searched_history: bool,
}

impl<'a> Sessions<'a> {
    pub(super) fn new(client: &'a Client, args: &'a EventArgs) -> Self {
        let found = access::sessions::Sessions::default();
        Self { client, args, found, gaps: BTreeSet::new(), has_searched_history: false }
    }

    pub(super) fn are_all_visible(&self) -> bool {
        self.gaps.is_empty()
    }

    /// Extends a search to the sessions that can have been valid in its period, unless the user has opted out.
    pub(super) async fn add_to(
        &mut self,
        request: &mut SearchEventsRequest,
        coverage: &mut Coverage,
    ) -> anyhow::Result<()> {
        if self.args.without_sessions || self.args.user.is_none() && self.args.access_key.is_none() {
            return Ok(());
        }
        let earliest = earliest_start(request.start_time.as_ref().and_then(from_wire_time).unwrap_or_default());
        // Sessions can renew each other indefinitely, so the first one may be much older than the period.
        let start_time = request.start_time.filter(|_| self.has_searched_history);
        self.has_searched_history = true;

        let mut trail = ClusterTrail::new(self.client);
        trail.scope = SearchEventsRequest { start_time, error_code: None, ..request.clone() };
        let user = self.args.user.as_deref().map(|user| (audit_event::caller_attribute_key(user), user));
        let access_key = self.args.access_key.as_deref().map(|key| ("AccessKeyId", key));
        self.found.find(&mut trail, &Vec::from_iter(user.into_iter().chain(access_key))).await?;
        coverage.add_since(trail.coverage, earliest);
        let extension = self.found.extension(earliest, self.args.all_accounts);
        self.warn_about_gaps(extension.gaps);
        if let Some(attribute_value) = extension.keys {
            request
                .lookup_attributes
                .push(LookupAttribute { attribute_key: "SessionKeys".to_owned(), attribute_value });
        }
        Ok(())
    }

    fn warn_about_gaps(&mut self, gaps: Vec<String>) {
        for gap in gaps {
            if !self.gaps.contains(&gap) {
                warn(&format!("this result is incomplete: {gap}"));
                self.gaps.insert(gap);
            }
        }
    }
}
