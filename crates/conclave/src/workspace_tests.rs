//! Tells those who run plain `cargo test` how little it covers. The test runner prints the reason for an ignored test.

#[test]
#[ignore = "NOTE: plain `cargo test` covers only the `conclave` crate. Run `cargo xtask test` to test the workspace"]
fn only_this_crate_is_a_default_member() {
    // Another default member could add test-only features to `cargo build --release`.
    assert!(include_str!("../../../Cargo.toml").contains("default-members = [\"crates/conclave\"]\n"));
}
