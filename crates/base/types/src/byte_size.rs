//! Parses sizes such as `145GiB`.

const UNITS: [(&str, u64); 10] = [
    ("", 1),
    ("B", 1),
    ("kB", 1_000),
    ("MB", 1_000_000),
    ("GB", 1_000_000_000),
    ("TB", 1_000_000_000_000),
    ("KiB", 1 << 10),
    ("MiB", 1 << 20),
    ("GiB", 1 << 30),
    ("TiB", 1 << 40),
];

/// Text that is not a size.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected a number of bytes, or a size such as 145GiB. The units are KiB, MiB, GiB, TiB, kB, MB, GB and TB")]
pub struct InvalidSize;

/// Parses a number with an optional unit in any letter case, and rounds it down to whole bytes.
///
/// # Errors
/// Rejects units such as `G`, which may be binary or decimal, and sizes that a TOML integer cannot hold.
pub fn parse(text: &str) -> Result<u64, InvalidSize> {
    let text = text.trim();
    let (number, unit) = text.split_at(text.find(|it: char| !it.is_ascii_digit() && it != '.').unwrap_or(text.len()));
    let (_, factor) = UNITS.iter().find(|(name, _)| name.eq_ignore_ascii_case(unit.trim())).ok_or(InvalidSize)?;
    let (whole, fraction) = number.split_once('.').filter(|_| *factor > 1).unwrap_or((number, ""));
    let digits: u64 = [whole, fraction].concat().parse().map_err(|_| InvalidSize)?;
    let bytes = fraction.bytes().fold(u128::from(digits) * u128::from(*factor), |bytes, _| bytes / 10);
    i64::try_from(bytes).map(i64::unsigned_abs).map_err(|_| InvalidSize)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_are_binary_or_decimal() {
        for (text, bytes) in
            [("4096", 4_096), ("145GiB", 155_692_564_480), (" 2 gb ", 2_000_000_000), ("1.5KiB", 1_536), ("7B", 7)]
        {
            assert_eq!(parse(text), Ok(bytes), "{text}");
        }
        for text in ["", "GiB", "-1", "1.5", "1G", "1,5GiB", "1.2.3MB", "1ä", "8388608TiB", "99999999999999999999"] {
            assert_eq!(parse(text), Err(InvalidSize), "{text}");
        }
    }
}
