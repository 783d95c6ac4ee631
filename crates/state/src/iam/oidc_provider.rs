//! Identity providers, whose tokens roles can be assumed with.

use std::sync::Arc;

use types::{AccountId, Tag, Timestamp, limits};

use super::refusal::IdentityRefusal;
use super::tags;
use crate::outcome::Refusal;
use crate::state::State;
use crate::store::table::{Check, Stored, ensure};

/// A provider that speaks OpenID Connect.
#[derive(Clone, PartialEq, Eq)]
pub struct OidcProvider {
    /// The record's number.
    pub uid: u64,
    /// The account.
    pub account: AccountId,
    /// Facts about the provider.
    pub facts: ProviderFacts,
    /// The API server that reviews the provider's tokens; absent if nobody does.
    pub review: Option<TokenReview>,
    /// Time when the provider was made.
    pub created: Timestamp,
    /// Log index of the last change.
    pub changed_at: u64,
}

/// Facts about a provider that callers can set.
#[derive(Clone, PartialEq, Eq)]
pub struct ProviderFacts {
    /// `arn:aws:iam::<account>:oidc-provider/<issuer without its scheme>`.
    pub arn: Arc<str>,
    /// URL of the provider, by which policies know it. Mostly it is the issuer as its tokens name it.
    pub url: Arc<str>,
    /// The issuer that the tokens name, if that is another than the URL. Clusters of Kubernetes may have one issuer, and
    /// a URL each.
    pub token_issuer: Option<Arc<str>>,
    /// The audiences that count, each once.
    pub client_ids: Vec<Arc<str>>,
    /// SHA-1 digests of certificates, in hexadecimal, each once.
    pub thumbprints: Vec<Arc<str>>,
    /// Keys of the provider, a JWKS; absent if nodes fetch them.
    pub keys: Option<Arc<str>>,
    /// URL of the keys; absent for the one that the issuer names.
    pub keys_url: Option<Arc<str>>,
    /// The only authorities whose certificates count there, PEM; absent for those of the system.
    pub authorities: Option<Arc<str>>,
    /// Each key once, ignoring case.
    pub tags: Vec<Tag>,
}

/// The API server of a Kubernetes cluster, which knows the service accounts that were deleted.
#[derive(Clone, PartialEq, Eq)]
pub struct TokenReview {
    /// URL of the server, `https://host:port`.
    pub server: Arc<str>,
    /// Credential that nodes show to the server, a barrier record.
    pub credential: Arc<[u8]>,
    /// The only authorities whose certificates count there, PEM; absent for those of the system.
    pub authorities: Option<Arc<str>>,
}

debug_as_name!(OidcProvider, ProviderFacts, TokenReview);

impl ProviderFacts {
    /// The issuer that the provider's tokens name.
    pub fn token_issuer(&self) -> &str {
        self.token_issuer.as_deref().unwrap_or(&self.url)
    }

    /// The URL without its scheme, as condition keys begin with it.
    pub fn issuer(&self) -> &str {
        self.url.strip_prefix("https://").unwrap_or(&self.url)
    }

    fn checked(self) -> Result<Self, IdentityRefusal> {
        let tags = tags::with(&[], self.tags)?;
        Ok(Self { tags, ..self })
    }
}

impl State {
    /// The provider of that ARN.
    pub fn oidc_provider(&self, arn: &str) -> Option<&Arc<OidcProvider>> {
        self.identities.oidc_providers.get(arn)
    }

    /// The providers of an account, in the order of their ARNs.
    pub fn oidc_providers(&self, account: AccountId) -> impl Iterator<Item = &Arc<OidcProvider>> {
        self.identities.index.oidc_providers.after(account, None).filter_map(|arn| self.oidc_provider(arn))
    }

    pub(super) fn create_oidc_provider(
        &mut self,
        index: u64,
        account: AccountId,
        facts: ProviderFacts,
    ) -> Result<(), Refusal> {
        if self.oidc_provider(&facts.arn).is_some() {
            return Err(IdentityRefusal::EntityAlreadyExists.into());
        }
        if self.identities.index.oidc_providers.len(&account) >= limits::OIDC_PROVIDERS_PER_ACCOUNT {
            return Err(IdentityRefusal::OidcProviderQuota.into());
        }
        let facts = facts.checked()?;
        let uid = self.draw_uid();
        let provider = OidcProvider { uid, account, facts, review: None, created: self.time, changed_at: index };
        self.identities.put_oidc_provider(provider);
        Ok(())
    }

    pub(super) fn change_oidc_provider(&mut self, index: u64, facts: ProviderFacts) -> Result<(), Refusal> {
        let known = self.oidc_provider(&facts.arn).ok_or(Refusal::Conflict)?;
        let next = OidcProvider { facts: facts.checked()?, changed_at: index, ..known.as_ref().clone() };
        self.identities.put_oidc_provider(next);
        Ok(())
    }

    pub(super) fn review_tokens(&mut self, index: u64, arn: &str, review: Option<TokenReview>) -> Result<(), Refusal> {
        let known = self.oidc_provider(arn).ok_or(Refusal::Conflict)?;
        let next = OidcProvider { review, changed_at: index, ..known.as_ref().clone() };
        self.identities.put_oidc_provider(next);
        Ok(())
    }

    /// Puts a resealed credential in the place of the same one.
    pub(crate) fn reseal_review(&mut self, arn: &str, from: &Arc<[u8]>, to: Arc<[u8]>) {
        let known = self.oidc_provider(arn).and_then(|known| Some((known, known.review.as_ref()?)));
        if let Some((known, review)) = known.filter(|(_, review)| review.credential == *from) {
            let review = Some(TokenReview { credential: to, ..review.clone() });
            let resealed = OidcProvider { review, ..known.as_ref().clone() };
            self.identities.put_oidc_provider(resealed);
        }
    }

    pub(super) fn delete_oidc_provider(&mut self, arn: &str) -> Result<(), Refusal> {
        self.identities.remove_oidc_provider(&arn.into()).map(drop).ok_or(Refusal::Conflict)
    }
}

impl Stored for OidcProvider {
    type Key = Arc<str>;

    fn key(&self) -> Arc<str> {
        self.facts.arn.clone()
    }

    fn number(&self) -> u64 {
        self.uid
    }

    fn check(&self, state: &State) -> Check {
        ensure(self.created <= state.time, "is of the future")
    }
}
