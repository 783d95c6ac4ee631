//! The text encoding of boots, which the `node` file and peer messages share.

use std::fmt::Write;

use state::Boots;

/// Formats boots as the first counter followed by all nonces.
pub(crate) fn boots_to_text(boots: &Boots) -> String {
    let mut text = boots.first().counter.to_string();
    for nonce in boots.nonces() {
        // Writing to a `String` cannot fail.
        let _ = write!(text, " {nonce:016x}");
    }
    text
}

pub(crate) fn boots_from_text(text: &str) -> Option<Boots> {
    let mut words = text.split(' ');
    let first = words.next()?.parse().ok()?;
    let nonces = words.take(Boots::MAX + 1).map(nonce_from_text).collect::<Option<Vec<_>>>()?;
    Boots::new(first, nonces)
}

pub(crate) fn nonce_from_text(text: &str) -> Option<u64> {
    let is_hex = text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    u64::from_str_radix(text, 16).ok().filter(|_| is_hex)
}

#[cfg(test)]
mod tests {
    use super::nonce_from_text;

    #[test]
    fn nonce_text_rejects_sign() {
        assert_eq!(nonce_from_text("000000000000000a"), Some(10));
        assert_eq!(nonce_from_text("+00000000000000a"), None);
    }
}
