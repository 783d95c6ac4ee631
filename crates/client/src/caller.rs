//! Per-request credentials and automatically renewed role sessions.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use proto::identity::v1::{AssumeRoleRequest, AssumeRoleWithWebIdentityRequest, Credentials};
use tokio::io::AsyncReadExt;
use tokio::time::Instant;
use tonic::metadata::{Ascii, MetadataValue};
use types::ErrorCode;
use zeroize::Zeroizing;

use crate::error::{AttemptError, Error, Why};
use crate::failover::Cluster;
use crate::retry::RetryPolicy;
use crate::signer::Signer;

/// Session duration if the request specifies none.
const DEFAULT_SESSION_DURATION: Duration = Duration::from_hours(1);
/// More than this is not read from a token file. The cluster rejects a token of this size.
const MAX_TOKEN_FILE_BYTES: u16 = 32 << 10;

/// The credential that a request carries in addition to the connection's client certificate.
#[derive(Clone)]
pub(crate) enum Credential {
    /// The client certificate alone.
    Certificate,
    /// The token of a session that was created with the client certificate.
    Token(MetadataValue<Ascii>),
    /// A SigV4 signature.
    Signature(Arc<Signer>),
}

impl Credential {
    /// Creates a session token credential, or returns `None` if the token is malformed.
    pub(crate) fn token(token: &str) -> Option<Self> {
        let mut token: MetadataValue<Ascii> = token.parse().ok()?;
        token.set_sensitive(true);
        Some(Self::Token(token))
    }
}

/// The source of a client's credentials.
#[derive(Clone)]
pub(crate) enum Caller {
    /// The same credential for every request.
    Fixed(Credential),
    /// A role session that is renewed before it expires.
    InSession(Arc<SessionRenewer>),
}

/// The credential used by the attempts of one call.
pub(crate) struct CallCredential {
    pub(crate) proof: Credential,
    /// When the session was created, if it is renewable.
    begun: Option<Instant>,
    /// True if another credential was already rejected during this call.
    is_second: bool,
}

impl CallCredential {
    /// Returns true if the error means that the session expired or was revoked, and a new session may help.
    pub(crate) fn needs_renewal(&self, error: &AttemptError) -> bool {
        matches!(error.why, Why::Answer(_)) && error.rejects_credential() && self.begun.is_some() && !self.is_second
    }
}

/// Returns the `rejection` of a session with a note on why it was not replaced, or `None` if the cluster refused the
/// `renewal` too. Reporting only the renewal's failure would make a revocation look like an outage.
pub(crate) fn unresolved_rejection(mut rejection: AttemptError, renewal: &Error) -> Option<AttemptError> {
    use ErrorCode::{IdentityProviderUnreachable, InternalService, InvalidSignature, ServiceUnavailable, Throttling};
    let is_undecided = matches!(
        renewal.code(),
        None | Some(IdentityProviderUnreachable | InternalService | InvalidSignature | ServiceUnavailable | Throttling)
    );
    if let Why::Answer(refusal) = &mut rejection.why {
        refusal.message = format!("{} (cannot start a new session: {renewal})", refusal.message);
    }
    is_undecided.then_some(rejection)
}

impl Caller {
    /// Returns true if requests are signed with an access key.
    pub(crate) fn signs(&self) -> bool {
        match self {
            Self::Fixed(proof) => matches!(proof, Credential::Signature(_)),
            Self::InSession(renewal) => renewal.signs(),
        }
    }

    /// Returns the credential for a call. If `rejected` is set, returns a replacement for that credential. Fails if a
    /// new session is needed and cannot be created.
    pub(crate) async fn credential(&self, rejected: Option<&CallCredential>) -> Result<CallCredential, Error> {
        let is_second = rejected.is_some();
        match self {
            Self::Fixed(proof) => Ok(CallCredential { proof: proof.clone(), begun: None, is_second }),
            Self::InSession(renewal) => {
                let Session { proof, begun } = match rejected {
                    Some(rejected) => {
                        renewal.session_newer_than(rejected.begun).await.map_err(|failure| failure.error)?
                    }
                    None => renewal.session().await?,
                };
                Ok(CallCredential { proof, begun: Some(begun), is_second })
            }
        }
    }
}

#[derive(Clone)]
struct Session {
    proof: Credential,
    begun: Instant,
}

/// A role, and the file with the OIDC token that may assume it.
pub(crate) struct WebIdentity {
    pub(crate) role_arn: String,
    pub(crate) role_session_name: String,
    pub(crate) token_file: PathBuf,
}

impl WebIdentity {
    async fn request(&self) -> std::io::Result<AssumeRoleWithWebIdentityRequest> {
        let mut token = Zeroizing::new(String::with_capacity(usize::from(MAX_TOKEN_FILE_BYTES) + 1));
        let file = tokio::fs::File::open(&self.token_file).await?;
        file.take(MAX_TOKEN_FILE_BYTES.into()).read_to_string(&mut token).await?;
        let mut request = AssumeRoleWithWebIdentityRequest::default();
        token.trim_start_matches('\u{feff}').trim().clone_into(&mut request.web_identity_token);
        if request.web_identity_token.is_empty() {
            return Err(std::io::Error::other("it is empty"));
        }
        request.role_arn.clone_from(&self.role_arn);
        request.role_session_name.clone_from(&self.role_session_name);
        Ok(request)
    }
}

/// How sessions are created.
enum SessionSource {
    Role(Box<AssumeRoleRequest>),
    Web(WebIdentity),
}

struct RenewalError {
    error: Error,
    /// True if the token file or the identity provider failed.
    is_outside_cluster: bool,
}

impl From<Error> for RenewalError {
    fn from(error: Error) -> Self {
        Self { is_outside_cluster: error.code() == Some(ErrorCode::IdentityProviderUnreachable), error }
    }
}

/// Renews a role session before it expires.
pub(crate) struct SessionRenewer {
    /// The identity that assumes the role.
    base: Cluster,
    source: SessionSource,
    length: Duration,
    session: Mutex<Option<Session>>,
    /// Held while a session is being created.
    turn: Arc<tokio::sync::Mutex<()>>,
}

impl SessionRenewer {
    pub(crate) fn new(base: &Cluster, request: AssumeRoleRequest) -> Arc<Self> {
        // Use the duration instead of the expiry time, because the client's and the cluster's clocks may differ.
        let seconds = request.duration_seconds.and_then(|seconds| u64::try_from(seconds).ok());
        let length = seconds.map_or(DEFAULT_SESSION_DURATION, Duration::from_secs);
        Self::with_source(base, SessionSource::Role(Box::new(request)), length)
    }

    pub(crate) fn with_web_identity(base: &Cluster, identity: WebIdentity) -> Arc<Self> {
        Self::with_source(base, SessionSource::Web(identity), DEFAULT_SESSION_DURATION)
    }

    fn with_source(base: &Cluster, source: SessionSource, length: Duration) -> Arc<Self> {
        Arc::new(Self { base: base.linearizable(), source, length, session: Mutex::default(), turn: Arc::default() })
    }

    /// Returns true if requests are signed with the session's access key, because there is no client certificate.
    fn signs(&self) -> bool {
        matches!(self.source, SessionSource::Web(_)) || self.base.signs()
    }

    /// Returns the current session. In the last quarter of its lifetime, also starts a renewal in the background.
    async fn session(self: &Arc<Self>) -> Result<Session, Error> {
        let present = self.lock().clone();
        let Some(session) = present else {
            return self.session_newer_than(None).await.map_err(|failure| failure.error);
        };
        let age = session.begun.elapsed();
        if age >= self.length {
            return match self.session_newer_than(Some(session.begun)).await {
                // Only the cluster's response to the expired session shows whether the cluster is available.
                Err(failure) if failure.is_outside_cluster => Ok(session),
                renewed => renewed.map_err(|failure| failure.error),
            };
        }
        if age >= self.length * 3 / 4
            && let Ok(turn) = self.turn.clone().try_lock_owned()
        {
            let renewal = self.clone();
            tokio::spawn(async move {
                if let Err(RenewalError { error, .. }) = renewal.create_session().await {
                    tracing::warn!(%error, "cannot renew the session; continuing with the current one");
                }
                drop(turn);
            });
        }
        Ok(session)
    }

    /// Returns a session newer than `started`. Creates one unless a concurrent call has already done so.
    async fn session_newer_than(&self, started: Option<Instant>) -> Result<Session, RenewalError> {
        let _turn = self.turn.lock().await;
        let present = self.lock().clone().filter(|session| Some(session.begun) > started);
        match present {
            Some(session) => Ok(session),
            None => self.create_session().await,
        }
    }

    async fn create_session(&self) -> Result<Session, RenewalError> {
        let begun = Instant::now();
        let credentials = match &self.source {
            SessionSource::Role(request) => self.base.call(RetryPolicy::Read, (**request).clone()).await?.credentials,
            SessionSource::Web(identity) => {
                let request = identity.request().await.map_err(|error| {
                    let why = format!("cannot read the token file {}: {error}", identity.token_file.display());
                    let error = Error::Unavailable(self.base.endpoints.at(0).error(Why::Connection(why)));
                    RenewalError { error, is_outside_cluster: true }
                })?;
                self.base.call(RetryPolicy::Read, request).await?.credentials
            }
        };
        let proof = credentials.and_then(|credentials| self.to_credential(&credentials));
        let session = Session { proof: proof.ok_or(Error::Incomplete("credentials"))?, begun };
        *self.lock() = Some(session.clone());
        Ok(session)
    }

    fn to_credential(&self, credentials: &Credentials) -> Option<Credential> {
        let token = credentials.session_token.as_str();
        if !self.signs() {
            return Credential::token(token);
        }
        let secret = Zeroizing::new(credentials.secret_access_key.clone());
        let signer = Signer::new(&credentials.access_key_id, secret, Some(token))?;
        Some(Credential::Signature(Arc::new(signer)))
    }

    fn lock(&self) -> MutexGuard<'_, Option<Session>> {
        self.session.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::sleep;

    use super::*;
    use crate::WatchEvent;
    use crate::testing::TestCluster;

    #[tokio::test(start_paused = true)]
    async fn session_renews_before_expiry_and_after_revocation() {
        let cluster = TestCluster::default();
        cluster.put("prod/db", "hunter2");
        let request = AssumeRoleRequest { duration_seconds: Some(1_000), ..Default::default() };
        let reader = cluster.client().in_role(request).unwrap();
        let read = async || reader.get_secret_value("prod/db").await.unwrap();
        assert_eq!(cluster.sessions(), 0);
        read().await;
        read().await;
        assert_eq!(cluster.sessions(), 1);

        // In the last quarter of its lifetime, the old session is used while the next one is created.
        sleep(Duration::from_secs(800)).await;
        read().await;
        tokio::task::yield_now().await;
        assert_eq!(cluster.sessions(), 2);
        read().await;
        assert_eq!(cluster.sessions(), 2);

        cluster.end_sessions();
        read().await;
        assert_eq!(cluster.sessions(), 3);
        sleep(Duration::from_secs(1_000)).await;
        read().await;
        assert_eq!(cluster.sessions(), 4);
    }

    #[tokio::test]
    async fn mfa_session_cannot_auto_renew() {
        let request = AssumeRoleRequest { token_code: Some("123456".to_owned()), ..Default::default() };
        let rejected = TestCluster::default().client().in_role(request).unwrap_err();
        assert!(rejected.to_string().contains("MFA"), "{rejected}");
    }

    #[tokio::test(start_paused = true)]
    async fn failed_renewal_does_not_hide_a_rejection() {
        let cluster = TestCluster::default();
        cluster.put("db", "hunter2");
        let reader = cluster.client().in_role(AssumeRoleRequest::default()).unwrap();
        let failure = async || reader.get_secret_value("db").await.unwrap_err().code().unwrap();
        reader.get_secret_value("db").await.unwrap();
        cluster.end_sessions();
        for (renewal, reported) in [
            (ErrorCode::ServiceUnavailable, ErrorCode::ExpiredToken),
            (ErrorCode::AccessDenied, ErrorCode::AccessDenied),
            (ErrorCode::IdentityProviderUnreachable, ErrorCode::ExpiredToken),
        ] {
            cluster.refuse_sessions(Some(renewal));
            assert_eq!(failure().await, reported);
        }
        let event = reader.watch("db").next().await;
        assert!(matches!(&event, Some(Ok(WatchEvent::Interrupted(error))) if error.rejects_credential()), "{event:?}");

        sleep(DEFAULT_SESSION_DURATION).await;
        assert_eq!(failure().await, ErrorCode::ExpiredToken);
        cluster.fail(Some(ErrorCode::ServiceUnavailable));
        assert_eq!(failure().await, ErrorCode::ServiceUnavailable);
    }
}
