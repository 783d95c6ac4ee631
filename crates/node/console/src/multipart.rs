//! Decodes `multipart/form-data`, in which browsers submit forms that contain a file (RFC 7578).

use http::HeaderMap;
use http::header::CONTENT_TYPE;
use types::ApiError;
use zeroize::Zeroizing;

use crate::request::form_error;

/// The limit from RFC 2046. It also bounds the cost of searching for the boundary.
const MAX_BOUNDARY_BYTES: usize = 70;

/// Returns a form's body in URL encoding. Files are hex-encoded, because fields hold text.
pub(crate) fn to_url_encoded(headers: &HeaderMap, body: Zeroizing<Vec<u8>>) -> Result<Zeroizing<Vec<u8>>, ApiError> {
    let content_type = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let Some(parameters) = content_type.strip_prefix("multipart/form-data") else { return Ok(body) };
    parameter(parameters, "boundary")
        .filter(|boundary| (1..=MAX_BOUNDARY_BYTES).contains(&boundary.len()))
        .and_then(|boundary| convert(&body, boundary))
        .ok_or_else(|| form_error("The uploaded form is malformed or incomplete. Submit it again."))
}

fn convert(body: &[u8], boundary: &str) -> Option<Zeroizing<Vec<u8>>> {
    let delimiter = format!("\r\n--{boundary}");
    let mut rest = body.strip_prefix(&delimiter.as_bytes()[2..])?;
    // Reserve the worst case, so that no reallocation leaves a copy of a value behind.
    let mut encoded = Zeroizing::new(Vec::with_capacity(body.len() * 3));
    while !rest.starts_with(b"--") {
        let (part, after) = split(rest, delimiter.as_bytes())?;
        let (headers, content) = split(part, b"\r\n\r\n")?;
        let is_disposition = |line: &&str| line.to_ascii_lowercase().starts_with("content-disposition:");
        let disposition = std::str::from_utf8(headers).ok()?.lines().find(is_disposition)?;
        encoded
            .extend(form_urlencoded::byte_serialize(parameter(disposition, "name")?.as_bytes()).flat_map(str::bytes));
        encoded.push(b'=');
        if parameter(disposition, "filename").is_some() {
            encoded.extend_from_slice(Zeroizing::new(hex::encode(content)).as_bytes());
        } else {
            encoded.extend(form_urlencoded::byte_serialize(content).flat_map(str::bytes));
        }
        encoded.push(b'&');
        rest = after;
    }
    Some(encoded)
}

/// Returns a parameter of a header such as `form-data; name="file"`.
fn parameter<'a>(header: &'a str, name: &str) -> Option<&'a str> {
    let value = header.split(';').find_map(|pair| pair.trim().strip_prefix(name)?.strip_prefix('='))?;
    Some(value.trim_matches('"'))
}

fn split<'a>(bytes: &'a [u8], separator: &[u8]) -> Option<(&'a [u8], &'a [u8])> {
    let at = bytes.windows(separator.len()).position(|window| window == separator)?;
    Some((&bytes[..at], &bytes[at + separator.len()..]))
}

#[cfg(test)]
mod tests {
    use super::convert;

    const BODY: &[u8] = b"--b\r\nContent-Disposition: form-data; name=\"do\"\r\n\r\na&b\r\n\
        --b\r\nContent-Disposition: form-data; name=\"file\"; filename=\"x; name=y\"\r\nContent-Type: a/b\r\n\r\n\
        \0\xff\r\n\r\n\r\n--b--";

    #[test]
    fn files_keep_every_byte() {
        assert_eq!(convert(BODY, "b").unwrap().as_slice(), b"do=a%26b&file=00ff0d0a0d0a&");
    }

    #[test]
    fn truncated_body_is_rejected() {
        assert!((0..BODY.len()).all(|length| convert(&BODY[..length], "b").is_none()));
    }
}
