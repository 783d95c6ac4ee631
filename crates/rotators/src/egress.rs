//! The egress policy for rotation functions and services.
//!
//! An administrator chooses the host, but the request originates from a node. Each connection therefore checks the
//! resolved addresses and uses only allowed ones.

use std::fmt;
use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;

use types::address::is_forbidden_destination;

/// A future that yields the allowed addresses of a host.
pub type AllowedAddresses<'a> = Pin<Box<dyn Future<Output = Vec<SocketAddr>> + Send + 'a>>;

/// Decides which addresses rotators may connect to.
pub trait RotatorEgress: fmt::Debug + Send + Sync {
    /// Filters a host's resolved addresses down to the allowed ones.
    fn allowed<'a>(&'a self, host: &'a str, found: Vec<SocketAddr>) -> AllowedAddresses<'a>;
}

/// Allows all addresses except those that are always forbidden, such as link-local and cloud metadata addresses.
#[derive(Debug)]
pub(crate) struct DefaultEgress;

impl RotatorEgress for DefaultEgress {
    fn allowed<'a>(&'a self, _: &'a str, found: Vec<SocketAddr>) -> AllowedAddresses<'a> {
        Box::pin(async move { found.into_iter().filter(|address| !is_forbidden_destination(address.ip())).collect() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn allows_loopback_but_not_cloud_metadata() {
        let found =
            ["127.0.0.1:80", "169.254.169.254:80", "[::ffff:169.254.169.254]:80", "[fe80::1]:80", "10.0.0.1:80"];
        let found = found.map(|address| address.parse::<SocketAddr>().unwrap());
        assert_eq!(DefaultEgress.allowed("anything", found.to_vec()).await, [found[0], found[4]]);
    }
}
