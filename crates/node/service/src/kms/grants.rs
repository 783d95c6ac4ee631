//! KMS grants: permissions to use a key in addition to its key policy.
//!
//! This module manages grants. They are evaluated during authorization, together with policies.

use std::collections::BTreeMap;
use std::iter;
use std::sync::Arc;

use state::{Applied, Grant, GrantId, KeyChange, KeyRefusal, NewGrant};
use types::{ApiError, ErrorCode, KeyId, limits};

use super::list::page;
use super::messages::{
    CreateGrantInput, CreateGrantOutput, GrantConstraints, GrantListEntry, ListGrantsInput, ListGrantsOutput,
    ListRetirableGrantsInput, RetireGrantInput, RevokeGrantInput,
};
use super::pagination::{self, Listing};
use super::validate::{
    self as shape, CreateGrantRequest, ListGrantsRequest, ListRetirableGrantsRequest, RetireGrantRequest, RetiredGrant,
    RevokeGrantRequest, no_grant, no_such_token,
};
use super::{arn_of, change, refusal, refusal_of, stop_if_dry_run, usable};
use crate::pipeline::authorize::Authorized;
use crate::pipeline::macros::use_case;
use crate::pipeline::resource_id::find;
use crate::pipeline::{Plan, Read, RequestContext, UseCase, Write};

use_case! {
    CreateGrant(CreateGrantInput => CreateGrantRequest) -> CreateGrantOutput = shape::create_grant;
}

impl Write for CreateGrant {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let key = usable(&request.key, Self::ACTION, ctx)?;
        let settings = &request.terms;
        if !key.kind.accepts_grant(settings) {
            let usage = key.kind.spec().usage();
            let message = format!("The grant has operations or constraints that key usage {usage} does not support.");
            return Err(ApiError::new(ErrorCode::Validation, message));
        }
        [Some(&settings.grantee), settings.retiring.as_ref()]
            .into_iter()
            .flatten()
            .try_for_each(|arn| check_principal_exists(arn, ctx))?;
        stop_if_dry_run(request.dry_run)?;
        let grant =
            NewGrant { id: GrantId(key_service::random()), terms: request.terms.clone(), keeps_principals: true };
        Ok(change(key, KeyChange::Grant(grant)))
    }

    fn output(applied: Applied, _: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        let Applied::Granted { key, grant } = applied else { return None };
        Some(CreateGrantOutput { grant_token: pagination::grant_token(ctx, key, grant), grant_id: grant.to_string() })
    }

    fn refused_by_key(rejection: KeyRefusal, request: &Self::Request, ctx: &RequestContext<'_>) -> ApiError {
        refusal_of(rejection, &request.key, Self::ACTION, ctx)
    }
}

use_case! {
    /// Lists the grants of a key, oldest first.
    ListGrants(ListGrantsInput => ListGrantsRequest) -> ListGrantsOutput = shape::list_grants;
}

impl Read for ListGrants {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let key = find(&request.key, ctx)?;
        let only = request.grant.as_ref().map(|grant| grant.as_ref().map_err(ApiError::clone)).transpose()?;
        if let Some(id) = only {
            ctx.state().grant(&key.id, id).ok_or_else(|| no_grant(id))?;
        }
        let grantee = request.grantee.as_deref();
        let of = [
            &key.id.0[..],
            only.map_or(&[][..], |id| &id.0[..]),
            grantee.unwrap_or_default().as_bytes(),
            &[u8::from(request.of_service)],
        ];
        let open = |marker: &String| pagination::open_number(ctx, Listing::Grants, &of, marker);
        let after = request.page.marker.as_ref().map(open).transpose()?;
        let state = ctx.state();
        let is_behind = |grant: &&Arc<Grant>| after.is_none_or(|after| grant.uid > after);
        let grants: Box<dyn Iterator<Item = &Arc<Grant>> + Send> = match (only, grantee) {
            _ if request.of_service => Box::new(iter::empty()),
            (Some(id), grantee) => {
                let has = move |grant: &&Arc<Grant>| grantee.is_none_or(|of| grant.terms.grantee.as_ref() == of);
                Box::new(state.grant(&key.id, id).into_iter().filter(is_behind).filter(has))
            }
            (None, Some(grantee)) => Box::new(state.grants_of_grantee(&key.id, grantee, after)),
            (None, None) => Box::new(state.grants_of(&key.id, after)),
        };
        let (grants, last) = described(page(grants, request.page.limit), ctx);
        let next_marker = last.map(|grant| pagination::seal(ctx, Listing::Grants, &of, &grant.uid.to_le_bytes()));
        Ok(ListGrantsOutput { grants, next_marker })
    }
}

/// Converts a page of grants to response entries, and returns the last grant if there are more pages. The page may be
/// shortened if its encryption contexts are large.
fn described<'a>(
    (grants, last): (Vec<&'a Arc<Grant>>, Option<&'a Arc<Grant>>),
    ctx: &RequestContext<'_>,
) -> (Vec<GrantListEntry>, Option<&'a Arc<Grant>>) {
    let mut entries: Vec<_> = grants.iter().map(|grant| entry(grant, ctx)).collect();
    let fitting = api::count_fitting(&entries, limits::PAGE_BYTES);
    let last = if fitting < entries.len() { fitting.checked_sub(1).map(|last| grants[last]) } else { last };
    entries.truncate(fitting);
    (entries, last)
}

use_case! {
    /// Lists the grants that a principal may retire, across the account's keys in the region.
    ListRetirableGrants(ListRetirableGrantsInput => ListRetirableGrantsRequest) -> ListGrantsOutput
        = |input, _| shape::list_retirable_grants(input);
}

impl Read for ListRetirableGrants {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let retiring = request.retiring.as_deref().unwrap_or_default();
        let of = [retiring.as_bytes()];
        let open = |marker: &String| pagination::open_number(ctx, Listing::RetirableGrants, &of, marker);
        let after = request.page.marker.as_ref().map(open).transpose()?;
        let grants = ctx.state().retirable_grants(&ctx.namespace, retiring, after);
        let (grants, last) = described(page(grants, request.page.limit), ctx);
        let next_marker =
            last.map(|grant| pagination::seal(ctx, Listing::RetirableGrants, &of, &grant.uid.to_le_bytes()));
        Ok(ListGrantsOutput { grants, next_marker })
    }
}

use_case! {
    RevokeGrant(RevokeGrantInput => RevokeGrantRequest) -> () = shape::revoke_grant;
}

impl Write for RevokeGrant {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let key = find(&request.key, ctx)?;
        let grant = *request.grant.as_ref().map_err(ApiError::clone)?;
        ctx.state().grant(&key.id, &grant).ok_or_else(|| no_grant(grant))?;
        stop_if_dry_run(request.dry_run)?;
        Ok(change(key, KeyChange::Revoke(grant)))
    }

    fn output(applied: Applied, _: &Self::Request, _: &RequestContext<'_>) -> Option<Self::Output> {
        matches!(applied, Applied::KeyChanged { .. }).then_some(())
    }

    fn refused_by_key(rejection: KeyRefusal, request: &Self::Request, ctx: &RequestContext<'_>) -> ApiError {
        refusal_of(rejection, &request.key, Self::ACTION, ctx)
    }
}

use_case! {
    RetireGrant(RetireGrantInput => RetireGrantRequest) -> () = shape::retire_grant;
}

impl Write for RetireGrant {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let (key, grant) = retired(request, ctx)?;
        stop_if_dry_run(request.dry_run)?;
        let key = ctx.state().encryption_key(&key).ok_or_else(|| no_grant(grant))?;
        Ok(change(key, KeyChange::Retire(grant)))
    }

    fn output(applied: Applied, _: &Self::Request, _: &RequestContext<'_>) -> Option<Self::Output> {
        matches!(applied, Applied::KeyChanged { .. }).then_some(())
    }

    fn refused_by_key(what: KeyRefusal, request: &Self::Request, ctx: &RequestContext<'_>) -> ApiError {
        match retired(request, ctx) {
            Ok((key, _)) => refusal(what, key, Self::ACTION, ctx),
            Err(error) => error,
        }
    }
}

/// Resolves the grant named by a `RetireGrant` request. Fails if it does not exist.
fn retired(request: &RetireGrantRequest, ctx: &RequestContext<'_>) -> Result<(KeyId, GrantId), ApiError> {
    let (key, grant) = match &request.grant {
        RetiredGrant::Token(token) => pagination::grant_of_token(ctx, token).ok_or_else(no_such_token)?,
        RetiredGrant::Named { key, grant } => (find(key, ctx)?.id, *grant.as_ref().map_err(ApiError::clone)?),
    };
    ctx.state().grant(&key, &grant).ok_or_else(|| no_grant(grant))?;
    Ok((key, grant))
}

/// Returns the grant named by a `RetireGrant` request, which is needed to authorize that request.
pub(crate) fn retired_grant<'a>(request: &RetireGrantRequest, ctx: &'a RequestContext<'_>) -> Option<&'a Arc<Grant>> {
    let (key, grant) = retired(request, ctx).ok()?;
    ctx.state().grant(&key, &grant)
}

/// Rejects a grant to a nonexistent user or role in the caller's account. Such a grant would never apply, even to a
/// principal created later with the same name. Principals in other accounts are not checked, to avoid revealing whether
/// they exist.
///
/// # Errors
/// `InvalidArn`, which AWS also returns until a new principal has propagated.
fn check_principal_exists(principal: &str, ctx: &RequestContext<'_>) -> Result<(), ApiError> {
    let mut parts = principal.splitn(6, ':').skip(4);
    let account = parts.next().and_then(|account| account.parse().ok());
    let name = parts.next().unwrap_or_default();
    let is_identity = ["user/", "role/", "assumed-role/"].iter().any(|kind| name.starts_with(kind));
    if !is_identity || account != ctx.principal.account() || ctx.state().id_of_arn(principal).is_some() {
        return Ok(());
    }
    Err(ApiError::new(ErrorCode::InvalidArn, format!("ARN does not refer to a valid principal: {principal}")))
}

fn entry(grant: &Grant, ctx: &RequestContext<'_>) -> GrantListEntry {
    let settings = &grant.terms;
    let namespace = &ctx.namespace;
    let principal = |arn: &Arc<str>| ctx.state().render_grant_principal(grant, arn).to_owned();
    let issuer = grant.issuer.account().unwrap_or(namespace.account);
    let texts = |pairs: &BTreeMap<Arc<str>, Arc<str>>| {
        pairs.iter().map(|(key, value)| (key.as_ref().to_owned(), value.as_ref().to_owned())).collect()
    };
    let constraints = GrantConstraints {
        encryption_context_subset: settings.constraints.subset.as_ref().map(texts),
        encryption_context_equals: settings.constraints.equals.as_ref().map(texts),
    };
    let has_constraints =
        constraints.encryption_context_subset.is_some() || constraints.encryption_context_equals.is_some();
    GrantListEntry {
        key_id: arn_of(grant.key, namespace),
        grant_id: grant.id.to_string(),
        name: settings.name.as_deref().map(str::to_owned),
        creation_date: grant.created,
        grantee_principal: principal(&settings.grantee),
        retiring_principal: settings.retiring.as_ref().map(principal),
        issuing_account: format!("arn:aws:iam::{issuer}:root"),
        operations: settings.operations.iter().map(|operation| operation.name().to_owned()).collect(),
        constraints: has_constraints.then_some(constraints),
    }
}
