//! Edits a policy statement by statement, and leaves the rest of its text as it was written.

use std::collections::BTreeMap;

use serde_json::Value;
use serde_json::value::RawValue;

/// Maximum number of statements in a policy that is merged. The work is quadratic.
const MAX_MERGED: usize = 200;

/// Applies the difference between `base` and `mine` to `theirs`. Returns `None` if both have changed the same statement,
/// or if `mine` has changed anything but statements.
pub(super) fn merge(base: &str, mine: &str, theirs: &str) -> Option<String> {
    let [base, mine, theirs] = [Document::parse(base)?, Document::parse(mine)?, Document::parse(theirs)?];
    if mine.header != base.header || [&base, &mine, &theirs].iter().any(|it| it.statements.len() > MAX_MERGED) {
        return None;
    }
    if base.statements.iter().any(|old| !mine.has(old) && !theirs.has(old)) {
        return None;
    }
    let kept = theirs.statements.iter().filter(|it| mine.has(it) || !base.has(it));
    let added = mine.statements.iter().filter(|it| !base.has(it) && !theirs.has(it));
    let merged: Vec<_> = kept.chain(added).map(|statement| statement.text.to_owned()).collect();
    (!merged.is_empty()).then(|| theirs.with(&merged))
}

/// Removes deleted principals from Allow statements, where they match nobody but prevent saving. Returns `None` if there
/// are none, and an empty text if no statement remains.
pub(super) fn without_deleted(policy: &str, is_deleted: impl Fn(&str) -> bool) -> Option<String> {
    let document = Document::parse(policy)?;
    let mut statements = Vec::new();
    let mut has_changed = false;
    for statement in &document.statements {
        let Some(principal) = statement.remaining_principal(&is_deleted) else {
            statements.push(statement.text.to_owned());
            continue;
        };
        has_changed = true;
        if principal.as_object().is_some_and(|by_type| !by_type.is_empty()) {
            statements.push(replaced(statement.text, field(statement.text, "Principal")?, &principal.to_string()));
        }
    }
    has_changed.then(|| if statements.is_empty() { String::new() } else { document.with(&statements) })
}

struct Document<'t> {
    text: &'t str,
    /// The part of `text` that is the value of `Statement`.
    list: &'t str,
    statements: Vec<Statement<'t>>,
    /// The other fields.
    header: Value,
}

struct Statement<'t> {
    text: &'t str,
    value: Value,
}

impl<'t> Document<'t> {
    fn parse(text: &'t str) -> Option<Self> {
        let list = field(text, "Statement")?;
        let entries = serde_json::from_str::<Vec<&RawValue>>(list);
        let texts = entries.map_or_else(|_| vec![list], |entries| entries.into_iter().map(RawValue::get).collect());
        let statements =
            texts.into_iter().map(|text| Some(Statement { text, value: serde_json::from_str(text).ok()? }));
        let mut header: Value = serde_json::from_str(text).ok()?;
        header.as_object_mut()?.remove("Statement");
        Some(Self { text, list, statements: statements.collect::<Option<_>>()?, header })
    }

    fn has(&self, statement: &Statement<'_>) -> bool {
        self.statements.iter().any(|own| own.value == statement.value)
    }

    fn with(&self, statements: &[String]) -> String {
        let list = match self.list.contains('\n') {
            true => format!("[\n    {}\n  ]", statements.join(",\n    ")),
            false => format!("[{}]", statements.join(",")),
        };
        replaced(self.text, self.list, &list)
    }
}

impl Statement<'_> {
    /// Returns `Principal` without its deleted entries, if this is an Allow statement that has any.
    fn remaining_principal(&self, is_deleted: impl Fn(&str) -> bool) -> Option<Value> {
        let named = super::restrictions::as_list(self.value["Principal"].get("AWS")?);
        let remaining: Vec<_> = named.iter().filter(|it| !it.as_str().is_some_and(&is_deleted)).cloned().collect();
        if self.value["Effect"] != "Allow" || remaining.len() == named.len() {
            return None;
        }
        let mut principal = self.value["Principal"].as_object()?.clone();
        match remaining.is_empty() {
            true => principal.remove("AWS"),
            false => principal.insert("AWS".to_owned(), remaining.into()),
        };
        Some(principal.into())
    }
}

/// Returns the part of `object` that is the value of its field `name`.
fn field<'t>(object: &'t str, name: &str) -> Option<&'t str> {
    serde_json::from_str::<BTreeMap<String, &RawValue>>(object).ok()?.remove(name).map(RawValue::get)
}

/// Replaces `part`, which must be a slice of `text`.
fn replaced(text: &str, part: &str, new: &str) -> String {
    let start = part.as_ptr().addr() - text.as_ptr().addr();
    [&text[..start], new, &text[start + part.len()..]].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn policy(names: &str) -> String {
        let statements: Vec<_> = names.chars().map(|name| format!(r#"{{"Sid":"{name}"}}"#)).collect();
        format!(r#"{{"Version": "1", "Statement": [{}]}}"#, statements.join(","))
    }

    #[test]
    fn edits_of_different_statements_are_merged() {
        assert_eq!(merge(&policy("abc"), &policy("Abc"), &policy("abd")), Some(policy("bdA")));
        assert_eq!(merge(&policy("ab"), &policy("Ab"), &policy("Xb")), None);
        assert_eq!(merge("", &policy("a"), &policy("b")), None);
    }

    #[test]
    fn deleted_principals_leave_only_allow_statements() {
        let pruned = |statements: &str| without_deleted(&format!(r#"{{"Statement":{statements}}}"#), |id| id == "gone");
        let deny = r#"{"Effect":"Deny","Principal":{"AWS":"gone"}}"#;
        let only = r#"{"Effect":"Allow","Principal":{"AWS":"gone"}}"#;
        let both = r#"{"Principal": {"AWS": ["gone", "ann"]}, "Effect": "Allow"}"#;
        let expected = format!(r#"{{"Statement":[{deny},{{"Principal": {{"AWS":["ann"]}}, "Effect": "Allow"}}]}}"#);
        assert_eq!(pruned(&format!("[{deny},{only},{both}]")), Some(expected));
        assert_eq!(pruned(deny), None);
        assert_eq!(pruned(only).unwrap(), "");
    }
}
