//! Client deadlines, which gRPC libraries send in the `grpc-timeout` header.
//!
//! A node that cannot serve a request responds shortly before the deadline, so that the client learns the reason
//! instead of only `DEADLINE_EXCEEDED`.

use std::time::{Duration, Instant};

use http::HeaderMap;

const HEADER: &str = "grpc-timeout";
/// The fraction of the timeout (1/N) that is reserved as a margin for the response to reach the client.
const MARGIN_DIVISOR: u32 = 10;
/// Upper bound on the reserved margin.
const MAX_MARGIN: Duration = Duration::from_millis(250);
/// Maximum number of digits in the header, per the gRPC over HTTP/2 specification.
const MAX_DIGITS: usize = 8;

/// The time by which the response must be sent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ResponseDeadline(Instant);

impl ResponseDeadline {
    /// Computes the deadline of a request that has just arrived. Returns `None` if the header is missing or invalid.
    pub(crate) fn from_headers(headers: &HeaderMap) -> Option<Self> {
        let time = parse(headers.get(HEADER)?.to_str().ok()?)?;
        let margin = (time / MARGIN_DIVISOR).min(MAX_MARGIN);
        Instant::now().checked_add(time.saturating_sub(margin)).map(Self)
    }

    pub(crate) fn remaining(self) -> Duration {
        self.0.saturating_duration_since(Instant::now())
    }
}

fn parse(text: &str) -> Option<Duration> {
    let (number, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let is_number = (1..=MAX_DIGITS).contains(&number.len()) && number.bytes().all(|byte| byte.is_ascii_digit());
    let number: u64 = number.parse().ok().filter(|_| is_number)?;
    match unit {
        "H" => Some(Duration::from_hours(number)),
        "M" => Some(Duration::from_mins(number)),
        "S" => Some(Duration::from_secs(number)),
        "m" => Some(Duration::from_millis(number)),
        "u" => Some(Duration::from_micros(number)),
        "n" => Some(Duration::from_nanos(number)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_grpc_timeout_format() {
        for (text, time) in [
            ("2H", Duration::from_hours(2)),
            ("3M", Duration::from_mins(3)),
            ("99999999S", Duration::from_secs(99_999_999)),
            ("1500m", Duration::from_millis(1_500)),
            ("0u", Duration::ZERO),
            ("7n", Duration::from_nanos(7)),
        ] {
            assert_eq!(parse(text), Some(time), "{text}");
        }
        for text in ["", "S", "5", "+5S", "-5S", "5 S", "5s", "123456789S", "5ä"] {
            assert_eq!(parse(text), None, "{text}");
        }
    }

    #[test]
    fn deadline_precedes_client_timeout() {
        let left = |text: &str| {
            let headers = HeaderMap::from_iter([(http::HeaderName::from_static(HEADER), text.parse().unwrap())]);
            ResponseDeadline::from_headers(&headers).map(ResponseDeadline::remaining)
        };
        let short = left("1S").unwrap();
        let long = left("10S").unwrap();
        assert!(short > Duration::from_millis(800) && short <= Duration::from_millis(900), "{short:?}");
        assert!(long > Duration::from_millis(9_650) && long <= Duration::from_millis(9_750), "{long:?}");
        assert_eq!(left("soon"), None);
        assert_eq!(ResponseDeadline::from_headers(&HeaderMap::new()).map(ResponseDeadline::remaining), None);
    }
}
