//! Enforces a built-in rotator's allowlist of hosts, users and master secrets.

use std::io;
use std::net::{IpAddr, SocketAddr};

use ipnet::IpNet;
use rotation::Failure;
use types::address::is_forbidden_destination;
use types::{SecretArn, limits};

use crate::config::{InvalidConfig, RotatorAllowlist};
use crate::connection::MAX_ADDRESSES;

/// The suffix of an alternate user's name, as in AWS's rotation functions.
pub(crate) const CLONE_SUFFIX: &str = "_clone";

const HOST_NOT_ALLOWED: &str = "the rotator may not connect to this host: it is not on the rotator's allowlist; \
     correct \"host\" in the secret, or update the rotator with the host in --allow-host or --allow-cidr";
const FORBIDDEN_ADDRESS: &str = "the rotator may not connect to this host: it has only addresses that are never \
     allowed, such as link-local or cloud metadata addresses; correct \"host\" in the secret";

/// A parsed [`RotatorAllowlist`].
#[derive(Debug)]
pub(crate) struct ParsedAllowlist {
    hosts: Vec<String>,
    networks: Vec<IpNet>,
    users: Vec<String>,
    master_secrets: Vec<String>,
}

impl ParsedAllowlist {
    pub(crate) fn parse(reach: &RotatorAllowlist) -> Result<Self, InvalidConfig> {
        let RotatorAllowlist { hosts, cidrs, users, master_secrets } = reach;
        if [hosts, cidrs, users, master_secrets].iter().any(|entries| entries.len() > limits::ROTATOR_ALLOWLIST_ENTRIES)
        {
            return Err(InvalidConfig::TooMany);
        }
        if hosts.is_empty() && cidrs.is_empty() {
            return Err(InvalidConfig::Missing("a host or a network that it may connect to"));
        }
        if users.is_empty() {
            return Err(InvalidConfig::Missing("a user or user pattern that it may change"));
        }
        if users.iter().any(|user| user.is_empty() || user.chars().count() > limits::ROTATOR_ALLOWLIST_ENTRY_CHARS) {
            return Err(InvalidConfig::User);
        }
        let host =
            |host: &String| if is_host(host) { Ok(canonical(host)) } else { Err(InvalidConfig::Host(host.clone())) };
        let network = |cidr: &String| {
            // A bare address is a single-host network.
            let alone = || cidr.parse::<IpAddr>().map(IpNet::from);
            cidr.parse::<IpNet>().or_else(|_| alone()).map_err(|_| InvalidConfig::Cidr(cidr.clone()))
        };
        let secret = |arn: &String| {
            let named = arn.starts_with("arn:aws:secretsmanager:") && SecretArn::from_stored(arn).namespace().is_some();
            if named { Ok(arn.clone()) } else { Err(InvalidConfig::MasterSecret(arn.clone())) }
        };
        Ok(Self {
            hosts: hosts.iter().map(host).collect::<Result<_, _>>()?,
            networks: cidrs.iter().map(network).collect::<Result<_, _>>()?,
            users: users.clone(),
            master_secrets: master_secrets.iter().map(secret).collect::<Result<_, _>>()?,
        })
    }

    /// Resolves a host once and returns its allowed addresses.
    ///
    /// # Errors
    /// Fails if there are none.
    pub(crate) async fn resolve(&self, host: &str, port: u16) -> Result<Vec<SocketAddr>, Failure> {
        let named = self.allows_name(host);
        if !named && self.networks.is_empty() {
            return Err(Failure::new(HOST_NOT_ALLOWED));
        }
        let found = dial::EXTERNAL.resolve(host, port).await;
        let found = found.map_err(|error| {
            let cause = if error.kind() == io::ErrorKind::TimedOut { "timed out" } else { "failed" };
            Failure::new(format_args!(
                "cannot find the database host: the DNS lookup {cause}; check \"host\" in the secret, and that every \
                 node can resolve it"
            ))
        })?;
        let may = |address: &SocketAddr| {
            let ip = address.ip();
            !is_forbidden_destination(ip) && (named || self.allows_address(ip))
        };
        let allowed: Vec<SocketAddr> = found.into_iter().take(MAX_ADDRESSES).filter(may).collect();
        if allowed.is_empty() {
            return Err(Failure::new(if named { FORBIDDEN_ADDRESS } else { HOST_NOT_ALLOWED }));
        }
        Ok(allowed)
    }

    pub(crate) fn allows_name(&self, host: &str) -> bool {
        let host = canonical(host);
        self.hosts.iter().any(|allowed| match allowed.strip_prefix('*') {
            Some(end) => host.len() > end.len() && host.ends_with(end),
            None => host == *allowed,
        })
    }

    fn allows_address(&self, address: IpAddr) -> bool {
        // Otherwise ::ffff:10.0.0.1 would not match an IPv4 network and would be rejected.
        let address = address.to_canonical();
        self.networks.iter().any(|network| network.contains(&address))
    }

    /// Checks that the rotator may change a user, either directly or as the alternate of an allowed user.
    pub(crate) fn check_user(&self, user: &str, can_alternate: bool) -> Result<(), Failure> {
        let allowed = |user: &str| self.users.iter().any(|pattern| matches(pattern, user));
        if allowed(user) || can_alternate && user.strip_suffix(CLONE_SUFFIX).is_some_and(allowed) {
            return Ok(());
        }
        Err(Failure::new(
            "the rotator may not change this user: \"username\" is not on its allowlist; correct the secret, or \
             update the rotator with the user in --allow-user",
        ))
    }

    /// Checks that the rotator may use a master secret.
    pub(crate) fn check_master_secret(&self, master_secret: &str) -> Result<(), Failure> {
        if self.master_secrets.iter().any(|granted| granted == master_secret) {
            return Ok(());
        }
        Err(Failure::new(
            "the rotator may not use this master secret: \"masterarn\" is not on its allowlist; correct the secret, or \
             update the rotator with the full ARN in --master-secret",
        ))
    }
}

/// Returns whether `host` is a name, an address or a `*.` wildcard.
fn is_host(host: &str) -> bool {
    let name = host.strip_prefix("*.").unwrap_or(host);
    let known = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.' | ':');
    !name.is_empty() && name.len() <= 253 && name.chars().all(known)
}

/// Normalizes a host name. DNS is case-insensitive, and a trailing dot only disables search domains.
fn canonical(host: &str) -> String {
    host.strip_suffix('.').unwrap_or(host).to_ascii_lowercase()
}

/// Matches a pattern in which `*` stands for any characters, in time bounded by the product of the lengths.
fn matches(pattern: &str, text: &str) -> bool {
    let mut parts = pattern.split('*');
    let Some(mut rest) = parts.next().and_then(|first| text.strip_prefix(first)) else { return false };
    let Some(last) = pattern.contains('*').then(|| parts.next_back()).flatten() else { return rest.is_empty() };
    for part in parts {
        let Some(at) = rest.find(part) else { return false };
        rest = rest.get(at + part.len()..).unwrap_or_default();
    }
    rest.ends_with(last)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn granted(hosts: &[&str], cidrs: &[&str], users: &[&str]) -> Result<ParsedAllowlist, InvalidConfig> {
        let strings = |entries: &[&str]| entries.iter().map(|&entry| entry.to_owned()).collect();
        let hosts = strings(hosts);
        let cidrs = strings(cidrs);
        let users = strings(users);
        ParsedAllowlist::parse(&RotatorAllowlist { hosts, cidrs, users, master_secrets: Vec::new() })
    }

    #[test]
    fn patterns_match_whole_names() {
        for (pattern, text) in
            [("*", ""), ("*", "a"), ("app", "app"), ("app_*", "app_"), ("*a*b*", "xaybz"), ("a*a", "aa")]
        {
            assert!(matches(pattern, text), "{pattern} {text}");
        }
        for (pattern, text) in
            [("app", "app2"), ("app", "xapp"), ("a*a", "a"), ("*ab*b", "ab"), ("", "a"), ("app_*", "app")]
        {
            assert!(!matches(pattern, text), "{pattern} {text}");
        }
    }

    #[test]
    fn user_allows_alternate_but_not_vice_versa() {
        let reach = granted(&["db"], &[], &["app", "job_*"]).unwrap();
        for user in ["app", "app_clone", "job_1", "job_1_clone"] {
            assert!(reach.check_user(user, true).is_ok(), "{user}");
        }
        for user in ["admin", "admin_clone", "app_clone_clone", "App", "app "] {
            assert!(reach.check_user(user, true).is_err(), "{user}");
        }
        // Allowing all alternates must not allow `admin` itself.
        assert!(granted(&["db"], &[], &["*_clone"]).unwrap().check_user("admin", true).is_err());
        assert!(reach.check_user("app_clone", false).is_err());
    }

    #[tokio::test]
    async fn connects_only_to_allowed_hosts() {
        let by_name = granted(&["LocalHost.", "*.internal"], &[], &["*"]).unwrap();
        assert!(by_name.resolve("localhost", 1).await.is_ok());
        assert!(by_name.allows_name("db.internal") && by_name.allows_name("a.b.INTERNAL."));
        for host in ["127.0.0.1", "internal", ".internal", "db.internal.example", "xinternal"] {
            assert!(!by_name.allows_name(host), "{host}");
            assert!(by_name.resolve(host, 1).await.is_err(), "{host}");
        }

        let by_address = granted(&[], &["127.0.0.0/8"], &["*"]).unwrap();
        for host in ["127.0.0.1", "127.9.9.9", "::ffff:127.0.0.1"] {
            assert!(by_address.resolve(host, 1).await.is_ok(), "{host}");
        }
        for host in ["10.0.0.1", "0.0.0.0", "::", "169.254.169.254", "::ffff:10.0.0.1"] {
            assert!(by_address.resolve(host, 1).await.is_err(), "{host}");
        }
        // A forbidden address stays forbidden even if it is listed.
        let link = granted(&["169.254.169.254"], &["169.254.0.0/16"], &["*"]).unwrap();
        assert!(link.resolve("169.254.169.254", 1).await.is_err());
    }

    #[test]
    fn invalid_allowlist_reports_cause() {
        assert!(granted(&[], &[], &["*"]).unwrap_err().to_string().contains("a host or a network"));
        assert!(granted(&["db"], &[], &[]).unwrap_err().to_string().contains("a user"));
        assert_eq!(granted(&["a b"], &[], &["*"]).unwrap_err(), InvalidConfig::Host("a b".to_owned()));
        assert_eq!(granted(&["*"], &[], &["*"]).unwrap_err(), InvalidConfig::Host("*".to_owned()));
        assert_eq!(granted(&[], &["10.0.0.0/33"], &["*"]).unwrap_err(), InvalidConfig::Cidr("10.0.0.0/33".to_owned()));
    }
}
