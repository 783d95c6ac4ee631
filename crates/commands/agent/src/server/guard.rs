//! Rejects requests that a local program did not send directly: those from other machines, proxies and browsers.

use std::net::{IpAddr, SocketAddr};

use http::header::HOST;
use http::request::Parts;
use ipnet::IpNet;

pub(super) fn admits_peer(peer: IpAddr, networks: &[IpNet]) -> bool {
    peer.is_loopback() || networks.iter().any(|network| network.contains(&peer))
}

/// Checks a request that arrived at `local`, and returns the reason if it must be rejected.
pub(super) fn check(request: &Parts, local: SocketAddr) -> Result<(), &'static str> {
    let has_header = |matches: fn(&str) -> bool| request.headers.keys().any(|name| matches(name.as_str()));
    let is_forwarded = has_header(|name| {
        name.starts_with("x-forwarded-") || matches!(name, "forwarded" | "via" | "x-real-ip" | "proxy-connection")
    });
    if is_forwarded || request.uri.authority().is_some() {
        return Err("The agent does not accept requests through a proxy.");
    }
    // Node.js's `fetch` sends Sec-Fetch-Mode alone. A browser that sends it also sends Sec-Fetch-Site.
    if has_header(|name| name == "origin" || name.starts_with("sec-fetch-") && name != "sec-fetch-mode") {
        return Err("The agent does not accept requests from browsers. Remove the Origin and Sec-Fetch-* headers.");
    }
    let mut hosts = request.headers.get_all(HOST).iter();
    match (hosts.next().and_then(|host| host.to_str().ok()), hosts.next()) {
        (Some(host), None) if names_agent(host, local) => Ok(()),
        _ => Err("The Host header must be the agent's IP address or localhost, with the agent's port."),
    }
}

/// Accepts no DNS name but `localhost`, because any other could be rebound to this machine by its owner.
fn names_agent(host: &str, local: SocketAddr) -> bool {
    let matches = |host: &str| {
        host.parse().is_ok_and(|address: SocketAddr| (address.ip(), address.port()) == (local.ip(), local.port()))
            || local.ip().is_loopback() && host.eq_ignore_ascii_case(&format!("localhost:{}", local.port()))
    };
    matches(host) || matches(&format!("{host}:80"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_and_listed_networks_are_admitted() {
        let networks = ["172.17.0.0/16".parse().unwrap()];
        let admits = |peer: &str, networks: &[IpNet]| admits_peer(peer.parse().unwrap(), networks);
        assert!(admits("127.0.0.1", &[]) && admits("::1", &[]) && admits("172.17.0.2", &networks));
        assert!(!admits("172.17.0.2", &[]) && !admits("192.0.2.1", &networks) && !admits("2001:db8::1", &networks));
    }

    #[test]
    fn host_must_name_the_agent() {
        let local = "127.0.0.1:2773".parse().unwrap();
        assert!(names_agent("127.0.0.1:2773", local) && names_agent("LocalHost:2773", local));
        assert!(names_agent("[::1]", "[::1]:80".parse().unwrap()));
        for host in ["", "localhost", "localhost:1", "127.0.0.2:2773", "a.example:2773", "localhost.a.example:2773"] {
            assert!(!names_agent(host, local), "{host}");
        }
    }
}
