//! Secret tags. They are `None` if the secret was never tagged, and empty if all were removed.

use std::sync::Arc;

use types::{ApiError, Tag};

use crate::refusals::tag_quota;
use crate::secrets::secret::Secret;

impl Secret {
    /// Returns the secret with `new` merged into its tags.
    ///
    /// # Errors
    /// InvalidRequest if the number of tags would grow beyond `max`.
    pub fn tagged(&self, new: Vec<Tag>, max: usize) -> Result<Self, ApiError> {
        let tags = merge_tags(self.tags.as_ref(), new, max)?;
        Ok(self.clone().with_details(|details| details.tags = tags))
    }

    /// Returns the secret without the tags that have these keys.
    pub fn untagged(&self, keys: &[Arc<str>]) -> Self {
        self.clone().with_details(|details| details.tags = remove_tags(self.tags.as_ref(), keys))
    }
}

/// Merges `new` into `tags`. Existing keys keep their position and new keys are appended.
///
/// # Errors
/// InvalidRequest if the quota is exceeded.
fn merge_tags(tags: Option<&Vec<Tag>>, new: Vec<Tag>, max: usize) -> Result<Option<Vec<Tag>>, ApiError> {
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
    if next.len() > before.max(max) { Err(tag_quota()) } else { Ok(Some(next)) }
}

fn remove_tags(tags: Option<&Vec<Tag>>, keys: &[Arc<str>]) -> Option<Vec<Tag>> {
    tags.map(|tags| tags.iter().filter(|tag| !keys.contains(&tag.key)).cloned().collect())
}
