//! Attempts of operators to unseal a node: one at a time for each client, and one passphrase at a time.
//!
//! Every client with a certificate of the cluster may try, so no client's attempts may keep others from theirs. An
//! attempt keeps running, and keeps the client's only place, after the client disconnects: otherwise a client could
//! disconnect and guess again at once, at up to 1 GiB of memory each time. Passphrases take turns in the order in which
//! they came, for the same reason. A passphrase is tried on the wrap of each passphrase, since nothing says which one
//! it belongs to.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use net::ClientIdentity;

/// Clients that try at once.
const CLIENTS: usize = 64;

/// The clients that have an attempt, and the turns of passphrases.
#[derive(Default)]
pub(super) struct Attempts {
    clients: Mutex<BTreeSet<ClientIdentity>>,
    /// The lock serves its waiters in order.
    turn: tokio::sync::Mutex<()>,
}

impl Attempts {
    /// Begins the attempt of a client, which ends when the answer is dropped.
    ///
    /// # Errors
    /// When one of this client's is under way, or those of too many others.
    pub(super) fn begin(self: &Arc<Self>, client: &ClientIdentity) -> Result<Attempt, String> {
        let mut clients = self.clients();
        if clients.contains(client) {
            return Err("another attempt of this client is under way".to_owned());
        }
        if clients.len() >= CLIENTS {
            return Err("too many clients try to unseal the node".to_owned());
        }
        clients.insert(client.clone());
        Ok(Attempt { attempts: self.clone(), client: client.clone() })
    }

    fn clients(&self) -> MutexGuard<'_, BTreeSet<ClientIdentity>> {
        self.clients.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// An attempt that is under way.
pub(super) struct Attempt {
    attempts: Arc<Attempts>,
    client: ClientIdentity,
}

impl Attempt {
    /// Waits until the passphrase may be tried; it may until the answer is dropped.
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
    async fn a_client_has_one_attempt_and_keeps_no_other_from_its_own() {
        let attempts = Arc::new(Attempts::default());
        let one = attempts.begin(&client(1)).unwrap();
        let turn = one.turn().await;
        assert!(attempts.begin(&client(1)).is_err());
        let two = attempts.begin(&client(2)).unwrap();
        assert!(attempts.turn.try_lock().is_err(), "it is the turn of one");
        drop(turn);
        drop(two.turn().await);
        drop(one);
        attempts.begin(&client(1)).unwrap();
    }

    #[test]
    fn there_are_so_many_at_once_and_their_places_come_free() {
        let attempts = Arc::new(Attempts::default());
        let mut held: Vec<Attempt> = (0..CLIENTS).map(|number| attempts.begin(&client(number)).unwrap()).collect();
        assert!(attempts.begin(&client(CLIENTS)).is_err());
        held.pop();
        attempts.begin(&client(CLIENTS)).unwrap();
    }
}
