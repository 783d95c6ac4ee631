//! The `s3_xml` target of `tests/fuzz`.

use http::StatusCode;

use super::response::{parse_elements, parse_error_response};

/// Parses a store's response as a listing and as an error.
///
/// # Panics
/// If the resulting error message is unbounded or contains control characters.
pub fn s3_xml(response: &[u8]) {
    drop(str::from_utf8(response).ok().and_then(parse_elements));
    let message = parse_error_response(StatusCode::FORBIDDEN, response).to_string();
    assert!(message.chars().count() < 500 && !message.contains(char::is_control), "{message:?}");
}

#[cfg(test)]
mod tests {
    #[test]
    fn corpus_is_parsed_or_rejected() {
        let corpus = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fuzz/corpus/s3_xml");
        let files: Vec<_> = std::fs::read_dir(corpus).unwrap().collect();
        assert!(!files.is_empty());
        for file in files {
            super::s3_xml(&std::fs::read(file.unwrap().path()).unwrap());
        }
    }
}
