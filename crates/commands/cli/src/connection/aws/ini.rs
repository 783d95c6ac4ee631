//! Parses `~/.aws/config` and `~/.aws/credentials`, which use the INI dialect of Python's `RawConfigParser`.
//!
//! Existing INI crates differ from this dialect in ways that change the result: they fold the case of both sections and
//! keys, merge duplicates, or treat every indented line as a continuation. Errors never quote a value, since it may be
//! a secret.

use std::collections::BTreeMap;

use zeroize::Zeroizing;

/// The section whose keys all other sections inherit. It is unrelated to the profile `default`.
const INHERITED: &str = "DEFAULT";

/// The entries of a section, by lowercase key.
pub(super) type Section = BTreeMap<String, Entry>;

#[derive(Clone)]
pub(super) struct Entry {
    /// One-based line number of the key.
    pub(super) line: usize,
    /// The text after the delimiter.
    pub(super) value: Zeroizing<String>,
    /// The indented lines that follow, with their line numbers.
    pub(super) continued: Vec<(usize, Zeroizing<String>)>,
}

impl Entry {
    /// Returns a setting that is nested under this key, as `addressing_style` is under `s3`.
    pub(super) fn nested(&self, key: &str) -> Option<Self> {
        self.continued.iter().rev().find_map(|(line, text)| {
            let (_, value) = text.split_once('=').filter(|(name, _)| name.trim() == key)?;
            Some(Self { line: *line, value: value.trim().to_owned().into(), continued: Vec::new() })
        })
    }
}

#[derive(Debug, thiserror::Error)]
#[error("line {line} {problem}")]
pub(super) struct SyntaxError {
    line: usize,
    problem: &'static str,
}

/// Parses a file into its sections, in order.
pub(super) fn parse(text: &str) -> Result<Vec<(String, Section)>, SyntaxError> {
    let mut sections: Vec<(String, Section)> = Vec::new();
    // The last key of the current section, and its indentation.
    let mut open: Option<(String, usize)> = None;
    for (line, raw) in (1..).zip(text.split("\r\n").flat_map(|part| part.split(['\r', '\n']))) {
        let error = |problem| SyntaxError { line, problem };
        let content = raw.trim();
        let indent = raw.chars().take_while(|c| c.is_whitespace()).count();
        if content.is_empty() || content.starts_with(['#', ';']) {
            continue;
        }
        let continued = open.as_ref().filter(|(_, open_indent)| indent > *open_indent);
        if let Some(entry) = continued.and_then(|(key, _)| sections.last_mut()?.1.get_mut(key)) {
            if entry.value.is_empty() && !content.contains('=') {
                return Err(error("is indented, so it must be a nested setting of the form `key = value`"));
            }
            entry.continued.push((line, content.to_owned().into()));
        } else if let Some((name, _)) = content.strip_prefix('[').and_then(|rest| rest.rsplit_once(']')) {
            if name != INHERITED && sections.iter().any(|(known, _)| known == name) {
                return Err(error("repeats the name of an earlier section"));
            }
            sections.push((name.to_owned(), Section::new()));
            open = None;
        } else {
            let (_, section) = sections.last_mut().ok_or_else(|| error("comes before the first [section] header"))?;
            let pair = content.split_once(['=', ':']).filter(|(key, _)| !key.is_empty());
            let (key, value) = pair.ok_or_else(|| error("is neither a [section] header nor `key = value`"))?;
            let key = key.trim().to_lowercase();
            let entry = Entry { line, value: value.trim().to_owned().into(), continued: Vec::new() };
            if section.insert(key.clone(), entry).is_some() {
                return Err(error("repeats a key of the same section"));
            }
            open = Some((key, indent));
        }
    }
    let (inherited, mut sections): (Vec<_>, Vec<_>) = sections.into_iter().partition(|(name, _)| name == INHERITED);
    for (key, entry) in inherited.iter().flat_map(|(_, section)| section) {
        for (_, section) in &mut sections {
            section.entry(key.clone()).or_insert_with(|| entry.clone());
        }
    }
    Ok(sections)
}
