//! A shared value that can be replaced atomically while readers use it.

use std::fmt;
use std::sync::Arc;

use tokio::sync::watch;

/// A replaceable value. Clones share it.
pub(crate) struct Current<T>(Arc<watch::Sender<Arc<T>>>);

impl<T> Clone for Current<T> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<T> fmt::Debug for Current<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Current")
    }
}

impl<T> Current<T> {
    pub(crate) fn new(value: T) -> Self {
        Self(Arc::new(watch::Sender::new(Arc::new(value))))
    }

    pub(crate) fn get(&self) -> Arc<T> {
        self.0.borrow().clone()
    }

    pub(crate) fn replace(&self, value: Arc<T>) {
        self.0.send_replace(value);
    }

    /// Atomically replaces the value with one derived from the current value.
    pub(crate) fn update(&self, next: impl FnOnce(&T) -> T) {
        self.0.send_modify(|value| *value = Arc::new(next(value)));
    }

    /// Subscribes to future updates.
    pub(crate) fn subscribe(&self) -> watch::Receiver<Arc<T>> {
        self.0.subscribe()
    }
}
