//! Runs an audit search, one API page at a time.

use std::time::{Duration, Instant};

use access::sessions::Extension;
use api::audit::SearchEventsInput;
use types::ApiError;

use super::event::Event;
use super::filter::Filter;
use super::sessions;
use crate::request::Visit;

const PAGE_SIZE: usize = 50;
/// The API page sizes of a partial-match search. It stops as soon as it has a page of matches. A token cannot point
/// into the middle of an API page, so all matches in the last one are shown.
const SCAN_SIZES: [usize; 6] = [200, 800, 1_000, 1_000, 1_000, 1_000];
/// Most events count as activity, so larger API pages would make the page very long.
const ACTIVITY_SIZES: [usize; 50] = [100; 50];
/// A search requests no further page after this time.
const SCAN_TIME: Duration = Duration::from_secs(5);

/// One page of matching events, newest first.
pub(super) struct Results {
    pub(super) filter: Filter,
    pub(super) events: Vec<Event>,
    /// The number of events that the API returned.
    pub(super) examined: u64,
    pub(super) next: Option<String>,
    pub(super) gaps: Vec<String>,
}

pub(super) struct Search<'a> {
    visit: &'a Visit<'a>,
    filter: Filter,
    token: Option<String>,
    examined: u64,
    /// `None` until the first request.
    sessions: Option<Extension>,
    /// Describes the records that may be missing from the searched period.
    pub(super) gaps: Vec<String>,
}

impl<'a> Search<'a> {
    pub(super) const fn new(visit: &'a Visit<'a>, filter: Filter, token: Option<String>) -> Self {
        Self { visit, filter, token, examined: 0, sessions: None, gaps: Vec::new() }
    }

    /// Fetches up to `size` further events and returns those that match.
    pub(super) async fn advance(&mut self, size: usize) -> Result<Vec<Event>, ApiError> {
        let is_first = self.sessions.is_none();
        if is_first && let Some((caller, from, until)) = self.filter.caller() {
            self.sessions = Some(sessions::find(self.visit, caller, from, until).await?);
        }
        let sessions = self.sessions.get_or_insert_default();
        let request = self.filter.request(sessions.keys.as_deref());
        let next_token = self.token.take();
        let max_results = i64::try_from(size).ok();
        let response = self.visit.call(SearchEventsInput { next_token, max_results, ..request }).await?;
        self.token = response["NextToken"].is_present().then(|| response["NextToken"].to_string());
        // The first page's period includes those of the later ones.
        if is_first {
            self.gaps = response["Gaps"].list().iter().map(|gap| gap["Description"].to_string()).collect();
            sessions.gaps.retain(|gap| !self.gaps.contains(gap));
            self.gaps.append(&mut sessions.gaps);
        }
        let mut events = Vec::new();
        for chunk in response["Events"].list().chunks(PAGE_SIZE) {
            self.examined += chunk.len() as u64;
            for event in chunk {
                events.extend(Some(Event::parse(event)?).filter(|event| self.filter.matches(event)));
            }
            // Parsing a whole page would block the runtime for milliseconds.
            tokio::task::yield_now().await;
        }
        Ok(events)
    }

    /// Returns whether [`Self::advance`] has reached the oldest event.
    pub(super) const fn is_finished(&self) -> bool {
        self.token.is_none()
    }

    pub(super) async fn page(mut self) -> Result<Results, ApiError> {
        let started = Instant::now();
        let mut events = Vec::new();
        let sizes: &[usize] = if self.filter.only_activity { &ACTIVITY_SIZES } else { &SCAN_SIZES };
        for &size in sizes {
            // The API may return a short page although more events match.
            let size = if self.filter.is_scan() { size } else { PAGE_SIZE - events.len() };
            events.extend(self.advance(size).await?);
            if self.is_finished() || events.len() >= PAGE_SIZE || started.elapsed() >= SCAN_TIME {
                break;
            }
        }
        Ok(Results { filter: self.filter, events, examined: self.examined, next: self.token, gaps: self.gaps })
    }
}
