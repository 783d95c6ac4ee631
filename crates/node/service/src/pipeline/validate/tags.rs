//! Validation of secret tags, including the API's rules beyond length limits.

use std::borrow::Cow;
use std::collections::HashSet;
use std::sync::Arc;

use api::secrets::TagInput;
use types::{ApiError, ErrorCode, Tag, limits};

use super::Constraints;

/// Extracts the keys of the tags to remove, without duplicates.
pub(crate) fn take_keys(constraints: &mut Constraints, input: Option<Vec<String>>) -> Vec<Arc<str>> {
    let Some(keys) = input else {
        constraints.null("tagKeys");
        return Vec::new();
    };
    constraints.list_length("tagKeys", Some(keys.len()), 0..=limits::TAG_KEYS_PER_REQUEST);
    constraints.each("tagKeys", &keys, 1..=limits::TAG_KEY_CHARS, None);
    let mut seen = HashSet::new();
    keys.into_iter().map(Arc::from).filter(|key: &Arc<str>| seen.insert(key.clone())).collect()
}

/// Extracts tags and checks their field constraints.
pub(crate) fn take(constraints: &mut Constraints, input: Option<Vec<TagInput>>) -> Vec<Tag> {
    let mut tags = Vec::new();
    for (position, tag) in input.unwrap_or_default().into_iter().enumerate() {
        let member = format!("tags.{}.member", position + 1);
        let key = constraints.required(&format!("{member}.key"), tag.key, 1..=limits::TAG_KEY_CHARS);
        let value = constraints.text(&format!("{member}.value"), tag.value, 0..=limits::TAG_VALUE_CHARS);
        tags.push(Tag { key: key.into(), value: value.unwrap_or_default().into() });
    }
    tags
}

/// Checks the rules that apply to the tags as a set.
///
/// # Errors
/// InvalidParameter for a reserved key, a duplicate key or a disallowed character. InvalidRequest for too many tags.
pub(crate) fn check(tags: &[Tag]) -> Result<(), ApiError> {
    let mut keys = HashSet::new();
    for tag in tags {
        if Tag::is_reserved_key(&tag.key) {
            return Err(invalid(format!("You can't modify system tags. Tag key: '{}'.", tag.key)));
        }
        if !tag.key.chars().chain(tag.value.chars()).all(Tag::is_valid_char) {
            return Err(invalid(
                "Tag keys and values can contain only letters, digits, spaces and the characters + - = . _ : / @",
            ));
        }
        if !keys.insert(&tag.key) {
            return Err(invalid("Duplicate tag keys in request"));
        }
    }
    if tags.len() > limits::TAGS_PER_REQUEST {
        return Err(ApiError::new(ErrorCode::InvalidRequest, "The request included too many tags."));
    }
    Ok(())
}

fn invalid(message: impl Into<Cow<'static, str>>) -> ApiError {
    ApiError::new(ErrorCode::InvalidParameter, message)
}
