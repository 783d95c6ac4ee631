//! `cargo vendor` copies only the files in a crate's package, so the build script must not depend on any others.

use std::process::Command;

#[test]
fn package_contains_all_build_inputs() {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["package", "--list", "--allow-dirty", "--offline"]).current_dir(env!("CARGO_MANIFEST_DIR"));
    let output = cargo.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let packaged = String::from_utf8(output.stdout).unwrap();

    let script = concat!(include_str!("../build.rs"), include_str!("../declarations.rs"));
    let compiled: Vec<&str> = script.split('"').filter(|literal| literal.ends_with(".proto")).collect();
    assert!(!compiled.is_empty() && !script.contains("\"../"));
    for file in compiled.into_iter().chain(["declarations.rs"]) {
        assert!(packaged.lines().any(|line| line == file), "{file} is not packaged");
    }
}
