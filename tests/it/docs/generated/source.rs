//! Reads doc comments from source files that rustfmt has formatted.

use std::fs;

use testkit::provision::source_root;

/// A line of code, with the comment and attributes above it.
#[derive(Clone, Default)]
pub(super) struct Item {
    /// Each paragraph is one line.
    doc: String,
    pub(super) attributes: String,
    pub(super) line: String,
}

impl Item {
    /// Returns the comment without its final period, for a generated page. Its links start at the manual's directory.
    ///
    /// # Panics
    /// If there is none.
    pub(super) fn description(&self) -> String {
        assert!(!self.doc.is_empty(), "the manual needs a doc comment on `{}`", self.line.trim());
        self.doc.trim_end_matches('.').replace("](", "](../../").replace("](../../reference/", "](../")
    }
}

/// Returns every line of a file under `crates/` that is neither a doc comment nor an attribute.
pub(super) fn items(path: &str) -> Vec<Item> {
    let mut items = Vec::new();
    let mut next = Item::default();
    for line in fs::read_to_string(source_root().join("crates").join(path)).unwrap().lines() {
        match line.trim_start().strip_prefix("///") {
            Some("") => next.doc.push('\n'),
            Some(text) if next.doc.is_empty() || next.doc.ends_with('\n') => next.doc.push_str(text.trim_start()),
            Some(text) => next.doc.push_str(text),
            None if line.trim_start().starts_with("#[") => next.attributes.push_str(line.trim_start()),
            None => items.push(Item { line: line.to_owned(), ..std::mem::take(&mut next) }),
        }
    }
    items
}

/// Returns the top-level item whose line ends with `header` and a brace, and the lines inside it.
pub(super) fn block<'a>(items: &'a [Item], header: &str) -> Option<(&'a Item, &'a [Item])> {
    let opening = format!("{header} {{");
    let start = items.iter().position(|item| item.line.ends_with(&opening))?;
    let length = items[start..].iter().position(|item| item.line == "}")?;
    Some((&items[start], &items[start + 1..start + length]))
}

/// Returns the description of an enum's variant, or of its entry in a macro, in the block `header`.
pub(super) fn variant(items: &[Item], header: &str, variant: impl std::fmt::Debug) -> String {
    let name = format!("{variant:?}");
    let (_, members) = block(items, header).expect(header);
    let is_named = |item: &&Item| item.line.trim_start().split([' ', ',']).next() == Some(&name);
    members.iter().find(is_named).expect(&name).description()
}
