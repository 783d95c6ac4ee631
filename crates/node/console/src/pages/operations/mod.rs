//! Cluster status, monitoring and the audit trail.

mod alarms;
mod audit;
mod ca;
mod cluster;
mod overview;
mod status;
mod usage;

use http::Method;
use types::Region;

use super::Route;
use crate::form::query;
use crate::request::Visit;

pub(super) const ROUTES: &[Route] = &[
    (Method::GET, "/overview", |visit| Box::pin(overview::show(visit))),
    (Method::GET, "/alarms", |visit| Box::pin(alarms::list::show(visit))),
    (Method::GET, "/alarm", |visit| Box::pin(alarms::details::show(visit))),
    (Method::GET, "/new-alarm", |visit| Box::pin(alarms::create::show(visit))),
    (Method::GET, "/edit-alarm", |visit| Box::pin(alarms::edit::show(visit))),
    (Method::GET, "/subscriptions", |visit| Box::pin(alarms::subscriptions::show(visit))),
    (Method::GET, "/audit", |visit| Box::pin(audit::show(visit))),
    (Method::GET, "/event", |visit| Box::pin(audit::details::show(visit))),
    (Method::GET, "/usage", |visit| Box::pin(usage::show(visit))),
    (Method::GET, "/cluster", |visit| Box::pin(cluster::show(visit))),
    (Method::GET, "/health", |visit| Box::pin(overview::show(visit))),
    (Method::GET, "/ca.pem", |visit| Box::pin(async { Ok(ca::download(visit)) })),
    (Method::POST, "/alarm", |visit| Box::pin(alarms::details::submit(visit))),
    (Method::POST, "/new-alarm", |visit| Box::pin(alarms::create::submit(visit))),
    (Method::POST, "/edit-alarm", |visit| Box::pin(alarms::edit::submit(visit))),
    (Method::POST, "/subscriptions", |visit| Box::pin(alarms::subscriptions::submit(visit))),
    (Method::POST, "/cluster", |visit| Box::pin(cluster::submit(visit))),
];

impl Visit<'_> {
    /// Returns the URL of a page that has no region in its path. Empty parameters are omitted, and the region stays
    /// selected.
    pub(crate) fn page_url(&self, page: &str, parameters: &[(&str, &str)]) -> String {
        self.page_url_in(&self.region, page, parameters)
    }

    fn page_url_in(&self, region: &Region, page: &str, parameters: &[(&str, &str)]) -> String {
        let region = if self.regions().first() == Some(region) { "" } else { region.as_str() };
        let parameters = parameters.iter().copied().chain([("region", region)]);
        let query = query(parameters.filter(|(_, value)| !value.is_empty()));
        if query.is_empty() { format!("/{page}") } else { format!("/{page}?{query}") }
    }
}
