//! Metrics and their points.
//!
//! Points stand in records of some hundred, so that a new one rewrites little. As they grow old, the points of a
//! record are folded into coarser ones: see [`TIERS`].
//!
//! A gauge has a point only where its value changes, and readers carry the value on. So a cluster without requests
//! writes nothing.

use std::collections::BTreeSet;
use std::sync::Arc;

use types::{AccountId, ApiError, ErrorCode, Namespace, Timestamp, limits};

use super::{Monitoring, Point, before_regions};
use crate::cluster::level::Level;
use crate::outcome::{Applied, Outcome};
use crate::state::State;
use crate::store::table::{Check, Stored, ensure};

const MINUTE: u64 = 60;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;

/// The level from which metric filters have capacity that PutMetricData cannot use.
const FILTER_RESERVE_SINCE: Level = Level(3);
/// The size of an account's custom metrics at which PutMetricData is rejected.
const PUT_LIMIT: Room = Room { series: limits::CUSTOM_SERIES_PER_ACCOUNT, weight: 2 * limits::POINTS_PER_ACCOUNT };
/// The size at which nodes drop the points of metric filters, and report that, before they propose them.
const FILTER_LIMIT: Room = Room { series: 2 * PUT_LIMIT.series, weight: 3 * limits::POINTS_PER_ACCOUNT };
/// The size at which `apply` drops them. Nodes count concurrently and can overshoot [`FILTER_LIMIT`] together.
const FILTER_BACKSTOP: Room = Room { series: 2 * FILTER_LIMIT.series, weight: 4 * limits::POINTS_PER_ACCOUNT };

/// The grains of points, with AWS's times of retention. Source: CloudWatch API reference, GetMetricData.
pub(super) const TIERS: [Tier; 4] = [
    Tier { grain: 1, span: 10 * MINUTE, kept: 3 * HOUR },
    Tier { grain: 60, span: HOUR, kept: 15 * DAY },
    Tier { grain: 300, span: DAY, kept: 63 * DAY },
    Tier { grain: 3_600, span: 10 * DAY, kept: 455 * DAY },
];

/// Points of one grain. All times are seconds.
#[derive(Clone, Copy)]
pub(super) struct Tier {
    /// Time of a point.
    pub(super) grain: u32,
    /// Time of a record.
    pub(super) span: u64,
    /// Age from which a record is folded into the next tier, or removed.
    pub(super) kept: u64,
}

/// The name of a metric.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Metric {
    /// CloudWatch's namespace: `AWS/Usage`.
    pub namespace: Arc<str>,
    /// The name in there.
    pub name: Arc<str>,
    /// The dimensions; those of a series are in the order of their names.
    pub dimensions: Vec<Dimension>,
}

/// A part of a metric's name.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Dimension {
    /// Name.
    pub name: Arc<str>,
    /// Value.
    pub value: Arc<str>,
}

/// The points of a metric that have one unit.
#[derive(Clone, PartialEq, Eq)]
pub struct Series {
    /// Number of the record.
    pub uid: u64,
    /// Account and region.
    pub home: Namespace,
    /// The metric.
    pub metric: Metric,
    /// The unit.
    pub unit: Arc<str>,
    /// The source of the points.
    pub kind: SeriesKind,
    /// Time of the newest point.
    pub last: Timestamp,
    /// The room that the points take.
    pub weight: u64,
}

/// Sources of points.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SeriesKind {
    /// The cluster counts events.
    Counter,
    /// The cluster notes a value whenever it changes.
    Gauge,
    /// PutMetricData, or a metric filter.
    Custom,
}

/// The points of a series in one span of time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Points {
    /// Number of the record.
    pub uid: u64,
    /// [`Series::uid`].
    pub series: u64,
    /// Seconds of a point.
    pub grain: u32,
    /// Start of the span.
    pub start: Timestamp,
    /// The points in the order of time.
    pub points: Vec<Point>,
}

/// A point for a series, which begins with it if it is not there.
#[derive(Clone, PartialEq, Eq)]
pub struct Datum {
    /// Account and region.
    pub home: Namespace,
    /// The metric.
    pub metric: Metric,
    /// The unit.
    pub unit: Arc<str>,
    /// The source.
    pub kind: SeriesKind,
    /// True if the point keeps its second for some hours, and not only its minute.
    pub is_fine: bool,
    /// The point.
    pub point: Point,
}

/// Points of one account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PutPoints {
    /// The account.
    pub account: AccountId,
    /// The points.
    pub data: Vec<Datum>,
}

/// The series and points that an account has, of its own metrics or of the built-in ones.
#[derive(Clone, Copy, Default)]
pub(super) struct Room {
    series: usize,
    weight: u64,
}

impl Metric {
    /// The metric with its dimensions in the order of their names.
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
    /// The series of a region in the order of their metrics, from a metric on.
    pub fn series_from<'a>(
        &'a self,
        home: &Namespace,
        metric: &Metric,
    ) -> impl Iterator<Item = &'a Arc<Series>> + use<'a> {
        let (behind, home) = (self.series.range((home.clone(), metric.clone(), "".into())..), home.clone());
        behind.map(|(_, series)| series).take_while(move |series| series.home == home)
    }

    /// The series of all accounts.
    pub fn all_series(&self) -> impl Iterator<Item = &Arc<Series>> {
        self.series.values()
    }

    /// The points of a series in a range of time, tier by tier.
    pub fn points(&self, series: u64, from: Timestamp, until: Timestamp) -> impl Iterator<Item = &Point> {
        let of_tier = move |tier: Tier| {
            let first = floor(from, tier.span);
            self.points.range((series, tier.grain, first)..=(series, tier.grain, until.max(first)))
        };
        let points = TIERS.into_iter().flat_map(of_tier).flat_map(|(_, record)| &record.points);
        points.filter(move |point| (from..until).contains(&point.at))
    }

    /// The newest point of a series before a moment.
    pub fn point_before(&self, series: u64, moment: Timestamp) -> Option<&Point> {
        let of_tier = |tier: Tier| {
            let records = self.points.range((series, tier.grain, Timestamp::ZERO)..=(series, tier.grain, moment));
            records.rev().find_map(|(_, record)| record.points.iter().rfind(|point| point.at < moment))
        };
        TIERS.into_iter().filter_map(of_tier).max_by_key(|point| point.at)
    }

    pub(super) fn series_of(&self, account: AccountId) -> impl Iterator<Item = &Arc<Series>> {
        let first = before_regions(account).map(|home| (home, Metric::default(), Arc::from("")));
        let behind = first.into_iter().flat_map(|first| self.series.range(first..));
        behind.map(|(_, series)| series).take_while(move |series| series.home.account == account)
    }

    /// The records of a series in one tier, the oldest one first.
    pub(super) fn records_of(&self, series: u64, grain: u32) -> impl Iterator<Item = &Arc<Points>> {
        let all = (series, grain, Timestamp::ZERO)..=(series, grain, Timestamp::from_millis(u64::MAX));
        self.points.range(all).map(|(_, record)| record)
    }

    pub(super) fn remove_series(&mut self, series: &Series) {
        let records = TIERS.iter().flat_map(|tier| self.records_of(series.uid, tier.grain));
        let keys: Vec<_> = records.map(|record| record.key()).collect();
        keys.iter().for_each(|key| drop(self.points.remove(key)));
        self.series.remove(&series.key());
    }

    pub(super) fn room(&self, account: AccountId, is_custom: bool) -> Room {
        let counted = self.series_of(account).filter(|series| (series.kind == SeriesKind::Custom) == is_custom);
        counted.fold(Room::default(), |room, one| Room { series: room.series + 1, weight: room.weight + one.weight })
    }
}

impl State {
    /// Returns the number of series that an account's metric filters may still create, or `None` if the account has no
    /// capacity for their points at all.
    pub fn spare_filter_series(&self, account: AccountId) -> Option<usize> {
        let limit = if self.level() >= FILTER_RESERVE_SINCE { FILTER_LIMIT } else { PUT_LIMIT };
        let used = self.monitoring.room(account, true);
        (used.weight < limit.weight).then(|| limit.series.saturating_sub(used.series))
    }

    /// Stores the points that a node has derived from its audit trail.
    pub(super) fn take_counted_data(&mut self, account: AccountId, data: impl IntoIterator<Item = Datum>) {
        let limit = if self.level() >= FILTER_RESERVE_SINCE { FILTER_BACKSTOP } else { PUT_LIMIT };
        self.take_data(account, data, limit);
    }

    /// Takes all points of a request, or none.
    pub(crate) fn put_points(&mut self, PutPoints { account, data }: PutPoints) -> Outcome {
        let room = self.monitoring.room(account, true);
        let custom = data.iter().filter(|datum| datum.kind == SeriesKind::Custom);
        let keys: BTreeSet<_> = custom.map(Datum::key).collect();
        let new = keys.iter().filter(|key| !self.monitoring.series.contains_key(*key)).count();
        let refusal = |text: String| Err(ApiError::new(ErrorCode::LimitExceeded, text).into());
        if new > 0 && room.series + new > limits::CUSTOM_SERIES_PER_ACCOUNT {
            return refusal(format!(
                "An account has at most {} metrics of its own.",
                limits::CUSTOM_SERIES_PER_ACCOUNT
            ));
        }
        if !keys.is_empty() && room.weight >= 2 * limits::POINTS_PER_ACCOUNT {
            return refusal(format!(
                "The metrics of an account have at most {} points.",
                2 * limits::POINTS_PER_ACCOUNT
            ));
        }
        self.take_data(account, data, PUT_LIMIT);
        Ok(Applied::Noted)
    }

    /// Takes the points of an account that have room.
    fn take_data(&mut self, account: AccountId, data: impl IntoIterator<Item = Datum>, limit: Room) {
        if !self.is_open(account) {
            return;
        }
        let mut rooms = [false, true].map(|is_custom| self.monitoring.room(account, is_custom));
        let is_full = rooms[1].weight >= limit.weight;
        for datum in data.into_iter().filter(|datum| datum.home.account == account) {
            let is_custom = datum.kind == SeriesKind::Custom;
            let (room, known) = (&mut rooms[usize::from(is_custom)], self.monitoring.series.get(&datum.key()));
            if is_custom && (is_full || known.is_none() && room.series >= limit.series) {
                continue;
            }
            let Datum { home, metric, unit, kind, is_fine, point } = datum;
            let mut series = known.map(|known| known.as_ref().clone()).unwrap_or_else(|| {
                room.series += 1;
                Series { uid: self.draw_uid(), home, metric, unit, kind, last: point.at, weight: 0 }
            });
            room.weight -= series.weight.min(room.weight);
            series.last = series.last.max(point.at);
            self.add_points(&mut series, TIERS[usize::from(!is_fine)], [point]);
            if room.weight + series.weight > limits::POINTS_PER_ACCOUNT {
                self.make_room(&mut series);
            }
            room.weight += series.weight;
            self.monitoring.series.put(series);
        }
    }

    /// Folds the oldest record of the tier that has most, before its time.
    fn make_room(&mut self, series: &mut Series) {
        let counted = |place: usize| (self.monitoring.records_of(series.uid, TIERS[place].grain).count(), place);
        // The last two records of a tier have what alarms look at.
        if let Some((3.., place)) = (0..TIERS.len()).map(counted).max() {
            self.fold_oldest(series, place);
        }
    }

    /// Moves the oldest record of a tier into the next one. That of the last tier ends.
    pub(super) fn fold_oldest(&mut self, series: &mut Series, place: usize) {
        let oldest = self.monitoring.records_of(series.uid, TIERS[place].grain).next().map(|record| record.key());
        let Some(record) = oldest.and_then(|key| self.monitoring.points.remove(&key)) else { return };
        series.weight -= weight(&record.points).min(series.weight);
        if let Some(next) = TIERS.get(place + 1) {
            self.add_points(series, *next, record.points.iter().cloned());
        }
    }

    fn add_points(&mut self, series: &mut Series, tier: Tier, points: impl IntoIterator<Item = Point>) {
        let mut points = points.into_iter().peekable();
        // Each record is rewritten and weighed once for all consecutive points that belong to it.
        while let Some(start) = points.peek().map(|point| floor(point.at, tier.span)) {
            let mut record = match self.monitoring.points.remove(&(series.uid, tier.grain, start)) {
                Some(record) => Arc::unwrap_or_clone(record),
                None => {
                    Points { uid: self.draw_uid(), series: series.uid, grain: tier.grain, start, points: Vec::new() }
                }
            };
            series.weight -= weight(&record.points).min(series.weight);
            while let Some(point) = points.next_if(|point| floor(point.at, tier.span) == start) {
                let point = Point { at: floor(point.at, tier.grain.into()), ..point };
                match record.points.binary_search_by_key(&point.at, |known| known.at) {
                    Ok(place) if series.kind == SeriesKind::Gauge => record.points[place] = point,
                    Ok(place) => record.points[place].add(&point),
                    Err(place) => record.points.insert(place, point),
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

/// The start of the period of so many seconds that a moment is in.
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
}

impl Stored for Points {
    type Key = (u64, u32, Timestamp);

    fn key(&self) -> Self::Key {
        (self.series, self.grain, self.start)
    }

    fn number(&self) -> u64 {
        self.uid
    }

    fn check(&self, _: &State) -> Check {
        ensure(self.points.is_sorted_by(|one, next| one.at < next.at), "has points out of order")
    }
}

debug_as_name!(Metric, Dimension, Series, Datum);
