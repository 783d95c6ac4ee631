//! KMS alias operations.

use state::{Applied, Command, EncryptionKey, KeyRefusal};
use types::{AliasName, ApiError, ErrorCode, KeyId, Namespace};

use super::list::page;
use super::messages::{
    AliasListEntry, CreateAliasInput, DeleteAliasInput, ListAliasesInput, ListAliasesOutput, UpdateAliasInput,
};
use super::pagination::{self, Listing};
use super::validate::{self as shape, AliasRequest, DeleteAliasRequest, ListAliasesRequest};
use super::{arn_of_alias, refusal};
use crate::pipeline::authorize::{Action, Authorized, KeyObject, Object, must_be_allowed};
use crate::pipeline::macros::use_case;
use crate::pipeline::resource_id::{DEFAULT_ALIAS, find, no_alias, of_alias, unnamed_default};
use crate::pipeline::{Plan, Read, RequestContext, UseCase, Write};

use_case! {
    CreateAlias(CreateAliasInput => AliasRequest) -> () = shape::create_alias;
}

impl Write for CreateAlias {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let key = find(&request.key, ctx)?;
        authorize_alias_target(key, Self::ACTION, ctx)?;
        let namespace = ctx.namespace.clone();
        let name = request.name.clone();
        let key = key.id;
        Ok(Plan::Propose(Command::CreateAlias(state::CreateAlias { namespace, name, key })))
    }

    fn output(applied: Applied, _: &Self::Request, _: &RequestContext<'_>) -> Option<Self::Output> {
        done(&applied)
    }

    fn refused_by_key(what: KeyRefusal, request: &Self::Request, ctx: &RequestContext<'_>) -> ApiError {
        refused(what, request, Self::ACTION, ctx)
    }
}

use_case! {
    /// Points an existing alias at a key with the same usage.
    UpdateAlias(UpdateAliasInput => AliasRequest) -> () = shape::update_alias;
}

impl Write for UpdateAlias {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        check_alias_exists(&request.name, Self::ACTION, ctx)?;
        let key = find(&request.key, ctx)?;
        authorize_alias_target(key, Self::ACTION, ctx)?;
        of_alias(&request.name, ctx).map_or(Ok(()), |before| authorize_alias_target(before, Self::ACTION, ctx))?;
        let namespace = ctx.namespace.clone();
        let name = request.name.clone();
        let key = key.id;
        Ok(Plan::Propose(Command::UpdateAlias(state::UpdateAlias { namespace, name, key })))
    }

    fn output(applied: Applied, _: &Self::Request, _: &RequestContext<'_>) -> Option<Self::Output> {
        done(&applied)
    }

    fn refused_by_key(what: KeyRefusal, request: &Self::Request, ctx: &RequestContext<'_>) -> ApiError {
        refused(what, request, Self::ACTION, ctx)
    }
}

use_case! {
    DeleteAlias(DeleteAliasInput => DeleteAliasRequest) -> () = shape::delete_alias;
}

impl Write for DeleteAlias {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        check_alias_exists(&request.name, Self::ACTION, ctx)?;
        of_alias(&request.name, ctx).map_or(Ok(()), |key| authorize_alias_target(key, Self::ACTION, ctx))?;
        let namespace = ctx.namespace.clone();
        let name = request.name.clone();
        Ok(Plan::Propose(Command::DeleteAlias(state::DeleteAlias { namespace, name })))
    }

    fn output(applied: Applied, _: &Self::Request, _: &RequestContext<'_>) -> Option<Self::Output> {
        done(&applied)
    }

    fn refused_by_key(what: KeyRefusal, _: &Self::Request, ctx: &RequestContext<'_>) -> ApiError {
        // The only possible rejection here is a reserved alias name, whose message does not name a key.
        refusal(what, KeyId::default(), Self::ACTION, ctx)
    }
}

/// Checks that the caller may change the key's aliases. AWS requires the permission on both the key and the alias.
fn authorize_alias_target(key: &EncryptionKey, action: Action, ctx: &RequestContext<'_>) -> Result<(), ApiError> {
    let object = KeyObject::found(key, ctx);
    let arn = object.arn.clone();
    must_be_allowed(ctx, action, &Object::Key(object), Some(&arn)).map(drop)
}

use_case! {
    /// Lists the account's aliases in the region, optionally only those of one key.
    ListAliases(ListAliasesInput => ListAliasesRequest) -> ListAliasesOutput = shape::list_aliases;
}

impl Read for ListAliases {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let key = request.key.as_ref().map(|key| find(key, ctx)).transpose()?.map(|key| key.id);
        let of = [key.as_ref().map_or(&[][..], |key| &key.0[..])];
        let after = match &request.page.marker {
            Some(marker) => Some(alias_from_marker(&pagination::open(ctx, Listing::Aliases, &of, marker)?)?),
            None => None,
        };
        let namespace = &ctx.namespace;
        let state = ctx.state();
        let aliases: Box<dyn Iterator<Item = _> + Send> = match &key {
            None => Box::new(state.aliases(namespace, after.as_ref())),
            Some(key) => {
                let after = after.as_ref().map(|name| (namespace, name));
                Box::new(state.aliases_of(key, after).filter(|alias| alias.namespace == *namespace))
            }
        };
        let listed = aliases.map(|alias| AliasListEntry {
            alias_name: alias.name.as_str().to_owned(),
            alias_arn: arn_of_alias(&alias.name, namespace),
            target_key_id: alias.key.to_string(),
            creation_date: alias.created,
            last_updated_date: alias.updated,
        });
        let unnamed = unnamed_default(ctx)
            .filter(|default| key.is_none_or(|key| key == default.id))
            .filter(|_| after.as_ref().is_none_or(|after| after.as_str() < DEFAULT_ALIAS))
            .map(|key| default_entry(key, namespace));
        let (aliases, last) = page(merged(listed, unnamed), request.page.limit);
        Ok(ListAliasesOutput {
            next_marker: last.map(|last| pagination::seal(ctx, Listing::Aliases, &of, last.alias_name.as_bytes())),
            aliases,
        })
    }
}

/// Merges one extra alias into a sorted listing.
fn merged(
    listed: impl Iterator<Item = AliasListEntry>,
    mut more: Option<AliasListEntry>,
) -> impl Iterator<Item = AliasListEntry> {
    let mut listed = listed.peekable();
    std::iter::from_fn(move || match (listed.peek(), &more) {
        (Some(next), Some(one)) if one.alias_name < next.alias_name => more.take(),
        (Some(_), _) => listed.next(),
        (None, _) => more.take(),
    })
}

fn default_entry(key: &EncryptionKey, namespace: &Namespace) -> AliasListEntry {
    AliasListEntry {
        alias_name: DEFAULT_ALIAS.to_owned(),
        alias_arn: format!("arn:aws:kms:{}:{}:{DEFAULT_ALIAS}", namespace.region, namespace.account),
        target_key_id: key.id.to_string(),
        creation_date: key.created,
        last_updated_date: key.created,
    }
}

fn alias_from_marker(position: &[u8]) -> Result<AliasName, ApiError> {
    let name = str::from_utf8(position).ok().and_then(|name| AliasName::parse(name).ok());
    name.ok_or_else(pagination::invalid)
}

/// Checks that the alias exists and is not reserved. AWS managed aliases cannot be changed.
fn check_alias_exists(name: &AliasName, action: Action, ctx: &RequestContext<'_>) -> Result<(), ApiError> {
    if name.is_reserved() {
        return Err(refusal(KeyRefusal::AliasReserved, KeyId::default(), action, ctx));
    }
    let found = ctx.state().alias(&ctx.namespace, name);
    found.map(drop).ok_or_else(|| no_alias(&ctx.namespace, name))
}

fn refused(what: KeyRefusal, request: &AliasRequest, action: Action, ctx: &RequestContext<'_>) -> ApiError {
    if what == KeyRefusal::AliasExists {
        let arn = arn_of_alias(&request.name, &ctx.namespace);
        return ApiError::new(ErrorCode::AlreadyExists, format!("An alias with the name {arn} already exists"));
    }
    if what == KeyRefusal::WrongUsage {
        let name = &request.name;
        let rule = "The key usage of the current key and the new key must be the same.";
        return ApiError::new(ErrorCode::Validation, format!("Alias {name} cannot be changed to that key. {rule}"));
    }
    super::refusal_of(what, &request.key, action, ctx)
}

fn done(applied: &Applied) -> Option<()> {
    matches!(applied, Applied::KeyChanged { .. }).then_some(())
}
