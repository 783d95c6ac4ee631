//! The client handle and its per-call overrides.

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use proto::identity::v1::AssumeRoleRequest;
use types::{Consistency, Region};

use crate::builder::{Builder, ConfigError};
use crate::cache::Cache;
use crate::cache_refresh::SecretCache;
use crate::caller::{Caller, Credential};
use crate::credential_source::{Source, TokenSource, WebIdentity};
use crate::failover::Cluster;
use crate::provider::CredentialProvider;
use crate::renewal::Renewer;

/// A client for a Conclave cluster. Clones are cheap and share connections and cached values.
#[derive(Clone)]
pub struct Client {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) cache: Arc<SecretCache>,
}

impl Client {
    /// Returns a builder for configuring a client.
    pub fn builder() -> Builder {
        Builder::default()
    }

    /// Creates a client from the environment variables listed in [`Builder::from_env`]. Must be called within a Tokio
    /// runtime.
    ///
    /// # Errors
    /// Returns a [`ConfigError`] if a required variable is not set, or if its value or file is invalid.
    pub fn from_env() -> Result<Self, ConfigError> {
        Builder::from_env()?.connect()
    }

    /// Returns a client with a different deadline per call, as in
    /// `client.with_deadline(SHORT).get_secret_value("prod/db")`.
    #[must_use]
    pub fn with_deadline(&self, deadline: Duration) -> Self {
        Self { cluster: Arc::new(self.cluster.with_deadline(deadline)), cache: self.cache.clone() }
    }

    /// Returns a client with a different read consistency.
    #[must_use]
    pub fn with_consistency(&self, consistency: Consistency) -> Self {
        Self { cluster: Arc::new(self.cluster.with_consistency(consistency)), cache: self.cache.clone() }
    }

    /// Returns a client for a rotator, which reads values only to replace them. Its requests are marked `rotating`, so
    /// that the cluster does not count it as a consumer of those values.
    #[must_use]
    pub fn for_rotation(&self) -> Self {
        self.with_separate_cache(self.cluster.for_rotation())
    }

    /// Returns a client for another region, with a separate cache.
    pub fn with_region(&self, region: &str) -> Result<Self, ConfigError> {
        let region = Region::parse(region).map_err(|_| ConfigError::Region(region.to_owned()))?;
        Ok(self.with_separate_cache(self.cluster.in_region(&region)))
    }

    /// Returns a client that uses an existing session and has that session's permissions. The session must have been
    /// created with this client's certificate. It is not renewed when it expires; use [`Self::in_role`] for automatic
    /// renewal.
    ///
    /// # Errors
    /// Returns a [`ConfigError`] if the token is malformed or this client uses an access key.
    pub fn in_session(&self, token: &str) -> Result<Self, ConfigError> {
        if self.cluster.signs() {
            return Err(ConfigError::SessionOfAccessKey);
        }
        let proof = Credential::token(token).ok_or(ConfigError::SessionToken)?;
        Ok(self.with_separate_cache(self.cluster.with_caller(Caller::Fixed(proof))))
    }

    /// Like [`Self::in_session`], but asks `provider` for a new session when the current one is about to expire or
    /// has been rejected.
    ///
    /// # Errors
    /// Returns a [`ConfigError`] if the initial session token is malformed or this client uses an access key.
    pub fn in_sessions_from(&self, provider: CredentialProvider) -> Result<Self, ConfigError> {
        if self.cluster.signs() {
            return Err(ConfigError::SessionOfAccessKey);
        }
        Ok(self.renewed_by(Renewer::with_provider(provider, false).ok_or(ConfigError::SessionToken)?))
    }

    /// Returns a client that assumes a role. The session is created on the first call and renewed automatically.
    ///
    /// # Errors
    /// Returns [`ConfigError::OneTimeCode`] if the request contains an MFA code.
    pub fn in_role(&self, request: AssumeRoleRequest) -> Result<Self, ConfigError> {
        if request.token_code.is_some() {
            return Err(ConfigError::OneTimeCode);
        }
        Ok(self
            .renewed_by(Renewer::new(Source::Role { base: self.cluster.linearizable(), request: Box::new(request) })))
    }

    /// Returns a client that assumes a role with the OIDC token in a file, such as a Kubernetes service account token.
    /// The session is created on the first call and renewed automatically, and the file is read again each time. Call
    /// this on a client that was built with [`Builder::anonymous`].
    #[must_use]
    pub fn in_role_with_web_identity(
        &self,
        role_arn: impl Into<String>,
        role_session_name: impl Into<String>,
        token_file: impl Into<PathBuf>,
    ) -> Self {
        let role_arn = role_arn.into();
        let role_session_name = role_session_name.into();
        let identity = WebIdentity { role_arn, role_session_name, token: TokenSource::File(token_file.into()) };
        self.renewed_by(Renewer::new(Source::Web { base: self.cluster.linearizable(), identity }))
    }

    pub(crate) fn new(cluster: Cluster, cache: Cache) -> Self {
        let secret_cache = SecretCache::new(&cluster, cache);
        Self { cluster: Arc::new(cluster), cache: Arc::new(secret_cache) }
    }

    fn renewed_by(&self, renewer: Arc<Renewer>) -> Self {
        self.with_separate_cache(self.cluster.with_caller(Caller::Renewed(renewer)))
    }

    /// Derives a client with a separate cache, because it sees different secrets or has different permissions. The
    /// cluster lists it as a separate consumer.
    fn with_separate_cache(&self, cluster: Cluster) -> Self {
        Self::new(cluster.with_new_instance(), self.cache.options())
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Client")?;
        f.debug_list().entries(self.cluster.addresses()).finish()
    }
}
