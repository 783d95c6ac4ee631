//! Deserializes sizes, which are numbers of bytes or strings such as `"145GiB"`.

use serde::de::Error;
use serde::{Deserialize, Deserializer};
use toml::Value;
use types::byte_size::{self, InvalidSize};

pub(super) fn bytes<'de, D: Deserializer<'de>, T: TryFrom<u64>>(deserializer: D) -> Result<T, D::Error> {
    let bytes = match Value::deserialize(deserializer)? {
        Value::Integer(number) => u64::try_from(number).ok(),
        Value::String(text) => byte_size::parse(&text).ok(),
        _ => None,
    };
    bytes.and_then(|bytes| T::try_from(bytes).ok()).ok_or_else(|| D::Error::custom(InvalidSize))
}

#[cfg(test)]
mod tests {
    use crate::config::{Audit, Storage};

    #[test]
    fn sizes_accept_units() {
        let max_bytes = |text: &str| toml::from_str::<Audit>(&format!("max_bytes = {text}")).map(|it| it.max_bytes);
        assert_eq!(max_bytes("'145GiB'"), Ok(155_692_564_480));
        assert_eq!(max_bytes("1_000"), Ok(1_000));
        assert!(max_bytes("'145G'").unwrap_err().message().contains("such as 145GiB"));
        assert_eq!(toml::from_str::<Storage>("log_segment_bytes = '2MiB'").unwrap().log_segment_bytes, Some(2 << 20));
    }
}
