//! Lets a handshake outlive the attempt that started it.
//!
//! A hung node and a node with a long queue of handshakes look the same. An attempt has to leave the former quickly,
//! but starting over on the latter would lose its place in the queue and add to the node's work.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

/// How long a handshake may take, including the wait for an attempt that claims the connection. Nodes allow the same.
const LIFETIME: Duration = Duration::from_secs(10);

type Waiter<T, E> = oneshot::Sender<Result<T, E>>;

/// The handshake in progress with one endpoint. A channel makes one attempt at a time, which bounds the waiters.
pub(crate) struct Handshake<T, E>(Mutex<Option<mpsc::UnboundedSender<Waiter<T, E>>>>);

impl<T: Send + 'static, E: Send + 'static> Handshake<T, E> {
    pub(crate) fn new() -> Self {
        Self(Mutex::new(None))
    }

    /// Runs `handshake` in the background. The receiver fails if it times out.
    pub(crate) fn start(
        &self,
        handshake: impl Future<Output = Result<T, E>> + Send + 'static,
    ) -> oneshot::Receiver<Result<T, E>> {
        let (mut waiter, receiver) = oneshot::channel();
        let (sender, mut later_waiters) = mpsc::unbounded_channel();
        *self.0.lock() = Some(sender);
        tokio::spawn(timeout(LIFETIME, async move {
            let mut result = handshake.await;
            while let Err(unclaimed) = waiter.send(result) {
                result = unclaimed;
                // A failure says nothing about an attempt that starts later.
                if result.is_err() {
                    later_waiters.close();
                }
                let Some(next) = later_waiters.recv().await else { return };
                waiter = next;
            }
        }));
        receiver
    }

    /// Takes over the handshake that an earlier attempt abandoned, if there is one.
    pub(crate) fn resume(&self) -> Option<oneshot::Receiver<Result<T, E>>> {
        let (waiter, receiver) = oneshot::channel();
        self.0.lock().as_ref()?.send(waiter).ok()?;
        Some(receiver)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    fn abandoned(time: Duration, result: Result<(), ()>) -> Handshake<(), ()> {
        let handshake = Handshake::new();
        drop(handshake.start(async move {
            sleep(time).await;
            result
        }));
        handshake
    }

    #[tokio::test(start_paused = true)]
    async fn later_attempt_claims_a_slow_handshake_once() {
        for pause in [LIFETIME / 4, LIFETIME * 3 / 4] {
            let handshake = abandoned(LIFETIME / 2, Ok(()));
            drop(handshake.resume());
            sleep(pause).await;
            assert_eq!(handshake.resume().unwrap().await, Ok(Ok(())));
            assert!(handshake.resume().is_none());
        }
    }

    #[tokio::test(start_paused = true)]
    async fn failed_hung_or_old_handshake_is_not_resumed() {
        let failed = abandoned(Duration::ZERO, Err(()));
        let hung = abandoned(LIFETIME * 2, Ok(()));
        let old = abandoned(Duration::ZERO, Ok(()));
        sleep(LIFETIME / 2).await;
        assert!(failed.resume().is_none());
        sleep(LIFETIME).await;
        assert!(hung.resume().is_none() && old.resume().is_none());
    }
}
