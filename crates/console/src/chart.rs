//! Charts: one figure over time, as the points of a line in SVG.

use crate::doc::Doc;

/// The box of the line, as the template's `viewBox` has it.
const WIDTH: f64 = 300.0;
const HEIGHT: f64 = 80.0;

pub(crate) struct Chart {
    pub(crate) title: &'static str,
    /// The member of a sample.
    pub(crate) figure: &'static str,
    /// The attribute `points`.
    pub(crate) points: String,
    pub(crate) last: f64,
    pub(crate) most: f64,
}

impl Chart {
    /// The chart of a figure. The samples fill its width, and its scale begins at 0.
    pub(crate) fn of(title: &'static str, figure: &'static str, samples: &[Doc]) -> Self {
        let values: Vec<f64> = samples.iter().map(|sample| sample[figure].number()).collect();
        let most = values.iter().copied().fold(0.0, f64::max);
        let (step, top) = (WIDTH / (values.len().max(2) - 1) as f64, if most > 0.0 { most * 1.1 } else { 1.0 });
        let point = |(place, value): (usize, &f64)| {
            format!("{:.1},{:.1}", place as f64 * step, (HEIGHT - 1.0) * (1.0 - value / top))
        };
        let points = values.iter().enumerate().map(point).collect::<Vec<_>>().join(" ");
        Self { title, figure, points, last: values.last().copied().unwrap_or_default(), most }
    }
}
