//! The canonical request and the string to sign.

use std::borrow::Cow;

use aws_lc_rs::digest::{SHA256, digest};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, percent_encode};
use types::sigv4::{ALGORITHM, TERMINATOR};

use super::signed_request::ReceivedRequest;

/// Characters to percent-encode: everything except letters, digits and `-._~`.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
/// Characters to percent-encode in paths, where slashes are preserved.
const RESERVED_IN_PATH: &AsciiSet = &RESERVED.remove(b'/');

/// Returns the SHA-256 digest in lowercase hex.
pub(super) fn hex_sha256(bytes: &[u8]) -> [u8; 64] {
    let mut digits = [0; 64];
    hex::encode_to_slice(digest(&SHA256, bytes), &mut digits).expect("64 digits for 32 bytes");
    digits
}

/// Builds the canonical request, which the client and the server must derive identically.
pub(super) fn canonical_request(
    received: &ReceivedRequest<'_>,
    signed_headers: &[&str],
    payload_hash: &[u8; 64],
) -> Vec<u8> {
    let mut out = Vec::with_capacity(512);
    out.extend_from_slice(received.method.as_bytes());
    out.push(b'\n');
    write_path(&mut out, received.path);
    out.push(b'\n');
    write_query(&mut out, received.query);
    out.push(b'\n');
    for name in signed_headers {
        write_header(&mut out, received, name);
    }
    out.push(b'\n');
    for (position, name) in signed_headers.iter().enumerate() {
        if position > 0 {
            out.push(b';');
        }
        out.extend_from_slice(name.as_bytes());
    }
    out.push(b'\n');
    out.extend_from_slice(payload_hash);
    out
}

/// Returns the number of lines in the canonical request.
#[cfg(any(test, fuzzing))]
pub(crate) fn canonical_lines(received: &ReceivedRequest<'_>, signed_headers: &[&str]) -> usize {
    canonical_request(received, signed_headers, &hex_sha256(received.body)).split(|byte| *byte == b'\n').count()
}

/// Builds the string to sign, which is the input of the signature's HMAC.
pub(super) fn string_to_sign(date: &[u8; 16], day: &[u8; 8], region: &str, service: &str, canonical: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(192);
    for part in [ALGORITHM.as_bytes(), b"\n", date, b"\n", day, b"/", region.as_bytes(), b"/", service.as_bytes(), b"/"]
    {
        out.extend_from_slice(part);
    }
    out.extend_from_slice(TERMINATOR.as_bytes());
    out.push(b'\n');
    out.extend_from_slice(&hex_sha256(canonical));
    out
}

/// Removes `.`, `..` (RFC 3986, 5.2.4) and empty segments, then percent-encodes the path a second time.
fn write_path(out: &mut Vec<u8>, path: &str) {
    if path.is_empty() || path == "/" {
        return out.push(b'/');
    }
    let mut segments = Vec::new();
    for segment in path.split('/') {
        match segment {
            "" | "." => {}
            ".." => drop(segments.pop()),
            other => segments.push(other),
        }
    }
    for segment in &segments {
        out.push(b'/');
        extend(out, percent_encode(segment.as_bytes(), RESERVED_IN_PATH));
    }
    if segments.is_empty() || matches!(path.rsplit('/').next(), Some("" | "." | "..")) {
        out.push(b'/');
    }
}

/// Re-encodes names and values and sorts the pairs by their encoded form.
fn write_query(out: &mut Vec<u8>, query: &str) {
    let mut pairs: Vec<(String, String)> = query
        .split('&')
        .filter(|pair| !pair.is_empty())
        .map(|pair| pair.split_once('=').unwrap_or((pair, "")))
        .map(|(name, value)| (reencode(name), reencode(value)))
        .collect();
    pairs.sort_unstable();
    for (position, (name, value)) in pairs.iter().enumerate() {
        if position > 0 {
            out.push(b'&');
        }
        out.extend_from_slice(name.as_bytes());
        out.push(b'=');
        out.extend_from_slice(value.as_bytes());
    }
}

fn reencode(text: &str) -> String {
    let decoded: Cow<'_, [u8]> = percent_decode_str(text).into();
    percent_encode(&decoded, RESERVED).to_string()
}

/// Writes one header line: all values in the order received, trimmed, with runs of spaces collapsed.
fn write_header(out: &mut Vec<u8>, received: &ReceivedRequest<'_>, name: &str) {
    out.extend_from_slice(name.as_bytes());
    out.push(b':');
    let mut values = received.headers.get_all(name).iter().map(http::HeaderValue::as_bytes).peekable();
    // HTTP/2 uses `:authority` instead of `Host`.
    let authority = received.authority.filter(|_| name == "host" && values.peek().is_none());
    for (position, value) in values.chain(authority.map(str::as_bytes)).enumerate() {
        if position > 0 {
            out.push(b',');
        }
        // Copy whole words: runs of spaces are rare and session tokens are long.
        let words = value.trim_ascii().split(|byte| *byte == b' ').filter(|word| !word.is_empty());
        for (position, word) in words.enumerate() {
            if position > 0 {
                out.push(b' ');
            }
            out.extend_from_slice(word);
        }
    }
    out.push(b'\n');
}

fn extend<'a>(out: &mut Vec<u8>, parts: impl Iterator<Item = &'a str>) {
    for part in parts {
        out.extend_from_slice(part.as_bytes());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(write: impl FnOnce(&mut Vec<u8>)) -> String {
        let mut out = Vec::new();
        write(&mut out);
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn paths_are_normalized_and_double_encoded() {
        for (path, canonical) in [
            ("", "/"),
            ("/", "/"),
            ("/..", "/"),
            ("/../../a", "/a"),
            ("/a%20b", "/a%2520b"),
            ("/a//b/", "/a/b/"),
            ("/a/.", "/a/"),
            ("/a/b/..", "/a/"),
            ("/a/%2e%2E/b", "/a/%252e%252E/b"),
        ] {
            assert_eq!(written(|out| write_path(out, path)), canonical, "{path}");
        }
    }

    #[test]
    fn query_is_sorted_after_encoding() {
        for (query, canonical) in [
            ("", ""),
            ("&", ""),
            ("b=2&a=1&a=0&a", "a=&a=0&a=1&b=2"),
            ("a=b=c", "a=b%3Dc"),
            ("a=%20&b=+", "a=%20&b=%2B"),
            ("a=%ff&A=%7e", "A=~&a=%FF"),
            ("a=%2", "a=%252"),
        ] {
            assert_eq!(written(|out| write_query(out, query)), canonical, "{query}");
        }
    }
}
