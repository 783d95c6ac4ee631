//! IAM operations on OpenID Connect (OIDC) identity providers.

use std::sync::Arc;

use key_service::{Barrier, SealedKind};
use state::{Applied, IdentityChange, IdentityRefusal, OidcProvider, ProviderFacts, SsoClient, TokenReview};
use types::{ApiError, ErrorCode, Plaintext, Tag, limits};

use super::errors::refusal;
use super::messages::{
    AddClientIDToOpenIDConnectProviderInput, CheckOpenIDConnectProviderKeysInput, CheckOpenIDConnectProviderKeysOutput,
    CreateOpenIDConnectProviderInput, CreateOpenIDConnectProviderOutput, DeleteOpenIDConnectProviderInput,
    GetOpenIDConnectProviderInput, GetOpenIDConnectProviderOutput, ListOpenIDConnectProviderTagsInput,
    ListOpenIDConnectProvidersInput, ListOpenIDConnectProvidersOutput, ListTagsOutput,
    RemoveClientIDFromOpenIDConnectProviderInput, TagOpenIDConnectProviderInput, UntagOpenIDConnectProviderInput,
    UpdateOpenIDConnectProviderKeysInput, UpdateOpenIDConnectProviderSignInInput,
    UpdateOpenIDConnectProviderThumbprintInput, UpdateOpenIDConnectProviderTokenReviewInput,
};
use super::validate::{
    ApiServerParams, ClientId, Entity, IdentityRequest, KeySource, NewProviderParams, Page, SsoParams, Thumbprints,
    add_client_id_to_open_id_connect_provider, check_open_id_connect_provider_keys, create_open_id_connect_provider,
    delete_open_id_connect_provider, get_open_id_connect_provider, list_open_id_connect_provider_tags,
    list_open_id_connect_providers, no_such_provider, remove_client_id_from_open_id_connect_provider,
    tag_open_id_connect_provider, untag_open_id_connect_provider, update_open_id_connect_provider_keys,
    update_open_id_connect_provider_sign_in, update_open_id_connect_provider_thumbprint,
    update_open_id_connect_provider_token_review,
};
use super::{change, note, open_trust, tags};
use crate::pipeline::authorize::{Action, Authorized, may_tag};
use crate::pipeline::macros::{changes, use_case};
use crate::pipeline::{Plan, Read, RequestContext, UseCase, Write};
use crate::sts::web_identity::{IdentityProviders, WaiterSlot};

use_case! {
    CreateOpenIDConnectProvider(CreateOpenIDConnectProviderInput => IdentityRequest<NewProviderParams>)
        -> CreateOpenIDConnectProviderOutput = create_open_id_connect_provider;
    GetOpenIDConnectProvider(GetOpenIDConnectProviderInput => IdentityRequest<()>) -> GetOpenIDConnectProviderOutput
        = get_open_id_connect_provider;
    CheckOpenIDConnectProviderKeys(CheckOpenIDConnectProviderKeysInput => IdentityRequest<()>)
        -> CheckOpenIDConnectProviderKeysOutput = check_open_id_connect_provider_keys, action = GetOpenIDConnectProvider;
    ListOpenIDConnectProviders(ListOpenIDConnectProvidersInput => IdentityRequest<()>)
        -> ListOpenIDConnectProvidersOutput = list_open_id_connect_providers;
    ListOpenIDConnectProviderTags(ListOpenIDConnectProviderTagsInput => IdentityRequest<Page>) -> ListTagsOutput
        = list_open_id_connect_provider_tags;
}

changes! {
    type Change = IdentityChange;

    /// Deletes an identity provider, and revokes the sessions that came from it.
    DeleteOpenIDConnectProvider(DeleteOpenIDConnectProviderInput => IdentityRequest<()>) -> ()
        = delete_open_id_connect_provider, change = |request, ctx| {
            provider(&request.entity, ctx).map(|known| IdentityChange::DeleteOidcProvider(known.facts.arn.clone()))
        };
    /// Adds a client ID (audience). Succeeds if the provider already has it.
    AddClientIDToOpenIDConnectProvider(AddClientIDToOpenIDConnectProviderInput => IdentityRequest<ClientId>) -> ()
        = add_client_id_to_open_id_connect_provider, change = |request, ctx| {
            let mut facts = provider(&request.entity, ctx)?.facts.clone();
            if !facts.client_ids.contains(&request.0) {
                if facts.client_ids.len() >= limits::CLIENT_IDS_PER_PROVIDER {
                    let max = limits::CLIENT_IDS_PER_PROVIDER;
                    let text = format!("Cannot exceed quota for ClientIdsPerOpenIdConnectProvider: {max}");
                    return Err(ApiError::new(ErrorCode::LimitExceeded, text));
                }
                facts.client_ids.push(request.0.clone());
            }
            Ok(IdentityChange::ChangeOidcProvider(facts))
        };
    /// Removes a client ID (audience), and revokes its sessions. Succeeds if the provider does not have it.
    RemoveClientIDFromOpenIDConnectProvider(RemoveClientIDFromOpenIDConnectProviderInput => IdentityRequest<ClientId>)
        -> () = remove_client_id_from_open_id_connect_provider, change = |request, ctx| {
            let mut facts = provider(&request.entity, ctx)?.facts.clone();
            facts.client_ids.retain(|known| *known != request.0);
            Ok(IdentityChange::ChangeOidcProvider(facts))
        };
    UpdateOpenIDConnectProviderThumbprint(UpdateOpenIDConnectProviderThumbprintInput => IdentityRequest<Thumbprints>)
        -> () = update_open_id_connect_provider_thumbprint, change = |request, ctx| {
            let known = provider(&request.entity, ctx)?;
            let facts = ProviderFacts { thumbprints: request.0.clone(), ..known.facts.clone() };
            Ok(IdentityChange::ChangeOidcProvider(facts))
        };
    /// Updates an identity provider's signing keys, or the URL they are fetched from.
    UpdateOpenIDConnectProviderKeys(UpdateOpenIDConnectProviderKeysInput => IdentityRequest<KeySource>) -> ()
        = update_open_id_connect_provider_keys, change = |request, ctx| {
            let known = provider(&request.entity, ctx)?;
            Ok(IdentityChange::ChangeOidcProvider(with_source(known.facts.clone(), request)))
        };
    /// Sets or clears the Kubernetes API server that reviews an identity provider's tokens.
    UpdateOpenIDConnectProviderTokenReview(UpdateOpenIDConnectProviderTokenReviewInput => IdentityRequest<Option<ApiServerParams>>)
        -> () = update_open_id_connect_provider_token_review, change = |request, ctx| {
            let known = provider(&request.entity, ctx)?;
            let provider = known.facts.arn.clone();
            let requested: &Option<ApiServerParams> = request;
            let review = requested.as_ref().map(|requested| TokenReview {
                server: requested.server.clone(),
                credential: seal_credential(ctx.barrier, &provider, &requested.credential),
                authorities: match &known.review {
                    Some(stored) if requested.keeps_authorities => stored.authorities.clone(),
                    _ => requested.authorities.clone(),
                },
            });
            Ok(IdentityChange::ReviewTokens { provider, review })
        };
    /// Enables, changes or disables single sign-on through an identity provider.
    UpdateOpenIDConnectProviderSignIn(UpdateOpenIDConnectProviderSignInInput => IdentityRequest<Option<SsoParams>>)
        -> () = update_open_id_connect_provider_sign_in, change = |request, ctx| {
            let known = provider(&request.entity, ctx)?;
            let provider = known.facts.arn.clone();
            let params: &Option<SsoParams> = request;
            if params.is_some() {
                check_issuer_allowed(known, ctx)?;
            }
            let client = params.as_ref().map(|params| sso_client(ctx.barrier, known, params)).transpose()?;
            Ok(IdentityChange::ConfigureSso { provider, client })
        };
    TagOpenIDConnectProvider(TagOpenIDConnectProviderInput => IdentityRequest<Vec<Tag>>) -> ()
        = tag_open_id_connect_provider, change = |request, ctx| {
            let mut facts = provider(&request.entity, ctx)?.facts.clone();
            let is_new = |known: &Tag| !request.iter().any(|tag| tag.key.eq_ignore_ascii_case(&known.key));
            facts.tags.retain(is_new);
            facts.tags.extend(request.iter().cloned());
            Ok(IdentityChange::ChangeOidcProvider(facts))
        };
    UntagOpenIDConnectProvider(UntagOpenIDConnectProviderInput => IdentityRequest<Vec<Arc<str>>>) -> ()
        = untag_open_id_connect_provider, change = |request, ctx| {
            let mut facts = provider(&request.entity, ctx)?.facts.clone();
            facts.tags.retain(|tag| !request.iter().any(|key| key.eq_ignore_ascii_case(&tag.key)));
            Ok(IdentityChange::ChangeOidcProvider(facts))
        };
}

pub(super) fn provider<'v>(entity: &Entity, ctx: &'v RequestContext<'_>) -> Result<&'v Arc<OidcProvider>, ApiError> {
    let Entity::OidcProvider(arn) = entity else { return Err(ErrorCode::InternalService.into()) };
    let provider = ctx.state().oidc_provider(arn).filter(|provider| provider.account == ctx.namespace.account);
    provider.ok_or_else(|| no_such_provider(arn))
}

fn seal_credential(barrier: &Barrier, arn: &str, credential: &Plaintext) -> Arc<[u8]> {
    barrier.seal(SealedKind::ReviewCredential, arn.as_bytes(), credential.expose_secret()).into()
}

/// Single sign-on always calls the issuer, even if the provider has static keys.
fn check_issuer_allowed(provider: &OidcProvider, ctx: &RequestContext<'_>) -> Result<(), ApiError> {
    let allow_loopback = ctx.state().is_first_account(provider.account);
    let checked = ctx.extension::<IdentityProviders>().check_url(provider.facts.token_issuer(), allow_loopback);
    checked.map_err(|error| ApiError::new(ErrorCode::InvalidInput, error.message))
}

fn sso_client(barrier: &Barrier, provider: &OidcProvider, params: &SsoParams) -> Result<SsoClient, ApiError> {
    let arn = provider.facts.arn.as_bytes();
    let seal = |secret: &Plaintext| barrier.seal(SealedKind::SsoClientSecret, arn, secret.expose_secret());
    let stored = provider.sso.as_ref().map(|sso| &sso.client);
    let client_secret = match stored.filter(|stored| params.keeps_client_secret && stored.client_secret.is_some()) {
        Some(stored) if stored.client_id != params.client_id => {
            let message = "The stored client secret belongs to another client ID. Replace or remove the secret too.";
            return Err(ApiError::new(ErrorCode::InvalidInput, message));
        }
        Some(stored) => stored.client_secret.clone(),
        None => params.client_secret.as_ref().map(|secret| seal(secret).into()),
    };
    Ok(SsoClient {
        client_id: params.client_id.clone(),
        client_secret,
        name_claim: params.name_claim.clone(),
        scopes: params.scopes.clone(),
    })
}

fn new_provider(request: &NewProviderParams) -> ProviderFacts {
    let facts = ProviderFacts {
        arn: request.arn.clone(),
        url: request.url.clone(),
        token_issuer: request.token_issuer.clone(),
        client_ids: request.client_ids.clone(),
        thumbprints: request.thumbprints.clone(),
        keys: None,
        keys_url: None,
        authorities: None,
        tags: request.tags.clone(),
    };
    with_source(facts, &request.source)
}

fn with_source(facts: ProviderFacts, source: &KeySource) -> ProviderFacts {
    let KeySource { keys, keys_url, authorities } = source;
    ProviderFacts { keys: keys.clone(), keys_url: keys_url.clone(), authorities: authorities.clone(), ..facts }
}

impl Write for CreateOpenIDConnectProvider {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        may_tag(ctx, Action::TagOpenIDConnectProvider, &request.tags, &**request)?;
        let facts = new_provider(request);
        open_trust::check_new_provider(&facts, ctx)?;
        Ok(change(ctx, IdentityChange::CreateOidcProvider(facts)))
    }

    fn output(_: Applied, request: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        note(Self::ACTION, &IdentityChange::CreateOidcProvider(new_provider(request)), ctx);
        let open_id_connect_provider_arn = request.arn.as_ref().to_owned();
        Some(CreateOpenIDConnectProviderOutput { open_id_connect_provider_arn, tags: request.tags.clone() })
    }

    fn refused_by_identity(reason: IdentityRefusal, request: &Self::Request, _: &RequestContext<'_>) -> ApiError {
        refusal(reason, &request.entity)
    }
}

impl Read for GetOpenIDConnectProvider {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let OidcProvider { facts, review, sso, created, .. } = provider(&request.entity, ctx)?.as_ref();
        let client = sso.as_ref().map(|sso| &sso.client);
        let texts = |texts: &[Arc<str>]| texts.iter().map(|text| text.as_ref().to_owned()).collect();
        let text = |text: &Option<Arc<str>>| text.as_deref().map(str::to_owned);
        Ok(GetOpenIDConnectProviderOutput {
            url: facts.issuer().to_owned(),
            client_id_list: texts(&facts.client_ids),
            thumbprint_list: texts(&facts.thumbprints),
            create_date: *created,
            tags: facts.tags.clone(),
            keys: text(&facts.keys),
            keys_url: text(&facts.keys_url),
            authorities: text(&facts.authorities),
            token_issuer: text(&facts.token_issuer),
            token_review_server: review.as_ref().map(|review| review.server.as_ref().to_owned()),
            sign_in_client_id: client.map(|client| client.client_id.as_ref().to_owned()),
            sign_in_name_claim: client.map(|client| client.name_claim.as_ref().to_owned()),
            sign_in_scopes: client.map_or_else(Vec::new, |client| texts(&client.scopes)),
            sign_in_has_client_secret: client.map(|client| client.client_secret.is_some()),
        })
    }
}

impl Read for CheckOpenIDConnectProviderKeys {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let provider = provider(&request.entity, ctx)?;
        let is_first_account = ctx.state().is_first_account(provider.account);
        let waiter = WaiterSlot::new(ctx.caller.peer);
        let failure = ctx.extension::<IdentityProviders>().try_fetch(provider, is_first_account, &waiter).await?;
        // The cause would let a tenant map the nodes' network.
        let redact =
            |cause| if is_first_account { cause } else { "an operator can find the cause in the node's log".into() };
        Ok(CheckOpenIDConnectProviderKeysOutput { failure: failure.map(redact) })
    }
}

impl Read for ListOpenIDConnectProviders {
    async fn act(_: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let providers = ctx.state().oidc_providers(ctx.namespace.account);
        let open_id_connect_provider_list = providers.map(|provider| provider.facts.arn.as_ref().to_owned()).collect();
        Ok(ListOpenIDConnectProvidersOutput { open_id_connect_provider_list })
    }
}

impl Read for ListOpenIDConnectProviderTags {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let known = provider(&request.entity, ctx)?;
        tags::listed(Action::ListOpenIDConnectProviderTags, &known.facts.arn, &known.facts.tags, &request, ctx)
    }
}
