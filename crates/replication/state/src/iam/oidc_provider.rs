//! OpenID Connect (OIDC) identity providers, whose tokens can be used to assume roles.

use std::sync::Arc;

use types::{AccountId, Tag, Timestamp, limits};

use super::error::IdentityRefusal;
use super::parent::audience_subject;
use super::sso::{self, RevokeSubject, Sso};
use super::tags;
use crate::cluster::level::Level;
use crate::outcome::Refusal;
use crate::state::State;
use crate::store::table::{Check, Stored, ensure};

#[derive(Clone, PartialEq, Eq)]
pub struct OidcProvider {
    pub uid: u64,
    pub account: AccountId,
    pub facts: ProviderFacts,
    /// The API server that reviews the provider's tokens, if any.
    pub review: Option<TokenReview>,
    /// The single sign-on settings, if any. See also [`Self::active_sso`].
    pub sso: Option<Sso>,
    pub created: Timestamp,
    /// The log index of the last change.
    pub changed_at: u64,
}

/// The configurable settings of a provider.
#[derive(Clone, PartialEq, Eq)]
pub struct ProviderFacts {
    /// `arn:aws:iam::<account>:oidc-provider/<issuer without its scheme>`.
    pub arn: Arc<str>,
    /// The URL that identifies the provider in policies. Usually the same as the issuer in its tokens.
    pub url: Arc<str>,
    /// The issuer in the tokens, if it differs from the URL. Several Kubernetes clusters may share an issuer while each
    /// has its own URL.
    pub token_issuer: Option<Arc<str>>,
    /// The accepted audiences, without duplicates.
    pub client_ids: Vec<Arc<str>>,
    /// SHA-1 certificate thumbprints in hexadecimal, without duplicates.
    pub thumbprints: Vec<Arc<str>>,
    /// The provider's signing keys as a JWKS. `None` if the nodes fetch them.
    pub keys: Option<Arc<str>>,
    /// The JWKS URL. If `None`, the issuer's advertised URL is used.
    pub keys_url: Option<Arc<str>>,
    /// The only CAs to trust when fetching keys, in PEM. If `None`, the system trust store is used.
    pub authorities: Option<Arc<str>>,
    /// Tag keys are unique, ignoring case.
    pub tags: Vec<Tag>,
}

/// A Kubernetes API server that reviews tokens, so that tokens of deleted service accounts are detected.
#[derive(Clone, PartialEq, Eq)]
pub struct TokenReview {
    /// The server's URL, as `https://host:port`.
    pub server: Arc<str>,
    /// The credential that nodes present to the server, encrypted under the encryption barrier.
    pub credential: Arc<[u8]>,
    /// The only CAs to trust for the server, in PEM. If `None`, the system trust store is used.
    pub authorities: Option<Arc<str>>,
}

debug_as_name!(OidcProvider, ProviderFacts, TokenReview);

impl ProviderFacts {
    /// Returns the issuer that the provider's tokens must have.
    pub fn token_issuer(&self) -> &str {
        self.token_issuer.as_deref().unwrap_or(&self.url)
    }

    /// Returns the URL without its scheme, which is the prefix of the provider's condition keys.
    pub fn issuer(&self) -> &str {
        self.url.strip_prefix("https://").unwrap_or(&self.url)
    }

    fn checked(self) -> Result<Self, IdentityRefusal> {
        let tags = tags::with(&[], self.tags)?;
        Ok(Self { tags, ..self })
    }
}

impl State {
    pub fn oidc_provider(&self, arn: &str) -> Option<&Arc<OidcProvider>> {
        self.identities.oidc_providers.get(arn)
    }

    /// Returns whether a provider exists and has this client ID.
    pub fn accepts_audience(&self, arn: &str, client_id: &Arc<str>) -> bool {
        self.oidc_provider(arn).is_some_and(|provider| provider.facts.client_ids.contains(client_id))
    }

    /// Returns an account's providers in ARN order.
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
        let uid = self.allocate_uid();
        let provider =
            OidcProvider { uid, account, facts, review: None, sso: None, created: self.time, changed_at: index };
        self.identities.put_oidc_provider(provider);
        Ok(())
    }

    pub(super) fn change_oidc_provider(&mut self, index: u64, facts: ProviderFacts) -> Result<(), Refusal> {
        let known = self.oidc_provider(&facts.arn).ok_or(Refusal::Conflict)?.clone();
        let mut next = OidcProvider { facts: facts.checked()?, changed_at: index, ..known.as_ref().clone() };
        // Adding the client ID back must not restore the sessions that its removal revoked.
        if let Some(sso) = next.sso.as_mut().filter(|_| known.active_sso().is_none()) {
            sso.enabled_at = index;
        }
        self.identities.put_oidc_provider(next);
        self.revoke_removed_audiences(index, &known)
    }

    pub(super) fn review_tokens(&mut self, index: u64, arn: &str, review: Option<TokenReview>) -> Result<(), Refusal> {
        let known = self.oidc_provider(arn).ok_or(Refusal::Conflict)?;
        let next = OidcProvider { review, changed_at: index, ..known.as_ref().clone() };
        self.identities.put_oidc_provider(next);
        Ok(())
    }

    /// Replaces a token review credential with its re-encrypted form, if the stored ciphertext is still `from`.
    pub(crate) fn reseal_review(&mut self, arn: &str, from: &Arc<[u8]>, to: Arc<[u8]>) {
        let known = self.oidc_provider(arn).and_then(|known| Some((known, known.review.as_ref()?)));
        if let Some((known, review)) = known.filter(|(_, review)| review.credential == *from) {
            let review = Some(TokenReview { credential: to, ..review.clone() });
            let resealed = OidcProvider { review, ..known.as_ref().clone() };
            self.identities.put_oidc_provider(resealed);
        }
    }

    pub(super) fn delete_oidc_provider(&mut self, index: u64, arn: &str) -> Result<(), Refusal> {
        let provider = self.identities.remove_oidc_provider(&arn.into()).ok_or(Refusal::Conflict)?;
        self.record_deletion(provider.account, None, provider.facts.arn.clone(), 0);
        self.revoke_removed_audiences(index, &provider)
    }

    /// Revokes the sessions of each client ID that the provider has just lost, so that adding it again restores none.
    fn revoke_removed_audiences(&mut self, index: u64, before: &OidcProvider) -> Result<(), Refusal> {
        if self.level() < Level(8) {
            return Ok(());
        }
        let provider = &before.facts.arn;
        for client_id in &before.facts.client_ids {
            if !self.accepts_audience(provider, client_id) {
                // The command carries no time that a quorum has agreed on, so it removes no expired record.
                let not_after = Timestamp::ZERO;
                let command =
                    RevokeSubject { provider: provider.clone(), subject: audience_subject(client_id), not_after };
                self.revoke_subject(index, before.account, command)?;
            }
        }
        Ok(())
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

    fn level(&self) -> Level {
        if self.sso.is_some() { sso::SINCE } else { Level::FIRST }
    }

    fn check(&self, state: &State) -> Check {
        ensure(self.created <= state.time, "has a timestamp in the future")
    }
}
