//! The size and the seed of a test run, read from the environment.

use std::env;
use std::num::NonZeroU16;
use std::ops::Mul;
use std::str::FromStr;

/// A multiplier for the number of iterations, secrets or faults in tests that support longer runs. The default is 1.
pub const SCALE_VARIABLE: &str = "CONCLAVE_TEST_SCALE";
/// Seeds the randomized tests. `.cargo/config.toml` sets the default.
pub const SEED_VARIABLE: &str = "CONCLAVE_TEST_SEED";

/// Multiplies a default count by [`SCALE_VARIABLE`].
///
/// # Panics
/// If the variable is not an integer from 1 to 65,535.
pub fn scaled<T: From<u16> + Mul<Output = T>>(count: T) -> T {
    count * T::from(scale())
}

/// Returns the value of [`SCALE_VARIABLE`].
///
/// # Panics
/// If the variable is not an integer from 1 to 65,535.
pub fn scale() -> u16 {
    parse(SCALE_VARIABLE).map_or(1, NonZeroU16::get)
}

/// Returns the value of [`SEED_VARIABLE`], or a random seed if it is not set.
///
/// # Panics
/// If the variable is not an unsigned integer.
pub fn seed() -> u64 {
    parse(SEED_VARIABLE).unwrap_or_else(|| fastrand::u64(..))
}

fn parse<T: FromStr>(variable: &str) -> Option<T> {
    let text = env::var(variable).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{variable} has the invalid value {text:?}")))
}
