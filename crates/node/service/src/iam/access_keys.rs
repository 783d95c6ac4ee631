//! IAM access keys. The node that handles the request generates and encrypts the secret, and returns it only once.

use state::{AccessKey, Applied, IdentityChange, IdentityRefusal, Owner};
use std::sync::Arc;
use types::{AccessKeyId, ApiError, Plaintext, UserName};

use super::errors::refusal;
use super::messages::{
    AccessKeyMetadata, CreateAccessKeyInput, CreateAccessKeyOutput, DeleteAccessKeyInput, GetAccessKeyLastUsedInput,
    GetAccessKeyLastUsedOutput, LastUsed, ListAccessKeysInput, ListAccessKeysOutput, UpdateAccessKeyInput,
};
use super::pagination::{Listing, page};
use super::validate::{
    AccessKeyParams, Entity, IdentityRequest, NewAccessKey, Page, create_access_key, delete_access_key,
    get_access_key_last_used, list_access_keys, no_such_key, update_access_key,
};
use super::{applied, change, describe, note, owner};
use crate::pipeline::authorize::{Action, Authorized};
use crate::pipeline::macros::{changes, use_case};
use crate::pipeline::{Plan, Read, RequestContext, UseCase, Write};

use_case! {
    /// Creates an access key for the specified user, or for the caller by default.
    CreateAccessKey(CreateAccessKeyInput => IdentityRequest<NewAccessKey>) -> CreateAccessKeyOutput = create_access_key;
    /// Lists the access keys of a user, or of the caller.
    ListAccessKeys(ListAccessKeysInput => IdentityRequest<Page>) -> ListAccessKeysOutput = list_access_keys;
    /// Returns an access key's owner and when it was last used.
    GetAccessKeyLastUsed(GetAccessKeyLastUsedInput => IdentityRequest<AccessKeyId>) -> GetAccessKeyLastUsedOutput
        = get_access_key_last_used;
}

changes! {
    type Change = IdentityChange;

    /// Activates or deactivates an access key.
    UpdateAccessKey(UpdateAccessKeyInput => IdentityRequest<AccessKeyParams>) -> () = update_access_key,
        change = |request, ctx| {
            let id = key_of(&request.entity, &request.id, ctx)?.id.clone();
            Ok(IdentityChange::UpdateAccessKey { id, active: request.active })
        };
    /// Deletes an access key.
    DeleteAccessKey(DeleteAccessKeyInput => IdentityRequest<AccessKeyParams>) -> () = delete_access_key,
        change = |request, ctx| {
            let id = key_of(&request.entity, &request.id, ctx)?.id.clone();
            Ok(IdentityChange::DeleteAccessKey(id))
        };
}

impl Write for CreateAccessKey {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let owner = owner(&request.entity, ctx)?;
        let secret = request.seal(ctx.barrier);
        Ok(change(ctx, IdentityChange::CreateAccessKey { owner, id: request.id.clone(), secret }))
    }

    fn output(done: Applied, request: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        if let Ok(owner) = owner(&request.entity, ctx) {
            let id = request.id.clone();
            let secret = [].into();
            note(Self::ACTION, &IdentityChange::CreateAccessKey { owner, id, secret }, ctx);
        }
        let access_key = AccessKeyMetadata {
            user_name: owner(&request.entity, ctx).ok().and_then(|owner| name_of(owner, ctx)),
            access_key_id: request.id.clone(),
            status: "Active",
            create_date: applied(&done)?.at,
        };
        Some(CreateAccessKeyOutput {
            access_key,
            secret_access_key: Plaintext::copy_from(request.secret.expose_secret()),
        })
    }

    fn refused_by_identity(reason: IdentityRefusal, request: &Self::Request, _: &RequestContext<'_>) -> ApiError {
        refusal(reason, &request.entity)
    }
}

impl Read for ListAccessKeys {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let owner = owner(&request.entity, ctx)?;
        let name = name_of(owner, ctx);
        let of = match owner {
            Owner::Root(_) => "root",
            Owner::User(ref id) => id.as_str(),
        };
        let listing = Listing { action: Action::ListAccessKeys, of: &[of] };
        let keys = ctx.state().access_keys_of(&owner).map(|key| (key.id.as_str().to_owned(), key));
        let (keys, marker) = page(ctx, &listing, &request, keys)?;
        let access_key_metadata = keys.into_iter().map(|key| describe::access_key(key, name.as_ref())).collect();
        Ok(ListAccessKeysOutput { access_key_metadata, marker })
    }
}

impl Read for GetAccessKeyLastUsed {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let id: &AccessKeyId = &request;
        let key = ctx.state().access_key(id).filter(|key| is_of_account(key, ctx));
        let key = key.ok_or_else(|| no_such_key(id.as_str()))?;
        let last_used = ctx.state().last_use(id).map(|used| LastUsed {
            date: used.at,
            service_name: used.service.as_ref().to_owned(),
            region: used.region.as_str().to_owned(),
        });
        Ok(GetAccessKeyLastUsedOutput { user_name: name_of(key.owner, ctx), last_used })
    }
}

/// Looks up an access key, if it belongs to `entity`.
fn key_of<'v>(entity: &Entity, id: &str, ctx: &'v RequestContext<'_>) -> Result<&'v Arc<AccessKey>, ApiError> {
    let owner = owner(entity, ctx)?;
    let key = AccessKeyId::parse(id).and_then(|id| ctx.state().access_key(&id)).filter(|key| key.owner == owner);
    key.ok_or_else(|| no_such_key(id))
}

fn is_of_account(key: &AccessKey, ctx: &RequestContext<'_>) -> bool {
    match key.owner {
        Owner::Root(account) => account == ctx.namespace.account,
        Owner::User(id) => ctx.state().user(&id).is_some_and(|user| user.account == ctx.namespace.account),
    }
}

fn name_of(owner: Owner, ctx: &RequestContext<'_>) -> Option<UserName> {
    match owner {
        Owner::Root(_) => None,
        Owner::User(id) => ctx.state().user(&id).map(|user| user.name.clone()),
    }
}
