//! A request's caller and credential, before authentication.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use types::{AccessKeyId, ApiError, Plaintext, Region, TlsDetails};

use super::revision::Unchanged;

/// A request signature that can be verified once the secret access key is known.
pub trait SignatureCheck: Send + Sync {
    /// Returns the access key ID in the request.
    fn access_key_id(&self) -> &AccessKeyId;

    /// Returns the service in the signature's scope, such as `secretsmanager`.
    fn service(&self) -> &str;

    /// Verifies the signature with the secret access key. Does the same amount of work if the key is unknown.
    ///
    /// The `u64` is the log index of the key's last change, for caching derived signing keys.
    ///
    /// # Errors
    /// InvalidSignature for a known key, UnrecognizedClient if `secret` is `None`.
    fn verify(&self, secret: Option<(&[u8], u64)>) -> Result<(), ApiError>;

    /// Returns the session token, which the signature covers.
    fn session_token(&self) -> Option<&str> {
        None
    }
}

/// The signature of a gRPC call, or the reason why it was rejected. The signature parser stores it in the request's
/// extensions for the gRPC frontend.
#[derive(Clone)]
pub struct CallSignature(pub Result<Arc<dyn SignatureCheck>, ApiError>);

impl fmt::Debug for CallSignature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Ok(check) => write!(f, "CallSignature({})", check.access_key_id().as_str()),
            Err(error) => write!(f, "CallSignature({error})"),
        }
    }
}

/// The credential that a request presents.
pub enum Credential {
    /// The URI SAN of a verified client certificate.
    Certificate(String),
    /// A verified client certificate, and the token of a session created with it.
    CertificateWithSession {
        /// The URI SAN.
        uri: String,
        token: Plaintext,
    },
    /// No credential. Used for AssumeRoleWithWebIdentity, whose request carries its own token.
    Nothing,
    /// A SigV4 signature whose format, date and scope have been checked.
    Signature(Arc<dyn SignatureCheck>),
    /// A console session cookie.
    Console(Plaintext),
}

impl Credential {
    fn copied(&self) -> Self {
        match self {
            Self::Certificate(uri) => Self::Certificate(uri.clone()),
            Self::CertificateWithSession { uri, token } => {
                Self::CertificateWithSession { uri: uri.clone(), token: Plaintext::copy_from(token.expose_secret()) }
            }
            Self::Nothing => Self::Nothing,
            Self::Console(cookie) => Self::Console(Plaintext::copy_from(cookie.expose_secret())),
            Self::Signature(check) => Self::Signature(check.clone()),
        }
    }

    /// Returns the URI SAN of the client certificate, if there is one.
    pub fn certificate(&self) -> Option<&str> {
        match self {
            Self::Certificate(uri) | Self::CertificateWithSession { uri, .. } => Some(uri),
            Self::Signature(_) | Self::Console(_) | Self::Nothing => None,
        }
    }
}

impl fmt::Debug for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Certificate(uri) => write!(f, "Certificate({uri})"),
            Self::CertificateWithSession { uri, .. } => write!(f, "CertificateWithSession({uri})"),
            Self::Nothing => f.write_str("Nothing"),
            Self::Console(_) => f.write_str("Console"),
            Self::Signature(check) => write!(f, "Signature({})", check.access_key_id().as_str()),
        }
    }
}

/// A request's credential, region and connection metadata.
#[derive(Debug)]
pub struct Caller {
    pub credential: Credential,
    /// The region that the request specifies or was signed for.
    pub region: Region,
    /// The requested [`types::Consistency`], unparsed.
    pub consistency: Option<String>,
    /// Appears in the response and in the audit record.
    pub request_id: String,
    /// The connection's source address, if the frontend knows it.
    pub peer: Option<IpAddr>,
    /// The client's user agent, if it sent exactly one value and that value is text. Untrusted.
    pub user_agent: Option<String>,
    /// The connection's TLS parameters, if the frontend knows them.
    pub tls: Option<TlsDetails>,
    /// The host that the client addressed. AWS API only.
    pub host: Option<String>,
    /// When the request arrived. The deadline is measured from this time.
    pub arrived: Instant,
    /// The client's timeout, if the request specifies one.
    pub response_timeout: Option<Duration>,
    /// A condition on every write that the request makes. A write fails with PreconditionNotMet unless it holds.
    pub condition: Option<Arc<Unchanged>>,
}

impl Caller {
    /// Returns a copy with a fresh deadline, for a short phase of a request that follows a long one.
    pub(crate) fn with_fresh_deadline(&self) -> Self {
        Self {
            credential: self.credential.copied(),
            region: self.region.clone(),
            consistency: self.consistency.clone(),
            request_id: self.request_id.clone(),
            user_agent: self.user_agent.clone(),
            host: self.host.clone(),
            arrived: Instant::now(),
            response_timeout: None,
            condition: self.condition.clone(),
            ..*self
        }
    }

    /// Returns the caller for the cluster's internal work. It is never authenticated, and needs a request context for
    /// the system principal.
    pub(crate) fn cluster(region: Region) -> Self {
        Self {
            credential: Credential::Certificate(String::new()),
            region,
            consistency: None,
            request_id: String::new(),
            peer: None,
            user_agent: None,
            tls: None,
            host: None,
            arrived: Instant::now(),
            response_timeout: None,
            condition: None,
        }
    }
}

/// A use case's output, with the log index of the state that it reflects.
#[derive(Debug)]
pub struct ServiceResponse<T> {
    pub output: T,
    /// The output reflects this log index or a later one.
    pub applied_index: u64,
    /// For a stale read, the staleness bound: the state includes every write acknowledged at least this long before the
    /// read.
    pub age: Option<Duration>,
}
