//! Fixed-point numbers with twelve decimal places, for metrics.
//!
//! Every node must compute the same sums regardless of the order of addition. Integer addition is associative, and
//! floating-point addition is not.

use std::fmt;

/// Number of decimal places.
const PLACES: usize = 12;
const SCALE: i128 = 1_000_000_000_000;
/// Maximum number of integer digits when parsing. The sum of a million such values does not overflow.
const DIGITS: usize = 20;

/// A fixed-point number with twelve decimal places.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Decimal(i128);

impl Decimal {
    pub const ZERO: Self = Self(0);
    pub const ONE: Self = Self(SCALE);

    /// Creates a number from units of 10^-12.
    pub const fn from_parts(parts: i128) -> Self {
        Self(parts)
    }

    /// Returns the number in units of 10^-12.
    pub const fn parts(self) -> i128 {
        self.0
    }

    /// Parses a number such as `-12.5`, rounding to twelve places. Returns `None` for any other syntax, or for a
    /// magnitude of 10^20 or more.
    pub fn parse(text: &str) -> Option<Self> {
        let (sign, digits) = text.strip_prefix('-').map_or((1, text), |digits| (-1, digits));
        let (whole, fraction) = digits.split_once('.').unwrap_or((digits, "0"));
        let are_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        if !are_digits(whole) || !are_digits(fraction) || whole.trim_start_matches('0').len() > DIGITS {
            return None;
        }
        let places = fraction.bytes().chain(std::iter::repeat(b'0')).take(PLACES);
        let parts = whole.bytes().chain(places).fold(0, |number, digit| number * 10 + i128::from(digit - b'0'));
        let rounds_up = fraction.as_bytes().get(PLACES).is_some_and(|digit| *digit >= b'5');
        Some(Self(sign * (parts + i128::from(rounds_up))))
    }

    /// Adds two numbers, saturating on overflow.
    #[must_use]
    pub const fn plus(self, other: Self) -> Self {
        Self(self.0.saturating_add(other.0))
    }

    /// Multiplies by an integer, saturating on overflow.
    #[must_use]
    pub fn times(self, factor: u64) -> Self {
        Self(self.0.saturating_mul(i128::from(factor)))
    }
}

impl From<u64> for Decimal {
    fn from(whole: u64) -> Self {
        Self::ONE.times(whole)
    }
}

impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = if self.0 < 0 { "-" } else { "" };
        let parts = self.0.unsigned_abs();
        let scale = SCALE.unsigned_abs();
        let digits = format!("{}.{:0PLACES$}", parts / scale, parts % scale);
        write!(f, "{sign}{}", digits.trim_end_matches('0').trim_end_matches('.'))
    }
}

impl fmt::Debug for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decimal_round_trips() {
        for text in ["0", "100", "-12.5", "0.000000000001", "99999999999999999999.999999999999"] {
            assert_eq!(Decimal::parse(text).unwrap().to_string(), text);
        }
        assert_eq!(Decimal::parse("0.0000000000015").unwrap().to_string(), "0.000000000002");
        assert_eq!(Decimal::parse("0.1").unwrap().plus(Decimal::parse("0.2").unwrap()).to_string(), "0.3");
    }

    #[test]
    fn invalid_or_oversized_input_is_rejected() {
        for text in ["", "-", "1.", ".5", "1e3", "NaN", "+1", "100000000000000000000"] {
            assert_eq!(Decimal::parse(text), None, "{text}");
        }
    }
}
