//! The addresses at which functions and services may be called.
//!
//! An administrator names the host, and the call comes from a node. So the host's addresses are looked at for each
//! connection, which goes to an address that was allowed and to no other.

use std::fmt;
use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;

use types::address::is_of_nobody;

/// The choice among the addresses of a host.
pub type Choosing<'a> = Pin<Box<dyn Future<Output = Vec<SocketAddr>> + Send + 'a>>;

/// Decides whom rotators may call.
pub trait Callees: fmt::Debug + Send + Sync {
    /// Picks the addresses that may be called, among those that the look-up of the host has found.
    fn allowed<'a>(&'a self, host: &'a str, found: Vec<SocketAddr>) -> Choosing<'a>;
}

/// Allows all addresses but the forbidden ones, see [`types::address`].
#[derive(Debug)]
pub(crate) struct Anybody;

impl Callees for Anybody {
    fn allowed<'a>(&'a self, _: &'a str, found: Vec<SocketAddr>) -> Choosing<'a> {
        Box::pin(async move { found.into_iter().filter(|address| !is_of_nobody(address.ip())).collect() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn this_machine_may_be_called_and_the_credentials_of_a_cloud_not() {
        let found =
            ["127.0.0.1:80", "169.254.169.254:80", "[::ffff:169.254.169.254]:80", "[fe80::1]:80", "10.0.0.1:80"];
        let found = found.map(|address| address.parse::<SocketAddr>().unwrap());
        assert_eq!(Anybody.allowed("anything", found.to_vec()).await, [found[0], found[4]]);
    }
}
