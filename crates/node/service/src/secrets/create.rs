//! `CreateSecret`: creating a secret and its replicas.

use state::{Applied, Command};
use types::ApiError;

use super::default_key::{SecretKmsKey, given_alias, kms_key_id};
use super::encryption::{authorize_key_assignment, seal};
use super::messages::{CreateSecretInput, CreateSecretOutput};
use super::replication::{describe, new_replicas, no_cross_account, record_overwritten};
use super::validate::{self, CreateSecretRequest};
use crate::pipeline::authorize::{Action, Authorized, also_allowed, may_tag};
use crate::pipeline::encryption::{SealingKeys, VersionRef};
use crate::pipeline::macros::use_case;
use crate::pipeline::{Plan, RequestContext, Write};

use_case! {
    /// Creates a secret, with or without an initial version.
    ///
    /// `apply` decides whether the name is available and whether the token was already used. The command is proposed
    /// either way, and a retry returns the existing secret.
    CreateSecret(CreateSecretInput => CreateSecretRequest) -> CreateSecretOutput = validate::create_secret;
}

impl Write for CreateSecret {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let key = SecretKmsKey::from_request(request.kms_key_id.as_deref(), &ctx.namespace, ctx)?;
        if request.of_other_account {
            return Err(no_cross_account());
        }
        may_tag(ctx, Action::TagResource, &request.tags, &**request)?;
        if !request.replicas.regions.is_empty() {
            also_allowed(ctx, Action::ReplicateSecretToRegions, &**request)?;
        }
        let replicas = new_replicas(&request.replicas, &request.name, ctx)?;
        let keys = key.or_create_command(&ctx.namespace, ctx).and_then(|own| Ok((own, replicas.keys(ctx)?)));
        let (own, replica_keys) = match keys {
            Ok(keys) => keys,
            Err(make) => return Ok(Plan::Prepare(*make)),
        };
        let keys = SealingKeys { own, replicas: replica_keys };
        let arn = &request.arn;
        if request.kms_key_id.is_some() {
            authorize_key_assignment(&own, arn, ctx)?;
        }
        for (_, key) in &keys.replicas {
            authorize_key_assignment(key, arn, ctx)?;
        }
        let of = VersionRef { namespace: &ctx.namespace, name: &request.name, arn, version: &request.token };
        let value = request.value.as_ref().map(|value| seal(&keys, &of, value, ctx)).transpose()?;
        Ok(Plan::Propose(Command::CreateSecret(state::CreateSecret {
            namespace: ctx.namespace.clone(),
            name: request.name.clone(),
            token: request.token.clone(),
            description: request.description.clone(),
            kms_key_id: kms_key_id(&own, request.kms_key_id.as_deref(), &ctx.namespace),
            key_alias: given_alias(request.kms_key_id.as_deref(), &ctx.namespace),
            tags: request.tags.clone(),
            value,
            arn: arn.clone(),
            add_replicas: replicas.into_command(|_| Ok(None))?,
        })))
    }

    fn output(applied: Applied, request: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        record_overwritten(&applied, &request.replicas, ctx);
        let (arn, name, version_id, regions) = match applied {
            Applied::Written { arn, name, version, .. } => (arn, name, version, Vec::new()),
            Applied::Replicated { arn, name, version, regions } => (arn, name, version, regions),
            _ => return None,
        };
        let replication_status = describe(&name, regions);
        Some(CreateSecretOutput { arn, name, version_id, replication_status })
    }
}
