//! Checks that the top-level modules of the commands and of the other large crates form layers.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use crate::source_tree::source_files;
use crate::step::root;

/// Every crate in this directory is checked.
const COMMANDS: &str = "crates/commands";
const OTHER_CRATES: [&str; 4] =
    ["crates/features/audit", "crates/node/server", "crates/node/service", "crates/replication/consensus"];
/// Two modules that use each other are one subject in two places. A larger cycle is a missing layer.
const MAX_CYCLE: usize = 2;
const TEST_MODULES: [&str; 3] = ["fixtures", "testing", "tests"];

/// The top-level modules that each one uses.
type Imports = BTreeMap<String, BTreeSet<String>>;

fn imports_in(sources: &Path) -> Imports {
    let mut imports = Imports::new();
    for file in source_files().unwrap().iter().filter(|file| file.extension() == Some("rs".as_ref())) {
        let Ok(path) = file.strip_prefix(sources) else { continue };
        let path = path.with_extension("");
        let modules: Vec<&str> = path.to_str().unwrap().split('/').collect();
        if modules.iter().all(|module| !TEST_MODULES.contains(module)) {
            let source = fs::read_to_string(root().join(file)).unwrap();
            imports.entry(modules[0].to_owned()).or_default().extend(used_modules(&source));
        }
    }
    imports
}

/// Returns the names after `crate::`, outside comments and tests.
fn used_modules(source: &str) -> impl Iterator<Item = String> {
    let code = source.lines().take_while(|line| !line.ends_with("mod tests {"));
    let paths = code.flat_map(|line| line.split("//").next().unwrap().split("crate::").skip(1));
    paths.map(|path| path.chars().take_while(|letter| letter.is_alphanumeric() || *letter == '_').collect())
}

fn reachable<'a>(imports: &'a Imports, start: &'a str) -> BTreeSet<&'a str> {
    let mut found = BTreeSet::new();
    let mut pending = vec![start];
    while let Some(module) = pending.pop() {
        for used in imports.get(module).into_iter().flatten() {
            if found.insert(used.as_str()) {
                pending.push(used);
            }
        }
    }
    found
}

fn largest_cycle(imports: &Imports) -> BTreeSet<&str> {
    let cycles = imports.keys().map(|module| {
        let mut cycle = reachable(imports, module);
        cycle.retain(|other| reachable(imports, other).contains(module.as_str()));
        cycle
    });
    cycles.max_by_key(BTreeSet::len).unwrap()
}

#[test]
fn modules_form_no_large_cycle() {
    let commands = fs::read_dir(root().join(COMMANDS)).unwrap();
    let commands = commands.map(|entry| Path::new(COMMANDS).join(entry.unwrap().file_name()));
    for directory in commands.chain(OTHER_CRATES.map(PathBuf::from)) {
        let imports = imports_in(&directory.join("src"));
        let cycle = largest_cycle(&imports);
        assert!(cycle.len() <= MAX_CYCLE, "these modules of {} use each other: {cycle:?}", directory.display());
    }
}

#[test]
fn indirect_cycle_is_found() {
    let sources = [
        ("a", "use crate::b::B;"),
        ("b", "crate::c::f(); // crate::d"),
        ("c", "use crate::a;"),
        ("d", "use crate::a;"),
    ];
    let imports = sources.map(|(module, source)| (module.to_owned(), used_modules(source).collect())).into();

    assert_eq!(largest_cycle(&imports), BTreeSet::from(["a", "b", "c"]));
}
