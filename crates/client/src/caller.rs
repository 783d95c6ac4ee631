//! The credential that each request carries.

use std::sync::Arc;

use tonic::metadata::{Ascii, MetadataValue};
use types::ErrorCode;

use crate::credential_source::RenewalError;
use crate::error::{AttemptError, Error, Why};
use crate::renewal::{Lease, Renewer};
use crate::signer::Signer;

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
    /// A credential that is renewed before it expires.
    Renewed(Arc<Renewer>),
}

/// The credential used by the attempts of one call.
pub(crate) struct CallCredential {
    pub(crate) proof: Credential,
    /// Present if the credential is renewable.
    lease: Option<Lease>,
    /// True if another credential was already rejected during this call.
    is_second: bool,
}

impl CallCredential {
    /// Returns true if the error means that the credential expired or was revoked, and a new one may help.
    pub(crate) fn needs_renewal(&self, error: &AttemptError) -> bool {
        matches!(error.why, Why::Answer(_)) && error.rejects_credential() && self.lease.is_some() && !self.is_second
    }
}

/// Returns the `rejection` of a credential with a note on why it was not replaced, or `None` if the cluster refused the
/// `renewal` too. Reporting only the renewal's failure would make a revocation look like an outage.
pub(crate) fn unresolved_rejection(mut rejection: AttemptError, renewal: &Error) -> Option<AttemptError> {
    use ErrorCode::{IdentityProviderUnreachable, InternalService, InvalidSignature, ServiceUnavailable, Throttling};
    let is_undecided = matches!(
        renewal.code(),
        None | Some(IdentityProviderUnreachable | InternalService | InvalidSignature | ServiceUnavailable | Throttling)
    );
    if let Why::Answer(refusal) = &mut rejection.why {
        let cause = match renewal {
            Error::Unavailable(AttemptError { why: Why::Credentials(cause), .. }) => cause.clone(),
            _ => renewal.to_string(),
        };
        refusal.message = format!("{} (cannot renew the credentials: {cause})", refusal.message);
    }
    is_undecided.then_some(rejection)
}

impl Caller {
    /// Returns true if requests are signed with an access key.
    pub(crate) fn signs(&self) -> bool {
        match self {
            Self::Fixed(proof) => matches!(proof, Credential::Signature(_)),
            Self::Renewed(renewer) => renewer.signs(),
        }
    }

    /// Returns true if a newer credential than `held` is available.
    pub(crate) fn has_replaced(&self, held: &CallCredential) -> bool {
        matches!((self, &held.lease), (Self::Renewed(renewer), Some(lease)) if renewer.has_replaced(lease))
    }

    /// Returns the credential for a call. If `rejected` is set, returns a replacement for that credential. Fails if a
    /// new credential is needed and cannot be obtained.
    pub(crate) async fn credential(&self, rejected: Option<&CallCredential>) -> Result<CallCredential, RenewalError> {
        let is_second = rejected.is_some();
        let lease = match (self, rejected) {
            (Self::Fixed(proof), _) => return Ok(CallCredential { proof: proof.clone(), lease: None, is_second }),
            (Self::Renewed(renewer), Some(rejected)) => renewer.replace(rejected.lease.as_ref()).await?,
            (Self::Renewed(renewer), None) => renewer.current().await?,
        };
        Ok(CallCredential { proof: lease.proof.clone(), lease: Some(lease), is_second })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use proto::identity::v1::AssumeRoleRequest;
    use tokio::time::sleep;

    use super::*;
    use crate::WatchEvent;
    use crate::credential_source::DEFAULT_SESSION_DURATION;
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

    #[tokio::test(start_paused = true)]
    async fn throttled_session_is_retried_by_reads_and_watches() {
        let cluster = TestCluster::default();
        cluster.put("db", "hunter2");
        cluster.refuse_sessions(Some(ErrorCode::Throttling));
        let reader = cluster.client().in_role(AssumeRoleRequest::default()).unwrap();
        let mut watch = reader.watch("db");
        assert!(matches!(watch.next().await, Some(Ok(WatchEvent::Interrupted(_)))));

        let (read, ()) = tokio::join!(reader.get_secret_value("db"), async {
            sleep(Duration::from_secs(12)).await;
            cluster.refuse_sessions(None);
        });
        read.unwrap();
        assert!(matches!(watch.next().await, Some(Ok(WatchEvent::Changed(_)))));
    }

    #[tokio::test(start_paused = true)]
    async fn watch_moves_to_a_renewed_session_before_the_old_one_expires() {
        let cluster = TestCluster::default();
        let mut watch = cluster.client().in_role(AssumeRoleRequest::default()).unwrap().watch("db");
        for sessions in 1..=2 {
            let synced = async { while !matches!(watch.next().await.unwrap().unwrap(), WatchEvent::Synced) {} };
            tokio::time::timeout(DEFAULT_SESSION_DURATION, synced).await.unwrap();
            assert_eq!(cluster.sessions(), sessions);
        }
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
