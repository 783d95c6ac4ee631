//! Floats of the API and decimals of the state. They are converted by their texts, so that 0.1 stays 0.1.

use types::Decimal;

/// The decimal of a float; `None` for one that is not finite, or 10^20 and more.
pub fn decimal(float: f64) -> Option<Decimal> {
    Decimal::parse(&float.to_string())
}

/// The float that is nearest to a decimal.
pub fn float(decimal: Decimal) -> f64 {
    // Counts are nearly always small integers, and a percentile converts thousands of them.
    let (parts, one) = (decimal.parts(), Decimal::ONE.parts());
    match i32::try_from(parts / one) {
        Ok(whole) if i128::from(whole) * one == parts => whole.into(),
        _ => decimal.to_string().parse().unwrap_or_default(),
    }
}
