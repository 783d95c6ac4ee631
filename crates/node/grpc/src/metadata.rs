//! gRPC metadata keys. Each is accepted with and without the `x-` prefix, so that callers need not remember which form
//! to use.

use proto::tonic::metadata::{Ascii, KeyRef, MetadataMap, MetadataValue};
use proto::{REGION_METADATA, REQUEST_ID_METADATA, SESSION_TOKEN_METADATA};
use types::ApiError;
use types::consistency::{AGE_HEADER, APPLIED_INDEX_HEADER, CONSISTENCY_HEADER};

/// The two spellings of a metadata key.
pub(crate) type KeySpellings = [&'static str; 2];

pub(crate) const REGION: KeySpellings = [REGION_METADATA, "x-conclave-region"];
/// The session token of the call.
pub(crate) const SESSION_TOKEN: KeySpellings = [SESSION_TOKEN_METADATA, "x-conclave-session-token"];
/// The requested read consistency.
pub(crate) const CONSISTENCY: KeySpellings = [CONSISTENCY_HEADER, "conclave-consistency"];
/// Words to append to the user agent, which most gRPC libraries fix for a whole channel.
pub(crate) const EXTRA_USER_AGENT: &str = "x-user-agent";

/// Response metadata keys. A proxy may echo them in a request, where they are ignored.
const RESPONSE_KEYS: [&str; 3] = [REQUEST_ID_METADATA, AGE_HEADER, APPLIED_INDEX_HEADER];

/// Returns all values of a key, under either spelling.
pub(crate) fn values(metadata: &MetadataMap, names: KeySpellings) -> impl Iterator<Item = &MetadataValue<Ascii>> {
    names.into_iter().flat_map(move |name| metadata.get_all(name))
}

/// Rejects unknown `conclave-` metadata keys with a Validation error. If a misspelled region key were ignored, the call
/// would act on a different secret.
pub(crate) fn reject_unknown_keys(metadata: &MetadataMap) -> Result<(), ApiError> {
    let is_known = |name: &str| {
        let is_ours = name.strip_prefix("x-").unwrap_or(name).starts_with("conclave-");
        !is_ours || [REGION, SESSION_TOKEN, CONSISTENCY].as_flattened().contains(&name) || RESPONSE_KEYS.contains(&name)
    };
    let mut names = metadata.keys().map(|key| match key {
        KeyRef::Ascii(key) => key.as_str(),
        KeyRef::Binary(key) => key.as_str(),
    });
    names.find(|name| !is_known(name)).map_or(Ok(()), |name| {
        let [[region, _], [session, _], [consistency, _]] = [REGION, SESSION_TOKEN, CONSISTENCY];
        Err(ApiError::validation(format_args!(
            "Unknown metadata key {name}. Valid keys are {region}, {session} and {consistency}"
        )))
    })
}
