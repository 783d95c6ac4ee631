//! `--with-sessions`: extends a search to the sessions that a caller has started.

use std::collections::BTreeSet;
use std::time::Duration;

use audit_event::MAX_SESSIONS;
use client::Client;
use client::audit::{LookupAttribute, SearchEventsRequest};
use proto::from_wire_time;
use types::Timestamp;

use super::args::EventArgs;
use super::coverage::Coverage;
use super::search::{ClusterTrail, before};
use crate::output::warn;

/// The longest that a session can last.
const MAX_LIFETIME: Duration = Duration::from_hours(36);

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
        self.has_searched_history = true;

        let mut trail = ClusterTrail::new(self.client);
        trail.scope = SearchEventsRequest { start_time, error_code: None, ..request.clone() };
        let user = self.args.user.as_deref().map(|user| (audit_event::caller_attribute_key(user), user));
        let access_key = self.args.access_key.as_deref().map(|key| ("AccessKeyId", key));
        self.found.find(&mut trail, &Vec::from_iter(user.into_iter().chain(access_key))).await?;
        coverage.add_since(trail.coverage, earliest);
        self.found.forget_before(earliest);
        self.warn_about_gaps(earliest);

        let keys: Vec<&str> = self.found.iter().map(|(key, _)| key).collect();
        anyhow::ensure!(
            keys.len() <= MAX_SESSIONS,
            "the caller started {} sessions, but one search can follow only {}. Shorten the period with --since and --until",
            keys.len(),
            MAX_SESSIONS
        );
        if !keys.is_empty() {
            let attribute =
                LookupAttribute { attribute_key: "SessionKeys".to_owned(), attribute_value: keys.join(",") };
            request.lookup_attributes.push(attribute);
        }
        Ok(())
    }

    fn warn_about_gaps(&mut self, earliest: Timestamp) {
        let mut gaps: Vec<String> = self.found.gaps().collect();
        for (_, session) in self.found.iter() {
            if session.is_in_other_account && session.start >= earliest && !self.args.all_accounts {
                gaps.push(format!("the requests of {} are recorded in that role's account", session.arn));
            }
        }
        for gap in gaps {
            if !self.gaps.contains(&gap) {
                warn(&format!("this result is incomplete: {gap}"));
                self.gaps.insert(gap);
            }
        }
    }
}
