//! Checks that paths and links in the documentation resolve.

use std::fs;
use std::path::Path;

use crate::markdown::{MANUAL, links, pages, prose};
use crate::step::root;

fn read(page: impl AsRef<Path>) -> String {
    fs::read_to_string(root().join(page)).unwrap()
}

/// Returns the code spans that look like relative paths: they contain a slash and otherwise only characters used in
/// file names.
fn paths(text: &str) -> Vec<&str> {
    let is_of_path = |character: char| character.is_ascii_alphanumeric() || "/._-".contains(character);
    let is_path = |code: &&str| code.contains('/') && !code.starts_with('/') && code.chars().all(is_of_path);
    text.split('`').skip(1).step_by(2).filter(is_path).collect()
}

/// Returns the link anchor of a heading.
fn anchor(heading: &str) -> String {
    let kept = heading.trim_start_matches('#').trim().chars().filter(|c| c.is_alphanumeric() || " -_".contains(*c));
    kept.collect::<String>().to_lowercase().replace(' ', "-")
}

#[test]
fn code_map_paths_exist() {
    let map = read("crates/README.md");
    let paths = paths(&map);
    assert!(paths.len() > 50, "found too few paths in the code map: {paths:?}");
    let missing: Vec<&str> = paths.into_iter().filter(|path| !root().join("crates").join(path).exists()).collect();
    assert!(missing.is_empty(), "crates/README.md refers to files that do not exist: {missing:#?}");
}

#[test]
fn documentation_links_resolve() {
    let mut wrong = Vec::new();
    for page in pages(Path::new("")).unwrap() {
        for (target, heading) in links(&page).unwrap() {
            let has_heading = || prose(&read(&target)).any(|line| line.starts_with('#') && anchor(line) == heading);
            if !root().join(&target).exists() || !heading.is_empty() && !has_heading() {
                wrong.push(format!("{}: {}#{heading}", page.display(), target.display()));
            }
        }
    }
    assert!(wrong.is_empty(), "broken links: {wrong:#?}");
}

#[test]
fn table_of_contents_lists_every_page() {
    let contents = Path::new(MANUAL).join("README.md");
    let listed = links(&contents).unwrap();
    let mut missing = pages(Path::new(MANUAL)).unwrap();
    assert!(missing.len() > 1, "found no pages in {MANUAL}");
    missing.retain(|page| *page != contents && !listed.iter().any(|(target, _)| target == page));
    assert!(missing.is_empty(), "{} does not link to {missing:#?}", contents.display());
}
