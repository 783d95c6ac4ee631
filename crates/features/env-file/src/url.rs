//! Percent-encodes the values that are inserted into the user name or password of a URL.

use zeroize::Zeroizing;

/// Maximum distance from an inserted value to the `://` and the `@` around it.
const MAX_DISTANCE_BYTES: usize = 1_024;

/// A position between `://` and `@`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Credential {
    /// Whether nothing else is between them, so that the value may be `user:password`.
    is_whole: bool,
}

impl Credential {
    /// Recognizes the position from the text around it.
    pub fn between(before: &str, after: &str) -> Option<Self> {
        let is_in_authority = |byte: &u8| !byte.is_ascii_whitespace() && !b"/?#\"'`<>,;\\".contains(byte);
        let preceding = before.bytes().rev().take(MAX_DISTANCE_BYTES).take_while(is_in_authority).count();
        let has_scheme = before.as_bytes()[..before.len() - preceding].ends_with(b"://");
        let has_host = after.bytes().take(MAX_DISTANCE_BYTES).take_while(is_in_authority).any(|byte| byte == b'@');
        (has_scheme && has_host).then(|| Self { is_whole: preceding == 0 && after.starts_with('@') })
    }

    pub fn encode(self, text: &str) -> Zeroizing<String> {
        match text.split_once(':').filter(|_| self.is_whole) {
            Some((user, password)) => Zeroizing::new([urlencode(user).as_str(), &urlencode(password)].join(":")),
            None => urlencode(text),
        }
    }
}

/// Percent-encodes everything but the unreserved characters of RFC 3986.
pub fn urlencode(text: &str) -> Zeroizing<String> {
    const HEX: &[u8; 16] = b"0123456789ABCDEF";
    let mut encoded = Zeroizing::new(String::with_capacity(3 * text.len()));
    for byte in text.bytes() {
        if is_unreserved(byte) {
            encoded.push(char::from(byte));
        } else {
            encoded.extend([b'%', HEX[usize::from(byte >> 4)], HEX[usize::from(byte & 0xf)]].map(char::from));
        }
    }
    encoded
}

/// Returns whether `text` could be the result of percent-encoding another text.
pub(crate) fn looks_encoded(text: &str) -> bool {
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    text.contains('%') && !text.contains(['@', '/', '?', '#', ' ']) && text.split('%').skip(1).all(is_escape)
}

pub fn is_unreserved(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"-._~".contains(&byte)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_user_and_password_are_encoded() {
        for (line, expected) in [
            ("pg://shop:X@db/shop", Some("a%3Ab%2Fc")),
            ("url: \"pg://X:pw@db\"", Some("a%3Ab%2Fc")),
            ("pg://shop@server:X@db", Some("a%3Ab%2Fc")),
            ("https://X@github.com", Some("a:b%2Fc")),
            ("pg://shop:pw@X/shop", None),
            ("https://X/@team", None),
            ("https://X?from=a@b", None),
            ("https://X\nadmin@example.com", None),
            ("jdbc:sqlserver://X;user=shop@server", None),
            ("X@example.com", None),
        ] {
            let (before, after) = line.split_once('X').unwrap();
            let encoded = Credential::between(before, after).map(|credential| credential.encode("a:b/c"));
            assert_eq!(encoded.as_deref().map(String::as_str), expected, "{line}");
        }
    }
}
