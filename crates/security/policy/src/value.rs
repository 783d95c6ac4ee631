//! Parsing of typed condition values: decimals, timestamps and IP networks.

use std::cmp::Ordering;
use std::net::IpAddr;

use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use jiff::Timestamp;
use jiff::civil::{Date, Time};
use jiff::tz::Offset;

/// Maximum length of a decimal.
const DECIMAL_BYTES: usize = 64;

/// A decimal number kept as digit strings, so that comparisons are exact at any precision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Decimal<'a> {
    is_negative: bool,
    /// Without leading zeros.
    whole: &'a str,
    /// Without trailing zeros.
    fraction: &'a str,
}

impl<'a> Decimal<'a> {
    /// Parses a number such as `-12.50`: an optional sign, digits and an optional fraction. Exponents are not
    /// supported.
    pub(crate) fn parse(text: &'a str) -> Option<Self> {
        let (is_negative, digits) = match text.strip_prefix('-') {
            Some(digits) => (true, digits),
            None => (false, text.strip_prefix('+').unwrap_or(text)),
        };
        let (whole, fraction) = digits.split_once('.').unwrap_or((digits, "0"));
        let are_digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
        if text.len() > DECIMAL_BYTES || !are_digits(whole) || !are_digits(fraction) {
            return None;
        }
        let whole = whole.trim_start_matches('0');
        let fraction = fraction.trim_end_matches('0');
        let is_zero = whole.is_empty() && fraction.is_empty();
        Some(Self { is_negative: is_negative && !is_zero, whole, fraction })
    }

    fn cmp_magnitude(&self, other: &Self) -> Ordering {
        let whole = self.whole.len().cmp(&other.whole.len()).then_with(|| self.whole.cmp(other.whole));
        // Fractions have no trailing zeros, so lexicographic order is numeric order.
        whole.then_with(|| self.fraction.cmp(other.fraction))
    }
}

impl Ord for Decimal<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        match (self.is_negative, other.is_negative) {
            (false, false) => self.cmp_magnitude(other),
            (true, true) => other.cmp_magnitude(self),
            (true, false) => Ordering::Less,
            (false, true) => Ordering::Greater,
        }
    }
}

impl PartialOrd for Decimal<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// Parses a timestamp: whole seconds since the Unix epoch, or ISO 8601 such as `2026-01-01`, `2026-01-01T12:00Z` or
/// `2026-01-01T12:00:00.5+02:00`. The time defaults to midnight and the offset to UTC.
pub(crate) fn parse_timestamp(text: &str) -> Option<Timestamp> {
    let digits = text.strip_prefix('-').unwrap_or(text);
    if !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return Timestamp::from_second(text.parse().ok()?).ok();
    }
    let (day, clock) = text.split_once('T').map_or((text, None), |(day, clock)| (day, Some(clock)));
    let (year, month, day) = match day.split('-').collect::<SplitParts>().0 {
        [Some(year), Some(month), Some(day), None] => {
            (parse_fixed_width(year, 4)?, parse_fixed_width(month, 2)?, parse_fixed_width(day, 2)?)
        }
        _ => return None,
    };
    let date = Date::new(year, i8::try_from(month).ok()?, i8::try_from(day).ok()?).ok()?;
    let (time, offset) = match clock {
        None => (Time::midnight(), Offset::UTC),
        Some(clock) => {
            let (clock, offset) = offset(clock)?;
            (time(clock)?, offset)
        }
    };
    offset.to_timestamp(date.to_datetime(time)).ok()
}

/// The parts of a split string, collected without allocating. The fourth slot only detects excess parts.
struct SplitParts<'a>([Option<&'a str>; 4]);

impl<'a> FromIterator<&'a str> for SplitParts<'a> {
    fn from_iter<I: IntoIterator<Item = &'a str>>(parts: I) -> Self {
        let mut parts = parts.into_iter();
        Self(std::array::from_fn(|_| parts.next()))
    }
}

fn parse_fixed_width(digits: &str, count: usize) -> Option<i16> {
    let fits = digits.len() == count && digits.bytes().all(|byte| byte.is_ascii_digit());
    if fits { digits.parse().ok() } else { None }
}

/// Splits a time of day from its UTC offset.
fn offset(clock: &str) -> Option<(&str, Offset)> {
    if let Some(clock) = clock.strip_suffix('Z') {
        return Some((clock, Offset::UTC));
    }
    let Some(at) = clock.find(['+', '-']) else { return Some((clock, Offset::UTC)) };
    let (clock, offset) = clock.split_at_checked(at)?;
    let sign = if offset.starts_with('-') { -1 } else { 1 };
    let (hours, minutes) = offset.get(1..)?.split_once(':')?;
    let hours = parse_fixed_width(hours, 2)?;
    let minutes = parse_fixed_width(minutes, 2)?;
    if hours > 23 || minutes > 59 {
        return None;
    }
    let seconds = sign * (i32::from(hours) * 3_600 + i32::from(minutes) * 60);
    Offset::from_seconds(seconds).ok().map(|offset| (clock, offset))
}

/// Parses `12:00`, `12:00:00` or `12:00:00.123456789`.
fn time(clock: &str) -> Option<Time> {
    let (clock, fraction) = clock.split_once('.').map_or((clock, None), |(clock, fraction)| (clock, Some(fraction)));
    let (hour, minute, second) = match (clock.split(':').collect::<SplitParts>().0, fraction) {
        ([Some(hour), Some(minute), None, None], None) => (hour, minute, "00"),
        ([Some(hour), Some(minute), Some(second), None], _) => (hour, minute, second),
        _ => return None,
    };
    let nanosecond = match fraction {
        None => 0,
        Some(digits) => nanoseconds(digits)?,
    };
    let small = |text| parse_fixed_width(text, 2).and_then(|number| i8::try_from(number).ok());
    Time::new(small(hour)?, small(minute)?, small(second)?, nanosecond).ok()
}

/// Parses one to nine fractional digits of a second.
fn nanoseconds(digits: &str) -> Option<i32> {
    let is_fraction = (1..=9).contains(&digits.len()) && digits.bytes().all(|byte| byte.is_ascii_digit());
    if !is_fraction {
        return None;
    }
    let missing = 9 - u32::try_from(digits.len()).ok()?;
    digits.parse::<i32>().ok().map(|number| number * 10_i32.pow(missing))
}

/// Parses an IP address or CIDR network. IPv4-mapped IPv6 is converted to IPv4.
pub(crate) fn network(text: &str) -> Option<IpNet> {
    if let Ok(address) = text.parse() {
        return Some(canonical_address(address).into());
    }
    match text.parse().ok()? {
        IpNet::V6(net) => Some(canonical_network(net)),
        net @ IpNet::V4(_) => Some(net),
    }
}

/// Parses an IP address, normalizing it as [`network`] does.
pub(crate) fn address(text: &str) -> Option<IpAddr> {
    text.parse().ok().map(canonical_address)
}

fn canonical_address(address: IpAddr) -> IpAddr {
    address.to_canonical()
}

/// Length of the IPv4-mapped IPv6 prefix.
const MAPPED_BITS: u8 = 96;

fn canonical_network(net: Ipv6Net) -> IpNet {
    let mapped = net.addr().to_ipv4_mapped().zip(net.prefix_len().checked_sub(MAPPED_BITS));
    match mapped.and_then(|(address, length)| Ipv4Net::new(address, length).ok()) {
        Some(net) => net.into(),
        None => net.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decimals_are_exact() {
        let decimal = |text| Decimal::parse(text).unwrap();
        for (less, greater) in [
            ("-1", "0"),
            ("-2.5", "-2.49"),
            ("0.1", "0.10000000000000000000000000000000000000000000000000000000001"),
            ("9007199254740992", "9007199254740993"),
            ("99999999999999999999999999999999999999999999", "100000000000000000000000000000000000000000000"),
            ("9", "10"),
            ("3.09", "3.1"),
        ] {
            assert!(decimal(less) < decimal(greater), "{less} {greater}");
            assert!(decimal(greater) > decimal(less), "{less} {greater}");
        }
        for (one, same) in [("0", "-0.0"), ("007", "+7.000"), ("1.50", "1.5"), ("-0.5", "-00.50")] {
            assert_eq!(decimal(one).cmp(&decimal(same)), Ordering::Equal);
            assert_eq!(decimal(one), decimal(same));
        }
        let long = "1".repeat(DECIMAL_BYTES + 1);
        for bad in ["", "-", ".5", "5.", "1e5", "0x1", " 1", "1 ", "1_0", "--1", "١", "1.2.3", &long] {
            assert_eq!(Decimal::parse(bad), None, "{bad}");
        }
    }

    #[test]
    fn parses_iso_8601_and_epoch_seconds() {
        let at = |text: &str| parse_timestamp(text).map(|moment| moment.to_string());
        for (text, utc) in [
            ("2026-01-01", "2026-01-01T00:00:00Z"),
            ("2026-01-01T12:30Z", "2026-01-01T12:30:00Z"),
            ("2026-01-01T12:30:01", "2026-01-01T12:30:01Z"),
            ("2026-01-01T00:00:00+02:00", "2025-12-31T22:00:00Z"),
            ("2026-01-01T00:00:00.5-00:30", "2026-01-01T00:30:00.5Z"),
            ("2024-02-29T23:59:59.123456789Z", "2024-02-29T23:59:59.123456789Z"),
            ("1767225600", "2026-01-01T00:00:00Z"),
            ("0", "1970-01-01T00:00:00Z"),
            ("-1", "1969-12-31T23:59:59Z"),
            ("2026", "1970-01-01T00:33:46Z"),
        ] {
            assert_eq!(at(text).as_deref(), Some(utc), "{text}");
        }
        for bad in [
            "",
            "-",
            "yesterday",
            "2026-1-1",
            "2026-13-01",
            "2025-02-29",
            "2026-01-01T",
            "2026-01-01T24:00:00Z",
            "2026-01-01T12:00:00z",
            "2026-01-01 12:00:00Z",
            "2026-01-01T12:00:00 Z",
            "2026-01-01T12:00.5Z",
            "2026-01-01T12:00:00.Z",
            "2026-01-01T12:00:00.1234567890Z",
            "2026-01-01T12:00:00+24:00",
            "2026-01-01T12:00:00+0200",
            "2026-01-01T12:00:00[Europe/Berlin]",
            "+2026-01-01",
            "99999999999999999999",
            "1.5",
        ] {
            assert_eq!(at(bad), None, "{bad}");
        }
    }

    #[test]
    fn ipv4_mapped_addresses_are_normalized() {
        assert_eq!(address("::ffff:10.1.2.3"), address("10.1.2.3"));
        assert_eq!(network("::ffff:10.0.0.0/104"), network("10.0.0.0/8"));
        assert_eq!(network("10.1.2.3"), network("10.1.2.3/32"));
        assert_eq!(network("2001:db8::1"), network("2001:db8::1/128"));
        assert!(matches!(network("::/0"), Some(IpNet::V6(_))));
        for bad in ["", "10.0.0.0/33", "10.0.0", "010.0.0.1", "10.0.0.1 ", "localhost", "10.0.0.0/", "::1%eth0"] {
            assert_eq!(network(bad), None, "{bad}");
        }
    }
}
