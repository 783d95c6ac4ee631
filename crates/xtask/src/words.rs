//! Lines that do not belong in the tree: paths of one machine, hosts of package registries.

use std::fs;
use std::path::{Path, PathBuf};

use crate::step::root;

/// Folders that are not the tree's. In a worktree, `.git` is a file.
const NOT_OURS: &[&str] = &[".git", "target"];
/// Files that name registries because a tool writes them.
const WRITTEN_BY_TOOLS: &[&str] = &["Cargo.lock"];

/// Split, so that this file may be searched too.
fn unwanted() -> Vec<String> {
    let hosts =
        [("index.crates", "io"), ("static.crates", "io"), ("files.pythonhosted", "org"), ("registry.npmjs", "org")];
    let mut words: Vec<String> = hosts.iter().map(|(host, domain)| format!("{host}.{domain}")).collect();
    words.extend(["pypi", "deb.debian"].map(|host| format!("{host}.org/")));
    words.extend(["/root", "/home", "/work"].map(|folder| format!("{folder}/")));
    words
}

fn files(directory: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(directory).unwrap() {
        let entry = entry.unwrap();
        let name = entry.file_name();
        if NOT_OURS.iter().any(|folder| name == *folder) {
            continue;
        }
        let kind = entry.file_type().unwrap();
        if kind.is_dir() {
            files(&entry.path(), found);
        } else if kind.is_file() && !WRITTEN_BY_TOOLS.iter().any(|file| name == *file) {
            found.push(entry.path());
        }
    }
}

#[test]
fn no_line_names_a_machine_or_a_registry_host() {
    let mut found = Vec::new();
    files(&root(), &mut found);
    assert!(found.len() > 20, "the tree was not found");
    let unwanted = unwanted();
    let mut wrong = Vec::new();
    for file in found {
        let Ok(text) = fs::read_to_string(&file) else { continue };
        for (number, line) in text.lines().enumerate() {
            if unwanted.iter().any(|word| line.contains(word.as_str())) {
                wrong.push(format!("{}:{}: {line}", file.display(), number + 1));
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

/// Tests turn the feature `all-clients` of `proto` on for all crates, so only the build of a release would fail.
#[test]
fn the_product_uses_no_generated_client_that_only_tests_have() {
    let packages = "keys|identity|rotations|audit|monitoring|topics|logs|console";
    let mut found = Vec::new();
    files(&root().join("crates"), &mut found);
    let is_product = |file: &PathBuf| !file.strip_prefix(root()).unwrap().to_string_lossy().contains("test");
    let names_client = |line: &str| {
        line.contains("_client") && packages.split('|').any(|package| line.contains(&format!("{package}::v1::")))
    };
    found.retain(|file| is_product(file) && fs::read_to_string(file).is_ok_and(|text| text.lines().any(names_client)));
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
fn the_top_level_holds_what_was_agreed() {
    let agreed = ["Cargo.toml", "Cargo.lock", "LICENSE", "README.md", "crates", "deploy", "proto", "target", "tests"];
    for entry in fs::read_dir(root()).unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        assert!(name.starts_with('.') || agreed.contains(&name.as_str()), "{name} stands at the top level");
    }
}
