//! Cluster status, monitoring and the audit trail.

mod alarms;
mod audit;
mod ca;
mod cluster;
mod health;
mod overview;
mod status;
mod usage;

use axum::response::Response;
use types::ApiError;

use super::Route;
use crate::form::query;
use crate::request::Visit;

/// Renders the page at `route`, if it belongs to this section.
pub(super) async fn show(visit: &Visit<'_>, route: Route<'_>) -> Option<Result<Response, ApiError>> {
    Some(match route {
        (false, "overview") => Box::pin(overview::show(visit)).await,
        (false, "alarms") => Box::pin(alarms::list::show(visit)).await,
        (false, "alarm") => Box::pin(alarms::details::show(visit)).await,
        (false, "new-alarm") => Box::pin(alarms::create::show(visit)).await,
        (false, "subscriptions") => Box::pin(alarms::subscriptions::show(visit)).await,
        (false, "audit") => Box::pin(audit::show(visit)).await,
        (false, "event") => Box::pin(audit::details::show(visit)).await,
        (false, "usage") => Box::pin(usage::show(visit)).await,
        (false, "cluster") => Box::pin(cluster::show(visit)).await,
        (false, "health") => Box::pin(health::show(visit)).await,
        (false, "ca.pem") => Ok(ca::download(visit)),
        _ => return None,
    })
}

/// Processes a form sent to `route`, if it belongs to this section.
pub(super) async fn submit(visit: &Visit<'_>, route: Route<'_>) -> Option<Result<Response, ApiError>> {
    Some(match route {
        (false, "alarm") => Box::pin(alarms::details::submit(visit)).await,
        (false, "new-alarm") => Box::pin(alarms::create::submit(visit)).await,
        (false, "subscriptions") => Box::pin(alarms::subscriptions::submit(visit)).await,
        (false, "cluster") => Box::pin(cluster::submit(visit)).await,
        _ => return None,
    })
}

impl Visit<'_> {
    /// Returns the URL of a page that has no region in its path. Empty parameters are omitted, and the region stays
    /// selected.
    pub(crate) fn page_url(&self, page: &str, parameters: &[(&str, &str)]) -> String {
        let region = if self.regions().first() == Some(&self.region) { "" } else { self.region.as_str() };
        let parameters = parameters.iter().copied().chain([("region", region)]);
        let query = query(parameters.filter(|(_, value)| !value.is_empty()));
        if query.is_empty() { format!("/{page}") } else { format!("/{page}?{query}") }
    }
}

/// Formats a count with its noun: `1 alarm`, `2 alarms`.
fn count(number: u64, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}
