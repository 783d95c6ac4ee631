//! SVG line charts of one metric over time.

use crate::response_tree::Doc;

/// The size of the plot area. Must match the template's `viewBox`.
const WIDTH: f64 = 300.0;
const HEIGHT: f64 = 80.0;

pub(crate) struct Chart {
    pub(crate) title: &'static str,
    /// The name of the sample field to plot.
    pub(crate) figure: &'static str,
    /// The value of the SVG `points` attribute.
    pub(crate) points: String,
    pub(crate) last: f64,
    pub(crate) peak: f64,
    /// The maximum of the y axis. The minimum is 0.
    pub(crate) top: f64,
}

impl Chart {
    /// Plots the field `figure` of `samples`, scaling their time range to the full width.
    pub(crate) fn plot(title: &'static str, figure: &'static str, samples: &[Doc]) -> Self {
        let time = |sample: &Doc| sample["Time"].timestamp().unwrap_or_default().as_millis() as f64;
        let start = samples.first().map_or(0.0, time);
        let end = samples.last().map_or(0.0, time);
        let peak = samples.iter().map(|sample| sample[figure].number()).fold(0.0, f64::max);
        let top = if figure.ends_with("Percent") { 100.0 } else { round_up(peak) };
        let point = |sample: &Doc| {
            let x = WIDTH * (time(sample) - start) / (end - start).max(1.0);
            format!("{x:.1},{:.1}", HEIGHT * (1.0 - sample[figure].number() / top))
        };
        let points = samples.iter().map(point).collect::<Vec<_>>().join(" ");
        Self { title, figure, points, last: samples.last().map_or(0.0, |last| last[figure].number()), peak, top }
    }
}

/// Rounds `value` up to the next number in the sequence 1, 2, 5, 10, 20, 50 and so on.
fn round_up(value: f64) -> f64 {
    let rounds = (0..15).flat_map(|power| [1.0, 2.0, 5.0].map(|digit| digit * 10_f64.powi(power)));
    rounds.into_iter().find(|round| *round >= value).unwrap_or(value)
}
