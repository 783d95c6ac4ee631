//! Formats dates, lists and addresses for messages.

use std::fmt::Display;

use types::Timestamp;

pub(crate) fn date(at: Timestamp) -> String {
    let moment = i64::try_from(at.as_millis()).ok().and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
    moment.map_or_else(|| "an invalid date".to_owned(), |moment| moment.strftime("%Y-%m-%d %H:%M UTC").to_string())
}

pub(crate) fn list(items: impl IntoIterator<Item = impl Display>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(", ")
}

/// Formats errors as the end of a message, such as `: first; second`. Empty if there are none.
pub(crate) fn causes(errors: &[String]) -> String {
    if errors.is_empty() { String::new() } else { format!(": {}", errors.join("; ")) }
}

/// Returns the host of a `host:port` address, without the brackets of an IPv6 address.
pub(crate) fn host(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']'])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_compact() {
        assert_eq!(date(Timestamp::from_millis(1_700_000_000_000)), "2023-11-14 22:13 UTC");
        assert_eq!(["a.example:1", "[::1]:7401"].map(host), ["a.example", "::1"]);
    }
}
