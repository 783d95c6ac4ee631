//! Parsing of IAM OpenID Connect provider operations.

use std::sync::Arc;

use types::{ApiError, ErrorCode, Namespace, Plaintext, Tag, limits};

use super::target::{Entity, IdentityRequest};
use super::{Constraints, Page, tags, take_arn, take_page};
use crate::iam::messages::{
    AddClientIDToOpenIDConnectProviderInput, CheckOpenIDConnectProviderKeysInput, CreateOpenIDConnectProviderInput,
    DeleteOpenIDConnectProviderInput, GetOpenIDConnectProviderInput, ListOpenIDConnectProviderTagsInput,
    ListOpenIDConnectProvidersInput, RemoveClientIDFromOpenIDConnectProviderInput, RevokeSubjectSessionsInput,
    TagOpenIDConnectProviderInput, UntagOpenIDConnectProviderInput, UpdateOpenIDConnectProviderKeysInput,
    UpdateOpenIDConnectProviderSignInInput, UpdateOpenIDConnectProviderThumbprintInput,
    UpdateOpenIDConnectProviderTokenReviewInput,
};
use crate::sts::web_identity::Keys;

/// The allowed length of an issuer URL or a client ID.
const URL_CHARS: std::ops::RangeInclusive<usize> = 1..=255;
/// The length of a SHA-1 digest in hexadecimal.
const THUMBPRINT_CHARS: std::ops::RangeInclusive<usize> = 40..=40;
const SCHEME: &str = "https://";
const DEFAULT_NAME_CLAIM: &str = "preferred_username";
const DEFAULT_SCOPES: [&str; 2] = ["profile", "email"];

/// The source of a provider's keys.
#[derive(Debug)]
pub(crate) struct KeySource {
    pub(crate) keys: Option<Arc<str>>,
    pub(crate) keys_url: Option<Arc<str>>,
    pub(crate) authorities: Option<Arc<str>>,
}

/// The Kubernetes API server that reviews a provider's tokens.
#[derive(Debug)]
pub(crate) struct ApiServerParams {
    /// The URL, without a trailing slash.
    pub(crate) server: Arc<str>,
    pub(crate) credential: Plaintext,
    pub(crate) authorities: Option<Arc<str>>,
    pub(crate) keeps_authorities: bool,
}

/// Conclave's registration as an OAuth client of a provider.
#[derive(Debug)]
pub(crate) struct SsoParams {
    pub(crate) client_id: Arc<str>,
    pub(crate) client_secret: Option<Plaintext>,
    pub(crate) keeps_client_secret: bool,
    pub(crate) name_claim: Arc<str>,
    /// Without duplicates, and without `openid`.
    pub(crate) scopes: Vec<Arc<str>>,
}

/// The subject whose sessions to revoke.
#[derive(Debug)]
pub(crate) struct SubjectName(pub(crate) Arc<str>);

#[derive(Debug)]
pub(crate) struct NewProviderParams {
    pub(crate) arn: Arc<str>,
    pub(crate) url: Arc<str>,
    pub(crate) token_issuer: Option<Arc<str>>,
    pub(crate) client_ids: Vec<Arc<str>>,
    pub(crate) thumbprints: Vec<Arc<str>>,
    pub(crate) source: KeySource,
    pub(crate) tags: Vec<Tag>,
}

/// A client ID to add or remove.
#[derive(Debug)]
pub(crate) struct ClientId(pub(crate) Arc<str>);

/// The thumbprints that replace a provider's current list.
#[derive(Debug)]
pub(crate) struct Thumbprints(pub(crate) Vec<Arc<str>>);

pub(crate) fn no_such_provider(arn: &str) -> ApiError {
    ApiError::new(ErrorCode::NoSuchEntity, format!("OpenIDConnect Provider not found for arn {arn}"))
}

pub(crate) fn create_open_id_connect_provider(
    input: CreateOpenIDConnectProviderInput,
    namespace: &Namespace,
) -> Result<IdentityRequest<NewProviderParams>, ApiError> {
    let mut constraints = Constraints::default();
    let url = constraints.required("url", input.url, URL_CHARS);
    let client_ids = input.client_id_list.unwrap_or_default();
    constraints.list_length("clientIDList", Some(client_ids.len()), 0..=limits::CLIENT_IDS_PER_PROVIDER);
    constraints.each("clientIDList", &client_ids, URL_CHARS, None);
    let thumbprints = take_thumbprints(&mut constraints, input.thumbprint_list.unwrap_or_default());
    let tags = tags::take(&mut constraints, Some(input.tags.unwrap_or_default()));
    constraints.finish()?;
    tags::check(&tags)?;
    let issuer = url.strip_prefix(SCHEME).filter(|issuer| is_address(issuer)).ok_or_else(|| {
        invalid(
            "Invalid Open ID Connect Provider URL: it must start with https:// and must not contain a query or a \
             fragment.",
        )
    })?;
    if policy::is_reserved_issuer(issuer) {
        return Err(invalid(
            "The provider's condition keys would collide with built-in keys. Use a fully qualified host name.",
        ));
    }
    let is_fit = |issuer: &String| issuer.len() <= *URL_CHARS.end() && is_url(issuer);
    if !input.token_issuer.as_ref().is_none_or(is_fit) {
        return Err(invalid("The token issuer must start with https:// and be at most 255 characters long."));
    }
    let arn = format!("arn:aws:iam::{}:oidc-provider/{issuer}", namespace.account);
    let mut unique: Vec<Arc<str>> = Vec::new();
    for id in client_ids {
        if unique.iter().all(|known| **known != *id) {
            unique.push(id.into());
        }
    }
    let params = NewProviderParams {
        arn: arn.as_str().into(),
        source: key_source(input.keys, input.keys_url, input.authorities)?,
        // An issuer equal to the URL is normalized to `None`.
        token_issuer: input.token_issuer.filter(|issuer| *issuer != url).map(Arc::from),
        url: url.into(),
        client_ids: unique,
        thumbprints,
        tags,
    };
    Ok(IdentityRequest::new(Entity::OidcProvider(arn), params))
}

pub(crate) fn get_open_id_connect_provider(
    input: GetOpenIDConnectProviderInput,
    _: &Namespace,
) -> Result<IdentityRequest<()>, ApiError> {
    provider_request(input.open_id_connect_provider_arn, |_| ())
}

pub(crate) fn check_open_id_connect_provider_keys(
    input: CheckOpenIDConnectProviderKeysInput,
    _: &Namespace,
) -> Result<IdentityRequest<()>, ApiError> {
    provider_request(input.open_id_connect_provider_arn, |_| ())
}

pub(crate) fn delete_open_id_connect_provider(
    input: DeleteOpenIDConnectProviderInput,
    _: &Namespace,
) -> Result<IdentityRequest<()>, ApiError> {
    provider_request(input.open_id_connect_provider_arn, |_| ())
}

pub(crate) fn list_open_id_connect_providers(
    _: ListOpenIDConnectProvidersInput,
    _: &Namespace,
) -> Result<IdentityRequest<()>, ApiError> {
    Ok(IdentityRequest::new(Entity::Account, ()))
}

pub(crate) fn add_client_id_to_open_id_connect_provider(
    input: AddClientIDToOpenIDConnectProviderInput,
    _: &Namespace,
) -> Result<IdentityRequest<ClientId>, ApiError> {
    provider_request(input.open_id_connect_provider_arn, |constraints| take_client_id(constraints, input.client_id))
}

pub(crate) fn remove_client_id_from_open_id_connect_provider(
    input: RemoveClientIDFromOpenIDConnectProviderInput,
    _: &Namespace,
) -> Result<IdentityRequest<ClientId>, ApiError> {
    provider_request(input.open_id_connect_provider_arn, |constraints| take_client_id(constraints, input.client_id))
}

pub(crate) fn update_open_id_connect_provider_thumbprint(
    input: UpdateOpenIDConnectProviderThumbprintInput,
    _: &Namespace,
) -> Result<IdentityRequest<Thumbprints>, ApiError> {
    provider_request(input.open_id_connect_provider_arn, |constraints| {
        if input.thumbprint_list.is_none() {
            constraints.null("thumbprintList");
        }
        Thumbprints(take_thumbprints(constraints, input.thumbprint_list.unwrap_or_default()))
    })
}

pub(crate) fn update_open_id_connect_provider_keys(
    input: UpdateOpenIDConnectProviderKeysInput,
    _: &Namespace,
) -> Result<IdentityRequest<KeySource>, ApiError> {
    let source = key_source(input.keys, input.keys_url, input.authorities);
    let request = provider_request(input.open_id_connect_provider_arn, |_| ())?;
    Ok(IdentityRequest::new(request.entity, source?))
}

pub(crate) fn update_open_id_connect_provider_token_review(
    input: UpdateOpenIDConnectProviderTokenReviewInput,
    _: &Namespace,
) -> Result<IdentityRequest<Option<ApiServerParams>>, ApiError> {
    let request = provider_request(input.open_id_connect_provider_arn, |_| ())?;
    let Some(server) = input.server else {
        return match (input.server_credential, input.authorities) {
            (None, None) => Ok(IdentityRequest::new(request.entity, None)),
            _ => Err(invalid(
                "A credential or certificate authorities can only be specified together with an API server.",
            )),
        };
    };
    if server.len() > *URL_CHARS.end() || !is_url(&server) {
        return Err(invalid("The API server URL must start with https:// and be at most 255 characters long."));
    }
    let credential = input.server_credential.map(|given| Plaintext::copy_from(given.expose_secret().trim_ascii()));
    let is_token = |token: &Plaintext| {
        limits::IDENTITY_TOKEN_CHARS.contains(&token.len()) && token.expose_secret().iter().all(u8::is_ascii_graphic)
    };
    let credential = credential.filter(is_token).ok_or_else(|| {
        invalid("The API server credential must be a service account token of 4 to 20,000 characters.")
    })?;
    let keeps_authorities = input.authorities.as_ref().is_some_and(String::is_empty);
    let params = ApiServerParams {
        server: server.trim_end_matches('/').into(),
        credential,
        keeps_authorities,
        authorities: authorities(input.authorities.filter(|_| !keeps_authorities))?,
    };
    Ok(IdentityRequest::new(request.entity, Some(params)))
}

pub(crate) fn update_open_id_connect_provider_sign_in(
    input: UpdateOpenIDConnectProviderSignInInput,
    _: &Namespace,
) -> Result<IdentityRequest<Option<SsoParams>>, ApiError> {
    let keeps_client_secret = input.client_secret.as_ref().is_some_and(Plaintext::is_empty);
    let secret = input.client_secret.filter(|_| !keeps_client_secret);
    let secret = secret.map(|given| Plaintext::copy_from(given.expose_secret().trim_ascii()));
    let given_scopes = input.scopes.unwrap_or_default();
    let request = provider_request(input.open_id_connect_provider_arn, |constraints| {
        constraints.text("clientID", input.client_id.clone(), URL_CHARS);
        constraints.sensitive("clientSecret", secret.as_ref().map(Plaintext::len), limits::SSO_CLIENT_SECRET_CHARS);
        constraints.text("nameClaim", input.name_claim.clone(), URL_CHARS);
        constraints.list_length("scopes", Some(given_scopes.len()), 0..=limits::SSO_SCOPES);
        constraints.each("scopes", &given_scopes, URL_CHARS, None);
    })?;
    let Some(client_id) = input.client_id else {
        if secret.is_some() || keeps_client_secret || input.name_claim.is_some() || !given_scopes.is_empty() {
            return Err(invalid("A client secret, a name claim or scopes can only be specified with a client ID."));
        }
        return Ok(IdentityRequest::new(request.entity, None));
    };
    // RFC 6749, appendix A.
    let is_printable = |text: &[u8]| text.iter().all(|byte| (b' '..=b'~').contains(byte));
    if !is_printable(client_id.as_bytes()) || !secret.as_ref().is_none_or(|it| is_printable(it.expose_secret())) {
        return Err(invalid("The client ID and the client secret must consist of printable ASCII characters."));
    }
    let params = SsoParams {
        client_id: client_id.into(),
        client_secret: secret,
        keeps_client_secret,
        name_claim: input.name_claim.as_deref().unwrap_or(DEFAULT_NAME_CLAIM).into(),
        scopes: scopes(&given_scopes)?,
    };
    Ok(IdentityRequest::new(request.entity, Some(params)))
}

fn scopes(given: &[String]) -> Result<Vec<Arc<str>>, ApiError> {
    if given.is_empty() {
        return Ok(DEFAULT_SCOPES.map(Arc::from).to_vec());
    }
    let mut scopes: Vec<Arc<str>> = Vec::new();
    for scope in given {
        if !scope.bytes().all(|byte| byte.is_ascii_graphic() && !b"\"\\".contains(&byte)) {
            return Err(invalid("A scope must not contain spaces, quotes, backslashes or non-ASCII characters."));
        }
        if scope != "openid" && scopes.iter().all(|known| **known != **scope) {
            scopes.push(scope.as_str().into());
        }
    }
    Ok(scopes)
}

pub(crate) fn revoke_subject_sessions(
    input: RevokeSubjectSessionsInput,
    _: &Namespace,
) -> Result<IdentityRequest<SubjectName>, ApiError> {
    provider_request(input.open_id_connect_provider_arn, |constraints| {
        SubjectName(constraints.required("subject", input.subject, limits::REVOKED_SUBJECT_CHARS).into())
    })
}

pub(crate) fn tag_open_id_connect_provider(
    input: TagOpenIDConnectProviderInput,
    _: &Namespace,
) -> Result<IdentityRequest<Vec<Tag>>, ApiError> {
    let request =
        provider_request(input.open_id_connect_provider_arn, |constraints| tags::take(constraints, input.tags))?;
    tags::check(&request)?;
    Ok(request)
}

pub(crate) fn untag_open_id_connect_provider(
    input: UntagOpenIDConnectProviderInput,
    _: &Namespace,
) -> Result<IdentityRequest<Vec<Arc<str>>>, ApiError> {
    provider_request(input.open_id_connect_provider_arn, |constraints| tags::take_keys(constraints, input.tag_keys))
}

pub(crate) fn list_open_id_connect_provider_tags(
    input: ListOpenIDConnectProviderTagsInput,
    _: &Namespace,
) -> Result<IdentityRequest<Page>, ApiError> {
    provider_request(input.open_id_connect_provider_arn, |constraints| {
        take_page(constraints, input.max_items, input.marker)
    })
}

/// Parses a request that targets an existing provider.
fn provider_request<T>(
    arn: Option<String>,
    take: impl FnOnce(&mut Constraints) -> T,
) -> Result<IdentityRequest<T>, ApiError> {
    let mut constraints = Constraints::default();
    let arn = take_arn(&mut constraints, "openIDConnectProviderArn", arn);
    let params = take(&mut constraints);
    constraints.finish()?;
    Ok(IdentityRequest::new(Entity::OidcProvider(arn), params))
}

fn take_client_id(constraints: &mut Constraints, given: Option<String>) -> ClientId {
    ClientId(constraints.required("clientID", given, URL_CHARS).into())
}

fn take_thumbprints(constraints: &mut Constraints, given: Vec<String>) -> Vec<Arc<str>> {
    constraints.list_length("thumbprintList", Some(given.len()), 0..=limits::THUMBPRINTS_PER_PROVIDER);
    constraints.each("thumbprintList", &given, THUMBPRINT_CHARS, None);
    given.into_iter().map(Arc::from).collect()
}

/// Validates the source of a provider's keys, rejecting it if the provider's tokens could never be verified.
fn key_source(
    keys: Option<String>,
    keys_url: Option<String>,
    authorities: Option<String>,
) -> Result<KeySource, ApiError> {
    if let Some(keys) = keys.as_deref().map(str::as_bytes) {
        Keys::parse(keys).and_then(|_| Keys::ensure_public(keys)).map_err(invalid)?;
    }
    let is_fit = |url: &String| is_url(url) && url.len() <= *URL_CHARS.end();
    if !keys_url.as_ref().is_none_or(is_fit) {
        return Err(invalid("The JWKS URL must start with https:// and be at most 255 characters long."));
    }
    Ok(KeySource {
        keys: keys.map(Arc::from),
        keys_url: keys_url.map(Arc::from),
        authorities: self::authorities(authorities)?,
    })
}

fn authorities(given: Option<String>) -> Result<Option<Arc<str>>, ApiError> {
    let is_pem =
        |pem: &String| pem.len() <= limits::IDENTITY_DOCUMENT_BYTES && net::tls::client_config(pem, None).is_ok();
    if !given.as_ref().is_none_or(is_pem) {
        return Err(invalid("The certificate authorities are not valid PEM certificates, or are larger than 64 KiB."));
    }
    Ok(given.map(Arc::from))
}

fn is_url(text: &str) -> bool {
    text.strip_prefix(SCHEME).is_some_and(is_address)
}

/// Returns whether the string is a host and path with no ambiguous characters.
fn is_address(rest: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~/:%[]".contains(&byte);
    rest.bytes().all(is_plain) && rest.bytes().next().is_some_and(|byte| byte.is_ascii_alphanumeric() || byte == b'[')
}

fn invalid(text: &'static str) -> ApiError {
    ApiError::new(ErrorCode::InvalidInput, text)
}
