//! Draws faults, leaders, availability, throughput, latency and errors on one time axis.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::time::Duration;

use super::figure::{self, Figure, WIDTH, text_width};
use super::{Fault, Report};
use crate::fault_kind::FaultKind;
use crate::history::{History, Operation, Outcome, Request};
use crate::linearizable::Role;

/// The maximum number of intervals that operations are aggregated into, which bounds the size of the drawing.
const MAX_BUCKETS: usize = 240;
/// The average number of operations that an interval should have, so that its percentiles mean something.
const BUCKET_OPERATIONS: usize = 25;
/// The maximum number of faults, leader changes and outages that are shown.
pub(super) const MAX_MARKS: usize = 1_000;
/// The shortest time without an acknowledged write that is drawn as an outage.
const MIN_OUTAGE: Duration = Duration::from_millis(250);
const LEFT: f64 = 170.0;
const RIGHT: f64 = WIDTH - 20.0;
const STRIP_HEIGHT: f64 = 22.0;
/// The minimum space between two captions.
const CAPTION_GAP: f64 = 8.0;
const NODE_COLORS: u64 = 5;

/// When writes were acknowledged.
#[derive(Debug)]
pub(super) struct Writes {
    acknowledged: Vec<Duration>,
    first_invoked: Duration,
    pub(super) last_invoked: Duration,
}

impl Writes {
    pub(super) fn of(history: &History) -> Self {
        Self::among(&history.operations.iter().collect::<Vec<_>>())
    }

    /// Returns the writes that were sent to each node.
    pub(super) fn by_node(history: &History) -> BTreeMap<&str, Self> {
        let mut operations = BTreeMap::<&str, Vec<&Operation>>::new();
        for operation in &history.operations {
            if let Some((node, _api)) = operation.via.as_ref().and_then(|via| via.split_once(", ")) {
                operations.entry(node).or_default().push(operation);
            }
        }
        operations.into_iter().map(|(node, operations)| (node, Self::among(&operations))).collect()
    }

    fn among(operations: &[&Operation]) -> Self {
        let writes = || operations.iter().filter(|operation| operation.request != Request::Read);
        let done = writes().filter(|operation| operation.outcome == Outcome::Done);
        let mut acknowledged: Vec<Duration> = done.filter_map(|write| Some(write.completed?.elapsed())).collect();
        acknowledged.sort_unstable();
        let invoked = || writes().map(|write| write.invoked.elapsed());
        Self {
            acknowledged,
            first_invoked: invoked().min().unwrap_or_default(),
            last_invoked: invoked().max().unwrap_or_default(),
        }
    }

    /// Like [`Self::longest_gap`], but only while clients used the node. It may have joined late or been replaced.
    pub(super) fn longest_gap_in_use(&self, start: Duration, end: Duration) -> Duration {
        self.longest_gap(start.max(self.first_invoked), end.min(self.last_invoked))
    }

    /// Returns the intervals between `start` and `end` in which no write was acknowledged.
    fn gaps(&self, start: Duration, end: Duration) -> impl Iterator<Item = (Duration, Duration)> {
        let later = &self.acknowledged[self.acknowledged.partition_point(|time| *time < start)..];
        let ends = later.iter().copied().take_while(move |time| *time < end).chain([end.max(start)]);
        ends.scan(start, |previous, time| Some((std::mem::replace(previous, time), time)))
    }

    pub(super) fn longest_gap(&self, start: Duration, end: Duration) -> Duration {
        self.gaps(start, end).map(|(from, to)| to - from).max().unwrap_or_default()
    }
}

/// The operations that completed in one interval.
#[derive(Clone, Debug, Default)]
struct Bucket {
    reads: usize,
    writes: usize,
    failed: usize,
    unknown: usize,
    /// The latencies of the operations with a definite result, sorted.
    latencies: Vec<Duration>,
}

impl Bucket {
    fn percentile(&self, percent: usize) -> Option<Duration> {
        self.latencies.get((self.latencies.len() * percent).div_ceil(100).checked_sub(1)?).copied()
    }
}

/// A layer of a stacked chart: its name, which is also its class, and its count.
type Series = (&'static str, fn(&Bucket) -> usize);

/// Returns `None` if there is nothing to place on a time axis.
pub(super) fn draw(report: &Report, history: &History) -> Option<Figure> {
    let last_fault = report.faults.iter().map(|fault| fault.end).max().unwrap_or_default();
    let length = history.duration().max(last_fault);
    if length.is_zero() {
        return None;
    }
    let figure = Figure { height: 24.0, ..Figure::default() };
    let mut timeline = Timeline { figure, length, buckets: buckets(history, length) };
    timeline.faults(report);
    timeline.leaders(report);
    timeline.outages(&Writes::of(history));
    let top = timeline.figure.height;
    timeline.rates("Throughput", 110.0, [("writes", |bucket| bucket.writes), ("reads", |bucket| bucket.reads)]);
    timeline.latency();
    timeline.rates("Errors", 70.0, [("failed", |bucket| bucket.failed), ("unknown", |bucket| bucket.unknown)]);
    timeline.overlays(report, top);
    timeline.axis();
    Some(timeline.figure)
}

fn buckets(history: &History, length: Duration) -> Vec<Bucket> {
    let count = (history.operations.len() / BUCKET_OPERATIONS).clamp(10, MAX_BUCKETS);
    let mut buckets = vec![Bucket::default(); count];
    for operation in &history.operations {
        let end = operation.completed.unwrap_or(operation.invoked).elapsed();
        let position = usize::try_from(end.as_nanos() * count as u128 / length.as_nanos()).unwrap_or(count);
        let bucket = &mut buckets[position.min(count - 1)];
        *match operation.outcome {
            Outcome::Found(_) => &mut bucket.reads,
            Outcome::Done | Outcome::Mismatch { .. } => &mut bucket.writes,
            Outcome::Failed(_) => &mut bucket.failed,
            Outcome::Unknown => &mut bucket.unknown,
        } += 1;
        if operation.outcome.is_definite() {
            bucket.latencies.push(end.saturating_sub(operation.invoked.elapsed()));
        }
    }
    for bucket in buckets.iter_mut() {
        bucket.latencies.sort_unstable();
    }
    buckets
}

/// A drawing that grows downwards, one row at a time.
#[derive(Debug)]
struct Timeline {
    figure: Figure,
    length: Duration,
    buckets: Vec<Bucket>,
}

impl Timeline {
    fn x(&self, time: Duration) -> f64 {
        LEFT + (RIGHT - LEFT) * time.div_duration_f64(self.length).min(1.0)
    }

    /// Returns the left edge of a bucket.
    fn edge(&self, bucket: usize) -> f64 {
        LEFT + (RIGHT - LEFT) * bucket as f64 / self.buckets.len() as f64
    }

    /// Adds a row, and returns its top and bottom.
    fn row(&mut self, title: &str, height: f64) -> (f64, f64) {
        let top = self.figure.height + if height > STRIP_HEIGHT { 14.0 } else { 0.0 };
        self.figure.height = top + height + 6.0;
        self.figure.label("title", 0.0, top + 15.0, title);
        self.figure.rectangle("plot", (LEFT, RIGHT), (top, top + height), "");
        (top, top + height)
    }

    /// Adds an interval to a row, and returns its left and right edge.
    fn span(&mut self, class: &str, row: (f64, f64), (from, to): (Duration, Duration), tooltip: &str) -> (f64, f64) {
        let edges = (self.x(from), self.x(to));
        let tooltip = format!("{tooltip}, from {} to {}", figure::duration(from), figure::duration(to));
        self.figure.rectangle(class, edges, row, &tooltip);
        edges
    }

    /// Adds the first of `labels` that fits between `left` and `limit`.
    fn caption(&mut self, row: (f64, f64), (left, limit): (f64, f64), labels: &[String]) {
        if let Some(label) = labels.iter().find(|label| left + text_width(label) <= limit) {
            self.figure.label("", left, row.0 + 15.0, label);
        }
    }

    /// Adds a row for each category of faults.
    fn faults(&mut self, report: &Report) {
        let mut categories = BTreeMap::<Option<&str>, Vec<(usize, &Fault)>>::new();
        for (number, fault) in (1..).zip(report.faults.iter().take(MAX_MARKS)) {
            let category = fault.kind.parse().ok().map(FaultKind::category);
            categories.entry(category).or_default().push((number, fault));
        }
        for (category, faults) in categories {
            let title = category.map_or_else(|| report.run.faults_label().to_owned(), |name| format!("Faults: {name}"));
            let row = self.row(&title, STRIP_HEIGHT);
            let class = format!("fault {}", category.unwrap_or_default());
            for (position, (number, fault)) in faults.iter().enumerate() {
                let tooltip = format!("{} {number}: {}", report.run.fault_label(), fault.description);
                let left = self.span(&class, row, (fault.start, fault.end), &tooltip).0 + 3.0;
                let limit = faults.get(position + 1).map_or(WIDTH, |(_, next)| self.x(next.start) - CAPTION_GAP);
                self.caption(row, (left, limit), &[format!("{number} {}", fault.kind), format!("{number}")]);
            }
        }
    }

    fn leaders(&mut self, report: &Report) {
        if report.leaders.is_empty() {
            return;
        }
        let row = self.row("Leader", STRIP_HEIGHT);
        for (position, change) in report.leaders.iter().enumerate().take(MAX_MARKS) {
            let times = (change.at, report.leaders.get(position + 1).map_or(self.length, |next| next.at));
            let Some(id) = change.leader else {
                self.span("leaderless", row, times, "No known leader");
                continue;
            };
            let (left, right) =
                self.span(&format!("node{}", id % NODE_COLORS), row, times, &format!("Node {id} leads"));
            self.caption(row, (left + 4.0, right), &[format!("node {id}"), format!("{id}")]);
        }
    }

    fn outages(&mut self, writes: &Writes) {
        let row = self.row("Writes unavailable", STRIP_HEIGHT);
        // At a low request rate, a long gap is normal.
        let typical = writes.last_invoked.div_f64(writes.acknowledged.len().max(1) as f64);
        let threshold = MIN_OUTAGE.max(typical.saturating_mul(15));
        let start = writes.acknowledged.first().copied().unwrap_or_default();
        let outages = writes.gaps(start, writes.last_invoked).filter(|(from, to)| *to - *from >= threshold);
        let outages: Vec<(Duration, Duration)> = outages.take(MAX_MARKS).collect();
        for (position, &(from, to)) in outages.iter().enumerate() {
            let label = figure::duration(to - from);
            let (left, right) = self.span("outage", row, (from, to), &format!("No write was acknowledged for {label}"));
            let start = if left + text_width(&label) + 3.0 <= right { left } else { right };
            let limit = outages.get(position + 1).map_or(WIDTH, |(next, _)| self.x(*next));
            self.caption(row, (start + 3.0, limit), &[label]);
        }
    }

    fn legend(&mut self, top: f64, entries: &[(&str, &str)]) {
        for (line, (class, name)) in (0..).zip(entries) {
            let y = top + 34.0 + 16.0 * f64::from(line);
            self.figure.rectangle(class, (0.0, 10.0), (y - 9.0, y + 1.0), "");
            self.figure.label("muted", 15.0, y, *name);
        }
    }

    fn gridline(&mut self, y: f64, label: String) {
        self.figure.line("grid", (LEFT, y), (RIGHT, y));
        self.figure.label("muted end", LEFT - 6.0, y + 4.0, label);
    }

    /// Adds a stacked chart of operations per second.
    fn rates(&mut self, title: &str, height: f64, series: [Series; 2]) {
        let (top, bottom) = self.row(title, height);
        let seconds = self.length.as_secs_f64() / self.buckets.len() as f64;
        let rate = |bucket: &Bucket, layers: &[Series]| {
            layers.iter().map(|(_, count)| count(bucket)).sum::<usize>() as f64 / seconds
        };
        let peak = self.buckets.iter().map(|bucket| rate(bucket, &series)).fold(2.0, f64::max);
        let step = round_up(peak / 4.0);
        let ceiling = (peak / step / 2.0).ceil() * step * 2.0;
        for share in [0.0, 0.5, 1.0] {
            let rate = ceiling * share;
            let label = if rate >= 1e6 { format!("{rate:.1e}/s") } else { format!("{rate}/s") };
            self.gridline(bottom - height * share, label);
        }
        for layers in [&series[..], &series[..1]] {
            let mut path = format!("M{LEFT} {bottom}");
            for (position, bucket) in self.buckets.iter().enumerate() {
                let y = bottom - height * rate(bucket, layers) / ceiling;
                let _infallible = write!(path, "V{y:.1}H{:.1}", self.edge(position + 1));
            }
            self.figure.path(layers[layers.len() - 1].0, format!("{path}V{bottom}Z"), "");
        }
        self.legend(top, &[(series[1].0, series[1].0), (series[0].0, series[0].0)]);
    }

    /// Adds latency percentiles on a logarithmic scale.
    fn latency(&mut self) {
        let (top, bottom) = self.row("Latency", 130.0);
        let log = |latency: Duration| latency.as_secs_f64().max(1e-9).log10();
        let all = |percent| self.buckets.iter().filter_map(move |bucket| bucket.percentile(percent));
        let (Some(low), Some(high)) = (all(50).min(), all(100).max()) else { return };
        let low = log(low).floor();
        let decades = (log(high).ceil() - low).max(1.0);
        let y = |exponent: f64| bottom - (bottom - top) * (exponent - low) / decades;
        for exponent in (0..).map(f64::from).take_while(|decade| *decade <= decades).map(|decade| low + decade) {
            self.gridline(y(exponent), figure::duration(Duration::from_secs_f64(10_f64.powf(exponent))));
        }
        for (class, percent) in [("line max", 100), ("line p99", 99), ("line p50", 50)] {
            let mut path = String::new();
            let mut is_connected = false;
            for (position, bucket) in self.buckets.iter().enumerate() {
                let latency = bucket.percentile(percent);
                if let Some(y) = latency.map(|latency| y(log(latency))) {
                    let command = if is_connected { 'L' } else { 'M' };
                    let x = self.edge(position);
                    let _infallible = write!(path, "{command}{:.1} {y:.1}h0", x.midpoint(self.edge(position + 1)));
                }
                is_connected = latency.is_some();
            }
            self.figure.path(class, path, "");
        }
        self.legend(top, &[("max", "maximum"), ("p99", "p99"), ("p50", "median")]);
    }

    /// Adds what spans the charts: the faults, the violation, and each bucket's tooltip.
    fn overlays(&mut self, report: &Report, top: f64) {
        let charts = (top - 6.0, self.figure.height - 6.0);
        for fault in report.faults.iter().take(MAX_MARKS) {
            self.figure.rectangle("band", (self.x(fault.start), self.x(fault.end)), charts, "");
        }
        // The bands go behind the charts.
        self.figure.shapes.rotate_right(report.faults.len().min(MAX_MARKS));
        let steps = report.guarantees.iter().flat_map(|guarantee| &guarantee.counterexample).flat_map(|it| &it.steps);
        for time in steps.filter(|step| step.role == Role::Impossible).filter_map(|step| step.operation.completed) {
            let x = self.x(time.elapsed());
            self.figure.line("marker", (x, 17.0), (x, 24.0));
            self.figure.line("marker", (x, charts.0), (x, charts.1));
            self.figure.label("bad middle", x.min(WIDTH - 32.0), 13.0, "violation");
        }
        for (position, bucket) in self.buckets.iter().enumerate() {
            let time = |position| figure::duration(self.length.mul_f64(position as f64 / self.buckets.len() as f64));
            let latency = |percent| bucket.percentile(percent).map_or("none".to_owned(), figure::duration);
            let Bucket { reads, writes, failed, unknown, .. } = bucket;
            let from = time(position);
            let to = time(position + 1);
            let median = latency(50);
            let p99 = latency(99);
            let max = latency(100);
            let tooltip = format!(
                "{from} to {to}\n{reads} reads, {writes} writes, {failed} failed, {unknown} unknown\n\
                 median {median}, p99 {p99}, maximum {max}"
            );
            let edges = (self.edge(position), self.edge(position + 1));
            self.figure.rectangle("hover", edges, charts, &tooltip);
        }
    }

    fn axis(&mut self) {
        let y = self.figure.height - 6.0;
        let step = Duration::from_secs_f64(round_up(self.length.as_secs_f64() / 12.0).max(1e-9));
        for time in (0..=12).map(|tick| step * tick).filter(|time| *time <= self.length) {
            let x = self.x(time);
            self.figure.line("tick", (x, y), (x, y + 5.0));
            self.figure.label("muted middle", x, y + 18.0, figure::duration(time));
        }
        self.figure.height += 18.0;
    }
}

/// Rounds up to 1, 2 or 5 times a power of ten.
fn round_up(value: f64) -> f64 {
    let power = 10_f64.powf(value.log10().floor());
    [1.0, 2.0, 5.0].into_iter().map(|factor| factor * power).find(|round| *round >= value).unwrap_or(10.0 * power)
}
