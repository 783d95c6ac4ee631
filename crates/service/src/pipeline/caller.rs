//! The caller that a request claims to have, before the state has confirmed it.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use types::{AccessKeyId, ApiError, Plaintext, Region, TlsDetails};

/// A signature that waits for its access key's secret.
pub trait SignatureCheck: Send + Sync {
    /// The access key that the request names.
    fn access_key_id(&self) -> &AccessKeyId;

    /// The service that the signature is scoped to, `secretsmanager`.
    fn service(&self) -> &str;

    /// Checks the signature with the key's secret, or does the same work for an unknown key.
    ///
    /// `changed_at` is the log index of the key's last change, for caches of derived keys.
    ///
    /// # Errors
    /// InvalidSignature for a known key, UnrecognizedClient when `secret` is `None`.
    fn verify(&self, secret: Option<(&[u8], u64)>) -> Result<(), ApiError>;

    /// The token of a session, which the signature covers.
    fn session_token(&self) -> Option<&str> {
        None
    }
}

/// The signature of a call over gRPC, or the reason why the signature is refused. The code that reads signatures puts
/// it among the extensions of the request, for the front that answers the call.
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

/// The proof of its sender that a request brings.
pub enum Credential {
    /// The URI SAN of a verified client certificate.
    Certificate(String),
    /// The same, with the token of a session that was begun with that certificate.
    CertificateWithSession {
        /// The URI SAN.
        uri: String,
        /// The token.
        token: Plaintext,
    },
    /// No proof, for AssumeRoleWithWebIdentity: its request has a proof of its own.
    Nothing,
    /// A SigV4 signature whose form, date and scope have been checked.
    Signature(Arc<dyn SignatureCheck>),
    /// The cookie of a session of the console.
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

    /// The URI SAN of the client certificate, if there is one.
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

/// One request's sender, region and arrival.
#[derive(Debug)]
pub struct Caller {
    /// The proof.
    pub credential: Credential,
    /// The region that the request was signed for or names.
    pub region: Region,
    /// The [`types::Consistency`] that the request asks for, as it stands there.
    pub consistency: Option<String>,
    /// The id in the answer and in the record.
    pub request_id: String,
    /// The address that the connection came from, where the front knows it.
    pub peer: Option<IpAddr>,
    /// The client's own description of itself, if it sends one text. It proves nothing.
    pub user_agent: Option<String>,
    /// The TLS of the connection, where the front knows it.
    pub tls: Option<TlsDetails>,
    /// The host that the client named, over the AWS API.
    pub host: Option<String>,
    /// Time of arrival; the deadline counts from here.
    pub arrived: Instant,
    /// Time that the caller waits for the answer, where the request says so.
    pub patience: Option<Duration>,
}

impl Caller {
    /// The same caller as if it had come now, for the short part of a request behind a long one.
    pub(crate) fn arriving_now(&self) -> Self {
        Self {
            credential: self.credential.copied(),
            region: self.region.clone(),
            consistency: self.consistency.clone(),
            request_id: self.request_id.clone(),
            user_agent: self.user_agent.clone(),
            host: self.host.clone(),
            arrived: Instant::now(),
            patience: None,
            ..*self
        }
    }

    /// The cluster itself, for what it does on its own. It is not authenticated: its view is one of its own.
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
            patience: None,
        }
    }
}

/// A use case's output with the log index of the state that it shows.
#[derive(Debug)]
pub struct Answer<T> {
    /// The output.
    pub output: T,
    /// The state is that of this log index or a later one.
    pub applied_index: u64,
    /// Of a stale read: the state holds every write that was acknowledged so long before it, or earlier.
    pub age: Option<Duration>,
}
