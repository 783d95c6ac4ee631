//! Metric filters: patterns that turn audit records into metric data points.

use std::sync::Arc;

use types::{Namespace, Timestamp, limits};

use super::series::Metric;
use super::{Monitoring, SINCE, scan_namespace};
use crate::cluster::level::Level;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;
use crate::store::table::Stored;

#[derive(Clone, PartialEq, Eq)]
pub struct MetricFilter {
    pub uid: u64,
    pub home: Namespace,
    /// Unique within the account and region.
    pub name: Arc<str>,
    pub settings: FilterSettings,
    /// When the configuration was last set. Older audit records are not counted.
    pub created: Timestamp,
}

/// A filter pattern, and the data point that each matching audit record produces.
#[derive(Clone, PartialEq, Eq)]
pub struct FilterSettings {
    pub pattern: Arc<str>,
    /// The target metric. Its dimension values select fields of the audit record, such as `$.eventName`.
    pub metric: Metric,
    /// A number, or a field selector.
    pub value: Arc<str>,
    /// The value to emit for an audit record that does not match.
    pub default_value: Option<Arc<str>>,
    pub unit: Option<Arc<str>>,
}

/// Creates, updates or deletes a metric filter.
#[derive(Clone, PartialEq, Eq)]
pub struct PutMetricFilter {
    pub home: Namespace,
    pub name: Arc<str>,
    /// `None` deletes the filter.
    pub settings: Option<FilterSettings>,
}

impl Monitoring {
    /// Returns the metric filters of an account and region in name order, starting at `name`.
    pub fn filters_from<'a>(
        &'a self,
        home: &Namespace,
        name: &str,
    ) -> impl Iterator<Item = &'a Arc<MetricFilter>> + use<'a> {
        scan_namespace(&self.filters, (home.clone(), name.into())..)
    }

    pub fn filter(&self, home: &Namespace, name: &str) -> Option<&Arc<MetricFilter>> {
        self.filters.get(&(home.clone(), name.into()))
    }
}

impl State {
    pub(crate) fn put_metric_filter(&mut self, PutMetricFilter { home, name, settings }: PutMetricFilter) -> Outcome {
        if !self.is_open(home.account) {
            return Err(Refusal::Conflict);
        }
        let Some(settings) = settings else {
            self.monitoring.filters.remove(&(home, name));
            return Ok(Applied::Noted);
        };
        let known = self.monitoring.filter(&home, &name).map(|filter| filter.uid);
        if known.is_none() && self.monitoring.filters_from(&home, "").count() >= limits::METRIC_FILTERS_PER_REGION {
            return Err(self.errors().regional_limit("metric filters", limits::METRIC_FILTERS_PER_REGION).into());
        }
        let uid = known.unwrap_or_else(|| self.allocate_uid());
        self.monitoring.filters.put(MetricFilter { uid, home, name, settings, created: self.time });
        Ok(Applied::Noted)
    }
}

impl Stored for MetricFilter {
    type Key = (Namespace, Arc<str>);

    fn key(&self) -> Self::Key {
        (self.home.clone(), self.name.clone())
    }

    fn number(&self) -> u64 {
        self.uid
    }

    fn level(&self) -> Level {
        SINCE
    }
}

debug_as_name!(MetricFilter, FilterSettings, PutMetricFilter);
