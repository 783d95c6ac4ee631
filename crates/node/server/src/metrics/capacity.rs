//! The usage of the limits that grow with the number of clients, for the gauges and the health report.

use ::health::CapacityFacts;
use tasks::PoolUsage;

use super::MetricSources;
use crate::metric_set::MetricSet;

pub(crate) fn measure(sources: &MetricSources) -> Vec<CapacityFacts> {
    let watches = sources.service.watch_usage();
    let mut pools =
        vec![("watches", watches.slots), ("watch-bytes", watches.bytes), ("watched-secrets", watches.secrets)];
    if let Some(clients) = sources.clients.get() {
        pools.push((CapacityFacts::CONNECTIONS, clients.usage()));
    }
    let facts = |(resource, usage): (&str, PoolUsage)| CapacityFacts {
        resource: resource.to_owned(),
        used: usage.used as u64,
        limit: usage.limit as u64,
    };
    pools.into_iter().map(facts).collect()
}

pub(super) fn export(sheet: &MetricSet, sources: &MetricSources) {
    sheet.gauge("watches", "Number of open watches.", sources.service.watch_usage().open as f64);
    let help = "1 if a backlog of connections has waited too long for the CPU in the last minute.";
    sheet.gauge("overloaded", help, f64::from(sources.overload.is_recent()));
    sheet.counter("requests_shed_total", "Requests rejected because of an overload.", sources.overload.rejected());
    let pools = measure(sources);
    let used = pools.iter().map(|pool| (&pool.resource, pool.used as f64));
    sheet.gauges("capacity_used", "Usage that counts toward a resource's nearest limit.", "resource", used);
    let limits = pools.iter().map(|pool| (&pool.resource, pool.limit as f64));
    sheet.gauges("capacity_limit", "The usage at which the node starts to refuse clients.", "resource", limits);
}
