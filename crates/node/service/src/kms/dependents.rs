//! Finds the secrets that need a key, for the warnings about keys that are disabled or scheduled for deletion.

use std::sync::Arc;

use api::responses;
use state::{KmsKeyId, Secret, State};
use types::{ApiError, KeyId};

use super::messages::CountDependentSecretsInput;
use super::validate::{self, KeyRequest};
use crate::pipeline::authorize::Authorized;
use crate::pipeline::macros::use_case;
use crate::pipeline::resource_id::find;
use crate::pipeline::{Read, RequestContext};

/// The cost of looking at one secret.
const STEPS_PER_SECRET: u64 = 256;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DependentSecrets {
    pub(crate) count: u64,
}

responses! {
    DependentSecrets: |output| {
        "Count": output.count,
    }
}

use_case! {
    /// Counts the secrets that need a key.
    CountDependentSecrets(CountDependentSecretsInput => KeyRequest) -> DependentSecrets
        = validate::count_dependent_secrets, action = DescribeKey;
}

impl Read for CountDependentSecrets {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let key = find(&request.key, ctx)?.id;
        let mut count = 0;
        for secret in live_secrets(ctx.state()) {
            count += u64::from(required_keys(ctx.state(), secret).any(|required| required == key));
            ctx.work.steps.take(STEPS_PER_SECRET);
            ctx.work.yield_if_needed().await?;
        }
        Ok(DependentSecrets { count })
    }
}

/// Returns the secrets and replicas of all open accounts, except those that are scheduled for deletion.
pub(crate) fn live_secrets(state: &State) -> impl Iterator<Item = &Arc<Secret>> + Send {
    let open = state.namespaces().filter(|(namespace, _)| state.is_open(namespace.account));
    let secrets = open.flat_map(|(_, index)| &index.by_creation).filter_map(|uid| state.secret(*uid));
    secrets.filter(|secret| !secret.is_scheduled_for_deletion())
}

/// Returns the key for a secret's new values, and the keys of its labelled versions, possibly more than once. They
/// differ if the secret has changed keys without being encrypted again, or if a replica still uses its primary's key.
pub(crate) fn required_keys(state: &State, secret: &Secret) -> impl Iterator<Item = KeyId> {
    let assigned = secret.kms_key_id.as_ref().and_then(KmsKeyId::id);
    let versions = secret.labels.iter().filter_map(|(_, id)| secret.version(id));
    let wrapping = versions.filter_map(|entry| Some(state.used_wrap(secret, &entry.version)?.by.key));
    assigned.into_iter().chain(wrapping)
}
