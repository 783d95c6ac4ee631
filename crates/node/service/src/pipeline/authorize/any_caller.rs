//! The target of requests that need no permission.

use super::{Object, Target};
use crate::pipeline::RequestContext;

/// A request that any authenticated caller may make, because it reveals and grants nothing that the caller does not
/// already have.
pub(crate) struct AnyCaller<T>(pub(crate) T);

impl<T> Target for AnyCaller<T> {
    fn resource(&self) -> Option<&str> {
        None
    }

    fn object<'v>(&'v self, _: &'v RequestContext<'_>) -> Object<'v> {
        Object::Nothing
    }
}
