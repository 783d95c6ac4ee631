//! The tags of a secret: `None` if it was never tagged, empty after all were removed.

use std::sync::Arc;

use types::{ApiError, Tag};

use crate::refusals::tag_quota;
use crate::secrets::secret::Secret;

impl Secret {
    /// The secret with other tags put over its own.
    ///
    /// # Errors
    /// InvalidRequest past so many.
    pub fn tagged(&self, new: Vec<Tag>, most: usize) -> Result<Self, ApiError> {
        Ok(Self { tags: with(self.tags.as_ref(), new, most)?, ..self.clone() })
    }

    /// The secret without the tags of these keys.
    pub fn untagged(&self, keys: &[Arc<str>]) -> Self {
        Self { tags: without(self.tags.as_ref(), keys), ..self.clone() }
    }
}

/// The tags with others put over them: a known key keeps its place, new ones come behind.
///
/// # Errors
/// InvalidRequest past the quota.
fn with(tags: Option<&Vec<Tag>>, new: Vec<Tag>, most: usize) -> Result<Option<Vec<Tag>>, ApiError> {
    if new.is_empty() {
        return Ok(tags.cloned());
    }
    let mut next = tags.cloned().unwrap_or_default();
    let before = next.len();
    for tag in new {
        match next.iter_mut().find(|known| known.key == tag.key) {
            Some(known) => known.value = tag.value,
            None => next.push(tag),
        }
    }
    if next.len() > before.max(most) { Err(tag_quota()) } else { Ok(Some(next)) }
}

/// The tags without those of the keys.
fn without(tags: Option<&Vec<Tag>>, keys: &[Arc<str>]) -> Option<Vec<Tag>> {
    tags.map(|tags| tags.iter().filter(|tag| !keys.contains(&tag.key)).cloned().collect())
}
