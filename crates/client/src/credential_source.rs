//! The sources of renewable credentials: role sessions, web identity and the application's provider.

use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use proto::identity::v1::{AssumeRoleRequest, AssumeRoleWithWebIdentityRequest, Credentials};
use tokio::io::AsyncReadExt;
use tokio::time::timeout;
use types::ErrorCode;
use types::text::strip_byte_order_mark;
use zeroize::Zeroizing;

use crate::caller::Credential;
use crate::error::Error;
use crate::failover::Cluster;
use crate::provider::{CredentialProvider, ProvidedCredentials};
use crate::retry::RetryPolicy;
use crate::signer::Signer;

/// Session duration if the request specifies none.
pub(crate) const DEFAULT_SESSION_DURATION: Duration = Duration::from_hours(1);
/// More than this is not read from a token file. The cluster rejects a token of this size.
const MAX_TOKEN_FILE_BYTES: u16 = 32 << 10;
const PROVIDER_TIMEOUT: Duration = Duration::from_mins(2);

pub(crate) enum Source {
    /// `base` is the identity that assumes the role.
    Role {
        base: Cluster,
        request: Box<AssumeRoleRequest>,
    },
    Web {
        base: Cluster,
        identity: WebIdentity,
    },
    /// Unless `signs` is set, the provider returns sessions of the connection's client certificate.
    Provider {
        provider: CredentialProvider,
        signs: bool,
    },
}

/// A credential that a source has just returned.
pub(crate) struct Issued {
    pub(crate) proof: Credential,
    /// The remaining lifetime, or `None` if the credential does not expire.
    pub(crate) lifetime: Option<Duration>,
    /// What the provider returned, to recognize it if it is returned again.
    pub(crate) provided: Option<ProvidedCredentials>,
}

#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum RenewalError {
    #[error(transparent)]
    Cluster(#[from] Error),
    /// The token file or the provider failed.
    #[error("{0}")]
    Local(String),
    #[error("no newer credentials are available yet")]
    Unchanged,
}

impl RenewalError {
    /// Returns true if the failure says nothing about the cluster's availability.
    pub(crate) fn is_outside_cluster(&self) -> bool {
        match self {
            Self::Cluster(error) => error.code() == Some(ErrorCode::IdentityProviderUnreachable),
            Self::Local(_) | Self::Unchanged => true,
        }
    }
}

impl Source {
    /// Returns true if requests are signed, because there is no client certificate.
    pub(crate) fn signs(&self) -> bool {
        match self {
            Self::Role { base, .. } => base.signs(),
            Self::Web { .. } => true,
            Self::Provider { signs, .. } => *signs,
        }
    }

    pub(crate) async fn issue(&self) -> Result<Issued, RenewalError> {
        match self {
            Self::Role { base, request } => {
                let seconds = request.duration_seconds.and_then(|seconds| u64::try_from(seconds).ok());
                let response = base.call(RetryPolicy::Read, (**request).clone()).await?;
                self.session(response.credentials, seconds.map_or(DEFAULT_SESSION_DURATION, Duration::from_secs))
            }
            Self::Web { base, identity } => {
                let request = identity.request().await.map_err(RenewalError::Local)?;
                self.session(base.call(RetryPolicy::Read, request).await?.credentials, DEFAULT_SESSION_DURATION)
            }
            Self::Provider { provider, .. } => {
                let fetched = timeout(PROVIDER_TIMEOUT, (provider.fetch)()).await;
                let fetched = fetched.unwrap_or_else(|_| Err("the credential provider timed out".to_owned()));
                let malformed = || RenewalError::Local("the provided credentials are malformed".to_owned());
                self.provided(fetched.map_err(RenewalError::Local)?).ok_or_else(malformed)
            }
        }
    }

    /// Returns `None` if the credentials are malformed.
    pub(crate) fn provided(&self, credentials: ProvidedCredentials) -> Option<Issued> {
        let ProvidedCredentials { access_key_id, secret_access_key, session_token, expires_at } = &credentials;
        let proof = self.proof(access_key_id, secret_access_key, session_token.as_ref().map(|token| token.as_str()))?;
        let lifetime = expires_at.map(|time| time.duration_since(SystemTime::now()).unwrap_or_default());
        Some(Issued { proof, lifetime, provided: Some(credentials) })
    }

    /// Uses the requested `duration` instead of the expiry time, because the cluster's clock may differ.
    fn session(&self, credentials: Option<Credentials>, duration: Duration) -> Result<Issued, RenewalError> {
        let proof =
            credentials.and_then(|it| self.proof(&it.access_key_id, &it.secret_access_key, Some(&it.session_token)));
        Ok(Issued { proof: proof.ok_or(Error::Incomplete("credentials"))?, lifetime: Some(duration), provided: None })
    }

    fn proof(&self, id: &str, secret: &str, token: Option<&str>) -> Option<Credential> {
        if !self.signs() {
            return Credential::token(token?);
        }
        Some(Credential::Signature(Arc::new(Signer::new(id, Zeroizing::new(secret.to_owned()), token)?)))
    }
}

/// A role, and the OIDC token that may assume it.
pub(crate) struct WebIdentity {
    pub(crate) role_arn: String,
    pub(crate) role_session_name: String,
    pub(crate) token: TokenSource,
}

type TokenFuture = Pin<Box<dyn Future<Output = Result<String, String>> + Send>>;

pub(crate) enum TokenSource {
    File(PathBuf),
    Function(Box<dyn Fn() -> TokenFuture + Send + Sync>),
}

impl WebIdentity {
    async fn request(&self) -> Result<AssumeRoleWithWebIdentityRequest, String> {
        let mut request = AssumeRoleWithWebIdentityRequest::default();
        request.web_identity_token = match &self.token {
            TokenSource::File(path) => read_token(path).await.map_err(|error| {
                format!("cannot read the token file {}: {error}", types::redact::setting(&path.to_string_lossy()))
            })?,
            TokenSource::Function(fetch) => {
                timeout(PROVIDER_TIMEOUT, fetch()).await.map_err(|_| "the token function timed out")??
            }
        };
        request.role_arn.clone_from(&self.role_arn);
        request.role_session_name.clone_from(&self.role_session_name);
        Ok(request)
    }
}

async fn read_token(path: &Path) -> std::io::Result<String> {
    let mut text = Zeroizing::new(String::with_capacity(usize::from(MAX_TOKEN_FILE_BYTES) + 1));
    let file = tokio::fs::File::open(path).await?;
    file.take(MAX_TOKEN_FILE_BYTES.into()).read_to_string(&mut text).await?;
    match strip_byte_order_mark(&text).trim() {
        "" => Err(std::io::Error::other("it is empty")),
        token => Ok(token.to_owned()),
    }
}
