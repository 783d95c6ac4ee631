//! Converts between a JSON object and the key/value rows of the wizard and the editor.

use std::collections::BTreeSet;

use diff::{EditedField, Part};
use types::{ApiError, value_text};

use crate::form::{Fields, normalize_newlines};
use crate::request::form_error;

/// Maximum number of keys in a value that can be edited as rows.
pub(crate) const MAX_ROWS: usize = 200;

/// Returns the form's non-empty rows. The spare rows of a page without JavaScript come last and have no origin.
pub(crate) fn edited_fields(form: &Fields) -> Vec<EditedField> {
    let origins = form.all("origin").map(|origin| origin.parse().ok()).chain(std::iter::repeat(None));
    let rows = form.all("key").zip(form.all("value")).zip(origins).map(|((key, value), origin)| EditedField {
        key: key.trim().to_owned(),
        text: normalize_newlines(value),
        origin,
    });
    rows.filter(|row| !row.key.is_empty() || !row.text.is_empty()).collect()
}

/// Returns the keys and values of the form's non-empty rows.
pub(crate) fn from_form(form: &Fields) -> Vec<(&str, Part)> {
    let rows = form.all("key").zip(form.all("value")).map(|(key, value)| (key.trim(), normalize_newlines(value)));
    rows.filter(|(key, value)| !key.is_empty() || !value.is_empty()).collect()
}

/// Builds a JSON object from the form's rows. `before` is the value that was used to prefill the rows.
pub(crate) fn to_json(form: &Fields, before: &str) -> Result<Part, ApiError> {
    let mut rows = edited_fields(form);
    let keys: BTreeSet<&str> = rows.iter().map(|row| row.key.as_str()).filter(|key| !key.is_empty()).collect();
    if rows.is_empty() {
        return Err(form_error("Enter a secret value."));
    }
    if keys.len() < rows.len() {
        return Err(form_error("Each row needs a unique key."));
    }
    let stored = diff::editable_fields(before).unwrap_or_default();
    for row in rows.iter_mut().filter(|row| !stored.iter().any(|field| field.text == row.text)) {
        row.text = intended(form, &format!("The value of {}", row.key), &row.text)?;
    }
    let text = diff::edited_object(before, &rows);
    match diff::lost_type(before, &text) {
        Some(lost) => Err(form_error(format!("{lost}. To change its type, edit the secret as text."))),
        None => Ok(text),
    }
}

/// Returns the value that a person means by the `text` of a field, which `subject` names.
pub(crate) fn intended(form: &Fields, subject: &str, text: &str) -> Result<Part, ApiError> {
    let value = if form.has("keep_whitespace") { Ok(text) } else { value_text::intended(text) };
    value.map(|value| Part::new(value.to_owned())).map_err(|unclear| {
        form_error(format!("{subject} {unclear}. Correct it, or select “Keep whitespace around values”."))
    })
}

/// Splits a value into rows. Returns `None` if the rows would not survive a round trip through the browser unchanged.
pub(crate) fn from_json(value: &str) -> Option<Vec<EditedField>> {
    let fields = diff::editable_fields(value)?;
    let is_plain = |EditedField { key, text, .. }: &&EditedField| {
        !key.is_empty() && key.trim() == key && !key.contains(char::is_control) && !text.contains(['\r', '\0'])
    };
    let keys: BTreeSet<&String> = fields.iter().filter(is_plain).map(|field| &field.key).collect();
    (keys.len() == fields.len() && (1..=MAX_ROWS).contains(&keys.len())).then_some(fields)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_that_cannot_round_trip_have_no_rows() {
        assert_eq!(from_json(r#"{"a":"two\nlines","b":[1]}"#).unwrap().len(), 2);
        let keys = [r#"{"a":1,"a":2}"#, r#"{" a":1}"#, r#"{"":1}"#, r#"{"a\n b":1}"#];
        let values = [r#"{"a":"x\r\n"}"#, r#"{"a":"\u0000"}"#, r#"{"a":"\ud800"}"#];
        for value in ["text", "{}"].into_iter().chain(keys).chain(values) {
            assert!(from_json(value).is_none(), "{value}");
        }
    }

    #[test]
    fn rows_store_what_the_person_meant() {
        let edited = |rows: &str| to_json(&Fields::parse(rows.as_bytes()).unwrap(), r#"{"on":true,"pad":" "}"#);
        let text = edited("key=on&value=False&origin=0&key=pad&value=+&origin=1&key=pw&value=a%0D%0A").unwrap();
        assert_eq!(text.as_str(), r#"{"on":false,"pad":" ","pw":"a"}"#);
        assert!(edited("key=on&value=1&origin=0").unwrap_err().message.contains("is a boolean"));
        assert!(edited("key=pw&value=a+").unwrap_err().message.contains("white space"));
    }

    #[test]
    fn rows_follow_their_origin() {
        let form = Fields::parse(b"key=&value=&origin=0&key=port&value=1&origin=1&key=spare&value=2").unwrap();
        assert_eq!(to_json(&form, r#"{"gone":"x","Port":1}"#).unwrap().as_str(), r#"{"port":1,"spare":"2"}"#);
    }
}
