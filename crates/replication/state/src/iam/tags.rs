//! Tags on users, roles and managed policies. Tag keys are case-preserving but case-insensitive.

use std::sync::Arc;

use types::{Tag, limits};

use super::error::IdentityRefusal;

/// Returns `tags` merged with `new`. An existing key keeps its position, but its case and value are updated.
///
/// # Errors
/// `TagQuota` if the result has too many tags.
pub(super) fn with(tags: &[Tag], new: Vec<Tag>) -> Result<Vec<Tag>, IdentityRefusal> {
    let mut next = tags.to_vec();
    for tag in new {
        match next.iter_mut().find(|known| known.key.eq_ignore_ascii_case(&tag.key)) {
            Some(known) => *known = tag,
            None => next.push(tag),
        }
    }
    if next.len() > tags.len().max(limits::TAGS_PER_IDENTITY) { Err(IdentityRefusal::TagQuota) } else { Ok(next) }
}

/// Returns `tags` without the given keys.
pub(super) fn without(tags: &[Tag], keys: &[Arc<str>]) -> Vec<Tag> {
    let goes = |tag: &Tag| keys.iter().any(|key| key.eq_ignore_ascii_case(&tag.key));
    tags.iter().filter(|tag| !goes(tag)).cloned().collect()
}

/// Returns `true` if there are no duplicate keys.
pub(super) fn are_unique(tags: &[Tag]) -> bool {
    let comes_before = |index: usize, key: &str| tags.iter().take(index).any(|tag| tag.key.eq_ignore_ascii_case(key));
    !tags.iter().enumerate().any(|(index, tag)| comes_before(index, &tag.key))
}
