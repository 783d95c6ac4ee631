//! Paths and links in the README files: each leads somewhere.

use std::fs;

use crate::step::root;

/// The README files of the repository.
const PAGES: &[&str] = &[
    "README.md",
    "crates/README.md",
    "crates/client/README.md",
    "deploy/README.md",
    "deploy/audit.md",
    "deploy/audit-format.md",
    "deploy/audit-sinks.md",
    "deploy/backups.md",
    "deploy/clients.md",
    "deploy/console.md",
    "deploy/databases.md",
    "deploy/input-files.md",
    "deploy/object-storage.md",
    "deploy/observability/README.md",
    "deploy/privileges.md",
    "deploy/topic-policies.md",
    "deploy/watch.md",
    "proto/README.md",
    "proto/conformance.md",
    "proto/several-nodes.md",
    "tests/README.md",
];

fn read(page: &str) -> String {
    fs::read_to_string(root().join(page)).unwrap()
}

/// The texts between backticks that are paths of files: they have a slash inside, and only characters of file names.
fn paths(text: &str) -> Vec<&str> {
    let is_of_path = |character: char| character.is_ascii_alphanumeric() || "/._-".contains(character);
    let is_path = |code: &&str| code.contains('/') && !code.starts_with('/') && code.chars().all(is_of_path);
    text.split('`').skip(1).step_by(2).filter(is_path).collect()
}

/// The targets of links in Markdown.
fn links(text: &str) -> impl Iterator<Item = &str> {
    text.split("](").skip(1).filter_map(|rest| Some(rest.split_once(')')?.0))
}

/// The name by which a link finds a heading.
fn anchor(heading: &str) -> String {
    let kept = heading.trim_start_matches('#').trim().chars().filter(|c| c.is_alphanumeric() || " -_".contains(*c));
    kept.collect::<String>().to_lowercase().replace(' ', "-")
}

#[test]
fn files_named_on_the_map_of_the_code_exist() {
    let map = read("crates/README.md");
    let paths = paths(&map);
    assert!(paths.len() > 50, "the paths were not found: {paths:?}");
    let missing: Vec<&str> = paths.into_iter().filter(|path| !root().join("crates").join(path).exists()).collect();
    assert!(missing.is_empty(), "crates/README.md names files that do not exist: {missing:#?}");
}

#[test]
fn links_between_pages_lead_to_files_and_headings() {
    let mut wrong = Vec::new();
    for page in PAGES {
        let text = read(page);
        let folder = root().join(page).parent().unwrap().to_owned();
        for link in links(&text).filter(|link| !link.starts_with("http")) {
            let (path, heading) = link.split_once('#').unwrap_or((link, ""));
            let target = if path.is_empty() { root().join(page) } else { folder.join(path) };
            let has_heading = || {
                let text = fs::read_to_string(&target).unwrap_or_default();
                text.lines().any(|line| line.starts_with('#') && anchor(line) == heading)
            };
            if !target.exists() || !heading.is_empty() && !has_heading() {
                wrong.push(format!("{page}: {link}"));
            }
        }
    }
    assert!(wrong.is_empty(), "links that lead nowhere: {wrong:#?}");
}
