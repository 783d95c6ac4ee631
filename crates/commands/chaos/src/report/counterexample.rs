//! Draws the shortest failing history, with one lane per process.
//!
//! Only the order of events matters for linearizability, so they are spaced evenly. On a true time axis, most
//! operations would be too short to see.

use super::figure::{Figure, WIDTH, abbreviate, text_width};
use crate::history::{EventTime, Operation, Outcome, Request, Value};
use crate::linearizable::{Role, Step, Violation};

const LEFT: f64 = 190.0;
const RIGHT: f64 = WIDTH - 60.0;
const TOP: f64 = 8.0;
const LANE_HEIGHT: f64 = 66.0;
const BAR_HEIGHT: f64 = 26.0;
/// The number of characters that are shown of a value.
const VALUE_CHARS: usize = 22;

pub(super) fn draw(violation: &Violation) -> Figure {
    let steps = violation.shown_steps();
    let layout = Layout::of(&steps);
    let bottom = TOP + LANE_HEIGHT * layout.lanes.len() as f64;
    let mut figure = Figure { height: bottom + 26.0, ..Figure::default() };
    for first in &layout.lanes {
        let y = layout.y(first);
        figure.rectangle("plot", (0.0, WIDTH), (y - 22.0, y + LANE_HEIGHT - 26.0), "");
        figure.label("title", 10.0, y + 8.0, format!("process {}", abbreviate(&first.process.to_string(), 12)));
        figure.label("muted", 10.0, y + 24.0, abbreviate(first.via.as_deref().unwrap_or_default(), 24));
    }
    let mut free = 0.0;
    for time in &layout.times {
        let x = layout.x(*time);
        let label = violation.time(*time);
        figure.line("grid", (x, TOP), (x, bottom));
        if x - text_width(&label) / 2.0 > free {
            free = x + text_width(&label) / 2.0 + 6.0;
            figure.label("muted middle", x, bottom + 16.0, label);
        }
    }
    for step in steps.iter() {
        bar(&mut figure, &layout, step);
    }
    let find = |role| steps.iter().find(|step| step.role == role).map(|step| &step.operation);
    if let (Some(conflict), Some(impossible)) = (find(Role::Conflict), find(Role::Impossible)) {
        precedence(&mut figure, &layout, conflict, impossible);
    }
    figure
}

#[derive(Debug)]
struct Layout<'a> {
    /// The first operation of each process.
    lanes: Vec<&'a Operation>,
    /// All invocations and completions, in order.
    times: Vec<EventTime>,
}

impl<'a> Layout<'a> {
    fn of(steps: &[&'a Step]) -> Self {
        let mut lanes: Vec<&Operation> = Vec::new();
        let mut times = Vec::new();
        for operation in steps.iter().map(|step| &step.operation) {
            if lanes.iter().all(|first| first.process != operation.process) {
                lanes.push(operation);
            }
            times.push(operation.invoked);
            times.extend(end(operation));
        }
        times.sort_by_key(|time| time.tick);
        Self { lanes, times }
    }

    fn x(&self, time: EventTime) -> f64 {
        let rank = self.times.partition_point(|other| other.tick < time.tick);
        LEFT + (RIGHT - LEFT) * rank as f64 / (self.times.len().max(2) - 1) as f64
    }

    /// Returns the top of an operation's bar.
    fn y(&self, operation: &Operation) -> f64 {
        let lane = self.lanes.iter().position(|first| first.process == operation.process).unwrap_or(0);
        TOP + 22.0 + LANE_HEIGHT * lane as f64
    }
}

/// Returns when an operation can no longer take effect.
fn end(operation: &Operation) -> Option<EventTime> {
    operation.completed.filter(|_| operation.outcome != Outcome::Unknown)
}

fn bar(figure: &mut Figure, layout: &Layout<'_>, Step { operation, role }: &Step) {
    let left = layout.x(operation.invoked);
    let y = layout.y(operation);
    let right = end(operation).map_or(WIDTH - 4.0, |end| layout.x(end));
    let (class, note) = match role {
        Role::Impossible => ("impossible", "no order explains this result"),
        Role::Conflict => ("conflict", "rules out the result in red"),
        Role::Context if end(operation).is_none() => ("open", "where the value came from"),
        Role::Context => ("context", "where the value came from"),
        Role::Involved if end(operation).is_none() => ("open", "may take effect once, at any later time, or never"),
        Role::Involved => ("involved", ""),
    };
    let tooltip = format!("{} → {}", operation.request, operation.outcome);
    figure.rectangle(&format!("bar {class}"), (left, right), (y, y + BAR_HEIGHT), &tooltip);
    let text = summary(operation);
    let middle = left.midpoint(right);
    let centered = |text: &str| middle.min(WIDTH - text_width(text) / 2.0 - 4.0);
    if text_width(&text) + 8.0 > right - left {
        return figure.label("middle", centered(&text), y - 6.0, text);
    }
    figure.label("middle strong", middle, y + 17.0, text);
    figure.label(if *role == Role::Impossible { "bad middle" } else { "muted middle" }, centered(note), y - 6.0, note);
}

fn summary(operation: &Operation) -> String {
    let short = |value: &Value| abbreviate(&value.to_string(), VALUE_CHARS);
    let request = match &operation.request {
        Request::Read => "read".to_owned(),
        Request::Write(new) | Request::Update(new) => format!("{} {}", operation.request.name(), short(new)),
        Request::Cas { expected, new } => format!("cas {} to {}", short(expected), short(new)),
    };
    match &operation.outcome {
        Outcome::Found(value) => format!("{request} → {}", short(value)),
        outcome => format!("{request} → {outcome}"),
    }
}

/// Draws an arrow if `first` completed before `second` was invoked.
fn precedence(figure: &mut Figure, layout: &Layout<'_>, first: &Operation, second: &Operation) {
    let Some(completed) = end(first).filter(|completed| completed.tick < second.invoked.tick) else { return };
    let x1 = layout.x(completed);
    let y1 = layout.y(first) + BAR_HEIGHT / 2.0;
    let x2 = layout.x(second.invoked) - 2.0;
    let y2 = layout.y(second) + BAR_HEIGHT / 2.0;
    let middle = x1.midpoint(x2);
    let curve = format!("M{x1:.1} {y1:.1}C{middle:.1} {y1:.1} {middle:.1} {y2:.1} {x2:.1} {y2:.1}");
    figure.path("arrow", format!("{curve}m-8 -5l8 5l-8 5"), "");
    let label = "finished before";
    if text_width(label) < x2 - x1 {
        figure.label("bad middle", middle, y1.min(y2) - 10.0, label);
    }
}
