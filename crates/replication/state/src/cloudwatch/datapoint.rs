//! Metric data points, which aggregate all values of one instant or period.

use types::{Decimal, Timestamp, limits};

/// The aggregated values of one period.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Point {
    /// The start of the period.
    pub at: Timestamp,
    /// The sample count. For a gauge, 0 marks the time at which it stopped being reported.
    pub count: Decimal,
    pub sum: Decimal,
    pub min: Decimal,
    pub max: Decimal,
    /// The sorted values, for percentiles. Empty if they are all equal, if there are too many, or if only their summary
    /// statistics were reported.
    pub values: Vec<WeightedValue>,
}

/// A value and its number of occurrences.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WeightedValue {
    pub value: Decimal,
    pub count: Decimal,
}

impl Point {
    /// Creates a data point for `value` occurring `times` times.
    pub fn of(at: Timestamp, value: Decimal, times: u64) -> Self {
        Self { at, count: times.into(), sum: value.times(times), min: value, max: value, values: Vec::new() }
    }

    /// Returns the sorted values, or `None` if they are no longer known.
    pub fn distribution(&self) -> Option<Vec<WeightedValue>> {
        match self.values.is_empty() {
            true => (self.min == self.max).then(|| vec![WeightedValue { value: self.min, count: self.count }]),
            false => Some(self.values.clone()),
        }
    }

    /// Merges `other` into this point. The distribution is dropped if it would exceed `max_values` distinct values.
    pub fn add_with_limit(&mut self, other: &Self, max_values: usize) {
        let min = self.min.min(other.min);
        let max = self.max.max(other.max);
        let both = (min != max).then(|| self.distribution().zip(other.distribution())).flatten();
        let values = both.map(|(ours, theirs)| merged(ours, theirs)).filter(|values| values.len() <= max_values);
        let count = self.count.plus(other.count);
        let sum = self.sum.plus(other.sum);
        *self = Self { at: self.at, count, sum, min, max, values: values.unwrap_or_default() };
    }

    /// Merges `other` into this point.
    pub fn add(&mut self, other: &Self) {
        self.add_with_limit(other, limits::VALUES_PER_POINT);
    }

    /// Returns the point's size for quota purposes. A point without a distribution has size 1.
    pub(super) fn weight(&self) -> u64 {
        1 + self.values.len() as u64 / 3
    }
}

fn merged(mut values: Vec<WeightedValue>, more: Vec<WeightedValue>) -> Vec<WeightedValue> {
    values.extend(more);
    values.sort_by_key(|one| one.value);
    values.dedup_by(|next, kept| {
        let is_same = next.value == kept.value;
        if is_same {
            kept.count = kept.count.plus(next.count);
        }
        is_same
    });
    values
}
