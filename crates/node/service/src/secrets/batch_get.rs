//! `BatchGetSecretValue`: reading several secrets in one request.

use std::sync::Arc;

use state::Secret;
use types::ApiError;

use super::get::current;
use super::list::page;
use super::messages::{BatchErrorOutput, BatchGetSecretValueInput, BatchGetSecretValueOutput};
use super::next_token::Lister;
use super::targets::CurrentValue;
use super::validate::{self, BatchGetSecretValueRequest, NamedSecret};
use crate::pipeline::authorize::{Action, Authorized, Target, authorize};
use crate::pipeline::macros::use_case;
use crate::pipeline::{Read, RequestContext};

/// Work budget charged per value, based on the cost of decrypting the largest possible value.
const STEPS_PER_VALUE: u64 = 1 << 16;

use_case! {
    /// Reads the current values of several secrets. Each is read as by `GetSecretValue` and fails independently.
    BatchGetSecretValue(BatchGetSecretValueInput => BatchGetSecretValueRequest) -> BatchGetSecretValueOutput
        = validate::batch_get_secret_value;
}

/// One secret in a batch: the ID to report in errors, the request context of its account, and the lookup result.
type Found<'a> = (String, &'a RequestContext<'a>, Result<&'a Arc<Secret>, ApiError>);

impl Read for BatchGetSecretValue {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let listed: Vec<Arc<Secret>>;
        let mut cross_account: Vec<Option<RequestContext<'_>>> = Vec::new();
        let mut found: Vec<Found<'_>> = Vec::new();
        let mut next_token = None;
        match &*request {
            BatchGetSecretValueRequest::Named(secrets) => {
                for secret in secrets {
                    ctx.work.yield_if_needed().await?;
                    cross_account.push(cross_account_context(secret, ctx));
                }
                for (secret, cross_account) in secrets.iter().zip(&cross_account) {
                    ctx.work.yield_if_needed().await?;
                    let ctx = cross_account.as_ref().unwrap_or(ctx);
                    found.push((secret.given.clone(), ctx, named(secret, ctx)));
                }
            }
            BatchGetSecretValueRequest::Listed(request) => {
                // Filters reveal which secrets exist, so AWS requires both permissions.
                authorize(ctx, Action::ListSecrets, request, &mut None)?;
                (listed, next_token) = page(request, ctx, Lister::BatchGetSecretValue).await?;
                for secret in &listed {
                    ctx.work.yield_if_needed().await?;
                    found.push((secret.arn.as_str().to_owned(), ctx, authorize_listed(secret, ctx)));
                }
            }
        }

        let mut secret_values = Vec::new();
        let mut errors = Vec::new();
        for (secret_id, ctx, secret) in found {
            // Each secret needs a key policy evaluation and a decryption.
            ctx.work.yield_if_needed().await?;
            match secret.and_then(|secret| Ok((secret, current(secret, ctx)?))) {
                Ok((secret, (value, entry))) => {
                    ctx.work.steps.take(STEPS_PER_VALUE);
                    secret_values.push(value);
                    ctx.touch(secret, entry);
                }
                Err(error) => errors.push(BatchErrorOutput { secret_id, error }),
            }
        }
        Ok(BatchGetSecretValueOutput { secret_values, errors, next_token })
    }
}

/// Returns the cross-account request context if the secret is in another account and the caller may read it.
fn cross_account_context<'a>(secret: &NamedSecret, ctx: &RequestContext<'a>) -> Option<RequestContext<'a>> {
    ctx.cross_account(Action::GetSecretValue, &CurrentValue::Named(secret.target.as_ref().ok()?))
}

/// Authorizes and resolves a secret that the caller specified.
fn named<'a>(secret: &NamedSecret, ctx: &'a RequestContext<'_>) -> Result<&'a Arc<Secret>, ApiError> {
    let target = secret.target.as_ref().map_err(ApiError::clone)?;
    may_read(&CurrentValue::Named(target), ctx)?;
    ctx.live_secret(target)
}

/// Authorizes a secret that the filters matched.
fn authorize_listed<'a>(secret: &'a Arc<Secret>, ctx: &RequestContext<'_>) -> Result<&'a Arc<Secret>, ApiError> {
    may_read(&CurrentValue::Found(&secret.arn), ctx).map(|()| secret)
}

fn may_read(value: &CurrentValue<'_>, ctx: &RequestContext<'_>) -> Result<(), ApiError> {
    let mut decision = None;
    let result = authorize(ctx, Action::GetSecretValue, value, &mut decision).map(drop);
    if let (Some(secret), Some(decision)) = (value.resource(), decision) {
        ctx.work.store_decision(secret, decision);
    }
    result
}
