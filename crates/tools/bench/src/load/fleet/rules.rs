//! The rules by which the clients ping and retry.

use std::sync::Arc;
use std::time::Duration;

use clap::ValueEnum;
use h2::{Ping, PingPong};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until, timeout};

use super::site::Site;

/// A client pings after this long without a response.
const PING_INTERVAL: Duration = Duration::from_secs(3);
/// An acknowledgement is late after this time. Release 0.6.0 then closes the connection.
const LATE_PING: Duration = Duration::from_secs(2);
const PING_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Rules {
    /// The Rust library, with its retry budget.
    Current,
    /// The Rust library of release 0.6.0: a late ping closes the connection, and reads retry until their deadline.
    #[value(name = "0.6.0")]
    Released,
    /// boto3's defaults, over HTTPS. The watches follow the current rules.
    Boto3,
}

/// Pings a connection whenever it is quiet. Returns when the client would close it.
pub(super) async fn keep_alive(mut pings: PingPong, last_response: Arc<Mutex<Instant>>, site: Arc<Site>) {
    let limit = if site.rules == Rules::Released { LATE_PING } else { PING_TIMEOUT };
    loop {
        let due = *last_response.lock() + PING_INTERVAL;
        let now = Instant::now();
        if now < due {
            sleep_until(due).await;
            continue;
        }
        let acknowledged = timeout(limit, pings.ping(Ping::opaque())).await;
        *site.late_pings.lock() += usize::from(now.elapsed() >= LATE_PING);
        if !matches!(acknowledged, Ok(Ok(_))) {
            return;
        }
        *last_response.lock() = Instant::now();
    }
}
