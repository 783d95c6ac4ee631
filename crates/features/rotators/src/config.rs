//! Rotator configuration, as supplied by an administrator.

use std::net::Ipv6Addr;
use std::time::Duration;

use http::Uri;
use types::{GeneratedFormat, TlsMode, limits};

use crate::allowlist::ParsedAllowlist;
use crate::connection::Roots;

/// The configuration of a registered rotator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    pub kind: Kind,
    /// PEM CA certificates for verifying the server. Defaults to the system trust store.
    pub ca: Option<String>,
    /// The step timeout. It caps the timeout of an invocation.
    pub timeout: Duration,
    /// Maximum number of concurrent steps. Lambda's runtime interface emulator supports only one.
    pub at_once: u32,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A built-in database rotator.
    BuiltIn {
        database: Database,
        /// The hosts, users and master secrets that it may use.
        reach: RotatorAllowlist,
        /// The minimum TLS mode; a secret can require a stricter one. If unset, it is `verify-full` when a CA is
        /// configured, and otherwise the secret decides.
        tls_mode: Option<TlsMode>,
    },
    /// A server that implements the AWS Lambda invoke API: a function's container, the runtime interface emulator, or a
    /// Lambda-compatible server.
    Lambda {
        /// A URL without a path gets the emulator's default path.
        url: String,
    },
    /// A service that implements `conclave.rotator.v1`.
    Grpc { url: String },
    /// Generates random values, and changes nothing outside the cluster.
    Generator {
        format: GeneratedFormat,
        /// In characters. Defaults to [`limits::DEFAULT_GENERATED_CHARS`], and does not apply to a private key.
        length: Option<u32>,
        /// The key to replace in a JSON object, or `None` to replace the whole value.
        key: Option<String>,
    },
    /// A program that the user runs with `conclave rotator serve`. Its steps wait in the rotation engine, so this crate
    /// only validates the configuration.
    Worker {
        /// `user/NAME` or `role/NAME`.
        identity: String,
    },
}

/// The supported databases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Database {
    /// PostgreSQL and the wire-compatible Redshift.
    Postgres,
    /// MySQL and MariaDB.
    MySql,
    /// MongoDB and the wire-compatible DocumentDB.
    MongoDb,
    /// Redis and Valkey.
    Redis,
}

/// The hosts, users and master secrets that a built-in rotator may use. A secret specifies its database, but the
/// rotator connects only if this allowlist permits it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RotatorAllowlist {
    /// Host names, as written in secrets. `*.db.internal` matches every name with that suffix.
    pub hosts: Vec<String>,
    /// Networks, in CIDR notation.
    pub cidrs: Vec<String>,
    /// Users that may be changed. `*` matches any characters. Allowing a user also allows its alternate, `NAME_clone`.
    pub users: Vec<String>,
    /// ARNs of the secrets whose credentials may be used to change other users.
    pub master_secrets: Vec<String>,
}

/// An invalid [`Config`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidConfig {
    #[error("{0:?} is neither a host name nor a wildcard such as *.db.internal")]
    Host(String),
    #[error("{0:?} has a port, so no host name matches it; allow the host alone, which covers all of its ports")]
    HostWithPort(String),
    #[error("{0:?} is not a network in CIDR notation, such as 10.1.0.0/16")]
    Cidr(String),
    /// An empty or overlong user pattern.
    #[error("a user pattern must be 1 to {} characters long", limits::ROTATOR_ALLOWLIST_ENTRY_CHARS)]
    User,
    #[error("{0:?} is not a secret ARN")]
    MasterSecret(String),
    /// A required part of the configuration is missing.
    #[error("a built-in rotator needs {0}")]
    Missing(&'static str),
    #[error(
        "a rotator can have at most {} entries in each of its lists of hosts, networks, users and master secrets",
        limits::ROTATOR_ALLOWLIST_ENTRIES
    )]
    TooMany,
    #[error("the URL is invalid: {0}")]
    Url(&'static str),
    #[error("the CA is not valid PEM or contains no usable certificate")]
    Ca,
    #[error(
        "the step timeout must be {} to {} seconds",
        limits::ROTATION_STEP_SECONDS.start(),
        limits::ROTATION_STEP_SECONDS.end()
    )]
    Timeout,
    #[error(
        "the number of concurrent steps must be {} to {}",
        limits::ROTATOR_CONCURRENCY.start(),
        limits::ROTATOR_CONCURRENCY.end()
    )]
    Concurrency,
    #[error("a rotator that generates values or has a worker connects to no server, so it cannot have a CA")]
    UnusedCa,
    #[error(
        "the length must be {} to {} characters",
        limits::GENERATED_CHARS.start(),
        limits::GENERATED_CHARS.end()
    )]
    Length,
    #[error("an ed25519 key has a fixed length, so a length cannot be given")]
    UnusedLength,
    #[error(
        "the JSON key must be {} to {} characters long, without control characters",
        limits::GENERATED_KEY_CHARS.start(),
        limits::GENERATED_KEY_CHARS.end()
    )]
    Key,
    #[error("a worker's steps run only in `conclave rotator serve`")]
    Worker,
}

impl Config {
    /// Validates the whole configuration, except for a worker's identity.
    ///
    /// # Errors
    /// Returns the first fault, with a user-facing message.
    pub fn check(&self) -> Result<(), InvalidConfig> {
        let (shortest, longest) = limits::ROTATION_STEP_SECONDS.into_inner();
        if self.timeout < Duration::from_secs(shortest) || self.timeout > Duration::from_secs(longest) {
            return Err(InvalidConfig::Timeout);
        }
        if !limits::ROTATOR_CONCURRENCY.contains(&self.at_once) {
            return Err(InvalidConfig::Concurrency);
        }
        if let Some(ca) = &self.ca {
            if matches!(self.kind, Kind::Generator { .. } | Kind::Worker { .. }) {
                return Err(InvalidConfig::UnusedCa);
            }
            if ca.len() > limits::ROTATOR_CA_BYTES {
                return Err(InvalidConfig::Ca);
            }
            Roots::read(Some(ca))?;
        }
        match &self.kind {
            Kind::BuiltIn { database, reach, .. } => {
                ParsedAllowlist::parse(reach)?;
                if *database == Database::Redis && reach.master_secrets.is_empty() {
                    return Err(InvalidConfig::Missing("a master secret to change Redis users; pass --master-secret"));
                }
                Ok(())
            }
            Kind::Lambda { url } | Kind::Grpc { url } => parse_url(url).map(drop),
            Kind::Generator { format, length, key } => check_generator(*format, *length, key.as_deref()),
            Kind::Worker { .. } => Ok(()),
        }
    }

    /// Rejects a `HOST:PORT` entry, unless the `current` settings have it. [`Self::check`] accepts such an entry,
    /// because stored rotators may have one.
    ///
    /// # Errors
    /// [`InvalidConfig::HostWithPort`].
    pub fn check_new_hosts(&self, current: Option<&Self>) -> Result<(), InvalidConfig> {
        let stored = current.map(Self::hosts).unwrap_or_default();
        let has_port = |host: &&String| host.contains(':') && host.parse::<Ipv6Addr>().is_err();
        match self.hosts().iter().filter(has_port).find(|host| !stored.contains(host)) {
            Some(host) => Err(InvalidConfig::HostWithPort(host.clone())),
            None => Ok(()),
        }
    }

    fn hosts(&self) -> &[String] {
        if let Kind::BuiltIn { reach, .. } = &self.kind { &reach.hosts } else { &[] }
    }
}

fn check_generator(format: GeneratedFormat, length: Option<u32>, key: Option<&str>) -> Result<(), InvalidConfig> {
    if format == GeneratedFormat::Ed25519 && length.is_some() {
        return Err(InvalidConfig::UnusedLength);
    }
    if length.is_some_and(|length| !limits::GENERATED_CHARS.contains(&length)) {
        return Err(InvalidConfig::Length);
    }
    let is_valid =
        |key: &str| limits::GENERATED_KEY_CHARS.contains(&key.chars().count()) && !key.contains(char::is_control);
    if key.is_none_or(is_valid) { Ok(()) } else { Err(InvalidConfig::Key) }
}

/// Parses an endpoint URL. It must be `http` or `https`, with a host and without user info or a query.
pub(crate) fn parse_url(url: &str) -> Result<Uri, InvalidConfig> {
    if url.len() > limits::ROTATOR_URL_CHARS {
        return Err(InvalidConfig::Url("it is too long"));
    }
    let uri: Uri = url.parse().map_err(|_| InvalidConfig::Url("it cannot be parsed"))?;
    if !matches!(uri.scheme_str(), Some("http" | "https")) {
        return Err(InvalidConfig::Url("it must start with http:// or https://"));
    }
    let authority = uri.authority().ok_or(InvalidConfig::Url("it has no host"))?;
    if authority.host().is_empty() || authority.port_u16() == Some(0) {
        return Err(InvalidConfig::Url("its host or port is missing or invalid"));
    }
    if authority.as_str().contains('@') || uri.query().is_some() {
        return Err(InvalidConfig::Url("it must not contain user info or a query"));
    }
    Ok(uri)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn allowing(host: &str) -> Config {
        let reach =
            RotatorAllowlist { hosts: vec![host.to_owned()], users: vec!["app".to_owned()], ..Default::default() };
        let kind = Kind::BuiltIn { database: Database::Postgres, reach, tls_mode: None };
        Config { kind, ca: None, timeout: Duration::from_secs(30), at_once: 1 }
    }

    #[test]
    fn only_a_stored_host_may_have_a_port() {
        for host in ["db", "::1", "::ffff:10.0.0.1"] {
            assert_eq!(allowing(host).check_new_hosts(None), Ok(()));
        }
        for host in ["db:5432", "10.0.0.1:5432", "*.internal:5432"] {
            let config = allowing(host);
            let refused = Err(InvalidConfig::HostWithPort(host.to_owned()));
            assert_eq!(config.check_new_hosts(None), refused);
            assert_eq!(config.check_new_hosts(Some(&allowing("db"))), refused);
            assert_eq!(config.check_new_hosts(Some(&config)), Ok(()));
            assert_eq!(config.check(), Ok(()));
        }
    }
}
