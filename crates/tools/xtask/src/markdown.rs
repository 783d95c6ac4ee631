//! Finds Markdown pages and their links, for the packaged manual and for the link tests.

use std::fs;
use std::path::{Component, Path, PathBuf};

use anyhow::{Context, Result};

use crate::step::root;

/// The directory of the manual, relative to the repository root.
pub(crate) const MANUAL: &str = "deploy/docs";
/// Directories of generated or downloaded files.
const SKIPPED: [&str; 2] = ["target", "node_modules"];

/// Returns the Markdown files under `dir`, sorted. All paths are relative to the repository root.
pub(crate) fn pages(dir: &Path) -> Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(root().join(dir)).with_context(|| format!("cannot list {}", dir.display()))? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let path = dir.join(&name);
        if name.starts_with('.') || SKIPPED.contains(&name.as_str()) {
            continue;
        } else if entry.file_type()?.is_dir() {
            found.extend(pages(&path)?);
        } else if is_page(&path) {
            found.push(path);
        }
    }
    found.sort();
    Ok(found)
}

pub(crate) fn is_page(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "md")
}

/// Returns the lines outside fenced code blocks.
pub(crate) fn prose(text: &str) -> impl Iterator<Item = &str> {
    let mut in_block = false;
    text.lines().filter(move |line| {
        let is_fence = line.trim_start().starts_with("```");
        in_block ^= is_fence;
        !is_fence && !in_block
    })
}

/// Returns the relative links on a page. Each consists of a path from the repository root and an anchor, which may be
/// empty.
pub(crate) fn links(page: &Path) -> Result<Vec<(PathBuf, String)>> {
    let text = fs::read_to_string(root().join(page)).with_context(|| format!("cannot read {}", page.display()))?;
    let targets = prose(&text).flat_map(|line| line.split("](").skip(1)).filter_map(|rest| rest.split_once(')'));
    let relative = targets.map(|(target, _)| target).filter(|target| !target.contains("://"));
    let links = relative.map(|target| {
        let (path, anchor) = target.split_once('#').unwrap_or((target, ""));
        (resolve(page, path), anchor.to_owned())
    });
    Ok(links.collect())
}

/// Resolves the path of a link on `page`. An empty path refers to the page itself.
fn resolve(page: &Path, link: &str) -> PathBuf {
    let mut path = page.to_owned();
    if !link.is_empty() {
        path.pop();
    }
    for component in Path::new(link).components().filter(|component| *component != Component::CurDir) {
        if component != Component::ParentDir || !path.pop() {
            path.push(component);
        }
    }
    path
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_resolve_relative_to_their_page() {
        for (link, expected) in [("", "a/b/c.md"), ("./d.md", "a/b/d.md"), ("../../e/f", "e/f"), ("../../../g", "../g")]
        {
            assert_eq!(resolve(Path::new("a/b/c.md"), link), Path::new(expected));
        }
    }

    #[test]
    fn code_blocks_are_not_prose() {
        assert_eq!(prose("a\n  ```sh\n# b\n  ```\nc").collect::<Vec<_>>(), ["a", "c"]);
    }
}
