//! The configuration keys that can be stored in the cluster. They have the same names as in a node's configuration file.
//!
//! A key that is added after a release needs a new level, because older nodes would ignore it.

use self::SettingKind::{Certificates, Secret, Text, Toml, Url};
use crate::cluster::level::Level;
use crate::cluster::settings::Settings;
use crate::iam::read_only_access::LegacyReadOnly;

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
}

const fn key(name: &'static str, kind: SettingKind) -> SettingKey {
    SettingKey { name, kind }
}

impl SettingKey {
    pub const REGIONS: Self = key("cluster.regions", Toml);
    /// Exists only in the cluster, and not in the configuration file.
    pub const HOSTS: Self = key("cluster.hosts", Toml);
    /// A [`LegacyReadOnly`]. Exists only in the cluster, because all nodes must authorize alike.
    pub const LEGACY_READ_ONLY: Self = key("iam.legacy_read_only_access", Text);
    pub const AUDIT_DAYS: Self = key("audit.days", Toml);
    pub const AUDIT_MAX_BYTES: Self = key("audit.max_bytes", Toml);
    pub const TRUSTED_PROXIES: Self = key("client.trusted_proxies", Toml);

    pub const ALL: &'static [Self] = &[
        Self::REGIONS,
        Self::HOSTS,
        Self::AUDIT_DAYS,
        Self::AUDIT_MAX_BYTES,
        key("audit.file.path", Text),
        key("audit.syslog.address", Text),
        key("audit.syslog.ca", Certificates),
        key("audit.syslog.certificate", Certificates),
        key("audit.syslog.key", Secret),
        key("audit.syslog.max_message_bytes", Toml),
        key("audit.syslog.confirm_by_close", Toml),
        key("audit.https.url", Url),
        key("audit.https.ca", Certificates),
        key("audit.https.authorization_file", Secret),
        Self::TRUSTED_PROXIES,
        Self::LEGACY_READ_ONLY,
        key("keys.retire_barrier_terms", Toml),
        key("limits.failure_burst", Toml),
        key("limits.failures_per_second", Toml),
        key("limits.request_burst", Toml),
        key("limits.requests_per_second", Toml),
        key("notify.allow_hosts", Toml),
        key("notify.allow_networks", Toml),
        key("notify.allow_loopback", Toml),
        key("notify.ca", Certificates),
        key("notify.signing_key_file", Secret),
        key("notify.smtp.address", Text),
        key("notify.smtp.from", Text),
        key("notify.smtp.allow_domains", Toml),
        key("notify.smtp.tls", Text),
        key("notify.smtp.ca", Certificates),
        key("notify.smtp.username", Text),
        key("notify.smtp.password_file", Secret),
        key("notify.smtp.ehlo_name", Text),
        key("oidc.allow_hosts", Toml),
        key("oidc.allow_networks", Toml),
        key("reads.lease", Toml),
        key("reads.stale_max_age_ms", Toml),
        key("rotation.allow_hosts", Toml),
        key("rotation.allow_networks", Toml),
        key("rotation.at_once", Toml),
        key("rotation.per_second", Toml),
        key("rotation.retry_after_s", Toml),
        key("usage.currency", Text),
        key("usage.price_per_secret_month", Toml),
        key("usage.price_per_10000_calls", Toml),
        key("usage.trial", Text),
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

    /// Returns the first level at which the key can be stored.
    pub fn level(self) -> Level {
        if self == Self::HOSTS {
            Settings::HOSTS_SINCE
        } else if self == Self::LEGACY_READ_ONLY {
            LegacyReadOnly::SINCE
        } else if self.is_audit_retention() {
            Level(4)
        } else if matches!(self.section(), "client" | "keys" | "limits" | "reads") {
            Level(6)
        } else {
            Settings::SINCE
        }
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
