//! Parsers for argument values that several commands accept: ages, timestamps, tags and provider ARNs.

use std::time::Duration;

use types::report::Usage;
use types::{AccountId, Timestamp};

/// Parses a duration with a unit suffix.
pub(crate) fn parse_duration(text: &str) -> Result<Duration, String> {
    let wrong = || "expected a whole number with a unit, such as 30m, 12h or 7d".to_owned();
    let unit = text.chars().last().ok_or_else(wrong)?;
    let seconds = match unit {
        's' => 1,
        'm' => 60,
        'h' => 3_600,
        'd' => 86_400,
        _ => return Err(wrong()),
    };
    let count: u32 = text[..text.len() - 1].parse().map_err(|_| wrong())?;
    Ok(Duration::from_secs(u64::from(count) * seconds))
}

/// Parses a timestamp that includes a UTC offset.
pub(crate) fn parse_timestamp(text: &str) -> Result<Timestamp, String> {
    let moment: jiff::Timestamp = text.parse().map_err(|_| "expected a time such as 2026-12-24T02:00Z".to_owned())?;
    u64::try_from(moment.as_millisecond())
        .map(Timestamp::from_millis)
        .map_err(|_| "expected a time after 1970".to_owned())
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
