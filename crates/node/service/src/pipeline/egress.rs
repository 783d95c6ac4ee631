//! Egress control for connections that a node makes on behalf of others: fetching identity provider keys, and calling
//! the functions and services that rotate secrets.
//!
//! A provider's key URL is chosen by its creator, who may be a tenant. The request originates from a node, which may be
//! on a network that the tenant must not reach (SSRF). Host names are therefore not trusted: each resolved address is
//! checked, and the connection goes to the address that was checked.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use consensus::Member;
use futures_util::future::join_all;
use http::Uri;
use ipnet::IpNet;
use net::EgressFilter;
use rotators::{PendingFilter, RotatorEgress};
use tokio::time::timeout;
use types::address::{canonical_destination, is_forbidden_destination};

use super::live::Live;

/// Timeout for resolving the nodes' names, which the resolver normally remembers from their peer connections.
pub(crate) const DNS_TIMEOUT: Duration = Duration::from_secs(1);

/// The operator's allowlist of networks and hosts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Destinations {
    /// `None` if no allowlist is configured, which means no restriction.
    listed: Option<(Vec<IpNet>, Vec<String>)>,
}

impl Destinations {
    /// Parses a list of networks, such as `10.1.0.0/16`, and a list of hosts, such as `login.example.com` or
    /// `*.example.com`. If both are absent, there is no restriction.
    ///
    /// # Errors
    /// Returns a message that identifies the invalid entry.
    pub fn parse(networks: Option<&[String]>, hosts: Option<&[String]>) -> Result<Self, String> {
        if networks.is_none() && hosts.is_none() {
            return Ok(Self::default());
        }
        let network = |text: &String| {
            // A bare address is a single-host network.
            let alone = || text.parse::<IpAddr>().map(IpNet::from);
            text.parse::<IpNet>()
                .or_else(|_| alone())
                .map_err(|_| format!("{text:?} is not a valid network; expected a value such as 10.1.0.0/16"))
        };
        let host = |text: &String| {
            let name = text.strip_prefix("*.").unwrap_or(text);
            let is_label = |label: &str| {
                !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
            };
            if name.parse::<IpAddr>().is_ok() || !name.split('.').all(is_label) {
                return Err(format!(
                    "{text:?} is not a valid host name; expected a value such as login.example.com or *.example.com"
                ));
            }
            Ok(text.to_ascii_lowercase())
        };
        let networks = networks.unwrap_or_default().iter().map(network).collect::<Result<_, _>>()?;
        let hosts = hosts.unwrap_or_default().iter().map(host).collect::<Result<_, _>>()?;
        Ok(Self { listed: Some((networks, hosts)) })
    }

    /// Returns an empty allowlist, which denies everything.
    pub fn deny_all() -> Self {
        Self { listed: Some(Default::default()) }
    }

    /// Returns whether `host` is listed or could resolve to a listed address.
    pub(crate) fn may_allow_host(&self, host: &str) -> bool {
        self.listed.as_ref().is_none_or(|(networks, _)| !networks.is_empty()) || self.has(host, IpAddr::from([0; 4]))
    }

    fn has(&self, host: &str, address: IpAddr) -> bool {
        let Some((networks, hosts)) = &self.listed else { return true };
        let host = host.trim_end_matches('.').to_ascii_lowercase();
        let is_host = |listed: &String| match listed.strip_prefix('*') {
            Some(domain) => host.len() > domain.len() && host.ends_with(domain),
            None => *listed == host,
        };
        networks.iter().any(|network| network.contains(&address)) || hosts.iter().any(is_host)
    }
}

/// Decides which addresses a node may connect to.
#[derive(Default)]
pub(crate) struct EgressPolicy {
    destinations: Destinations,
    /// Ports that this node listens on besides those in its membership entry.
    ports: Vec<u16>,
    members: Option<Box<dyn Fn() -> Vec<Member> + Send + Sync>>,
    #[cfg(test)]
    is_loopback_remote: bool,
}

/// The addresses and ports of the cluster's nodes.
#[derive(Debug, Default, PartialEq, Eq)]
struct Nodes {
    addresses: Vec<IpAddr>,
    ports: Vec<u16>,
}

impl EgressPolicy {
    /// Allows `destinations`, but blocks the addresses of the cluster's `members` and this node's additional `ports`.
    pub(crate) fn outside_cluster(
        destinations: Destinations,
        ports: Vec<u16>,
        members: Box<dyn Fn() -> Vec<Member> + Send + Sync>,
    ) -> Self {
        Self {
            destinations,
            ports,
            members: Some(members),
            #[cfg(test)]
            is_loopback_remote: false,
        }
    }

    /// Creates a policy without any cluster members.
    pub(crate) fn to(destinations: Destinations) -> Self {
        Self { destinations, ..Self::default() }
    }

    /// Creates a policy that treats loopback like another machine, so that a tenant can reach a mock server.
    #[cfg(test)]
    pub(crate) fn with_remote_loopback() -> Self {
        Self { is_loopback_remote: true, ..Self::default() }
    }

    /// Returns the rules for connections that are opened now. `allow_loopback` permits loopback addresses.
    pub(crate) async fn filter(&self, allow_loopback: bool) -> EgressFilter {
        #[cfg(test)]
        let allow_loopback = allow_loopback || self.is_loopback_remote;
        let rules = Self::to(self.destinations.clone());
        let nodes = self.nodes().await;
        Arc::new(move |host, address| rules.allows(host, address, &nodes, allow_loopback))
    }

    /// Resolves the addresses of the cluster's nodes. If a node's name does not currently resolve, its address is not
    /// recognized as belonging to the cluster.
    async fn nodes(&self) -> Nodes {
        let members = self.members.as_ref().map(|members| members()).unwrap_or_default();
        let of_nodes: Vec<String> =
            members.into_iter().flat_map(|member| [member.peer_address, member.client_address]).collect();
        let port = |address: &String| address.rsplit_once(':').and_then(|(_, port)| port.parse().ok());
        let ports = of_nodes.iter().filter_map(port).chain(self.ports.iter().copied()).collect();
        let found = join_all(of_nodes.iter().map(|address| async move {
            let found = timeout(DNS_TIMEOUT, dial::CLUSTER.resolve_address(address)).await;
            found.ok().and_then(Result::ok).into_iter().flatten().map(|found| found.ip().to_canonical()).collect()
        }));
        let addresses: Vec<Vec<IpAddr>> = found.await;
        Nodes { addresses: addresses.concat(), ports }
    }

    /// Returns whether the node may connect to `address`, which `host` resolved to. `allow_loopback` permits loopback
    /// addresses.
    fn allows(&self, host: &str, address: SocketAddr, nodes: &Nodes, allow_loopback: bool) -> bool {
        let ip = canonical_destination(address.ip());
        let is_node = (ip.is_loopback() || nodes.addresses.contains(&ip)) && nodes.ports.contains(&address.port());
        !is_forbidden_destination(ip)
            && !is_node
            && (allow_loopback || !ip.is_loopback())
            && self.destinations.has(host, ip)
    }

    /// Explains why the node will never connect to `url`, if that is evident without resolving its host. The result
    /// therefore reveals nothing about the node's network. `None` does not mean that [`Self::allows`] will accept it.
    pub(crate) fn why_blocked(&self, url: &str, allow_loopback: bool) -> Option<&'static str> {
        #[cfg(test)]
        let allow_loopback = allow_loopback || self.is_loopback_remote;
        let host = url.parse::<Uri>().ok()?.host()?.trim_matches(['[', ']', '.']).to_ascii_lowercase();
        let ip = host.parse().ok().map(canonical_destination);
        let is_localhost = host.rsplit('.').next() == Some("localhost");
        if !allow_loopback && (is_localhost || ip.is_some_and(|ip| ip.is_loopback())) {
            Some("is a loopback address, which only the cluster's first account may use")
        } else if ip.is_some_and(is_forbidden_destination) {
            Some("is a link-local, multicast or metadata address, to which nodes never connect")
        } else if !ip.map_or_else(|| self.destinations.may_allow_host(&host), |ip| self.destinations.has(&host, ip)) {
            Some("is not in the node's allow lists. An operator can add it to oidc.allow_hosts or oidc.allow_networks")
        } else {
            None
        }
    }
}

impl fmt::Debug for EgressPolicy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EgressPolicy").field("destinations", &self.destinations).finish_non_exhaustive()
    }
}

impl RotatorEgress for EgressPolicy {
    /// Rotators are registered by the first account, which may use loopback addresses.
    fn current_filter(&self) -> PendingFilter<'_> {
        Box::pin(self.filter(true))
    }
}

impl RotatorEgress for Live<EgressPolicy> {
    fn current_filter(&self) -> PendingFilter<'_> {
        let policy = self.load();
        Box::pin(async move { policy.current_filter().await })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn destinations(networks: &[&str], hosts: &[&str]) -> Result<Destinations, String> {
        let owned = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>();
        Destinations::parse(Some(&owned(networks)), Some(&owned(hosts)))
    }

    /// Returns whether the address is allowed for a tenant's provider and for the first account's provider,
    /// respectively.
    fn allowed(reach: &EgressPolicy, host: &str, address: &str) -> [bool; 2] {
        let nodes = Nodes { addresses: vec!["10.0.0.1".parse().unwrap()], ports: vec![7400, 7401] };
        [false, true].map(|allow_loopback| reach.allows(host, address.parse().unwrap(), &nodes, allow_loopback))
    }

    #[test]
    fn default_blocks_local_and_node_addresses() {
        let reach = EgressPolicy::default();
        for (address, expected) in [
            ("10.0.0.2:443", [true, true]),
            ("[2001:db8::1]:443", [true, true]),
            ("127.0.0.1:8443", [false, true]),
            ("[::1]:8443", [false, true]),
            ("[::ffff:127.8.8.8]:8443", [false, true]),
            ("169.254.169.254:443", [false, false]),
            ("[::ffff:169.254.169.254]:443", [false, false]),
            ("[64:ff9b::169.254.169.254]:443", [false, false]),
            ("[fe80::1]:443", [false, false]),
            ("[fd00:ec2::254]:443", [false, false]),
            ("168.63.129.16:443", [false, false]),
            ("0.0.0.0:443", [false, false]),
            ("[::]:443", [false, false]),
            ("224.0.0.1:443", [false, false]),
            ("255.255.255.255:443", [false, false]),
            // A provider may share a machine with a node, but not its ports.
            ("10.0.0.1:443", [true, true]),
            ("10.0.0.1:7400", [false, false]),
            ("10.0.0.1:7401", [false, false]),
            ("10.0.0.2:7400", [true, true]),
            ("127.0.0.1:7401", [false, false]),
        ] {
            assert_eq!(allowed(&reach, "login.example.com", address), expected, "{address}");
        }
    }

    #[test]
    fn allowlist_never_overrides_blocked_addresses() {
        let listed =
            destinations(&["10.1.0.0/16", "2001:db8::/32", "192.0.2.7"], &["Login.example.com", "*.corp.example"]);
        let reach = EgressPolicy { destinations: listed.unwrap(), ..EgressPolicy::default() };
        for (host, address, expected) in [
            ("anything", "10.1.2.3:443", true),
            ("anything", "[::ffff:10.1.2.3]:443", true),
            ("anything", "[2001:db8::1]:443", true),
            ("anything", "192.0.2.7:443", true),
            ("anything", "192.0.2.8:443", false),
            ("login.example.com", "192.0.2.8:443", true),
            ("LOGIN.example.com.", "192.0.2.8:443", true),
            ("other.example.com", "192.0.2.8:443", false),
            ("login.example.com.evil.example", "192.0.2.8:443", false),
            ("a.b.corp.example", "192.0.2.8:443", true),
            ("corp.example", "192.0.2.8:443", false),
            ("evilcorp.example", "192.0.2.8:443", false),
            // A listed host name that now resolves to a blocked address.
            ("login.example.com", "169.254.169.254:443", false),
            ("login.example.com", "10.0.0.1:7400", false),
        ] {
            assert_eq!(allowed(&reach, host, address), [expected; 2], "{host} {address}");
        }
        assert_eq!(allowed(&reach, "login.example.com", "127.0.0.1:8443"), [false, true]);

        let nothing = EgressPolicy { destinations: destinations(&[], &[]).unwrap(), ..EgressPolicy::default() };
        assert_eq!(allowed(&nothing, "login.example.com", "192.0.2.8:443"), [false; 2]);
    }

    #[test]
    fn blocked_urls_are_recognized_without_a_lookup() {
        let open = EgressPolicy::default();
        for host in ["127.8.8.8:8443", "[::1]", "[::ffff:127.0.0.1]:1", "LocalHost.", "idp.localhost"] {
            let url = format!("https://{host}/realm");
            assert!(open.why_blocked(&url, false).unwrap().contains("loopback"), "{host}");
            assert_eq!(open.why_blocked(&url, true), None, "{host}");
        }
        assert_eq!(open.why_blocked("https://localhost.example", false), None);
        assert!(open.why_blocked("https://224.0.0.1", true).unwrap().contains("multicast"));

        let by_name = EgressPolicy::to(destinations(&[], &["login.example.com"]).unwrap());
        let by_network = EgressPolicy::to(destinations(&["10.1.0.0/16"], &[]).unwrap());
        for (host, expected) in
            [("login.example.com", [false, false]), ("other.example", [true, false]), ("10.2.0.1", [true, true])]
        {
            let is_blocked = |policy: &EgressPolicy| policy.why_blocked(&format!("https://{host}"), true).is_some();
            assert_eq!([&by_name, &by_network].map(is_blocked), expected, "{host}");
        }
    }

    #[test]
    fn invalid_allowlist_entries_are_rejected() {
        for (networks, hosts) in [
            (&["10.1.0.0/33"][..], &[][..]),
            (&["example.com"], &[]),
            (&[""], &[]),
            (&[], &["https://login.example.com"]),
            (&[], &["login.example.com:443"]),
            (&[], &["*"]),
            (&[], &["login.*.com"]),
            (&[], &["10.1.2.3"]),
            (&[], &[""]),
        ] {
            assert!(destinations(networks, hosts).is_err(), "{networks:?} {hosts:?}");
        }
        assert_eq!(Destinations::parse(None, None), Ok(Destinations::default()));
    }

    #[tokio::test]
    async fn rotators_reach_loopback_except_node_ports() {
        let member = Member { peer_address: "127.0.0.1:7401".to_owned(), client_address: "127.0.0.1:7400".to_owned() };
        let members: Box<dyn Fn() -> Vec<Member> + Send + Sync> = Box::new(move || vec![member.clone()]);
        let reach = EgressPolicy { members: Some(members), ..EgressPolicy::default() };
        let found = ["127.0.0.1:9000", "127.0.0.1:7400", "169.254.169.254:80", "10.0.0.2:7400"];
        let found = found.map(|address| address.parse::<SocketAddr>().unwrap());
        let allows = reach.current_filter().await;
        assert_eq!(
            found.into_iter().filter(|address| allows("lambda", *address)).collect::<Vec<_>>(),
            [found[0], found[3]]
        );
    }

    #[tokio::test]
    async fn nodes_are_resolved_from_membership() {
        let member = |port: u16| Member {
            peer_address: format!("localhost:{port}"),
            client_address: format!("127.0.0.1:{}", port + 1),
        };
        let members = move || vec![member(17_400), member(17_402)];
        let reach = EgressPolicy { ports: vec![9_400], members: Some(Box::new(members)), ..EgressPolicy::default() };
        let nodes = reach.nodes().await;
        assert_eq!(nodes.ports, [17_400, 17_401, 17_402, 17_403, 9_400]);
        assert!(nodes.addresses.contains(&std::net::Ipv4Addr::LOCALHOST.into()));
    }
}
