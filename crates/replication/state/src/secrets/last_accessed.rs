//! LastAccessedDate: the UTC day of the last GetSecretValue call for a secret and for each version.

use types::Timestamp;

use crate::command::{Access, Touch};
use crate::outcome::Applied;
use crate::secrets::secret::{Secret, VersionEntry};
use crate::state::State;

impl State {
    /// Updates last-accessed dates. Deleted secrets and versions are skipped, and dates never decrease.
    ///
    /// Dates are capped at log time. The day comes from the node that served the read, whose clock may be ahead, and a
    /// future date would stick until that day arrives.
    pub(crate) fn touch(&mut self, command: &Touch) -> Applied {
        let day = command.day.min(self.time).start_of_day();
        for entry in &command.entries {
            self.touch_replica(entry, day);
            let touched = self.secrets.get(&entry.secret).and_then(|secret| touched(secret, entry, day));
            if let Some(touched) = touched {
                // This does not update LastChangedDate.
                self.replace(touched);
            }
        }
        Applied::Touched
    }
}

/// Returns the secret with updated dates, or `None` if nothing changes.
fn touched(secret: &Secret, entry: &Access, day: Timestamp) -> Option<Secret> {
    let older = secret.versions.find_by_part(entry.part).filter(|version| version.last_accessed < Some(day));
    if secret.last_accessed >= Some(day) && older.is_none() {
        return None;
    }
    let mut next = secret.clone();
    next.last_accessed = next.last_accessed.max(Some(day));
    if let Some(older) = older {
        next.versions.replace(VersionEntry { last_accessed: Some(day), ..older.clone() });
    }
    Some(next)
}
