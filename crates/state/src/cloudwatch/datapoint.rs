//! A point of a metric: all values of one moment or period, summed up.

use types::{Decimal, Timestamp, limits};

/// The values of a period.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Point {
    /// Start of the period.
    pub at: Timestamp,
    /// Number of the values. A gauge has 0 from the moment that it ends.
    pub count: Decimal,
    /// Sum of the values.
    pub sum: Decimal,
    /// The least value.
    pub min: Decimal,
    /// The greatest value.
    pub max: Decimal,
    /// The values in their order, for percentiles. Empty if all are equal, or too many, or only their sum was told.
    pub values: Vec<WeightedValue>,
}

/// A value, and the number of times that it has occurred.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WeightedValue {
    /// The value.
    pub value: Decimal,
    /// The number of times.
    pub count: Decimal,
}

impl Point {
    /// The point of a value that has occurred so many times.
    pub fn of(at: Timestamp, value: Decimal, times: u64) -> Self {
        Self { at, count: times.into(), sum: value.times(times), min: value, max: value, values: Vec::new() }
    }

    /// The values in their order; `None` if they are not known any more.
    pub fn distribution(&self) -> Option<Vec<WeightedValue>> {
        match self.values.is_empty() {
            true => (self.min == self.max).then(|| vec![WeightedValue { value: self.min, count: self.count }]),
            false => Some(self.values.clone()),
        }
    }

    /// Adds the values of another point, and keeps `most_values` different ones at most.
    pub fn add_keeping(&mut self, other: &Self, most_values: usize) {
        let (min, max) = (self.min.min(other.min), self.max.max(other.max));
        let both = (min != max).then(|| self.distribution().zip(other.distribution())).flatten();
        let values = both.map(|(ours, theirs)| merged(ours, theirs)).filter(|values| values.len() <= most_values);
        let (count, sum) = (self.count.plus(other.count), self.sum.plus(other.sum));
        *self = Self { at: self.at, count, sum, min, max, values: values.unwrap_or_default() };
    }

    /// Adds the values of another point.
    pub fn add(&mut self, other: &Self) {
        self.add_keeping(other, limits::VALUES_PER_POINT);
    }

    /// The room that the point takes, in points without values.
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
