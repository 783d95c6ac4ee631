//! Tags of keys.

use state::KeyChange;

use crate::api::keys::{TagResourceInput, UntagResourceInput};
use crate::declare::changes;
use crate::shape::keys::{TagKeyRequest, UntagKeyRequest, tag_key, untag_key};

changes! {
    type Change = KeyChange;

    /// Sets tags of a key.
    TagKey(TagResourceInput => TagKeyRequest) -> () = tag_key,
        change = |request, _| Ok(KeyChange::Tag(request.tags.clone()));
    /// Takes tags from a key.
    UntagKey(UntagResourceInput => UntagKeyRequest) -> () = untag_key,
        change = |request, _| Ok(KeyChange::Untag(request.keys.clone()));
}
