//! Metric time series and their data points.
//!
//! Points are stored in records of a few hundred each, so adding one rewrites little data. As a record ages, its points
//! are downsampled to a coarser resolution: see [`TIERS`].
//!
//! A gauge has a point only where its value changes, and readers carry the last value forward, so an idle cluster
//! writes nothing.

use std::collections::BTreeSet;
use std::sync::Arc;

use types::{AccountId, Namespace, Timestamp, limits};

use super::{Monitoring, Point, namespace_lower_bound};
use crate::cluster::level::Level;
use crate::outcome::{Applied, Outcome};
use crate::state::State;
use crate::store::table::{Check, Stored, ensure};

const MINUTE: u64 = 60;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;

/// The first level that reserves capacity for metric filters, which PutMetricData cannot use.
const FILTER_RESERVE_SINCE: Level = Level(3);
/// PutMetricData is rejected once an account's custom metrics reach this size.
const PUT_LIMIT: MetricFootprint =
    MetricFootprint { series: limits::CUSTOM_SERIES_PER_ACCOUNT, weight: 2 * limits::POINTS_PER_ACCOUNT };
/// At this size, nodes drop metric filter points and report the loss instead of proposing them.
const FILTER_LIMIT: MetricFootprint =
    MetricFootprint { series: 2 * PUT_LIMIT.series, weight: 3 * limits::POINTS_PER_ACCOUNT };
/// At this size, `apply` drops metric filter points. Nodes count concurrently, so together they can overshoot
/// [`FILTER_LIMIT`].
const FILTER_BACKSTOP: MetricFootprint =
    MetricFootprint { series: 2 * FILTER_LIMIT.series, weight: 4 * limits::POINTS_PER_ACCOUNT };

/// The resolution tiers, with AWS's retention periods. Source: CloudWatch API reference, `GetMetricData`.
pub(super) const TIERS: [Tier; 4] = [
    Tier { grain: 1, span: 10 * MINUTE, retention: 3 * HOUR },
    Tier { grain: 60, span: HOUR, retention: 15 * DAY },
    Tier { grain: 300, span: DAY, retention: 63 * DAY },
    Tier { grain: 3_600, span: 10 * DAY, retention: 455 * DAY },
];

/// A resolution tier. All durations are in seconds.
#[derive(Clone, Copy)]
pub(super) struct Tier {
    /// The period that one point covers.
    pub(super) grain: u32,
    /// The period that one record covers.
    pub(super) span: u64,
    /// The age at which a record is downsampled into the next tier, or removed.
    pub(super) retention: u64,
}

/// The identity of a metric.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Metric {
    /// The CloudWatch namespace, such as `AWS/Usage`.
    pub namespace: Arc<str>,
    pub name: Arc<str>,
    /// Sorted by name when the metric belongs to a series.
    pub dimensions: Vec<Dimension>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Dimension {
    pub name: Arc<str>,
    pub value: Arc<str>,
}

/// The time series of one metric and unit.
#[derive(Clone, PartialEq, Eq)]
pub struct Series {
    pub uid: u64,
    pub home: Namespace,
    pub metric: Metric,
    pub unit: Arc<str>,
    pub kind: SeriesKind,
    /// The timestamp of the newest point.
    pub last: Timestamp,
    /// The total size of the points, for quota purposes.
    pub weight: u64,
}

/// The source of a series' points.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SeriesKind {
    /// Events that the cluster counts.
    Counter,
    /// A value that the cluster records whenever it changes.
    Gauge,
    /// `PutMetricData` or a metric filter.
    Custom,
}

/// The points of a series within one time span.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Points {
    pub uid: u64,
    /// [`Series::uid`].
    pub series: u64,
    /// The resolution in seconds.
    pub grain: u32,
    /// The start of the span.
    pub start: Timestamp,
    /// Sorted by time.
    pub points: Vec<Point>,
}

/// A point to add to a series. The series is created if it does not exist.
#[derive(Clone, PartialEq, Eq)]
pub struct Datum {
    pub home: Namespace,
    pub metric: Metric,
    pub unit: Arc<str>,
    pub kind: SeriesKind,
    /// True for a high-resolution point, which keeps one-second rather than one-minute resolution for a few hours.
    pub is_fine: bool,
    pub point: Point,
}

/// Adds data points for one account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PutPoints {
    pub account: AccountId,
    pub data: Vec<Datum>,
}

/// The number of series and the total size of their points, for either the custom or the built-in metrics of an
/// account.
#[derive(Clone, Copy, Default)]
pub(super) struct MetricFootprint {
    series: usize,
    weight: u64,
}

impl Metric {
    /// Sorts the dimensions by name.
    #[must_use]
    pub fn sorted(mut self) -> Self {
        self.dimensions.sort();
        self
    }
}

impl Datum {
    fn key(&self) -> (Namespace, Metric, Arc<str>) {
        (self.home.clone(), self.metric.clone(), self.unit.clone())
    }
}

impl Monitoring {
    /// Returns the series of an account and region in metric order, starting at `metric`.
    pub fn series_from<'a>(
        &'a self,
        home: &Namespace,
        metric: &Metric,
    ) -> impl Iterator<Item = &'a Arc<Series>> + use<'a> {
        let behind = self.series.range((home.clone(), metric.clone(), "".into())..);
        let home = home.clone();
        behind.map(|(_, series)| series).take_while(move |series| series.home == home)
    }

    /// Returns the series of all accounts.
    pub fn all_series(&self) -> impl Iterator<Item = &Arc<Series>> {
        self.series.values()
    }

    /// Returns the points of a series in `from..until`, tier by tier.
    pub fn points(&self, series: u64, from: Timestamp, until: Timestamp) -> impl Iterator<Item = &Point> {
        let of_tier = move |tier: Tier| {
            let first = floor(from, tier.span);
            self.points.range((series, tier.grain, first)..=(series, tier.grain, until.max(first)))
        };
        let points = TIERS.into_iter().flat_map(of_tier).flat_map(|(_, record)| &record.points);
        points.filter(move |point| (from..until).contains(&point.at))
    }

    /// Returns the newest point of a series before `moment`.
    pub fn point_before(&self, series: u64, moment: Timestamp) -> Option<&Point> {
        let of_tier = |tier: Tier| {
            let records = self.points.range((series, tier.grain, Timestamp::ZERO)..=(series, tier.grain, moment));
            records.rev().find_map(|(_, record)| record.points.iter().rfind(|point| point.at < moment))
        };
        TIERS.into_iter().filter_map(of_tier).max_by_key(|point| point.at)
    }

    pub(super) fn series_of(&self, account: AccountId) -> impl Iterator<Item = &Arc<Series>> {
        let first = namespace_lower_bound(account).map(|home| (home, Metric::default(), Arc::from("")));
        let behind = first.into_iter().flat_map(|first| self.series.range(first..));
        behind.map(|(_, series)| series).take_while(move |series| series.home.account == account)
    }

    /// Returns the records of a series in one tier, oldest first.
    pub(super) fn records_of(&self, series: u64, grain: u32) -> impl Iterator<Item = &Arc<Points>> {
        let all = (series, grain, Timestamp::ZERO)..=(series, grain, Timestamp::from_millis(u64::MAX));
        self.points.range(all).map(|(_, record)| record)
    }

    pub(super) fn remove_series(&mut self, series: &Series) {
        let records = TIERS.iter().flat_map(|tier| self.records_of(series.uid, tier.grain));
        let keys: Vec<_> = records.map(|record| record.key()).collect();
        for key in keys.iter() {
            self.points.remove(key);
        }
        self.series.remove(&series.key());
    }

    /// Removes the points that are dated after `now`, and the series that have no others.
    pub(crate) fn remove_points_after(&mut self, now: Timestamp) {
        let affected: Vec<_> = self.series.values().filter(|series| series.last > now).cloned().collect();
        for mut series in affected.into_iter().map(Arc::unwrap_or_clone) {
            let records: Vec<_> =
                TIERS.iter().flat_map(|tier| self.records_of(series.uid, tier.grain)).cloned().collect();
            series.weight = 0;
            for mut record in records.into_iter().map(Arc::unwrap_or_clone) {
                record.points.retain(|point| point.at <= now);
                series.weight += weight(&record.points);
                if record.points.is_empty() {
                    self.points.remove(&record.key());
                } else {
                    self.points.put(record);
                }
            }
            match series.weight {
                0 => self.remove_series(&series),
                _ => drop(self.series.put(series)),
            }
        }
    }

    pub(super) fn footprint(&self, account: AccountId, is_custom: bool) -> MetricFootprint {
        let counted = self.series_of(account).filter(|series| (series.kind == SeriesKind::Custom) == is_custom);
        counted.fold(MetricFootprint::default(), |footprint, one| MetricFootprint {
            series: footprint.series + 1,
            weight: footprint.weight + one.weight,
        })
    }
}

impl State {
    /// Returns the number of series that an account's metric filters may still create, or `None` if the account has no
    /// capacity for their points at all.
    pub fn spare_filter_series(&self, account: AccountId) -> Option<usize> {
        let limit = if self.level() >= FILTER_RESERVE_SINCE { FILTER_LIMIT } else { PUT_LIMIT };
        let used = self.monitoring.footprint(account, true);
        (used.weight < limit.weight).then(|| limit.series.saturating_sub(used.series))
    }

    /// Stores the points that a node has derived from its audit trail.
    pub(super) fn store_metered_data(&mut self, account: AccountId, data: impl IntoIterator<Item = Datum>) {
        let limit = if self.level() >= FILTER_RESERVE_SINCE { FILTER_BACKSTOP } else { PUT_LIMIT };
        self.store_metric_data(account, data, limit);
    }

    /// Stores all points of a request, or rejects the whole request.
    pub(crate) fn put_points(&mut self, PutPoints { account, data }: PutPoints) -> Outcome {
        let footprint = self.monitoring.footprint(account, true);
        let custom = data.iter().filter(|datum| datum.kind == SeriesKind::Custom);
        let keys: BTreeSet<_> = custom.map(Datum::key).collect();
        let new = keys.iter().filter(|key| !self.monitoring.series.contains_key(*key)).count();
        if new > 0 && footprint.series + new > limits::CUSTOM_SERIES_PER_ACCOUNT {
            return Err(self.errors().too_many_metrics().into());
        }
        if !keys.is_empty() && footprint.weight >= 2 * limits::POINTS_PER_ACCOUNT {
            return Err(self.errors().too_many_data_points().into());
        }
        self.store_metric_data(account, data, PUT_LIMIT);
        Ok(Applied::Noted)
    }

    /// Stores an account's points, dropping custom points that exceed `limit`.
    fn store_metric_data(&mut self, account: AccountId, data: impl IntoIterator<Item = Datum>, limit: MetricFootprint) {
        if !self.is_open(account) {
            return;
        }
        let mut footprints = [false, true].map(|is_custom| self.monitoring.footprint(account, is_custom));
        let is_full = footprints[1].weight >= limit.weight;
        for datum in data.into_iter().filter(|datum| datum.home.account == account) {
            let is_custom = datum.kind == SeriesKind::Custom;
            let footprint = &mut footprints[usize::from(is_custom)];
            let known = self.monitoring.series.get(&datum.key());
            if is_custom && (is_full || known.is_none() && footprint.series >= limit.series) {
                continue;
            }
            let Datum { home, metric, unit, kind, is_fine, point } = datum;
            let mut series = known.map(|known| known.as_ref().clone()).unwrap_or_else(|| {
                footprint.series += 1;
                Series { uid: self.allocate_uid(), home, metric, unit, kind, last: point.at, weight: 0 }
            });
            footprint.weight -= series.weight.min(footprint.weight);
            series.last = series.last.max(point.at);
            self.add_points(&mut series, TIERS[usize::from(!is_fine)], [point]);
            if footprint.weight + series.weight > limits::POINTS_PER_ACCOUNT {
                self.downsample_early(&mut series);
            }
            footprint.weight += series.weight;
            self.monitoring.series.put(series);
        }
    }

    /// Frees space by downsampling the oldest record of the fullest tier ahead of schedule.
    fn downsample_early(&mut self, series: &mut Series) {
        let counted = |index: usize| (self.monitoring.records_of(series.uid, TIERS[index].grain).count(), index);
        // Keep the last two records of a tier, because alarms evaluate them.
        if let Some((3.., index)) = (0..TIERS.len()).map(counted).max() {
            self.downsample_oldest(series, index);
        }
    }

    /// Downsamples the oldest record of a tier into the next tier. In the last tier, the record is dropped.
    pub(super) fn downsample_oldest(&mut self, series: &mut Series, index: usize) {
        let oldest = self.monitoring.records_of(series.uid, TIERS[index].grain).next().map(|record| record.key());
        let Some(record) = oldest.and_then(|key| self.monitoring.points.remove(&key)) else { return };
        series.weight -= weight(&record.points).min(series.weight);
        if let Some(next) = TIERS.get(index + 1) {
            self.add_points(series, *next, record.points.iter().cloned());
        }
    }

    fn add_points(&mut self, series: &mut Series, tier: Tier, points: impl IntoIterator<Item = Point>) {
        let mut points = points.into_iter().peekable();
        // Rewrite each record and recompute its size only once for a run of consecutive points.
        while let Some(start) = points.peek().map(|point| floor(point.at, tier.span)) {
            let mut record = match self.monitoring.points.remove(&(series.uid, tier.grain, start)) {
                Some(record) => Arc::unwrap_or_clone(record),
                None => Points {
                    uid: self.allocate_uid(),
                    series: series.uid,
                    grain: tier.grain,
                    start,
                    points: Vec::new(),
                },
            };
            series.weight -= weight(&record.points).min(series.weight);
            while let Some(point) = points.next_if(|point| floor(point.at, tier.span) == start) {
                let point = Point { at: floor(point.at, tier.grain.into()), ..point };
                match record.points.binary_search_by_key(&point.at, |known| known.at) {
                    Ok(index) if series.kind == SeriesKind::Gauge => record.points[index] = point,
                    Ok(index) => record.points[index].add(&point),
                    Err(index) => record.points.insert(index, point),
                }
            }
            series.weight += weight(&record.points);
            self.monitoring.points.put(record);
        }
    }
}

fn weight(points: &[Point]) -> u64 {
    points.iter().map(Point::weight).sum()
}

/// Rounds `moment` down to a multiple of `seconds`.
const fn floor(moment: Timestamp, seconds: u64) -> Timestamp {
    Timestamp::from_millis(moment.as_millis() / (seconds * 1_000) * (seconds * 1_000))
}

impl Stored for Series {
    type Key = (Namespace, Metric, Arc<str>);

    fn key(&self) -> Self::Key {
        (self.home.clone(), self.metric.clone(), self.unit.clone())
    }

    fn number(&self) -> u64 {
        self.uid
    }

    fn level(&self) -> Level {
        Level::FIRST
    }
}

impl Stored for Points {
    type Key = (u64, u32, Timestamp);

    fn key(&self) -> Self::Key {
        (self.series, self.grain, self.start)
    }

    fn number(&self) -> u64 {
        self.uid
    }

    fn level(&self) -> Level {
        Level::FIRST
    }

    fn check(&self, _: &State) -> Check {
        ensure(self.points.is_sorted_by(|one, next| one.at < next.at), "has points out of order")
    }
}

debug_as_name!(Metric, Dimension, Series, Datum);
