//! The host and port of a database server named in a secret.

use std::fmt;

use rotation::Failure;

/// MongoDB's limit on replica set members. At most this many servers are tried.
pub(super) const MAX_MEMBERS: usize = 50;

/// A standalone database server or a replica set member.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Member {
    pub(super) host: String,
    pub(super) port: u16,
}

impl Member {
    /// Lowercases the host, because DNS names are case-insensitive.
    pub(super) fn new(host: &str, port: u16) -> Self {
        Self { host: host.to_ascii_lowercase(), port }
    }

    /// Parses `HOST` or `HOST:PORT`. An IPv6 address must be in brackets.
    pub(super) fn parse(text: &str, default_port: u16) -> Option<Self> {
        let (host, port) = match text.rsplit_once(':') {
            Some((host, port)) if !host.contains(':') || host.ends_with(']') => (host, port.parse().ok()?),
            _ => (text, default_port),
        };
        let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
        (!host.is_empty() && port != 0).then(|| Self::new(host, port))
    }

    /// Parses a secret's comma-separated list of at most `limit` hosts, each with an optional port.
    pub(super) fn parse_list(hosts: &str, default_port: u16, limit: usize) -> Result<Vec<Self>, Failure> {
        let members = hosts.split(',').map(|member| Self::parse(member.trim(), default_port));
        let members = members.take(limit + 1).collect::<Option<Vec<_>>>();
        members.filter(|members| members.len() <= limit && !hosts.contains('/')).ok_or_else(|| {
            Failure::new(format_args!("\"host\" must list 1 to {limit} servers as HOST1:PORT,HOST2:PORT"))
        })
    }
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_host_with_optional_port() {
        for (text, host, port) in [
            ("db1.internal", "db1.internal", 27_017),
            ("DB1.internal:27018", "db1.internal", 27_018),
            ("[::1]:1", "::1", 1),
            ("[::1]", "::1", 27_017),
            ("::1", "::1", 27_017),
        ] {
            assert_eq!(Member::parse(text, 27_017), Some(Member::new(host, port)), "{text}");
        }
        for wrong in ["", ":1", "db:0", "db:65536", "db:x"] {
            assert_eq!(Member::parse(wrong, 27_017), None, "{wrong}");
        }
    }
}
