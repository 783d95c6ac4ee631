//! HTTP without TLS, for a console on the loopback interface.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::body::Body;
use futures_util::FutureExt;
use http::Request;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::sleep;

use super::{ACCEPT_RETRY_DELAY, ConnectionInfo, DrainSignal, ListenerLimits, is_connection_error};
use crate::serve::handler::Handler;

/// Serves `app` without TLS until the future is dropped.
///
/// Every request has a [`ConnectionInfo`] extension. The limits on connections, headers and idle time apply; those on
/// unsent responses do not.
pub async fn serve_plaintext(listener: TcpListener, app: Handler, limits: ListenerLimits) {
    let slots = limits.pool(limits.connections);
    loop {
        match listener.accept().await {
            Ok((stream, peer_addr)) => {
                if let Ok(slot) = slots.try_acquire(peer_addr.ip().into(), 1) {
                    tasks::spawn(connection(stream, peer_addr, app.clone(), limits).map(move |()| drop(slot)));
                }
            }
            Err(error) if is_connection_error(&error) => tracing::debug!(%error, "connection lost during accept"),
            Err(error) => {
                tracing::warn!(%error, "accept failed");
                sleep(ACCEPT_RETRY_DELAY).await;
            }
        }
    }
}

async fn connection(stream: TcpStream, peer_addr: SocketAddr, app: Handler, limits: ListenerLimits) {
    let leaving = DrainSignal::default();
    let info = ConnectionInfo { peer_addr, peer_identity: None, client_identity: None, leaf: None, tls: None, leaving };
    let has_request = AtomicBool::new(false);
    let service = service_fn(|mut request: Request<Incoming>| {
        has_request.store(true, Ordering::Relaxed);
        request.extensions_mut().insert(info.clone());
        app.handle(request.map(Body::new)).map(Ok::<_, Infallible>)
    });
    let silent = async {
        sleep(limits.header_timeout).await;
        if has_request.load(Ordering::Relaxed) {
            std::future::pending::<()>().await;
        }
    };
    let http = super::http(&limits);
    tokio::select! {
        ended = http.serve_connection(TokioIo::new(stream), service) => {
            if let Err(error) = ended {
                tracing::debug!(%peer_addr, %error, "connection closed with an error");
            }
        }
        () = silent => {}
    }
}
