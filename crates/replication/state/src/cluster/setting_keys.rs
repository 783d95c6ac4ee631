//! The configuration keys that can be stored in the cluster. They have the same names as in a node's configuration file.
//!
//! A key that is added after a release needs a new level, because older nodes would ignore it.

use self::SettingKind::{Certificates, Secret, Text, Toml, Url};
use crate::cluster::level::Level;

/// The length from which a segment of a URL's path is assumed to be a token.
const TOKEN_CHARS: usize = 20;

/// How a setting's value is supplied, stored and shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SettingKind {
    /// A string, stored without quotes.
    Text,
    /// A number, boolean or list in TOML syntax.
    Toml,
    /// A URL. It may contain a token, so it is encrypted, and shown only through [`SettingKind::redact`].
    Url,
    /// The path of a certificate file in a configuration file. The cluster stores the file's contents.
    Certificates,
    /// The path of a private file in a configuration file. The cluster encrypts the contents and never returns them.
    Secret,
}

impl SettingKind {
    /// Returns whether the configuration file specifies a path, whereas the cluster stores the file's contents.
    pub const fn is_file(self) -> bool {
        matches!(self, Certificates | Secret)
    }

    pub const fn is_encrypted(self) -> bool {
        matches!(self, Url | Secret)
    }

    /// Returns the part of a stored value that may be shown. For a URL, this omits the credentials, the query and long
    /// path segments.
    pub fn redact(self, value: &str) -> String {
        match self {
            Text | Toml => value.to_owned(),
            Certificates => "(certificates)".to_owned(),
            Secret => "(secret)".to_owned(),
            Url => {
                let (url, query) = value.split_once(['?', '#']).map_or((value, ""), |(url, _)| (url, "?****"));
                // The first three parts are the scheme, an empty string and the host.
                let parts = url.split('/').enumerate().map(|(index, part)| match part.rsplit_once('@') {
                    Some((_, host)) => format!("****@{host}"),
                    None if index > 2 && part.len() >= TOKEN_CHARS => "****".to_owned(),
                    None => part.to_owned(),
                });
                parts.collect::<Vec<_>>().join("/") + query
            }
        }
    }
}

/// A configuration key that can be stored in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SettingKey {
    /// The section and the key, as in `audit.file.path`.
    pub name: &'static str,
    pub kind: SettingKind,
    /// The first level at which the key can be stored.
    pub level: Level,
}

const fn key(name: &'static str, kind: SettingKind, level: Level) -> SettingKey {
    SettingKey { name, kind, level }
}

impl SettingKey {
    pub const REGIONS: Self = key("cluster.regions", Toml, Level(3));
    /// Exists only in the cluster, and not in the configuration file.
    pub const HOSTS: Self = key("cluster.hosts", Toml, Level(5));
    /// A [`LegacyReadOnly`](crate::LegacyReadOnly). Exists only in the cluster, because all nodes must authorize alike.
    pub const LEGACY_READ_ONLY: Self = key("iam.legacy_read_only_access", Text, Level(6));
    pub const AUDIT_DAYS: Self = key("audit.days", Toml, Level(4));
    pub const AUDIT_MAX_BYTES: Self = key("audit.max_bytes", Toml, Level(4));
    pub const TRUSTED_PROXIES: Self = key("client.trusted_proxies", Toml, Level(6));

    pub const ALL: &'static [Self] = &[
        Self::REGIONS,
        Self::HOSTS,
        Self::AUDIT_DAYS,
        Self::AUDIT_MAX_BYTES,
        key("audit.file.path", Text, Level(3)),
        key("audit.syslog.address", Text, Level(3)),
        key("audit.syslog.ca", Certificates, Level(3)),
        key("audit.syslog.certificate", Certificates, Level(3)),
        key("audit.syslog.key", Secret, Level(3)),
        key("audit.syslog.max_message_bytes", Toml, Level(3)),
        key("audit.syslog.confirm_by_close", Toml, Level(3)),
        key("audit.https.url", Url, Level(3)),
        key("audit.https.ca", Certificates, Level(3)),
        key("audit.https.authorization_file", Secret, Level(3)),
        Self::TRUSTED_PROXIES,
        Self::LEGACY_READ_ONLY,
        key("keys.retire_barrier_terms", Toml, Level(6)),
        key("limits.failure_burst", Toml, Level(6)),
        key("limits.failures_per_second", Toml, Level(6)),
        key("limits.request_burst", Toml, Level(6)),
        key("limits.requests_per_second", Toml, Level(6)),
        key("notify.allow_hosts", Toml, Level(3)),
        key("notify.allow_networks", Toml, Level(3)),
        key("notify.allow_loopback", Toml, Level(3)),
        key("notify.ca", Certificates, Level(3)),
        key("notify.signing_key_file", Secret, Level(3)),
        key("notify.smtp.address", Text, Level(3)),
        key("notify.smtp.from", Text, Level(3)),
        key("notify.smtp.allow_domains", Toml, Level(3)),
        key("notify.smtp.tls", Text, Level(3)),
        key("notify.smtp.ca", Certificates, Level(3)),
        key("notify.smtp.username", Text, Level(3)),
        key("notify.smtp.password_file", Secret, Level(3)),
        key("notify.smtp.ehlo_name", Text, Level(3)),
        key("oidc.allow_hosts", Toml, Level(3)),
        key("oidc.allow_networks", Toml, Level(3)),
        key("reads.lease", Toml, Level(6)),
        key("reads.stale_max_age_ms", Toml, Level(6)),
        key("rotation.allow_hosts", Toml, Level(3)),
        key("rotation.allow_networks", Toml, Level(3)),
        key("rotation.at_once", Toml, Level(3)),
        key("rotation.per_second", Toml, Level(3)),
        key("rotation.retry_after_s", Toml, Level(3)),
        key("usage.currency", Text, Level(3)),
        key("usage.price_per_secret_month", Toml, Level(3)),
        key("usage.price_per_10000_calls", Toml, Level(3)),
        key("usage.trial", Text, Level(3)),
    ];

    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|key| key.name == name)
    }

    /// Returns the key with this name, or the keys of the section with this name and of its subsections.
    pub fn matching(name: &str) -> impl Iterator<Item = Self> {
        let is_match =
            move |key: &Self| key.name.strip_prefix(name).is_some_and(|it| it.is_empty() || it.starts_with('.'));
        Self::ALL.iter().copied().filter(is_match)
    }

    /// Returns the section, such as `audit.file`.
    pub fn section(self) -> &'static str {
        self.name.rsplit_once('.').map_or("", |(section, _)| section)
    }

    /// Returns the name within the section, such as `path`.
    pub fn field(self) -> &'static str {
        self.name.rsplit_once('.').map_or(self.name, |(_, field)| field)
    }

    /// Returns whether the key determines how long audit records are kept.
    pub fn is_audit_retention(self) -> bool {
        self.section() == "audit"
    }

    /// Returns whether the key is kept when its whole section is unset or replaced, because losing it would delete
    /// audit records or lock out clients.
    pub fn changes_only_by_name(self) -> bool {
        self.is_audit_retention() || self == Self::HOSTS
    }

    /// If this key holds a credential, returns the keys that determine who receives it.
    pub fn destination_keys(self) -> &'static [&'static str] {
        match self.name {
            "audit.syslog.key" => &["audit.syslog.address", "audit.syslog.ca"],
            "audit.https.authorization_file" => &["audit.https.url", "audit.https.ca"],
            "notify.smtp.password_file" => &["notify.smtp.address", "notify.smtp.tls", "notify.smtp.ca"],
            _ => &[],
        }
    }
}
