//! Parses a `.env` file that was pasted into the key/value editor. Nothing is stored.

use axum::response::{IntoResponse, Response};
use http::StatusCode;
use http::header::CONTENT_TYPE;

use crate::request::Visit;

/// Maximum number of variables in one paste. Each becomes two form fields.
const MAX_VARIABLES: usize = 200;

/// Responds with a JSON array of `[key, value]` pairs, or with a plain-text error.
pub(super) fn submit(visit: &Visit<'_>) -> Response {
    match rows(visit.form.get("text")) {
        Ok(json) => ([(CONTENT_TYPE, "application/json")], json).into_response(),
        Err(reason) => (StatusCode::UNPROCESSABLE_ENTITY, format!("Nothing was pasted: {reason}.")).into_response(),
    }
}

fn rows(text: &str) -> Result<String, String> {
    let entries = env_file::parse(text).map_err(|error| error.to_string())?;
    if !(1..=MAX_VARIABLES).contains(&entries.len()) {
        return Err(format!("expected 1 to {MAX_VARIABLES} KEY=value lines"));
    }
    // A text area would turn it into a line feed.
    if let Some(entry) = entries.iter().find(|entry| entry.value.contains('\r')) {
        return Err(format!("line {} has a carriage return, which this editor cannot preserve", entry.line));
    }
    if let Some(entry) = entries.iter().find(|entry| entry.is_reference()) {
        return Err(format!("line {} is a reference to a secret, which works only in an env file", entry.line));
    }
    let pairs: Vec<[&str; 2]> = entries.iter().map(|entry| [entry.name.as_str(), entry.value.as_str()]).collect();
    serde_json::to_string(&pairs).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::rows;

    #[test]
    fn paste_becomes_rows_or_an_error() {
        assert_eq!(rows("A = s3cret # prod\nB=\"a\nb\" ").unwrap(), r#"[["A","s3cret"],["B","a\nb"]]"#);
        for text in ["# only a comment", "A='open", "A=op://shop/db/pw", "A=conclave://db", r#"A="\r""#] {
            assert!(rows(text).is_err(), "{text}");
        }
    }
}
