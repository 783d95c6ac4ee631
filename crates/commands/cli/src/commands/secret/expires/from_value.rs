//! Finds the certificate or token in a value that expires first, for `--expires from-value`.
//!
//! One that is recognized but unreadable is an error, because it might be the first to expire.

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use expiry::ExpiryDate;
use expiry::jwt::{self, JwtError};
use files::validity::seconds;
use serde_json::Value;
use types::format::counted;
use types::pem::{BinaryFormat, PemError};
use zeroize::Zeroizing;

/// How many layers of JSON text and base64 are decoded.
const MAX_DEPTH: usize = 8;
const MIN_BASE64_CHARS: usize = 32;
/// How a JSON object can start in base64.
const OBJECT_STARTS: [&str; 5] = ["eyJ", "eyA", "ewo", "ew0", "e30"];

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Found {
    pub(super) date: ExpiryDate,
    /// Names a position or a JSON key, never a value.
    pub(super) source: String,
}

/// Never quotes the value.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum ValueError {
    #[error("it contains neither a certificate nor a JWT")]
    UnknownFormat,
    #[error("it has more than {MAX_DEPTH} layers of encoding")]
    TooDeep,
    #[error("a certificate is not valid X.509")]
    Certificate,
    #[error(transparent)]
    Pem(#[from] PemError),
    #[error(transparent)]
    Jwt(#[from] JwtError),
}

pub(super) fn earliest(value: &[u8]) -> Result<Found, ValueError> {
    let mut search = Search { found: Vec::new(), why_none: ValueError::UnknownFormat };
    search.bytes(value, "", 0)?;
    let count = search.found.len();
    let mut first = search.found.into_iter().min_by_key(|found| found.date).ok_or(search.why_none)?;
    if count > 1 {
        first.source = format!("{}, the earliest of {}", first.source, counted(count, "date"));
    }
    Ok(first)
}

/// In each method, `place` is empty or names the enclosing JSON key.
struct Search {
    found: Vec<Found>,
    why_none: ValueError,
}

impl Search {
    fn bytes(&mut self, value: &[u8], place: &str, depth: usize) -> Result<(), ValueError> {
        if depth > MAX_DEPTH {
            return Err(ValueError::TooDeep);
        }
        if binary_format(value) == Some(BinaryFormat::Certificate) {
            let chain = der_chain(value).ok_or(ValueError::Certificate)?;
            return self.certificates(&chain, place);
        }
        if let Some(format @ (BinaryFormat::Pkcs7 | BinaryFormat::Pkcs12)) = binary_format(value) {
            return Err(PemError::Binary(format).into());
        }
        let text = Zeroizing::new(
            types::text::decode(value.to_vec()).unwrap_or_else(|_| String::from_utf8_lossy(value).into_owned()),
        );
        if let Ok(json) = serde_json::from_str(&text) {
            return self.json(json, place, depth + 1);
        }
        match decode_base64(&text) {
            Some(decoded) => self.bytes(&decoded, place, depth + 1),
            None => self.text(&text, place, depth),
        }
    }

    fn json(&mut self, json: Value, place: &str, depth: usize) -> Result<(), ValueError> {
        match json {
            Value::String(text) => self.bytes(Zeroizing::new(text).as_bytes(), place, depth),
            Value::Array(items) => items.into_iter().try_for_each(|item| self.json(item, place, depth)),
            Value::Object(fields) => {
                fields.into_iter().try_for_each(|(key, field)| self.json(field, &format!(" in the key {key:?}"), depth))
            }
            Value::Null | Value::Bool(_) | Value::Number(_) => Ok(()),
        }
    }

    fn text(&mut self, text: &str, place: &str, depth: usize) -> Result<(), ValueError> {
        let mut unescaped = Zeroizing::new(String::with_capacity(text.len() + 1));
        // Quoted values in dotenv and YAML files have escaped line breaks.
        for line in text.lines().filter(|line| !is_comment(line)).flat_map(|line| line.split("\\n")) {
            unescaped.extend([line.trim_end_matches("\\r"), "\n"]);
        }
        self.pem(if text.contains("\\n") { &unescaped } else { text }, place)?;
        for word in unescaped.split(|c: char| !c.is_ascii_alphanumeric() && !"-_.=".contains(c)) {
            self.token(word, place)?;
        }
        let outside_blocks = unescaped.split("-----END ").filter_map(|part| part.split("-----BEGIN ").next());
        let words =
            outside_blocks.flat_map(|part| part.split(|c: char| !c.is_ascii_alphanumeric() && !"+/".contains(c)));
        words.filter_map(decode_base64).try_for_each(|decoded| self.bytes(&decoded, place, depth + 1))
    }

    fn pem(&mut self, text: &str, place: &str) -> Result<(), ValueError> {
        if let Some(error) = types::pem::skipped_certificates(text.as_bytes()) {
            return Err(error.into());
        }
        match types::pem::certificates(text.as_bytes()) {
            Ok(chain) => self.certificates(&chain, place)?,
            Err(PemError::Empty | PemError::NoBlock) => {}
            Err(error) if text.contains("CERTIFICATE-----") => return Err(error.into()),
            Err(error) => self.why_none = error.into(),
        }
        Ok(())
    }

    fn certificates(&mut self, chain: &[String], place: &str) -> Result<(), ValueError> {
        let validities = net::pki::validities(&chain.concat()).map_err(|_| ValueError::Certificate)?;
        for (index, valid) in validities.iter().enumerate() {
            let date = ExpiryDate::from_unix_seconds(seconds(*valid.end())).map_err(|_| ValueError::Certificate)?;
            self.found.push(Found { date, source: format!("certificate {}{place}", index + 1) });
        }
        Ok(())
    }

    fn token(&mut self, word: &str, place: &str) -> Result<(), ValueError> {
        let parts: Vec<&str> = word.split('.').collect();
        for token in parts.windows(3) {
            // A host name has three parts too. The header may follow a variable's name or a vendor's prefix.
            let has_header = OBJECT_STARTS.iter().any(|start| token[0].contains(start));
            if !has_header {
                continue;
            }
            match jwt::expiry(&Zeroizing::new(token.join("."))) {
                Ok(date) => self.found.push(Found { date, source: format!("a JWT{place}") }),
                Err(error @ JwtError::NoExpiry) => self.why_none = error.into(),
                Err(error) if OBJECT_STARTS.iter().any(|start| token[1].starts_with(start)) => return Err(error.into()),
                Err(_) => {}
            }
        }
        Ok(())
    }
}

fn is_comment(line: &str) -> bool {
    line.trim_start().starts_with('#')
}

fn binary_format(value: &[u8]) -> Option<BinaryFormat> {
    match types::pem::certificates(value) {
        Err(PemError::Binary(format)) => Some(format),
        _ => None,
    }
}

/// Converts concatenated DER certificates to PEM.
fn der_chain(mut rest: &[u8]) -> Option<Vec<String>> {
    let mut chain = Vec::new();
    while !rest.trim_ascii().is_empty() {
        let length = match *rest {
            [0x30, 0x81, length, ..] => 3 + usize::from(length),
            [0x30, 0x82, high, low, ..] => 4 + usize::from(u16::from_be_bytes([high, low])),
            _ => return None,
        };
        let (certificate, after) = rest.split_at_checked(length)?;
        chain.push(pem::encode(&pem::Pem::new("CERTIFICATE", certificate)));
        rest = after;
    }
    Some(chain)
}

/// Returns `None` unless the result is text or DER. Random keys are often in base64 too.
fn decode_base64(text: &str) -> Option<Zeroizing<Vec<u8>>> {
    if text.len() < MIN_BASE64_CHARS {
        return None;
    }
    let mut digits = Zeroizing::new(String::with_capacity(text.len()));
    digits.extend(text.split_whitespace());
    let mut decoded = Zeroizing::new(Vec::new());
    STANDARD_NO_PAD.decode_vec(digits.trim_end_matches('='), &mut decoded).ok()?;
    let is_der = matches!(decoded[..], [0x30, 0x80..=0x82, ..]);
    (is_der || str::from_utf8(&decoded).is_ok()).then_some(decoded)
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, SystemTime};

    use base64::engine::general_purpose::STANDARD;
    use net::pki::CertificateAuthority;
    use serde_json::json;

    use super::*;

    /// Expires on 1970-01-02.
    const TOKEN: &str = "eyJhbGciOiJIUzI1NiJ9.eyJleHAiOjg2NDAwfQ.c2ln";

    /// Returns a CA, a certificate that expires earlier, on 1971-01-02, and its key.
    fn files() -> [String; 3] {
        let issued = SystemTime::UNIX_EPOCH + Duration::from_hours(24);
        let ca = CertificateAuthority::create("ca", issued).unwrap();
        let leaf = ca.issue_client("spiffe://corp/a", "a", issued).unwrap();
        [ca.to_pem().0, leaf.certificate.as_str(), leaf.key.expose_secret()].map(str::to_owned)
    }

    fn date(value: impl AsRef<[u8]>) -> Result<String, ValueError> {
        earliest(value.as_ref()).map(|found| found.date.to_string())
    }

    #[test]
    fn earliest_date_is_found_in_every_wrapper() {
        let [ca, leaf, key] = files();
        for (item, expected) in [(leaf.as_str(), "1971-01-02"), (TOKEN, "1970-01-02")] {
            let encoded = STANDARD.encode(item);
            for value in [
                format!("\u{feff}{item}\n").replace('\n', "\r\n"),
                format!("{key}{ca}{item}"),
                format!("ITEM={item:?}\nCA=\"{ca}\""),
                format!("app.item={item}\n{ca}"),
                format!("ca: |\n{ca}\nitem-data: {encoded}\n"),
                format!("{}\n{}\n", &encoded[..40], &encoded[40..]),
                json!({ "ca": ca, "key": key, "port": 1, "items": [{ "item": item }] }).to_string(),
                json!({ "ca": ca, "inner": json!({ "data": encoded }).to_string() }).to_string(),
            ] {
                assert_eq!(date(&value).as_deref(), Ok(expected), "{value}");
            }
        }
        let der = [&ca, &leaf].map(|text| pem::parse(text).unwrap().into_contents()).concat();
        assert_eq!(date(&der).unwrap(), "1971-01-02");
        assert_eq!(date(STANDARD.encode(&der)).unwrap(), "1971-01-02");
        assert_eq!(date(&der[..der.len() - 1]), Err(ValueError::Certificate));
    }

    #[test]
    fn source_is_named() {
        let value = json!({ "ca": files()[0], "auth": format!("Bearer {TOKEN}") }).to_string();
        assert_eq!(earliest(value.as_bytes()).unwrap().source, "a JWT in the key \"auth\", the earliest of 2 dates");
    }

    #[test]
    fn lookalikes_and_comments_are_skipped() {
        let value = format!("# OLD={TOKEN}\nHOST=node30.external.com\nPERMANENT=e30.e30.c2ln\n{}", files()[1]);
        assert_eq!(date(value).unwrap(), "1971-01-02");
    }

    #[test]
    fn unreadable_part_is_an_error() {
        let [ca, leaf, key] = files();
        for value in [key, format!("{ca}{}", &leaf[1..]), json!([ca, leaf[..200]]).to_string()] {
            assert!(matches!(date(value), Err(ValueError::Pem(_))));
        }
        assert_eq!(date(format!("{ca}e30.eyJleHAiOi0xfQ.c2ln")), Err(JwtError::InvalidExpiry.into()));
        assert_eq!(date("e30.e30.c2ln"), Err(JwtError::NoExpiry.into()));
        assert_eq!(date(b"password\xff"), Err(ValueError::UnknownFormat));
        assert_eq!(date((0..=MAX_DEPTH).fold(ca, |text, _| STANDARD.encode(text))), Err(ValueError::TooDeep));
    }
}
