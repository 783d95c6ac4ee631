//! What the agent reports about a secret that local programs can read.
//!
//! Those programs are invisible, and may keep a value for as long as they run. Once one has been served the version that
//! the current one replaced, the agent therefore cannot tell the cluster that this version is unused.

use client::holdings::{HeldVersion, Holder};

pub(super) struct Served {
    holder: Holder,
    current: Option<String>,
    /// The versions that were served, except those from before the last change but one.
    versions: Vec<String>,
}

impl Served {
    pub(super) const fn new(holder: Holder) -> Self {
        Self { holder, current: None, versions: Vec::new() }
    }

    /// Returns whether a program may hold the current or the previous version.
    pub(super) const fn is_in_use(&self) -> bool {
        !self.versions.is_empty()
    }

    pub(super) fn on_current(&mut self, arn: &str, version: &str) {
        if !version.is_empty() && self.current.as_deref() != Some(version) {
            if let Some(replaced) = self.current.replace(version.to_owned()) {
                self.versions.retain(|served| *served == replaced || served == version);
            }
            self.report(arn);
        }
    }

    pub(super) fn on_served(&mut self, arn: &str, version: &str) {
        if !self.versions.iter().any(|served| served == version) {
            self.versions.push(version.to_owned());
            self.report(arn);
        }
    }

    fn report(&mut self, arn: &str) {
        let current = self.current.as_ref().filter(|current| self.versions.iter().all(|served| served == *current));
        self.holder.hold(vec![current.map_or_else(|| HeldVersion::unknown(arn), |id| HeldVersion::current(arn, id))]);
    }
}
