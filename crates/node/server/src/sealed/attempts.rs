//! Admission control for unseal attempts: one per client, and one passphrase at a time.
//!
//! Any client with a trusted certificate may make an attempt, so a single client must not be able to lock out the
//! others. An attempt keeps running, and holds the client's only slot, after the client disconnects. Otherwise a client
//! could disconnect and immediately guess again, costing up to 1 GiB of memory each time. For the same reason,
//! passphrases are tried one at a time, in arrival order. Each passphrase is tried against every passphrase provider,
//! since there is no way to tell which provider it belongs to.

use std::collections::BTreeSet;
use std::sync::Arc;

use net::ClientIdentity;
use parking_lot::{Mutex, MutexGuard};

/// The maximum number of clients with an attempt in progress.
const MAX_CLIENTS: usize = 64;

/// Tracks the attempts in progress and serializes passphrase checks.
#[derive(Default)]
pub(super) struct Attempts {
    clients: Mutex<BTreeSet<ClientIdentity>>,
    /// This mutex is fair (FIFO).
    turn: tokio::sync::Mutex<()>,
}

impl Attempts {
    /// Starts an attempt, which lasts until the returned guard is dropped.
    ///
    /// # Errors
    /// Fails if this client already has an attempt in progress, or too many other clients do.
    pub(super) fn begin(self: &Arc<Self>, client: &ClientIdentity) -> Result<Attempt, String> {
        let mut clients = self.clients();
        if clients.contains(client) {
            return Err("this client already has an unseal attempt in progress".to_owned());
        }
        if clients.len() >= MAX_CLIENTS {
            return Err("too many clients are trying to unseal the node. Retry in a few seconds".to_owned());
        }
        clients.insert(client.clone());
        Ok(Attempt { attempts: self.clone(), client: client.clone() })
    }

    fn clients(&self) -> MutexGuard<'_, BTreeSet<ClientIdentity>> {
        self.clients.lock()
    }
}

/// An attempt in progress. Dropping it frees the client's slot.
pub(super) struct Attempt {
    attempts: Arc<Attempts>,
    client: ClientIdentity,
}

impl Attempt {
    /// Waits for exclusive permission to try a passphrase, which lasts until the guard is dropped.
    pub(super) async fn turn(&self) -> tokio::sync::MutexGuard<'_, ()> {
        self.attempts.turn.lock().await
    }
}

impl Drop for Attempt {
    fn drop(&mut self) {
        self.attempts.clients().remove(&self.client);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn client(number: usize) -> ClientIdentity {
        ClientIdentity::parse(&format!("spiffe://corp/{number}")).unwrap()
    }

    #[tokio::test]
    async fn each_client_gets_one_attempt() {
        let attempts = Arc::new(Attempts::default());
        let one = attempts.begin(&client(1)).unwrap();
        let turn = one.turn().await;
        assert!(attempts.begin(&client(1)).is_err());
        let two = attempts.begin(&client(2)).unwrap();
        assert!(attempts.turn.try_lock().is_err(), "the first client holds the lock");
        drop(turn);
        drop(two.turn().await);
        drop(one);
        attempts.begin(&client(1)).unwrap();
    }

    #[test]
    fn attempt_slots_are_bounded_and_released() {
        let attempts = Arc::new(Attempts::default());
        let mut held: Vec<Attempt> = (0..MAX_CLIENTS).map(|number| attempts.begin(&client(number)).unwrap()).collect();
        assert!(attempts.begin(&client(MAX_CLIENTS)).is_err());
        held.pop();
        attempts.begin(&client(MAX_CLIENTS)).unwrap();
    }
}
