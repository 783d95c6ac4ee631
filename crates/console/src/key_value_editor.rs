//! The rows of keys and values in which the wizard and the editor take a JSON object.

use std::collections::BTreeSet;

use diff::Part;
use types::ApiError;

use crate::form::{Fields, with_line_feeds};
use crate::request::refused;

/// Members of a value that is edited in rows.
const MOST: usize = 200;

/// The rows of a form, without the empty ones.
pub(crate) fn typed(form: &Fields) -> Vec<(&str, Part)> {
    let rows = form.all("key").zip(form.all("value")).map(|(key, value)| (key.trim(), with_line_feeds(value)));
    rows.filter(|(key, value)| !key.is_empty() || !value.is_empty()).collect()
}

/// The object of a form's rows. `before` is the value that they were filled from.
pub(crate) fn object(form: &Fields, before: &str) -> Result<Part, ApiError> {
    let rows = typed(form);
    let keys: BTreeSet<&str> = rows.iter().map(|(key, _)| *key).filter(|key| !key.is_empty()).collect();
    match rows.len() {
        0 => Err(refused("Enter the value of the secret.")),
        count if keys.len() < count => Err(refused("Each row needs a unique key.")),
        _ => Ok(diff::object(before, &rows)),
    }
}

/// The rows of a value; `None` unless a browser would send them back as they are.
pub(crate) fn of(value: &str) -> Option<Vec<(String, Part)>> {
    let members = diff::members(value)?;
    let is_plain = |(key, text): &&(String, Part)| {
        !key.is_empty() && key.trim() == key && !key.contains(char::is_control) && !text.contains(['\r', '\0'])
    };
    let keys: BTreeSet<&String> = members.iter().filter(is_plain).map(|(key, _)| key).collect();
    (keys.len() == members.len() && (1..=MOST).contains(&keys.len())).then_some(members)
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_value_that_rows_would_change_has_none() {
        assert_eq!(super::of(r#"{"a":"two\nlines","b":[1]}"#).unwrap().len(), 2);
        for value in
            ["text", "{}", r#"{"a":1,"a":2}"#, r#"{" a":1}"#, r#"{"":1}"#, r#"{"a":"x\r\n"}"#, r#"{"a\n b":1}"#]
        {
            assert!(super::of(value).is_none(), "{value}");
        }
    }
}
