//! The users and roles through which a session was obtained.
//!
//! Revoking the sessions of an ancestor revokes the session. From level 8, so does deleting the ancestor.

use state::State;
use types::{AccountId, ApiError, ErrorCode, Tag, UniqueId, limits};

/// The key of the tag in which ancestors are encoded. No real tag contains a NUL character.
const TAG_KEY: &str = "\0ancestors";

#[derive(Clone, Default)]
pub(crate) struct Ancestors {
    /// In order of first use and without duplicates, so that a session can renew itself without growing.
    identities: Vec<(AccountId, UniqueId)>,
}

impl Ancestors {
    pub(crate) fn iter(&self) -> impl Iterator<Item = (AccountId, UniqueId)> {
        self.identities.iter().copied()
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.identities.is_empty()
    }

    /// Adds the identities that are not listed yet.
    ///
    /// # Errors
    /// LimitExceeded if there are too many.
    pub(crate) fn with(mut self, more: impl Iterator<Item = (AccountId, UniqueId)>) -> Result<Self, ApiError> {
        for identity in more {
            if !self.identities.contains(&identity) {
                self.identities.push(identity);
            }
        }
        if self.identities.len() > limits::SESSION_ANCESTORS {
            let text = format!("A role chain can pass through at most {} users and roles.", limits::SESSION_ANCESTORS);
            return Err(ApiError::new(ErrorCode::LimitExceeded, text));
        }
        Ok(self)
    }

    /// Returns whether the sessions of any ancestor have been revoked after the log index `since`.
    pub(super) fn is_revoked(&self, state: &State, since: u64) -> bool {
        !self.iter().all(|(account, id)| state.is_ancestor_unrevoked(account, id, since))
    }

    /// Returns the number of bytes that the ancestors add to the encoded claims.
    pub(crate) fn encoded_len(&self) -> usize {
        self.to_tag().map_or(0, |tag| tag.key.len() + tag.value.len() + 2 * size_of::<u16>())
    }

    pub(super) fn to_tag(&self) -> Option<Tag> {
        let entries: Vec<_> = self.iter().map(|(account, id)| format!("{account}:{id}")).collect();
        (!entries.is_empty()).then(|| Tag { key: TAG_KEY.into(), value: entries.join(" ").into() })
    }

    /// Removes the output of [`Self::to_tag`] from the end of `tags`. Returns `None` if it is malformed.
    pub(super) fn take_from(tags: &mut Vec<Tag>) -> Option<Self> {
        let parse = |entry: &str| {
            let (account, id) = entry.split_once(':')?;
            Some((account.parse().ok()?, UniqueId::parse(id)?))
        };
        let tag = tags.pop_if(|tag| *tag.key == *TAG_KEY);
        let identities = tag.iter().flat_map(|tag| tag.value.split(' ')).map(parse).collect::<Option<_>>()?;
        Some(Self { identities })
    }
}
