//! Credentials that the application obtains itself, and that the client renews.

use std::fmt;
use std::pin::Pin;
use std::time::SystemTime;

use zeroize::Zeroizing;

/// An access key or temporary credentials, as a [`CredentialProvider`] returns them.
#[derive(Clone, PartialEq, Eq)]
#[must_use]
pub struct ProvidedCredentials {
    pub(crate) access_key_id: String,
    pub(crate) secret_access_key: Zeroizing<String>,
    pub(crate) session_token: Option<Zeroizing<String>>,
    pub(crate) expires_at: Option<SystemTime>,
}

impl ProvidedCredentials {
    /// Creates credentials that do not expire. Temporary credentials also require `session_token`.
    pub fn new(access_key_id: &str, secret_access_key: &str, session_token: Option<&str>) -> Self {
        Self {
            access_key_id: access_key_id.to_owned(),
            secret_access_key: Zeroizing::new(secret_access_key.to_owned()),
            session_token: session_token.map(|token| Zeroizing::new(token.to_owned())),
            expires_at: None,
        }
    }

    /// Sets the expiry time. Credentials without one are renewed only after they have been rejected.
    pub const fn expires_at(mut self, time: Option<SystemTime>) -> Self {
        self.expires_at = time;
        self
    }
}

impl fmt::Debug for ProvidedCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ProvidedCredentials({})", self.access_key_id)
    }
}

type FetchFuture = Pin<Box<dyn Future<Output = Result<ProvidedCredentials, String>> + Send>>;

/// A function that supplies a client's current credentials. See [`Builder::credential_provider`].
///
/// The client calls it shortly before the credentials expire, and after they have been rejected. Calls never overlap,
/// are at least one second apart, and are cancelled after two minutes. While they fail or return the same credentials,
/// the interval grows to 30 seconds.
///
/// [`Builder::credential_provider`]: crate::Builder::credential_provider
#[must_use]
pub struct CredentialProvider {
    pub(crate) fetch: Box<dyn Fn() -> FetchFuture + Send + Sync>,
    pub(crate) initial: Option<ProvidedCredentials>,
}

impl CredentialProvider {
    /// Creates a provider. The function's errors appear in logs and error messages, so they must not contain secrets.
    pub fn new<F, E>(fetch: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<ProvidedCredentials, E>> + Send + 'static,
        E: fmt::Display,
    {
        let fetch = move || -> FetchFuture {
            let fetched = fetch();
            Box::pin(async move { fetched.await.map_err(|error| format!("{error:#}")) })
        };
        Self { fetch: Box::new(fetch), initial: None }
    }

    /// Sets the credentials to use first. Otherwise, the first request calls the function.
    pub fn starting_with(mut self, credentials: ProvidedCredentials) -> Self {
        self.initial = Some(credentials);
        self
    }
}

impl fmt::Debug for CredentialProvider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CredentialProvider").field("initial", &self.initial).finish_non_exhaustive()
    }
}
