//! The server of a rotation function or service.

use std::sync::Arc;

use http::Uri;
use net::{ClientTls, Connector, FetchError, HttpClient, Route, Stream, Trust};

use crate::config::{InvalidConfig, parse_url};
use crate::connection::CONNECT_TIMEOUT;
use crate::egress::RotatorEgress;

#[derive(Clone, Debug)]
pub(crate) struct Endpoint {
    pub(crate) url: Uri,
    ca: Option<Arc<str>>,
    egress: Arc<dyn RotatorEgress>,
}

impl Endpoint {
    pub(crate) fn new(url: &str, ca: Option<&str>, egress: Arc<dyn RotatorEgress>) -> Result<Self, InvalidConfig> {
        Ok(Self { url: parse_url(url)?, ca: ca.map(Arc::from), egress })
    }

    /// Returns a client that is subject to the current egress rules.
    pub(crate) async fn http_client(&self) -> Result<HttpClient, FetchError> {
        HttpClient::new(&self.url, Trust::of(self.ca.as_deref()).into(), self.route().await)
    }

    pub(crate) async fn connect_http2(&self) -> Result<Box<dyn Stream>, FetchError> {
        let tls = ClientTls { protocol: b"h2", ..Trust::of(self.ca.as_deref()).into() };
        Connector::new(&self.url, tls, self.route().await)?.connect().await
    }

    async fn route(&self) -> Route {
        let route = Route::for_service(Some(self.egress.current_filter().await));
        Route { connect_timeout: Some(CONNECT_TIMEOUT), ..route }
    }
}

#[cfg(test)]
mod tests {
    use net::EgressFilter;

    use super::*;
    use crate::egress::{DefaultEgress, PendingFilter};

    #[derive(Debug)]
    struct DenyAll;

    impl RotatorEgress for DenyAll {
        fn current_filter(&self) -> PendingFilter<'_> {
            let filter: EgressFilter = Arc::new(|_, _| false);
            Box::pin(async { filter })
        }
    }

    #[tokio::test]
    async fn connects_only_to_allowed_addresses() {
        let server = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/", server.local_addr().unwrap());
        assert!(Endpoint::new(&url, None, Arc::new(DefaultEgress)).unwrap().connect_http2().await.is_ok());
        let denied = Endpoint::new(&url, None, Arc::new(DenyAll)).unwrap().connect_http2().await;
        assert!(matches!(denied, Err(FetchError::Forbidden)));
    }
}
