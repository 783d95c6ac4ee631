//! Lint warnings for policy editors. The `editor` macro renders them, so every editor has them.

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
