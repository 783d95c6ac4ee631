//! Runtime state that features attach to the pipeline.
//!
//! Values are keyed by their type, so the pipeline does not depend on the features. The map is filled at startup and
//! is read-only afterwards: a lookup takes no lock and does not allocate.

use std::any::{Any, type_name};

/// At most one value of each type.
#[derive(Default)]
pub(crate) struct Extensions(Vec<Box<dyn Any + Send + Sync>>);

impl Extensions {
    /// Adds a value, replacing any existing value of the same type.
    pub(crate) fn insert<T: Any + Send + Sync>(&mut self, value: T) {
        self.0.retain(|other| !other.is::<T>());
        self.0.push(Box::new(value));
    }

    /// Returns the value of type `T`.
    ///
    /// # Panics
    /// If none was inserted at startup, which is a bug.
    pub(crate) fn get<T: Any>(&self) -> &T {
        let value = self.0.iter().find_map(|value| value.downcast_ref());
        value.unwrap_or_else(|| panic!("{} is not registered with the pipeline", type_name::<T>()))
    }
}
