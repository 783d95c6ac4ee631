//! Client configuration.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use types::pem::PemError;
use types::{Consistency, Region, redact};
use zeroize::Zeroizing;

use crate::cache::Cache;
use crate::caller::{Caller, Credential};
use crate::client::Client;
use crate::connect::NodeChannel;
use crate::credential_source::{Source, TokenSource, WebIdentity};
use crate::endpoints::Endpoint;
use crate::failover::{Cluster, DEFAULT_DEADLINE};
use crate::link::Transport;
use crate::provider::CredentialProvider;
use crate::renewal::Renewer;
use crate::signer::Signer;
use crate::tls::{Pem, Tls, TlsMaterial};

const ENDPOINTS: &str = "CONCLAVE_ENDPOINTS";
const CA: &str = "CONCLAVE_CA";
const CERTIFICATE: &str = "CONCLAVE_CERT";
const KEY: &str = "CONCLAVE_KEY";
const REGION: &str = "AWS_REGION";
const DEFAULT_REGION: &str = "AWS_DEFAULT_REGION";
const ACCESS_KEY_ID: &str = "AWS_ACCESS_KEY_ID";
const SECRET_ACCESS_KEY: &str = "AWS_SECRET_ACCESS_KEY";
const SESSION_TOKEN: &str = "AWS_SESSION_TOKEN";
const TOKEN_FILE: &str = "AWS_WEB_IDENTITY_TOKEN_FILE";
const ROLE_ARN: &str = "AWS_ROLE_ARN";
const ROLE_SESSION_NAME: &str = "AWS_ROLE_SESSION_NAME";
const DEFAULT_SESSION_NAME: &str = "conclave-client";

/// Names of the PEM inputs in error messages.
const CA_TEXT: &str = "CA";
const CERTIFICATE_TEXT: &str = "client certificate";
const KEY_TEXT: &str = "private key";
const MAX_ENDPOINTS: usize = 64;

/// An error in the client's configuration.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// A required environment variable is not set.
    #[error("the environment variable {0} is not set")]
    NotSet(&'static str),
    /// The environment contains no credentials.
    #[error(
        "no credentials found: set {CERTIFICATE} and {KEY}, or {ACCESS_KEY_ID} and {SECRET_ACCESS_KEY}, or \
         {TOKEN_FILE} and {ROLE_ARN}"
    )]
    NoCredentials,
    /// An environment variable is not valid UTF-8.
    #[error("the environment variable {0} is not valid UTF-8")]
    NotUtf8(&'static str),
    /// A file named by an environment variable cannot be read.
    #[error("cannot read {path}, the file named by {variable}")]
    File {
        /// The name of the environment variable.
        variable: &'static str,
        /// The path of the file.
        path: PathBuf,
        /// The underlying I/O error.
        #[source]
        source: io::Error,
    },
    /// A file passed to the builder cannot be read.
    #[error("cannot read the file {path}")]
    Unreadable {
        /// The path of the file.
        path: PathBuf,
        /// The underlying I/O error.
        #[source]
        source: io::Error,
    },
    /// There are no endpoints, or too many.
    #[error("a client needs 1 to {MAX_ENDPOINTS} endpoints, but {0} were given")]
    Endpoints(usize),
    /// An endpoint is not of the form `host:port`.
    #[error("the endpoint {0:?} is not host:port")]
    Endpoint(String),
    /// A required setting is missing.
    #[error("a client needs {0}")]
    Missing(&'static str),
    /// An input is empty or not PEM.
    #[error("the {0} is empty or not PEM")]
    Pem(&'static str),
    /// A file is empty or not PEM.
    #[error("the {what} in {path} is empty or not PEM")]
    PemFile {
        /// The expected content.
        what: &'static str,
        /// The path of the file.
        path: PathBuf,
    },
    /// An input is corrupt or in an unexpected format.
    #[error("the {what}{} cannot be used: {cause}", in_file(path.as_deref()))]
    Malformed {
        /// The expected content.
        what: &'static str,
        /// The path, if the input came from a file.
        path: Option<PathBuf>,
        /// The problem with the content.
        cause: PemError,
    },
    /// The TLS library rejected a file's contents, such as a key of an unsupported type.
    #[error("the {what} in {path} is corrupt or of an unsupported type")]
    Rejected {
        /// The expected content.
        what: &'static str,
        /// The path of the file.
        path: PathBuf,
        /// The underlying TLS error.
        #[source]
        source: rustls::Error,
    },
    /// The private key belongs to a certificate other than the first one of the chain.
    #[error(
        "the certificate chain{} is in the wrong order: the private key belongs to certificate {position}. Put that one \
         first, followed by its CAs",
        in_file(path.as_deref())
    )]
    ChainOrder {
        /// The path, if the chain came from a file.
        path: Option<PathBuf>,
        /// The position of the key's certificate, counted from 1.
        position: usize,
    },
    /// The CA certificate is invalid.
    #[error("the CA cannot be used")]
    Authority(#[source] rustls::Error),
    /// The client certificate or private key is unusable, typically because the key belongs to another certificate.
    #[error("the client certificate and its private key cannot be used")]
    Identity(#[source] rustls::Error),
    /// The private key file does not match the certificate file.
    #[error("the private key in {key} does not match the client certificate in {certificate}, which expires on {ends}")]
    KeyOfAnother {
        /// The path of the certificate.
        certificate: PathBuf,
        /// The certificate's expiry time.
        ends: String,
        /// The path of the private key.
        key: PathBuf,
    },
    /// The session token is malformed.
    #[error("the session token contains invalid characters")]
    SessionToken,
    /// A session token was passed to a client that signs requests with an access key.
    #[error(
        "a client with an access key cannot use a session token alone: pass the session's credentials to \
         `Builder::access_key`"
    )]
    SessionOfAccessKey,
    /// An automatically renewed session was requested with a single-use MFA code.
    #[error(
        "a session that uses an MFA code cannot be renewed automatically: create it with `Client::sessions`, then \
         use `in_session`"
    )]
    OneTimeCode,
    /// The access key ID, secret access key or session token is malformed.
    #[error("invalid access key: the key ID, secret or session token is empty or contains invalid characters")]
    AccessKey,
    /// The region name is invalid.
    #[error("{0:?} is not a valid region")]
    Region(String),
}

fn in_file(path: Option<&Path>) -> String {
    path.map(|path| format!(" in {}", path.display())).unwrap_or_default()
}

/// Builds a [`Client`]. Endpoints, a CA and credentials are required.
#[derive(Default)]
#[must_use]
pub struct Builder {
    endpoints: Vec<String>,
    in_order: bool,
    ca: Option<Pem>,
    identity: Option<Identity>,
    region: Option<String>,
    consistency: Consistency,
    deadline: Option<Duration>,
    cache: Cache,
}

enum Identity {
    Certificate { certificate: Pem, key: Pem },
    AccessKey { id: String, secret: Zeroizing<String>, session_token: Option<Zeroizing<String>> },
    Web(WebIdentity),
    Provider(CredentialProvider),
    Anonymous,
}

impl Builder {
    /// Creates a builder from environment variables:
    ///
    /// * `CONCLAVE_ENDPOINTS`: comma-separated `host:port` addresses
    /// * `CONCLAVE_CA`: the path of a PEM file, which is reloaded when it changes
    /// * `AWS_REGION`, or else `AWS_DEFAULT_REGION` (optional)
    ///
    /// The credentials come from the first of these sources that is set:
    ///
    /// 1. `CONCLAVE_CERT` and `CONCLAVE_KEY`, as in [`Self::identity_files`]
    /// 2. `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY` and optionally `AWS_SESSION_TOKEN`, as in [`Self::access_key`]
    /// 3. `AWS_WEB_IDENTITY_TOKEN_FILE`, `AWS_ROLE_ARN` and optionally `AWS_ROLE_SESSION_NAME`, as in
    ///    [`Self::web_identity`]
    ///
    /// # Errors
    /// Returns a [`ConfigError`] if a required variable is not set or a file cannot be read.
    pub fn from_env() -> Result<Self, ConfigError> {
        Self::from_variables(std::env::var_os::<&str>)
    }

    fn from_variables(variable: impl Fn(&'static str) -> Option<OsString>) -> Result<Self, ConfigError> {
        let given = |name| variable(name).filter(|value| !value.is_empty());
        let needed = |name| given(name).ok_or(ConfigError::NotSet(name));
        let text = |name, value: OsString| value.into_string().map_err(|_| ConfigError::NotUtf8(name));
        let file = |variable, content| {
            let path = PathBuf::from(needed(variable)?);
            Pem::from_file(content, path.clone()).map_err(|source| ConfigError::File {
                variable,
                path: printable(path),
                source,
            })
        };

        let endpoints = text(ENDPOINTS, needed(ENDPOINTS)?)?;
        let mut builder =
            Self::default().endpoints(endpoints.split(',').map(str::trim).filter(|endpoint| !endpoint.is_empty()));
        builder.ca = Some(file(CA, CA_TEXT)?);
        let optional = |name| given(name).map(|value| text(name, value)).transpose();
        builder = if given(CERTIFICATE).or_else(|| given(KEY)).is_some() {
            let certificate = file(CERTIFICATE, CERTIFICATE_TEXT)?;
            let key = file(KEY, KEY_TEXT)?;
            Self { identity: Some(Identity::Certificate { certificate, key }), ..builder }
        } else if let Some(id) = optional(ACCESS_KEY_ID)? {
            builder.access_key(id, text(SECRET_ACCESS_KEY, needed(SECRET_ACCESS_KEY)?)?, optional(SESSION_TOKEN)?)
        } else if let Some(path) = given(TOKEN_FILE).map(PathBuf::from) {
            let role_arn = text(ROLE_ARN, needed(ROLE_ARN)?)?;
            let name = optional(ROLE_SESSION_NAME)?.unwrap_or_else(|| DEFAULT_SESSION_NAME.to_owned());
            if let Err(source) = std::fs::metadata(&path) {
                return Err(ConfigError::File { variable: TOKEN_FILE, path: printable(path), source });
            }
            builder.web_identity(role_arn, name, path)
        } else {
            return Err(ConfigError::NoCredentials);
        };
        Ok(optional(REGION)?.or(optional(DEFAULT_REGION)?).into_iter().fold(builder, Self::region))
    }

    /// Sets the `host:port` addresses of the nodes' client ports. By default, requests start at a randomly chosen
    /// endpoint.
    pub fn endpoints<E: Into<String>>(mut self, endpoints: impl IntoIterator<Item = E>) -> Self {
        self.endpoints = endpoints.into_iter().map(Into::into).collect();
        self
    }

    /// Starts at the first endpoint and moves on only if it fails. Use this to prefer a nearby node.
    pub const fn in_order(mut self) -> Self {
        self.in_order = true;
        self
    }

    /// Sets the PEM-encoded CA certificates that are used to verify the nodes.
    pub fn ca_pem(mut self, ca: impl AsRef<[u8]>) -> Self {
        self.ca = Some(Pem::from_bytes(CA_TEXT, ca.as_ref()));
        self
    }

    /// Reads the CA certificates from a PEM file, which is reloaded when it changes.
    ///
    /// # Errors
    /// Returns [`ConfigError::Unreadable`] if the file cannot be read.
    pub fn ca_file(mut self, ca: impl Into<PathBuf>) -> Result<Self, ConfigError> {
        self.ca = Some(file(CA_TEXT, ca.into())?);
        Ok(self)
    }

    /// Sets the PEM-encoded client certificate, followed by any intermediates, and its private key.
    pub fn identity_pem(mut self, certificate: impl AsRef<[u8]>, key: impl AsRef<[u8]>) -> Self {
        let certificate = Pem::from_bytes(CERTIFICATE_TEXT, certificate.as_ref());
        self.identity = Some(Identity::Certificate { certificate, key: Pem::from_bytes(KEY_TEXT, key.as_ref()) });
        self
    }

    /// Reads the client certificate and private key from PEM files. They are reloaded before each new connection, so a
    /// certificate that is renewed on disk takes effect before the old one expires, without a restart or a failed
    /// request.
    ///
    /// # Errors
    /// Returns [`ConfigError::Unreadable`] if a file cannot be read.
    pub fn identity_files(
        mut self,
        certificate: impl Into<PathBuf>,
        key: impl Into<PathBuf>,
    ) -> Result<Self, ConfigError> {
        let certificate = file(CERTIFICATE_TEXT, certificate.into())?;
        let key = file(KEY_TEXT, key.into())?;
        self.identity = Some(Identity::Certificate { certificate, key });
        Ok(self)
    }

    /// Authenticates with an AWS-style access key instead of a client certificate. Requests are signed, and the secret
    /// is never sent. Temporary credentials also require `session_token`.
    pub fn access_key(
        mut self,
        id: impl Into<String>,
        secret: impl Into<String>,
        session_token: Option<impl Into<String>>,
    ) -> Self {
        let session_token = session_token.map(|token| Zeroizing::new(token.into()));
        self.identity =
            Some(Identity::AccessKey { id: id.into(), secret: Zeroizing::new(secret.into()), session_token });
        self
    }

    /// Assumes a role with the OIDC token in a file, such as a Kubernetes service account token. The session is created
    /// on the first call and renewed automatically, and the file is read again each time.
    pub fn web_identity(
        mut self,
        role_arn: impl Into<String>,
        role_session_name: impl Into<String>,
        token_file: impl Into<PathBuf>,
    ) -> Self {
        let role_arn = role_arn.into();
        let role_session_name = role_session_name.into();
        let token = TokenSource::File(token_file.into());
        self.identity = Some(Identity::Web(WebIdentity { role_arn, role_session_name, token }));
        self
    }

    /// Like [`Self::web_identity`], but calls `fetch` for the token of each new session. Its errors appear in logs and
    /// error messages, so they must not contain secrets.
    pub fn web_identity_from<F, E>(
        mut self,
        role_arn: impl Into<String>,
        role_session_name: impl Into<String>,
        fetch: impl Fn() -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = Result<String, E>> + Send + 'static,
        E: fmt::Display,
    {
        let role_arn = role_arn.into();
        let role_session_name = role_session_name.into();
        let token = TokenSource::Function(Box::new(move || {
            let fetched = fetch();
            Box::pin(async move { fetched.await.map_err(|error| format!("{error:#}")) })
        }));
        self.identity = Some(Identity::Web(WebIdentity { role_arn, role_session_name, token }));
        self
    }

    /// Signs requests with the credentials that `provider` returns, and asks it for new ones when they are about to
    /// expire or have been rejected. Calls and watches continue with the new credentials.
    pub fn credential_provider(mut self, provider: CredentialProvider) -> Self {
        self.identity = Some(Identity::Provider(provider));
        self
    }

    /// Connects without credentials. Such a client can only start sessions, with
    /// [`sign_in`](crate::sessions::Sessions::sign_in) or
    /// [`assume_role_with_web_identity`](crate::sessions::Sessions::assume_role_with_web_identity).
    pub fn anonymous(mut self) -> Self {
        self.identity = Some(Identity::Anonymous);
        self
    }

    /// Sets the region for all requests. Defaults to the cluster's first region.
    pub fn region(mut self, region: impl Into<String>) -> Self {
        self.region = Some(region.into());
        self
    }

    /// Sets the read consistency. Defaults to linearizable; weaker modes must be enabled on the cluster. Writes are
    /// unaffected.
    pub const fn consistency(mut self, consistency: Consistency) -> Self {
        self.consistency = consistency;
        self
    }

    /// Sets the deadline for each call, including retries. Defaults to 15 seconds. Administrative calls ignore it and
    /// may take up to a minute.
    pub const fn deadline(mut self, deadline: Duration) -> Self {
        self.deadline = Some(deadline);
        self
    }

    /// Sets the cache options for [`Client::cached`].
    pub const fn cache(mut self, cache: Cache) -> Self {
        self.cache = cache;
        self
    }

    /// Creates the client. It connects on first use, so a cluster outage does not prevent a service from starting. Must
    /// be called within a Tokio runtime.
    ///
    /// # Errors
    /// Returns a [`ConfigError`] if a setting is missing or invalid.
    pub fn connect(self) -> Result<Client, ConfigError> {
        if !(1..=MAX_ENDPOINTS).contains(&self.endpoints.len()) {
            return Err(ConfigError::Endpoints(self.endpoints.len()));
        }
        let ca = self.ca.ok_or(ConfigError::Missing("a CA"))?;
        let identity = self.identity.ok_or(ConfigError::Missing("a client certificate and its private key"))?;
        let key_pair = match &identity {
            Identity::Certificate { certificate, key } => Some((certificate.clone(), key.clone())),
            _ => None,
        };
        let tls = Tls::new(TlsMaterial { ca, identity: key_pair })?;
        let endpoint = |address: String| {
            let link = Transport::Channel(NodeChannel::new(&address, &tls)?.into());
            Ok(Endpoint::new(address, link))
        };
        let endpoints = self.endpoints.into_iter().map(endpoint).collect::<Result<Vec<_>, ConfigError>>()?;
        let region = match self.region {
            Some(region) => {
                Some(Region::parse(&region).map_err(|_| ConfigError::Region(redact::setting(&region).to_owned()))?)
            }
            None => None,
        };
        let deadline = self.deadline.unwrap_or(DEFAULT_DEADLINE);
        let cluster = Cluster::new(endpoints, self.in_order, region.as_ref(), self.consistency, deadline);
        Ok(Client::new(cluster.with_caller(identity.into_caller(&cluster)?), self.cache))
    }
}

impl Identity {
    fn into_caller(self, anonymous: &Cluster) -> Result<Caller, ConfigError> {
        Ok(match self {
            // Requests carry only what the connection has.
            Self::Certificate { .. } | Self::Anonymous => Caller::Fixed(Credential::Certificate),
            Self::AccessKey { id, secret, session_token } => {
                let signer = Signer::new(&id, secret, session_token.as_ref().map(|token| token.as_str()));
                Caller::Fixed(Credential::Signature(Arc::new(signer.ok_or(ConfigError::AccessKey)?)))
            }
            Self::Web(identity) => {
                Caller::Renewed(Renewer::new(Source::Web { base: anonymous.linearizable(), identity }))
            }
            Self::Provider(provider) => {
                Caller::Renewed(Renewer::with_provider(provider, true).ok_or(ConfigError::AccessKey)?)
            }
        })
    }
}

impl fmt::Debug for Builder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Builder").field("endpoints", &self.endpoints).finish_non_exhaustive()
    }
}

fn file(content: &'static str, path: PathBuf) -> Result<Pem, ConfigError> {
    Pem::from_file(content, path.clone()).map_err(|source| ConfigError::Unreadable { path: printable(path), source })
}

/// Replaces a credential that was passed as a path. The error must not hold it, because `unwrap` prints every field.
fn printable(path: PathBuf) -> PathBuf {
    if redact::is_confidential(&path.to_string_lossy()) { redact::PLACEHOLDER.into() } else { path }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::fs;

    use rcgen::{CertificateParams, KeyPair};

    use super::*;

    struct Environment {
        dir: tempfile::TempDir,
        variables: BTreeMap<&'static str, OsString>,
    }

    impl Environment {
        fn good() -> Self {
            let dir = tempfile::tempdir().unwrap();
            let key = KeyPair::generate().unwrap();
            let certificate = CertificateParams::new(["billing".to_owned()]).unwrap().self_signed(&key).unwrap();
            let mut environment = Self { dir, variables: BTreeMap::new() };
            environment.file(CA, &certificate.pem());
            environment.file(CERTIFICATE, &certificate.pem());
            environment.file(KEY, &key.serialize_pem());
            environment.set(ENDPOINTS, "127.0.0.1:7400, 127.0.0.1:7500,");
            environment.set(REGION, "eu-west-1");
            environment
        }

        fn set(&mut self, name: &'static str, value: impl Into<OsString>) {
            self.variables.insert(name, value.into());
        }

        fn file(&mut self, name: &'static str, content: &str) {
            let path = self.dir.path().join(name);
            fs::write(&path, content).unwrap();
            self.set(name, path);
        }

        fn without(name: &'static str) -> Self {
            let mut environment = Self::good();
            environment.variables.remove(name);
            environment
        }

        fn client(&self) -> Result<Client, ConfigError> {
            Builder::from_variables(|name| self.variables.get(name).cloned())?.connect()
        }

        fn error(&self) -> String {
            let error = self.client().unwrap_err();
            match std::error::Error::source(&error) {
                Some(source) => format!("{error}: {source}"),
                None => error.to_string(),
            }
        }
    }

    #[tokio::test]
    async fn builds_from_environment() {
        assert!(Environment::good().client().is_ok());
        assert!(Environment::without(REGION).client().is_ok());
        let builder = Builder::from_variables(|name| Environment::good().variables.get(name).cloned());
        // The files belonged to an environment that has been dropped.
        assert!(matches!(builder, Err(ConfigError::File { variable: CA, .. })));
    }

    #[tokio::test]
    async fn credentials_follow_precedence() {
        let mut environment = Environment::good();
        environment.set(ACCESS_KEY_ID, "AKIA1");
        environment.set(SECRET_ACCESS_KEY, "hunter2");
        environment.set(ROLE_ARN, "arn:aws:iam::123456789012:role/pod");
        environment.file(TOKEN_FILE, "token");
        let mut without = |name| {
            environment.variables.remove(name);
            Builder::from_variables(|name| environment.variables.get(name).cloned()).map(|it| it.identity.unwrap())
        };
        assert!(matches!(without(REGION), Ok(Identity::Certificate { .. })));
        // An incomplete source is an error, because the next one would be another identity.
        assert!(matches!(without(CERTIFICATE), Err(ConfigError::NotSet(CERTIFICATE))));
        assert!(matches!(without(KEY), Ok(Identity::AccessKey { session_token: None, .. })));
        assert!(matches!(without(SECRET_ACCESS_KEY), Err(ConfigError::NotSet(SECRET_ACCESS_KEY))));
        assert!(matches!(without(ACCESS_KEY_ID), Ok(Identity::Web(_))));
        assert!(matches!(without(ROLE_ARN), Err(ConfigError::NotSet(ROLE_ARN))));
        assert!(matches!(without(TOKEN_FILE), Err(ConfigError::NoCredentials)));
    }

    #[tokio::test]
    async fn error_names_missing_setting() {
        for name in [ENDPOINTS, CA, CERTIFICATE, KEY] {
            assert_eq!(Environment::without(name).error(), format!("the environment variable {name} is not set"));
            let mut empty = Environment::good();
            empty.set(name, "");
            assert_eq!(empty.error(), format!("the environment variable {name} is not set"));
        }
        assert_eq!(
            Client::builder().connect().unwrap_err().to_string(),
            "a client needs 1 to 64 endpoints, but 0 were given"
        );
        assert_eq!(Client::builder().endpoints(["h:1"]).connect().unwrap_err().to_string(), "a client needs a CA");
    }

    #[tokio::test]
    async fn error_names_unreadable_file() {
        let mut environment = Environment::good();
        environment.set(CERTIFICATE, "/nowhere/client.pem");
        let error = environment.error();
        assert!(error.starts_with("cannot read /nowhere/client.pem, the file named by CONCLAVE_CERT: "), "{error}");

        let mut environment = Environment::good();
        environment.file(KEY, "no key");
        let error = environment.error();
        assert!(error.starts_with("the private key in ") && error.ends_with("is empty or not PEM"), "{error}");

        let mut environment = Environment::good();
        environment.file(CA, "");
        assert!(environment.error().starts_with("the CA in "), "{}", environment.error());

        let mut environment = Environment::good();
        environment.file(KEY, &KeyPair::generate().unwrap().serialize_pem());
        let error = environment.error();
        assert!(error.contains("does not match the client certificate in "), "{error}");

        let mut environment = Environment::good();
        let key = fs::read_to_string(&environment.variables[KEY]).unwrap();
        environment.file(KEY, &key.replace("PRIVATE", "ENCRYPTED PRIVATE"));
        let error = environment.error();
        assert!(error.contains("CONCLAVE_KEY cannot be used: line 1 starts an encrypted private key"), "{error}");

        let mut environment = Environment::good();
        let other = Environment::good();
        let chain = [&other, &environment].map(|it| fs::read_to_string(&it.variables[CERTIFICATE]).unwrap());
        environment.file(CERTIFICATE, &format!("{}\u{feff}{}", chain[0], chain[1]));
        let error = environment.error();
        assert!(error.contains("CONCLAVE_CERT is in the wrong order") && error.contains("certificate 2"), "{error}");

        let error = Client::builder().identity_files("/nowhere/client.pem", "/nowhere/client.key").unwrap_err();
        assert_eq!(error.to_string(), "cannot read the file /nowhere/client.pem");
    }

    #[tokio::test]
    async fn error_names_invalid_endpoint_or_region() {
        let mut environment = Environment::good();
        environment.set(ENDPOINTS, "127.0.0.1:7400,https://node-2:7400");
        assert_eq!(environment.error(), r#"the endpoint "https://node-2:7400" is not host:port"#);
        environment.set(ENDPOINTS, ",");
        assert_eq!(environment.error(), "a client needs 1 to 64 endpoints, but 0 were given");

        let mut environment = Environment::good();
        environment.set(REGION, "Europe (Ireland)");
        assert_eq!(environment.error(), r#""Europe (Ireland)" is not a valid region"#);
    }

    #[test]
    fn debug_prints_no_key() {
        let builder = Client::builder().identity_pem("certificate", "hunter2");
        assert!(!format!("{builder:?}").contains("hunter2"));
        let builder = Client::builder().access_key("AKIA", "hunter2", Some("hunter2"));
        assert!(!format!("{builder:?}").contains("hunter2"));
    }

    #[tokio::test]
    async fn errors_hold_no_misplaced_key() {
        let key = KeyPair::generate().unwrap().serialize_pem();
        let mut errors = vec![Builder::default().ca_file(&key).unwrap_err()];
        for variable in [CA, CERTIFICATE, KEY, TOKEN_FILE, ENDPOINTS, REGION] {
            let mut environment = Environment::good();
            if variable == TOKEN_FILE {
                environment.set(CERTIFICATE, "");
                environment.set(KEY, "");
                environment.set(ROLE_ARN, "arn");
            }
            environment.set(variable, &key);
            errors.push(environment.client().unwrap_err());
        }
        for error in errors {
            let text = format!("{error} {error:?}");
            assert!(text.contains(redact::PLACEHOLDER) && !text.contains(key.lines().nth(1).unwrap()), "{text}");
        }
    }
}
