//! The bandwidth limit of one link. Its connections take turns, as under fair queueing, and no data is lost.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, sleep_until};

use super::Flow;

/// The most that a connection sends in one turn.
const PACKET_BYTES: usize = 1_500;
/// How much unused time carries over. Without it, the timer's resolution would lower high rates.
const BURST: Duration = Duration::from_millis(10);

#[derive(Clone, Debug)]
pub(super) struct Bandwidth {
    flow: watch::Receiver<Flow>,
    busy_until: Arc<Mutex<Instant>>,
}

impl Bandwidth {
    pub(super) fn new(flow: watch::Receiver<Flow>) -> Self {
        Self { flow, busy_until: Arc::new(Mutex::new(Instant::now())) }
    }

    /// Waits until some of `bytes` have crossed the link, and returns how many.
    pub(super) async fn transmit(&self, bytes: usize) -> usize {
        let Some(rate) = self.flow.borrow().bits_per_second else { return bytes };
        let bytes = bytes.min(PACKET_BYTES);
        let mut busy_until = self.busy_until.lock().await;
        let now = Instant::now();
        *busy_until = now.max(*busy_until) + Duration::from_nanos(bytes as u64 * 8_000_000_000 / rate);
        if *busy_until > now + BURST {
            sleep_until(*busy_until - BURST).await;
        }
        bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn connections_share_the_limit() {
        let flow = watch::Sender::new(Flow { bits_per_second: 120_000.try_into().ok(), ..Flow::default() });
        let bandwidth = Bandwidth::new(flow.subscribe());
        let began = Instant::now();
        let sent = tokio::join!(bandwidth.transmit(9_000), bandwidth.transmit(9_000));
        assert_eq!(sent, (PACKET_BYTES, PACKET_BYTES));
        assert_eq!(began.elapsed() + BURST, Duration::from_millis(200));
        flow.send_replace(Flow::default());
        assert_eq!(bandwidth.transmit(9_000).await, 9_000);
    }
}
