//! Conversion between the API's floats and the state's decimals. Values are converted through their text
//! representation, so that 0.1 stays 0.1.

use types::Decimal;

/// Converts a float to a decimal. Returns `None` if it is not finite or its magnitude is 10^20 or more.
pub fn decimal(float: f64) -> Option<Decimal> {
    Decimal::parse(&float.to_string())
}

/// Converts a decimal to the nearest float.
pub fn float(decimal: Decimal) -> f64 {
    // Fast path: counts are almost always small integers, and a percentile converts thousands of them.
    let parts = decimal.parts();
    let one = Decimal::ONE.parts();
    match i32::try_from(parts / one) {
        Ok(whole) if i128::from(whole) * one == parts => whole.into(),
        _ => decimal.to_string().parse().unwrap_or_default(),
    }
}
