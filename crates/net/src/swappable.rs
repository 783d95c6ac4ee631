//! A value that others use while it is replaced: each use takes the one that is there.

use std::fmt;
use std::sync::Arc;

use tokio::sync::watch;

/// The value in use. Clones share it.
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

    /// Puts a value that is made of the present one in its place; no other change comes in between.
    pub(crate) fn change(&self, next: impl FnOnce(&T) -> T) {
        self.0.send_modify(|value| *value = Arc::new(next(value)));
    }

    /// Tells of each value that comes from now on.
    pub(crate) fn changes(&self) -> watch::Receiver<Arc<T>> {
        self.0.subscribe()
    }
}
