//! Applies unified diffs by content instead of by line number, so that unrelated edits do not break a patch.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

/// Returns the new contents of the files that `patch` changes. `read` returns a file's current contents.
pub(super) fn apply(patch: &str, read: impl Fn(&Path) -> Result<String>) -> Result<BTreeMap<PathBuf, String>> {
    let mut files = BTreeMap::new();
    for Hunk { file, old, new } in parse(patch)? {
        let text = match files.entry(file.to_owned()) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(read(file)?),
        };
        let matches = text.matches(&old).count();
        ensure!(matches == 1, "{} contains these lines {matches} times instead of once:\n{old}", file.display());
        *text = text.replacen(&old, &new, 1);
    }
    ensure!(!files.is_empty(), "the patch changes nothing");
    Ok(files)
}

struct Hunk<'a> {
    file: &'a Path,
    old: String,
    new: String,
}

/// Text before the first hunk is a description.
fn parse(patch: &str) -> Result<Vec<Hunk<'_>>> {
    let mut hunks = Vec::new();
    let mut file = None;
    for line in patch.lines().filter(|line| !line.starts_with("--- a/")) {
        if let Some(path) = line.strip_prefix("+++ b/") {
            file = Some(Path::new(path));
        } else if line.starts_with("@@") {
            hunks.push(Hunk { file: file.context("a hunk has no file name")?, old: String::new(), new: String::new() });
        } else if let Some(Hunk { old, new, .. }) = hunks.last_mut() {
            // Editors strip the space from an empty context line.
            let (marker, text) = line.split_at_checked(1).unwrap_or((" ", ""));
            ensure!([" ", "-", "+"].contains(&marker), "unexpected line in a hunk: {line}");
            old.extend([text, "\n"].into_iter().filter(|_| marker != "+"));
            new.extend([text, "\n"].into_iter().filter(|_| marker != "-"));
        }
    }
    Ok(hunks)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hunk_must_match_exactly_once() {
        let patch = "Why.\n\n--- a/f\n+++ b/f\n@@ -90,2 +90,2 @@\n a\n-b\n+c\n";
        let patched = |text: &str| apply(patch, |_| Ok(text.to_owned())).map(|files| files[Path::new("f")].clone());
        assert_eq!(patched("x\na\nb\ny\n").unwrap(), "x\na\nc\ny\n");
        assert!(patched("a\nx\n").is_err() && patched("a\nb\na\nb\n").is_err());
    }
}
