//! Tags of keys.

use state::KeyChange;

use super::messages::{TagResourceInput, UntagResourceInput};
use super::validate::{TagKeyRequest, UntagKeyRequest, tag_key, untag_key};
use crate::pipeline::macros::changes;

changes! {
    type Change = KeyChange;

    /// Sets tags of a key.
    TagKey(TagResourceInput => TagKeyRequest) -> () = tag_key,
        change = |request, _| Ok(KeyChange::Tag(request.tags.clone()));
    /// Takes tags from a key.
    UntagKey(UntagResourceInput => UntagKeyRequest) -> () = untag_key,
        change = |request, _| Ok(KeyChange::Untag(request.keys.clone()));
}
