//! A setting that can be replaced while the node runs.

use std::sync::Arc;

use parking_lot::RwLock;

/// A replaceable value. A reader keeps the version that it has loaded.
#[derive(Debug, Default)]
pub(crate) struct Live<T>(RwLock<Arc<T>>);

impl<T> Live<T> {
    pub(crate) fn new(value: T) -> Self {
        Self(RwLock::new(Arc::new(value)))
    }

    pub(crate) fn load(&self) -> Arc<T> {
        self.0.read().clone()
    }

    pub(crate) fn store(&self, value: T) {
        *self.0.write() = Arc::new(value);
    }
}
