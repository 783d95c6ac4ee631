//! Per-request credentials and automatically renewed role sessions.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use proto::identity::v1::{AssumeRoleRequest, Credentials};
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
        let code = match &error.why {
            Why::Answer(refusal) => refusal.code,
            _ => None,
        };
        let is_over = matches!(code, Some(ErrorCode::ExpiredToken | ErrorCode::UnrecognizedClient));
        is_over && self.begun.is_some() && !self.is_second
    }
}

impl Caller {
    /// Returns true if requests are signed with an access key.
    pub(crate) fn signs(&self) -> bool {
        match self {
            Self::Fixed(proof) => matches!(proof, Credential::Signature(_)),
            Self::InSession(renewal) => renewal.base.signs(),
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
                    Some(rejected) => renewal.session_newer_than(rejected.begun).await?,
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

/// Renews a role session before it expires.
pub(crate) struct SessionRenewer {
    /// The identity that assumes the role.
    base: Cluster,
    request: AssumeRoleRequest,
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
        Arc::new(Self { base: base.linearizable(), request, length, session: Mutex::default(), turn: Arc::default() })
    }

    /// Returns the current session. In the last quarter of its lifetime, also starts a renewal in the background.
    async fn session(self: &Arc<Self>) -> Result<Session, Error> {
        let present = self.lock().clone();
        let Some(session) = present else { return self.session_newer_than(None).await };
        let age = session.begun.elapsed();
        if age >= self.length {
            return self.session_newer_than(Some(session.begun)).await;
        }
        if age >= self.length * 3 / 4
            && let Ok(turn) = self.turn.clone().try_lock_owned()
        {
            let renewal = self.clone();
            tokio::spawn(async move {
                if let Err(error) = renewal.create_session().await {
                    tracing::warn!(%error, "cannot renew the session; continuing with the current one");
                }
                drop(turn);
            });
        }
        Ok(session)
    }

    /// Returns a session newer than `started`. Creates one unless a concurrent call has already done so.
    async fn session_newer_than(&self, started: Option<Instant>) -> Result<Session, Error> {
        let _turn = self.turn.lock().await;
        let present = self.lock().clone().filter(|session| Some(session.begun) > started);
        match present {
            Some(session) => Ok(session),
            None => self.create_session().await,
        }
    }

    async fn create_session(&self) -> Result<Session, Error> {
        let begun = Instant::now();
        let response = self.base.call(RetryPolicy::Read, self.request.clone()).await?;
        let proof = response.credentials.and_then(|credentials| self.to_credential(&credentials));
        let session = Session { proof: proof.ok_or(Error::Incomplete("credentials"))?, begun };
        *self.lock() = Some(session.clone());
        Ok(session)
    }

    fn to_credential(&self, credentials: &Credentials) -> Option<Credential> {
        let token = credentials.session_token.as_str();
        if !self.base.signs() {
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
}
