//! The egress policy for rotation functions and services.
//!
//! An administrator chooses the host, but the request originates from a node. Each connection therefore checks the
//! resolved addresses and uses only allowed ones.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use net::EgressFilter;
use types::address::is_forbidden_destination;

/// A future that yields the egress rules.
pub type PendingFilter<'a> = Pin<Box<dyn Future<Output = EgressFilter> + Send + 'a>>;

/// Decides which addresses rotators may connect to.
pub trait RotatorEgress: fmt::Debug + Send + Sync {
    /// Returns the rules for a connection that is opened now.
    fn current_filter(&self) -> PendingFilter<'_>;
}

/// Allows all addresses except those that are always forbidden, such as link-local and cloud metadata addresses.
#[derive(Debug)]
pub(crate) struct DefaultEgress;

impl RotatorEgress for DefaultEgress {
    fn current_filter(&self) -> PendingFilter<'_> {
        let filter: EgressFilter = Arc::new(|_, address| !is_forbidden_destination(address.ip()));
        Box::pin(async { filter })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn allows_loopback_but_not_cloud_metadata() {
        let found =
            ["127.0.0.1:80", "169.254.169.254:80", "[::ffff:169.254.169.254]:80", "[fe80::1]:80", "10.0.0.1:80"];
        let allows = DefaultEgress.current_filter().await;
        assert_eq!(
            found.map(|address| allows("anything", address.parse().unwrap())),
            [true, false, false, false, true]
        );
    }
}
