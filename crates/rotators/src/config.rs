//! The configuration of a rotator, as an administrator gives it.

use std::time::Duration;

use http::Uri;
use types::{TlsMode, limits};

use crate::allowlist::Granted;

/// A rotator as it was registered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The kind of rotator.
    pub kind: Kind,
    /// The authorities of the other side's certificate, PEM; those of the system if it is absent.
    pub ca: Option<String>,
    /// Longest time of a step, whatever an invocation says.
    pub timeout: Duration,
    /// Number of steps at once. Lambda's runtime interface emulator takes one.
    pub at_once: u32,
}

/// The kind of a rotator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Kind {
    /// This crate.
    BuiltIn {
        /// In which databases.
        database: Database,
        /// The hosts, users and master secrets that it may use.
        reach: Reach,
        /// The least protection of its connections; a secret can ask for more. Absent, it is all that there is when
        /// authorities are given, and what the secret says when they are not.
        tls_mode: Option<TlsMode>,
    },
    /// A server that takes the calls of AWS Lambda: a function's container, the runtime interface emulator, a server
    /// like Lambda.
    Lambda {
        /// The address. A URL without a path is the emulator's.
        url: String,
    },
    /// A service that speaks `conclave.rotator.v1`.
    Grpc {
        /// The address.
        url: String,
    },
}

/// The databases that are known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Database {
    /// PostgreSQL, and Redshift, which speaks its protocol.
    Postgres,
    /// MySQL and MariaDB.
    MySql,
    /// MongoDB, and DocumentDB, which speaks its protocol.
    MongoDb,
}

/// The hosts, users and master secrets that a built-in rotator may use. A secret says where its database is; only this
/// says whether the rotator connects there.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reach {
    /// Hosts by their names as they stand in secrets; `*.db.internal` is every name that ends like that.
    pub hosts: Vec<String>,
    /// Hosts by their addresses, in CIDR notation.
    pub cidrs: Vec<String>,
    /// Users that may be changed; `*` stands for any characters. A user's alternate, `NAME_clone`, is allowed with it.
    pub users: Vec<String>,
    /// ARNs of the secrets with which other users may be changed.
    pub master_secrets: Vec<String>,
}

/// The fault of a [`Config`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Invalid {
    /// A host that is no name, no address and no pattern of names.
    #[error("{0:?} is not the name of a host, nor *. and the end of one")]
    Host(String),
    /// A network that is none.
    #[error("{0:?} is not a network in CIDR notation, as 10.1.0.0/16")]
    Cidr(String),
    /// An empty or overlong pattern of users.
    #[error("a pattern of users has 1 to {} characters", limits::ROTATOR_REACH_CHARS)]
    User,
    /// A master secret that is named by something else than its ARN.
    #[error("{0:?} is not the ARN of a secret")]
    MasterSecret(String),
    /// Nothing can be reached.
    #[error("a built-in rotator needs {0}")]
    Nothing(&'static str),
    /// More than can be looked through.
    #[error("a rotator has at most {} hosts, networks, users and master secrets, of each", limits::ROTATOR_REACH)]
    TooMany,
    /// A URL that cannot be called.
    #[error("the URL cannot be called: {0}")]
    Url(&'static str),
    /// Authorities that cannot be read.
    #[error("the CA is not PEM, or holds no certificate that can be used")]
    Ca,
    /// The system has no authorities.
    #[error("this system has no certificate authorities, so the rotator needs its own")]
    NoSystemRoots,
    /// A time that is none for a step.
    #[error(
        "a step may take {} to {} seconds",
        limits::ROTATION_STEP_SECONDS.start(),
        limits::ROTATION_STEP_SECONDS.end()
    )]
    Timeout,
    /// A number of steps that is none.
    #[error(
        "a rotator carries out {} to {} steps at once",
        limits::ROTATOR_STEPS_AT_ONCE.start(),
        limits::ROTATOR_STEPS_AT_ONCE.end()
    )]
    AtOnce,
}

impl Config {
    /// The bounds of what all kinds have.
    pub(crate) fn check(&self) -> Result<(), Invalid> {
        let (shortest, longest) = limits::ROTATION_STEP_SECONDS.into_inner();
        if self.timeout < Duration::from_secs(shortest) || self.timeout > Duration::from_secs(longest) {
            return Err(Invalid::Timeout);
        }
        if !limits::ROTATOR_STEPS_AT_ONCE.contains(&self.at_once) {
            return Err(Invalid::AtOnce);
        }
        if self.ca.as_ref().is_some_and(|ca| ca.len() > limits::ROTATOR_CA_BYTES) {
            return Err(Invalid::Ca);
        }
        match &self.kind {
            Kind::BuiltIn { reach, .. } => Granted::parse(reach).map(drop),
            Kind::Lambda { url } | Kind::Grpc { url } => parse_url(url).map(drop),
        }
    }
}

/// Reads the URL of an endpoint: `http` or `https`, a host, and neither a user nor a query.
pub(crate) fn parse_url(url: &str) -> Result<Uri, Invalid> {
    if url.len() > limits::ROTATOR_URL_CHARS {
        return Err(Invalid::Url("it is too long"));
    }
    let uri: Uri = url.parse().map_err(|_| Invalid::Url("it is not one"))?;
    if !matches!(uri.scheme_str(), Some("http" | "https")) {
        return Err(Invalid::Url("it has to begin with http:// or https://"));
    }
    let authority = uri.authority().ok_or(Invalid::Url("it names no host"))?;
    if authority.host().is_empty() || authority.port_u16() == Some(0) {
        return Err(Invalid::Url("it names no host and port"));
    }
    if authority.as_str().contains('@') || uri.query().is_some() {
        return Err(Invalid::Url("it can have neither a user nor a query"));
    }
    Ok(uri)
}
