//! Source tree checks that the compiler cannot perform.

use std::fs;
use std::path::PathBuf;

use crate::source_tree::source_files;
use crate::step::root;

/// Tests enable the `all-clients` feature of `proto` for all crates. Without this check, only a release build would
/// notice that product code uses a test-only client.
#[test]
fn product_uses_no_test_only_clients() {
    let packages = "keys|identity|rotations|audit|monitoring|topics|logs|console";
    let mut found = source_files().unwrap();
    let is_product = |path: &PathBuf| path.starts_with("crates") && !path.to_string_lossy().contains("test");
    let names_client = |line: &str| {
        line.contains("_client") && packages.split('|').any(|package| line.contains(&format!("{package}::v1::")))
    };
    found.retain(|file| {
        is_product(file) && fs::read_to_string(root().join(file)).is_ok_and(|text| text.lines().any(names_client))
    });
    assert!(found.is_empty(), "{found:#?}");
}

/// A path in `/proc` passes the type check for macOS, and fails only at run time.
#[test]
fn only_the_platform_crate_uses_proc() {
    // A support bundle reports each file that it cannot read.
    let exempt = [
        "crates/base/platform",
        "crates/tools/bench",
        "crates/tools/worst-case",
        "crates/tools/xtask",
        "test",
        "support_bundle",
    ];
    let uses_proc = |text: String| {
        let mut code = text.lines().take_while(|line| *line != "mod tests {");
        code.any(|line| line.contains("\"/proc") || line.contains("\"/sys/"))
    };
    let mut found = source_files().unwrap();
    found.retain(|file| {
        let path = file.to_string_lossy();
        let is_product = path.contains("/src/") && path.ends_with(".rs") && !exempt.iter().any(|it| path.contains(it));
        is_product && fs::read_to_string(root().join(file)).is_ok_and(uses_proc)
    });
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
fn top_level_has_only_allowed_entries() {
    let agreed = ["Cargo.toml", "Cargo.lock", "LICENSE", "README.md", "crates", "deploy", "proto", "target", "tests"];
    for entry in fs::read_dir(root()).unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        assert!(name.starts_with('.') || agreed.contains(&name.as_str()), "unexpected top-level entry: {name}");
    }
}
