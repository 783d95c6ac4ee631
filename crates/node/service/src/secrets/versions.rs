//! The ListSecretVersionIds operation.

use state::{Secret, VersionEntry};
use types::ApiError;

use super::default_key::listed_id;
use super::messages::{ListSecretVersionIdsInput, ListSecretVersionIdsOutput, VersionDescription};
use super::next_token::VersionListing;
use super::validate::{self, ListSecretVersionIdsRequest};
use crate::pipeline::authorize::Authorized;
use crate::pipeline::macros::use_case;
use crate::pipeline::{Read, RequestContext};

use_case! {
    /// Lists a secret's versions that have a value, even if the secret is scheduled for deletion.
    ListSecretVersionIds(ListSecretVersionIdsInput => ListSecretVersionIdsRequest) -> ListSecretVersionIdsOutput
        = validate::list_secret_version_ids;
}

impl Read for ListSecretVersionIds {
    const MAY_BE_RELAXED: bool = true;
    const SHOWS_ACCESS_DATES: bool = true;

    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let secret = ctx.secret(&request.secret)?;
        let listing = VersionListing {
            principal: &ctx.principal,
            arn: &secret.arn,
            include_deprecated: request.include_deprecated,
        };
        let after = request.next_token.as_deref().map(|token| listing.open(ctx.barrier, token)).transpose()?;

        let is_listed = |entry: &&VersionEntry| {
            entry.version.value.is_some()
                && after.is_none_or(|after| entry.version.part > after)
                && (request.include_deprecated || secret.is_labelled(&entry.version.id))
        };
        let mut listed = secret.versions.iter().filter(is_listed).peekable();
        let page: Vec<&VersionEntry> = listed.by_ref().take(request.max_results).collect();
        let ended_at = page.last().filter(|_| listed.peek().is_some()).map(|entry| entry.version.part);
        Ok(ListSecretVersionIdsOutput {
            arn: secret.arn.clone(),
            name: secret.name.clone(),
            versions: page.into_iter().map(|entry| describe(secret, entry, ctx)).collect(),
            next_token: ended_at.map(|part| listing.seal(ctx.barrier, part)),
        })
    }
}

fn describe(secret: &Secret, entry: &VersionEntry, ctx: &RequestContext<'_>) -> VersionDescription {
    let version = &entry.version;
    VersionDescription {
        version_id: version.id.clone(),
        version_stages: secret.stages_of(&version.id),
        created_date: version.created,
        last_accessed_date: entry.last_accessed,
        kms_key_ids: listed_id(secret, version, ctx.state()).into_iter().collect(),
    }
}
