//! Paginated KMS requests, for use with [`Client::list`](crate::Client::list).

use proto::keys::v1 as pb;

use super::requests::ListGrants;
use super::responses::{Alias, Grant, KeyEntry, KeyRotation};
use crate::listing::listings;

/// A request to list all keys.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct ListKeys(pb::ListKeysRequest);

/// A request to list the aliases of all keys or of one key.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct ListAliases(pb::ListAliasesRequest);

impl ListAliases {
    /// Lists only the aliases of this key.
    pub fn key_id(mut self, key_id: impl Into<String>) -> Self {
        self.0.key_id = Some(key_id.into());
        self
    }
}

/// A request to list all versions of a key's material, including the initial one.
#[derive(Clone, Debug)]
#[must_use]
pub struct ListKeyRotations(pb::ListKeyRotationsRequest);

impl ListKeyRotations {
    /// Creates a request for the given key.
    pub fn new(key_id: impl Into<String>) -> Self {
        let include_key_material = Some("ALL_KEY_MATERIAL".to_owned());
        Self(pb::ListKeyRotationsRequest { key_id: key_id.into(), include_key_material, ..Default::default() })
    }
}

/// A request to list a key's tags.
#[derive(Clone, Debug)]
#[must_use]
pub struct ListResourceTags(pb::ListResourceTagsRequest);

impl ListResourceTags {
    /// Creates a request for the given key.
    pub fn new(key_id: impl Into<String>) -> Self {
        Self(pb::ListResourceTagsRequest { key_id: key_id.into(), ..Default::default() })
    }
}

/// A request to list the grants that a principal may retire.
#[derive(Clone, Debug)]
#[must_use]
pub struct ListRetirableGrants(pb::ListRetirableGrantsRequest);

impl ListRetirableGrants {
    /// Creates a request for the given principal.
    pub fn new(retiring_principal: impl Into<String>) -> Self {
        Self(pb::ListRetirableGrantsRequest { retiring_principal: retiring_principal.into(), ..Default::default() })
    }
}

listings! {
    ListKeys, pb::ListKeysRequest: keys by |entry| Ok(key(entry)) => KeyEntry, marker, next_marker;
    ListAliases, pb::ListAliasesRequest: aliases by |entry| Ok(Alias::from_proto(entry)) => Alias, marker, next_marker;
    ListKeyRotations, pb::ListKeyRotationsRequest:
        rotations by |entry| Ok(KeyRotation::from_proto(entry)) => KeyRotation, marker, next_marker;
    ListResourceTags, pb::ListResourceTagsRequest:
        tags by |tag| Ok((tag.tag_key, tag.tag_value)) => (String, String), marker, next_marker;
    ListGrants, pb::ListGrantsRequest: grants by |entry| Ok(Grant::from_proto(entry)) => Grant, marker, next_marker;
    ListRetirableGrants, pb::ListRetirableGrantsRequest:
        grants by |entry| Ok(Grant::from_proto(entry)) => Grant, marker, next_marker;
}

fn key(entry: pb::KeyListEntry) -> KeyEntry {
    KeyEntry { key_id: entry.key_id, key_arn: entry.key_arn }
}
