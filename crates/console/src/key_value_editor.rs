//! Converts between a JSON object and the key/value rows of the wizard and the editor.

use std::collections::BTreeSet;

use diff::Part;
use types::ApiError;

use crate::form::{Fields, normalize_newlines};
use crate::request::form_error;

/// Maximum number of keys in a value that can be edited as rows.
const MAX_ROWS: usize = 200;

/// Returns the form's non-empty rows.
pub(crate) fn from_form(form: &Fields) -> Vec<(&str, Part)> {
    let rows = form.all("key").zip(form.all("value")).map(|(key, value)| (key.trim(), normalize_newlines(value)));
    rows.filter(|(key, value)| !key.is_empty() || !value.is_empty()).collect()
}

/// Builds a JSON object from the form's rows. `before` is the value that was used to prefill the rows.
pub(crate) fn to_json(form: &Fields, before: &str) -> Result<Part, ApiError> {
    let rows = from_form(form);
    let keys: BTreeSet<&str> = rows.iter().map(|(key, _)| *key).filter(|key| !key.is_empty()).collect();
    match rows.len() {
        0 => Err(form_error("Enter a secret value.")),
        count if keys.len() < count => Err(form_error("Each row needs a unique key.")),
        _ => Ok(diff::object(before, &rows)),
    }
}

/// Splits a value into rows. Returns `None` if the rows would not survive a round trip through the browser unchanged.
pub(crate) fn from_json(value: &str) -> Option<Vec<(String, Part)>> {
    let members = diff::json_fields(value)?;
    let is_plain = |(key, text): &&(String, Part)| {
        !key.is_empty() && key.trim() == key && !key.contains(char::is_control) && !text.contains(['\r', '\0'])
    };
    let keys: BTreeSet<&String> = members.iter().filter(is_plain).map(|(key, _)| key).collect();
    (keys.len() == members.len() && (1..=MAX_ROWS).contains(&keys.len())).then_some(members)
}

#[cfg(test)]
mod tests {
    #[test]
    fn values_that_cannot_round_trip_have_no_rows() {
        assert_eq!(super::from_json(r#"{"a":"two\nlines","b":[1]}"#).unwrap().len(), 2);
        for value in
            ["text", "{}", r#"{"a":1,"a":2}"#, r#"{" a":1}"#, r#"{"":1}"#, r#"{"a":"x\r\n"}"#, r#"{"a\n b":1}"#]
        {
            assert!(super::from_json(value).is_none(), "{value}");
        }
    }
}
