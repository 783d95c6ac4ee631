//! Finds what the latest restore left in the backup destination.

use crate::backup::Omission;
use crate::trail::Trail;
use crate::unavailable::Unavailable;

impl Omission {
    /// Returns the omission of the latest restore whose record is still in `trail`. Blocks on disk I/O.
    pub fn latest(trail: &dyn Trail) -> Result<Option<Self>, Unavailable> {
        // A restored node has a higher ID than all earlier nodes.
        for node in trail.last_sequences().into_keys().rev() {
            let mut found = None;
            trail.each_after(node, 0, &mut |first| {
                found = Self::of_record(&first.record);
                false
            })?;
            if found.is_some() {
                return Ok(found);
            }
        }
        Ok(None)
    }
}
