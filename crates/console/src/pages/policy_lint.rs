//! Lint findings for the content of a policy editor. The `editor` macro shows them, so no editor goes without.

use service::{PolicyKind, policy_warnings};

use crate::policy_editor::Draft;

impl Draft<'_> {
    pub(crate) fn warnings(&self) -> Vec<String> {
        let kind = match self.id {
            "trust" => PolicyKind::Trust,
            "key" | "resource" => PolicyKind::Resource,
            _ => PolicyKind::Identity,
        };
        policy_warnings(self.text, kind)
    }
}
