//! KMS key tagging operations.

use state::KeyChange;

use super::messages::{TagResourceInput, UntagResourceInput};
use super::validate::{TagKeyRequest, UntagKeyRequest, tag_key, untag_key};
use crate::pipeline::macros::changes;

changes! {
    type Change = KeyChange;

    TagKey(TagResourceInput => TagKeyRequest) -> () = tag_key,
        change = |request, _| Ok(KeyChange::Tag(request.tags.clone()));
    UntagKey(UntagResourceInput => UntagKeyRequest) -> () = untag_key,
        change = |request, _| Ok(KeyChange::Untag(request.keys.clone()));
}
