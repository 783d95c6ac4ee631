//! Parsers for argument values that several commands accept: durations, timestamps, tags and provider ARNs.

use std::time::Duration;

use expiry::{Age, InvalidAge};
use types::report::Usage;
use types::{AccountId, Timestamp};

use crate::period::{self, AgeOrTime};

/// Parses a duration with a unit suffix.
pub fn parse_duration(text: &str) -> Result<Duration, InvalidAge> {
    text.parse().map(Age::duration)
}

/// Parses the point to restore to.
pub fn parse_timestamp(text: &str) -> anyhow::Result<Timestamp> {
    Ok(text.parse::<AgeOrTime>()?.instant_before(period::now())?)
}

/// Parses a `KEY=VALUE` argument.
pub(crate) fn parse_key_value(tag: &str) -> anyhow::Result<(&str, &str)> {
    tag.split_once('=').ok_or_else(|| Usage(format!("invalid argument {tag}: expected KEY=VALUE")).into())
}

/// Checks that an argument has the form of an OIDC provider's ARN. A search for anything else would find no events.
pub(crate) fn parse_provider_arn(text: &str) -> Result<String, String> {
    let parts = text.strip_prefix("arn:aws:iam::").and_then(|rest| rest.split_once(":oidc-provider/"));
    match parts {
        Some((account, name)) if account.parse::<AccountId>().is_ok() && !name.is_empty() => Ok(text.to_owned()),
        _ => Err("expected an ARN such as arn:aws:iam::123456789012:oidc-provider/id.example.com".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn provider_must_be_an_arn() {
        assert!(parse_provider_arn("arn:aws:iam::123456789012:oidc-provider/127.0.0.1:8443/realms/a").is_ok());
        for text in ["id.example.com", "arn:aws:iam::12:oidc-provider/id", "arn:aws:iam::123456789012:oidc-provider/"] {
            assert!(parse_provider_arn(text).is_err(), "{text}");
        }
    }
}
