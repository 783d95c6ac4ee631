//! Read consistency modes, which determine how stale a read may be.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

/// The HTTP header or gRPC metadata key that selects a [`Consistency`].
pub const CONSISTENCY_HEADER: &str = "x-conclave-consistency";
/// The AWS API response header that contains the log index of the state that was read, or a later index.
pub const APPLIED_INDEX_HEADER: &str = "x-conclave-applied-index";
/// The response header or metadata key that contains the maximum age of the data returned by a stale read, in
/// milliseconds.
pub const AGE_HEADER: &str = "x-conclave-age-ms";

/// The requested consistency of a read. Identities, policies and keys are always current.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Consistency {
    /// The read sees every write that was acknowledged before it started.
    #[default]
    Linearizable,
    /// The read relies on the leader's lease instead of a quorum check. It may miss writes if the leader's clock is
    /// wrong or its process was paused.
    Lease,
    /// The read may miss the most recent writes.
    Stale {
        /// The maximum age of the data. Defaults to the server's limit.
        max_age: Option<Duration>,
    },
}

/// The error for an invalid [`Consistency`] string.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("consistency must be one of [linearizable, lease, stale, stale; max-age=SECONDS]")]
pub struct UnknownConsistency;

impl FromStr for Consistency {
    type Err = UnknownConsistency;

    fn from_str(text: &str) -> Result<Self, UnknownConsistency> {
        match text {
            "linearizable" => Ok(Self::Linearizable),
            "lease" => Ok(Self::Lease),
            "stale" => Ok(Self::Stale { max_age: None }),
            _ => parse_max_age(text).map(|max_age| Self::Stale { max_age: Some(max_age) }).ok_or(UnknownConsistency),
        }
    }
}

/// Parses `stale; max-age=SECONDS`.
fn parse_max_age(text: &str) -> Option<Duration> {
    let (stale, parameter) = text.split_once(';')?;
    let seconds = parameter.trim_start().strip_prefix("max-age=")?;
    let is_number = stale == "stale" && seconds.bytes().all(|byte| byte.is_ascii_digit());
    let seconds: u32 = seconds.parse().ok().filter(|_| is_number)?;
    Some(Duration::from_secs(seconds.into()))
}

impl fmt::Display for Consistency {
    /// Writes the format that [`Self::from_str`] parses, truncating `max_age` to whole seconds.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Linearizable => f.write_str("linearizable"),
            Self::Lease => f.write_str("lease"),
            Self::Stale { max_age: None } => f.write_str("stale"),
            Self::Stale { max_age: Some(max_age) } => {
                write!(f, "stale; max-age={}", max_age.as_secs().min(u32::MAX.into()))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consistency_round_trips() {
        for (text, consistency) in [
            ("linearizable", Consistency::Linearizable),
            ("lease", Consistency::Lease),
            ("stale", Consistency::Stale { max_age: None }),
            ("stale; max-age=0", Consistency::Stale { max_age: Some(Duration::ZERO) }),
            ("stale; max-age=4294967295", Consistency::Stale { max_age: Some(Duration::from_secs(4_294_967_295)) }),
        ] {
            assert_eq!(text.parse(), Ok(consistency));
            assert_eq!(consistency.to_string(), text);
        }
        assert_eq!("stale;max-age=5".parse(), Ok(Consistency::Stale { max_age: Some(Duration::from_secs(5)) }));
        assert_eq!(Consistency::Stale { max_age: Some(Duration::MAX) }.to_string(), "stale; max-age=4294967295");
    }

    #[test]
    fn invalid_consistency_is_rejected() {
        for text in [
            "",
            " stale",
            "Stale",
            "eventual",
            "lease; max-age=5",
            "lease, stale",
            "stale;",
            "stale; max-age",
            "stale; max-age=",
            "stale; max-age=+5",
            "stale; max-age=-5",
            "stale; max-age=5s",
            "stale; max-age=5; max-age=6",
            "stale; max-age=4294967296",
            "linearizable; max-age=5",
        ] {
            assert_eq!(text.parse::<Consistency>(), Err(UnknownConsistency), "{text:?}");
        }
    }
}
