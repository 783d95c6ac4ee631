//! The DescribeSecret operation, and the secret description that it shares with listings.

use policy::Effect;
use state::Secret;
use types::ApiError;

use super::messages::{DescribeSecretInput, SecretDescription};
use super::validate::{self, DescribeSecretRequest};
use super::{replication, usage};
use crate::pipeline::authorize::Authorized;
use crate::pipeline::macros::use_case;
use crate::pipeline::{Read, RequestContext};
use crate::rotation::{rotate_secret, status};

use_case! {
    /// Reads a secret's metadata, even if the secret is scheduled for deletion.
    DescribeSecret(DescribeSecretInput => DescribeSecretRequest) -> SecretDescription = validate::describe_secret;
}

impl Read for DescribeSecret {
    const MAY_BE_RELAXED: bool = true;
    const SHOWS_ACCESS_DATES: bool = true;

    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        Ok(describe_fully(ctx.secret(&request.secret)?, ctx))
    }
}

/// Describes a secret as DescribeSecret does.
pub(super) fn describe_fully(secret: &Secret, ctx: &RequestContext<'_>) -> SecretDescription {
    let mut description = describe(secret, ctx);
    description.replication_status = replication::describe(&secret.name, ctx.state().replication(secret));
    description.usage.dependents = usage::describe_dependents(secret, ctx);
    let policy = ctx.state().resource_policy_of(secret);
    description.usage.has_deny_statement =
        policy.is_some_and(|policy| policy.statements().iter().any(|statement| statement.effect == Effect::Deny));
    description
}

/// Describes a secret as listings do, without its replication status and the names of its dependents.
pub(crate) fn describe(secret: &Secret, ctx: &RequestContext<'_>) -> SecretDescription {
    let state = ctx.state();
    // Start from the labels: a secret may have many versions, but few are labelled.
    let holders = secret.labels.iter().filter_map(|(_, holder)| secret.version(holder));
    let mut labelled: Vec<_> = holders.map(|entry| &entry.version).collect();
    labelled.sort_unstable_by_key(|version| version.part);
    labelled.dedup_by_key(|version| version.part);
    SecretDescription {
        arn: secret.arn.clone(),
        name: secret.name.clone(),
        description: secret.description.as_deref().map(str::to_owned),
        kms_key_id: secret.kms_key_id.as_ref().map(|key| key.as_given().to_owned()),
        tags: secret.tags.clone(),
        created_date: secret.created,
        last_changed_date: secret.last_changed,
        last_accessed_date: secret.last_accessed,
        deleted_date: secret.deletion.map(|deletion| deletion.requested),
        primary_region: state.primary_region(secret).cloned(),
        replication_status: Vec::new(),
        rotation: rotate_secret::describe(secret),
        version_ids_to_stages: labelled
            .into_iter()
            .map(|version| (version.id.clone(), secret.stages_of(&version.id)))
            .collect(),
        statuses: status::statuses(secret, state, ctx.now),
        value_date: status::value_date(secret),
        usage: usage::summary(secret, state),
    }
}
