//! Metric filters: patterns that turn records of the audit trail into points of a metric.

use std::sync::Arc;

use types::{Namespace, Timestamp, limits};

use super::series::Metric;
use super::{Monitoring, SINCE, of_home, too_many};
use crate::cluster::level::Level;
use crate::outcome::{Applied, Outcome, Refusal};
use crate::state::State;
use crate::store::table::Stored;

/// A metric filter.
#[derive(Clone, PartialEq, Eq)]
pub struct MetricFilter {
    /// Number of the record.
    pub uid: u64,
    /// Account and region.
    pub home: Namespace,
    /// Name, which is unique there.
    pub name: Arc<str>,
    /// The terms that its owner has set.
    pub terms: FilterTerms,
    /// Time when they were set. Older records are not counted.
    pub created: Timestamp,
}

/// A pattern, and the point that a record with it adds.
#[derive(Clone, PartialEq, Eq)]
pub struct FilterTerms {
    /// The pattern.
    pub pattern: Arc<str>,
    /// The metric. The values of its dimensions name members of the record: `$.eventName`.
    pub metric: Metric,
    /// A number, or the name of a member.
    pub value: Arc<str>,
    /// The number that a record without the pattern adds.
    pub default_value: Option<Arc<str>>,
    /// The unit of the points.
    pub unit: Option<Arc<str>>,
}

/// A new metric filter, other terms for one, or its end.
#[derive(Clone, PartialEq, Eq)]
pub struct PutMetricFilter {
    /// Account and region.
    pub home: Namespace,
    /// Name of the filter.
    pub name: Arc<str>,
    /// The terms; `None` ends the filter.
    pub terms: Option<FilterTerms>,
}

impl Monitoring {
    /// The metric filters of a region by name, from a name on.
    pub fn filters_from<'a>(
        &'a self,
        home: &Namespace,
        name: &str,
    ) -> impl Iterator<Item = &'a Arc<MetricFilter>> + use<'a> {
        of_home(&self.filters, (home.clone(), name.into())..)
    }

    /// The metric filter of that name.
    pub fn filter(&self, home: &Namespace, name: &str) -> Option<&Arc<MetricFilter>> {
        self.filters.get(&(home.clone(), name.into()))
    }
}

impl State {
    pub(crate) fn put_metric_filter(&mut self, PutMetricFilter { home, name, terms }: PutMetricFilter) -> Outcome {
        if !self.is_open(home.account) {
            return Err(Refusal::Conflict);
        }
        let Some(terms) = terms else {
            self.monitoring.filters.remove(&(home, name));
            return Ok(Applied::Noted);
        };
        let known = self.monitoring.filter(&home, &name).map(|filter| filter.uid);
        if known.is_none() && self.monitoring.filters_from(&home, "").count() >= limits::METRIC_FILTERS_PER_REGION {
            return Err(too_many("metric filters", limits::METRIC_FILTERS_PER_REGION));
        }
        let uid = known.unwrap_or_else(|| self.draw_uid());
        self.monitoring.filters.put(MetricFilter { uid, home, name, terms, created: self.time });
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

debug_as_name!(MetricFilter, FilterTerms, PutMetricFilter);
