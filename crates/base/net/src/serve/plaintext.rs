//! HTTP without TLS, for a console on the loopback interface.

use std::convert::Infallible;
use std::sync::Arc;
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
use crate::client_clock::ClientClock;
use crate::serve::handler::Handler;
use crate::serve::proxy_protocol::TrustedProxies;
use crate::serve::slots::{Slot, Slots};

/// Serves `app` without TLS until the future is dropped.
///
/// Every request has a [`ConnectionInfo`] extension. The limits on connections, headers and idle time apply; those on
/// unsent responses do not.
pub async fn serve_plaintext(listener: TcpListener, app: Handler, limits: ListenerLimits, proxies: TrustedProxies) {
    let slots = Arc::new(Slots::new(&limits, proxies));
    loop {
        match listener.accept().await {
            Ok((stream, peer_addr)) => {
                if let Some(slot) = slots.acquire(peer_addr) {
                    tasks::spawn(connection(stream, slot, slots.clone(), app.clone(), limits));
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

async fn connection(mut stream: TcpStream, slot: Slot, slots: Arc<Slots>, app: Handler, limits: ListenerLimits) {
    let Some(slot) = slots.charge_to_client(slot, Some(&mut stream)).await else { return };
    let peer_addr = slot.peer_addr;
    let leaving = DrainSignal::default();
    let info = ConnectionInfo {
        peer_addr,
        peer_identity: None,
        client_identity: None,
        leaf: None,
        tls: None,
        leaving,
        clock: ClientClock::default(),
    };
    let has_request = AtomicBool::new(false);
    let service = service_fn(|mut request: Request<Incoming>| {
        has_request.store(true, Ordering::Relaxed);
        request.extensions_mut().insert(info.clone());
        app.handle(request.map(Body::new)).map(Ok::<_, Infallible>)
    });
    let silent = async {
        info.clock.sleep(limits.header_timeout).await;
        if has_request.load(Ordering::Relaxed) {
            std::future::pending::<()>().await;
        }
    };
    let http = super::http(&limits, &info.clock);
    tokio::select! {
        ended = http.serve_connection(TokioIo::new(stream), service) => {
            if let Err(error) = ended {
                tracing::debug!(%peer_addr, %error, "connection closed with an error");
            }
        }
        () = silent => {}
    }
}
