//! SVG drawings as data. The template renders them, so all text is escaped in one place.

use std::time::Duration;

/// The width of every drawing.
pub(super) const WIDTH: f64 = 1120.0;
/// The approximate width of a character of a label.
const CHARACTER_WIDTH: f64 = 6.9;

#[derive(Debug, Default)]
pub(super) struct Figure {
    pub(super) height: f64,
    pub(super) shapes: Vec<Shape>,
    pub(super) labels: Vec<Label>,
}

#[derive(Debug)]
pub(super) struct Shape {
    pub(super) class: String,
    /// SVG path data.
    pub(super) path: String,
    /// Empty if there is none.
    pub(super) tooltip: String,
}

#[derive(Debug)]
pub(super) struct Label {
    pub(super) class: &'static str,
    pub(super) x: f64,
    pub(super) y: f64,
    pub(super) text: String,
}

impl Figure {
    pub(super) fn path(&mut self, class: &str, path: String, tooltip: &str) {
        self.shapes.push(Shape { class: class.to_owned(), path, tooltip: tooltip.to_owned() });
    }

    /// Adds a rectangle that is wide enough to be visible.
    pub(super) fn rectangle(
        &mut self,
        class: &str,
        (left, right): (f64, f64),
        (top, bottom): (f64, f64),
        tooltip: &str,
    ) {
        let right = right.max(left + 1.5);
        self.path(class, format!("M{left:.1} {top:.1}H{right:.1}V{bottom:.1}H{left:.1}Z"), tooltip);
    }

    pub(super) fn line(&mut self, class: &str, (x1, y1): (f64, f64), (x2, y2): (f64, f64)) {
        self.path(class, format!("M{x1:.1} {y1:.1}L{x2:.1} {y2:.1}"), "");
    }

    pub(super) fn label(&mut self, class: &'static str, x: f64, y: f64, text: impl Into<String>) {
        self.labels.push(Label { class, x: x.round(), y: y.round(), text: text.into() });
    }
}

pub(super) fn text_width(text: &str) -> f64 {
    text.chars().count() as f64 * CHARACTER_WIDTH
}

/// Removes the middle of `text` if it has more than `limit` characters. Names often differ only at the end.
pub(super) fn abbreviate(text: &str, limit: usize) -> String {
    let count = text.chars().count();
    if count <= limit {
        return text.to_owned();
    }
    text.chars().take(limit / 2).chain(['…']).chain(text.chars().skip(count + 1 - limit.div_ceil(2))).collect()
}

/// Formats a duration with about three significant digits.
pub(super) fn duration(duration: Duration) -> String {
    let seconds = duration.as_secs_f64();
    let micros = duration.as_micros();
    match micros {
        0 if duration.is_zero() => "0 s".to_owned(),
        0 => format!("{} ns", duration.as_nanos()),
        1..1_000 => format!("{micros} µs"),
        1_000..10_000 => format!("{:.1} ms", seconds * 1e3),
        10_000..1_000_000 => format!("{:.0} ms", seconds * 1e3),
        _ => format!("{seconds:.1} s"),
    }
    .replace(".0 ", " ")
}
