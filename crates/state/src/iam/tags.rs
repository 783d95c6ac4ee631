//! Tags of users, roles and managed policies. Their keys keep the case that they were given in, and are the same if
//! only that differs.

use std::sync::Arc;

use types::{Tag, limits};

use super::refusal::IdentityRefusal;

/// The tags with others put over them: a known key keeps its place and gets the new spelling.
///
/// # Errors
/// TagQuota.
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

/// The tags without those of the keys.
pub(super) fn without(tags: &[Tag], keys: &[Arc<str>]) -> Vec<Tag> {
    let goes = |tag: &Tag| keys.iter().any(|key| key.eq_ignore_ascii_case(&tag.key));
    tags.iter().filter(|tag| !goes(tag)).cloned().collect()
}

/// Returns whether no key comes twice.
pub(super) fn are_unique(tags: &[Tag]) -> bool {
    let comes_before = |place: usize, key: &str| tags.iter().take(place).any(|tag| tag.key.eq_ignore_ascii_case(key));
    !tags.iter().enumerate().any(|(place, tag)| comes_before(place, &tag.key))
}
