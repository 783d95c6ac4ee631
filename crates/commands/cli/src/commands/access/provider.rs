//! Chooses the identity provider that a job's role trusts.
//!
//! Kubernetes clusters share a default issuer, so an issuer does not identify a provider. Its keys do. An existing
//! provider is never changed, because other roles trust it.

use client::Client;
use client::sessions::{
    CreateOidcProviderRequest, GetOidcProviderRequest, GetOidcProviderResponse, ListOidcProvidersRequest,
};
use futures_util::{StreamExt, stream};
use serde_json::Value;
use types::ErrorCode;
use types::report::Usage;
use types::shell::quoted;

use super::args::ServiceArgs;
use super::created::Created;
use crate::commands::iam::sessions::key_source;
use crate::output::note;

const SCHEME: &str = "https://";
/// Maximum number of providers that are read concurrently.
const MAX_IN_FLIGHT: usize = 16;

/// An existing provider, or the one to register.
pub(super) struct Provider {
    pub(super) arn: String,
    /// The issuer in its tokens.
    pub(super) token_issuer: String,
    registration: Option<CreateOidcProviderRequest>,
}

impl Provider {
    /// Fails unless the provider applies every option that says whom to trust.
    pub(super) async fn choose(
        client: &Client,
        args: &ServiceArgs,
        issuer: &str,
        account: &str,
    ) -> anyhow::Result<Self> {
        let arn_of = |url: &str| format!("arn:aws:iam::{account}:oidc-provider/{}", &url[SCHEME.len()..]);
        if !issuer.starts_with(SCHEME) {
            return Err(Usage(format!("--issuer must start with {SCHEME}")).into());
        }
        let (keys, keys_url, authorities) = key_source(&args.keys)?;
        let wanted = KeySettings::new(keys.as_deref(), keys_url.as_deref(), authorities.as_deref());
        let named = Registered::read(client, arn_of(issuer)).await?;
        let token_issuer = named.as_ref().map_or_else(|| issuer.to_owned(), Registered::token_issuer);
        // A URL that is not the tokens' issuer names exactly one provider.
        let is_alias = token_issuer != issuer;
        let mut candidates = Vec::from_iter(named);
        if !is_alias {
            candidates.extend(aliases(client, issuer).await?);
        }
        if let Some(existing) = select(&candidates, &wanted)? {
            existing.check_audience(&args.audience)?;
            return Ok(Self { arn: existing.arn.clone(), token_issuer, registration: None });
        }
        anyhow::ensure!(
            !is_alias,
            "the provider {issuer} has other keys. For another cluster, pass --issuer {}",
            quoted(&token_issuer)
        );

        // A name is never reused, because the roles of a deleted provider would trust its successor.
        let unique_url =
            || format!("{}/{}", issuer.trim_end_matches('/'), hex::encode(&uuid::Uuid::new_v4().as_bytes()[..4]));
        let url = if candidates.is_empty() { issuer.to_owned() } else { unique_url() };
        let arn = arn_of(&url);
        let registration = CreateOidcProviderRequest {
            token_issuer: (url != issuer).then(|| issuer.to_owned()),
            url,
            client_id_list: vec![args.audience.clone()],
            keys,
            keys_url,
            authorities,
            ..Default::default()
        };
        Ok(Self { arn, token_issuer, registration: Some(registration) })
    }

    /// Registers the provider if it is new.
    pub(super) async fn register(&mut self, client: &Client, created: &mut Created) -> anyhow::Result<()> {
        let Some(request) = self.registration.take() else { return Ok(()) };
        let shares_issuer = request.token_issuer.is_some();
        self.arn = client.oidc_providers().create_oidc_provider(request).await?.open_id_connect_provider_arn;
        created.provider_arn = Some(self.arn.clone());
        if shares_issuer {
            note(
                "the issuer is already registered with other keys, so these keys get a provider of their own, without \
                 token review. To replace a provider's keys instead, use `conclave iam oidc-provider set-keys`",
            );
        }
        Ok(())
    }
}

struct Registered {
    arn: String,
    details: GetOidcProviderResponse,
}

impl Registered {
    async fn read(client: &Client, arn: String) -> Result<Option<Self>, client::Error> {
        let request = GetOidcProviderRequest { open_id_connect_provider_arn: arn.clone() };
        match client.oidc_providers().get_oidc_provider(request).await {
            Ok(details) => Ok(Some(Self { arn, details })),
            Err(error) if error.code() == Some(ErrorCode::NoSuchEntity) => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn url(&self) -> String {
        format!("{SCHEME}{}", self.details.url)
    }

    fn token_issuer(&self) -> String {
        self.details.token_issuer.clone().unwrap_or_else(|| self.url())
    }

    fn key_settings(&self) -> KeySettings {
        let GetOidcProviderResponse { keys, keys_url, authorities, .. } = &self.details;
        KeySettings::new(keys.as_deref(), keys_url.as_deref(), authorities.as_deref())
    }

    fn check_audience(&self, audience: &str) -> anyhow::Result<()> {
        let accepted = &self.details.client_id_list;
        anyhow::ensure!(
            accepted.iter().any(|id| id == audience),
            "the identity provider does not accept the audience {audience}. Add it with `conclave iam oidc-provider \
             add-client-id {} {}`, or pass one of its client IDs to --audience: {}",
            quoted(&self.arn),
            quoted(audience),
            accepted.join(", ")
        );
        Ok(())
    }
}

/// Where a provider's keys come from, without differences in formatting or order.
#[derive(Default, PartialEq, Eq)]
struct KeySettings {
    keys: Vec<Value>,
    url: Option<String>,
    authorities: Option<String>,
}

impl KeySettings {
    fn new(jwks: Option<&str>, url: Option<&str>, authorities: Option<&str>) -> Self {
        Self {
            keys: jwks.map(sorted_keys).unwrap_or_default(),
            url: url.map(str::to_owned),
            authorities: authorities.map(|pem| pem.split_whitespace().collect()),
        }
    }
}

fn sorted_keys(jwks: &str) -> Vec<Value> {
    let document: Value = serde_json::from_str(jwks).unwrap_or_default();
    let listed = document["keys"].as_array().filter(|keys| !keys.is_empty()).cloned();
    // Anything else equals only the same text, and never the absence of keys.
    let mut keys = listed.unwrap_or_else(|| vec![jwks.into()]);
    keys.sort_by_key(|key| key["kid"].to_string());
    keys
}

/// Returns the providers that accept the issuer's tokens under another URL, as far as the caller may see them.
async fn aliases(client: &Client, issuer: &str) -> Result<Vec<Registered>, client::Error> {
    let is_denied = |error: &client::Error| error.code() == Some(ErrorCode::AccessDenied);
    let arns = match client.oidc_providers().list_oidc_providers(ListOidcProvidersRequest {}).await {
        Err(error) if is_denied(&error) => Vec::new(),
        listed => listed?.open_id_connect_provider_list,
    };
    let mut aliases = Vec::new();
    let mut reads = stream::iter(arns).map(|arn| Registered::read(client, arn)).buffered(MAX_IN_FLIGHT);
    while let Some(read) = reads.next().await {
        match read {
            Err(error) if is_denied(&error) => {}
            read => aliases.extend(read?.filter(|other| other.token_issuer() == issuer && other.url() != issuer)),
        }
    }
    Ok(aliases)
}

/// Returns the provider that the key options identify, or `None` if they describe a new one.
fn select<'p>(candidates: &'p [Registered], wanted: &KeySettings) -> anyhow::Result<Option<&'p Registered>> {
    let has_options = *wanted != KeySettings::default();
    let matching: Vec<_> = candidates.iter().filter(|provider| provider.key_settings() == *wanted).collect();
    match (matching.as_slice(), candidates) {
        ([provider], _) => Ok(Some(provider)),
        ([], _) if has_options || candidates.is_empty() => Ok(None),
        ([], [provider]) => Ok(Some(provider)),
        _ => {
            let urls: Vec<_> = candidates.iter().map(Registered::url).collect();
            anyhow::bail!(
                "several identity providers have this issuer: {}. Choose one with the --jwks or --jwks-url that it was \
                 registered with, or pass its own URL to --issuer",
                urls.join(", ")
            )
        }
    }
}
