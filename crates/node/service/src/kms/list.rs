//! KMS list operations for keys, key policies, rotations and tags.

use state::EncryptionKey;
use types::{ApiError, KeyId, Namespace};

use super::messages::{
    KeyListEntry, ListKeyPoliciesInput, ListKeyPoliciesOutput, ListKeyRotationsInput, ListKeyRotationsOutput,
    ListKeysInput, ListKeysOutput, ListResourceTagsInput, ListResourceTagsOutput, RotationsListEntry,
};
use super::pagination::{self, Listing};
use super::policies::DEFAULT_NAME;
use super::rotation::rotatable;
use super::validate::{
    self as shape, ListKeyPoliciesRequest, ListKeyRotationsRequest, ListKeysRequest, ListResourceTagsRequest,
};
use super::{arn_of, material_id};
use crate::pipeline::authorize::Authorized;
use crate::pipeline::macros::use_case;
use crate::pipeline::resource_id::find;
use crate::pipeline::{Read, RequestContext, UseCase};

/// Returns one page of `entries`, and the page's last entry if there are more pages.
pub(super) fn page<T: Clone>(entries: impl Iterator<Item = T>, limit: usize) -> (Vec<T>, Option<T>) {
    let mut entries = entries.peekable();
    let page: Vec<T> = entries.by_ref().take(limit).collect();
    let last = page.last().cloned().filter(|_| entries.peek().is_some());
    (page, last)
}

use_case! {
    /// Lists the account's keys in the region.
    ListKeys(ListKeysInput => ListKeysRequest) -> ListKeysOutput = |input, _| shape::list_keys(input);
}

impl Read for ListKeys {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let of = [&[u8::from(request.own)][..]];
        let after = match &request.page.marker {
            Some(marker) => {
                let position = pagination::open(ctx, Listing::Keys, &of, marker)?;
                Some(KeyId(position[..].try_into().map_err(|_| pagination::invalid())?))
            }
            None => None,
        };
        // Keys that other accounts share with this one are never listed.
        let keys = ctx.state().keys_in(&ctx.namespace, after.as_ref()).filter(|_| request.own);
        let (keys, last) = page(keys, request.page.limit);
        let entry =
            |key: &EncryptionKey| KeyListEntry { key_id: key.id.to_string(), key_arn: arn_of(key.id, &ctx.namespace) };
        Ok(ListKeysOutput {
            keys: keys.into_iter().map(|key| entry(key)).collect(),
            next_marker: last.map(|key| pagination::seal(ctx, Listing::Keys, &of, &key.id.0)),
        })
    }
}

use_case! {
    /// Lists a key's policy names. There is always exactly one.
    ListKeyPolicies(ListKeyPoliciesInput => ListKeyPoliciesRequest) -> ListKeyPoliciesOutput = shape::list_key_policies;
}

impl Read for ListKeyPolicies {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        find(&request.key, ctx)?;
        if request.page.marker.is_some() {
            // The result always fits on one page, so no marker is ever issued.
            return Err(pagination::invalid());
        }
        Ok(ListKeyPoliciesOutput { policy_names: vec![DEFAULT_NAME] })
    }
}

use_case! {
    /// Lists the rotations of a key, oldest first.
    ListKeyRotations(ListKeyRotationsInput => ListKeyRotationsRequest) -> ListKeyRotationsOutput
        = shape::list_key_rotations;
}

impl Read for ListKeyRotations {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let key = rotatable(find(&request.key, ctx)?, Self::ACTION, ctx)?;
        let of = [&key.id.0[..], &[u8::from(request.all_material)]];
        let open = |marker: &String| pagination::open_number(ctx, Listing::Rotations, &of, marker);
        let after = request.page.marker.as_ref().map(open).transpose()?;
        let materials =
            (1..=key.newest_material()).filter(|number| after.is_none_or(|after| u64::from(*number) > after));
        let first_rotated = key.rotation_history().next().map(|(number, _)| number);
        let is_listed = |number: &u32| request.all_material || first_rotated.is_some_and(|first| *number >= first);
        let (numbers, last) = page(materials.filter(is_listed), request.page.limit);
        let next_marker =
            last.map(|number| pagination::seal(ctx, Listing::Rotations, &of, &u64::from(number).to_le_bytes()));
        let entry = |number| rotation(&key, number, &ctx.namespace);
        Ok(ListKeyRotationsOutput { rotations: numbers.into_iter().map(entry).collect(), next_marker })
    }
}

fn rotation(key: &EncryptionKey, number: u32, namespace: &Namespace) -> RotationsListEntry {
    let rotation = key.rotation_history().find(|(rotated, _)| *rotated == number).map(|(_, rotation)| rotation);
    let state = if number == key.newest_material() { "CURRENT" } else { "NON_CURRENT" };
    RotationsListEntry {
        key_id: arn_of(key.id, namespace),
        key_material_id: material_id(key.id, number),
        key_material_state: Some(state),
        rotation_date: rotation.map(|rotation| rotation.at),
        rotation_type: rotation.map(|rotation| match rotation.kind {
            state::RotationKind::Automatic => "AUTOMATIC",
            state::RotationKind::OnDemand => "ON_DEMAND",
        }),
    }
}

use_case! {
    ListResourceTags(ListResourceTagsInput => ListResourceTagsRequest) -> ListResourceTagsOutput
        = shape::list_resource_tags;
}

impl Read for ListResourceTags {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let key = find(&request.key, ctx)?;
        let of = [&key.id.0[..]];
        // Tags are sorted by key, so a page can resume after a tag that has since been removed.
        let after = match &request.page.marker {
            Some(marker) => Some(pagination::open(ctx, Listing::Tags, &of, marker)?),
            None => None,
        };
        let mut tags: Vec<_> = key.tags.iter().collect();
        tags.sort_unstable_by(|one, other| one.key.cmp(&other.key));
        let behind = |tag: &&types::Tag| after.as_ref().is_none_or(|after| tag.key.as_bytes() > &after[..]);
        let (tags, last) = page(tags.into_iter().filter(behind), request.page.limit);
        Ok(ListResourceTagsOutput {
            next_marker: last.map(|tag| pagination::seal(ctx, Listing::Tags, &of, tag.key.as_bytes())),
            tags: tags.into_iter().cloned().collect(),
        })
    }
}
