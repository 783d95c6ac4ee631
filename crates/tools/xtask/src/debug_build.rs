//! Selects parts of the debug build in a way that lets all commands share their artifacts.
//!
//! Cargo resolves features for the packages on its command line, so `cargo test -p state` compiles a different `tokio`
//! than `cargo test --workspace`, and everything that depends on it. Every command here therefore also selects
//! [`FEATURE_ROOTS`], and narrows the build by naming targets instead.

use std::collections::BTreeSet;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};

use crate::step::{Step, metadata, target};

/// Together, these packages enable every feature that the workspace does. They have no library, and no other package
/// has a target with the name of one of theirs, so selecting them builds nothing extra.
pub(crate) const FEATURE_ROOTS: [&str; 4] =
    ["--package=conclave", "--package=rust-clients", "--package=tests", "--package=xtask"];

/// Returns a step that builds the packages and targets that are added to it.
pub(crate) fn step() -> Step {
    Step::cargo("build").args(["build", "--locked"]).args(FEATURE_ROOTS)
}

/// Returns the path of the debug binary.
pub(crate) fn server_path() -> Result<PathBuf> {
    Ok(target()?.join("debug/conclave"))
}

/// Builds the debug binary and returns its path.
pub(crate) fn server() -> Result<PathBuf> {
    // The features of dev-dependencies count only if a test or an example is selected, so select a small example.
    step().args(["--bin=conclave", "--package=client", "--example=get_secret"]).run()?;
    server_path()
}

/// Returns a step that compiles the client, and tests that it refuses exactly the commands that it lacks.
///
/// The step recompiles only the `conclave` crate. It builds that as a test, which leaves the debug binary in place.
pub(crate) fn client_test() -> Step {
    let step = Step::cargo("client").args(["test", "--locked", "--no-default-features", "--bin=conclave"]);
    // The other packages keep enabling the features that their dependencies have in the debug build.
    step.args(["--workspace", "parser::unavailable"])
}

/// Returns the Cargo arguments that select the test targets of `packages`.
pub(crate) fn test_targets(packages: &[String]) -> Result<Vec<String>> {
    let metadata = metadata()?;
    let mut arguments = BTreeSet::from(FEATURE_ROOTS.map(String::from));
    for name in packages {
        let package = metadata.packages.iter().find(|package| package.name.as_str() == name);
        let package =
            package.with_context(|| format!("there is no crate named {name}; crates/README.md lists them"))?;
        ensure!(package.targets.iter().any(|target| target.test), "the crate {name} has no tests");
        arguments.insert(format!("--package={name}"));
        for target in package.targets.iter().filter(|target| target.test) {
            let kind = &target.kind[0];
            arguments.insert(if target.is_lib() { "--lib".to_owned() } else { format!("--{kind}={}", target.name) });
        }
    }
    Ok(arguments.into_iter().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns each dependency of `packages`, with its features.
    fn resolve(packages: &[&str]) -> BTreeSet<String> {
        let tree = Step::cargo("tree").args(["tree", "--locked", "--prefix=none", "--format={p} {f}"]).args(packages);
        // Build scripts use `tempfile` too. Cargo shows its dependencies only for whichever use it finds first.
        let tree = tree.args(["--prune=tempfile"]);
        tree.output().unwrap().lines().map(|line| line.trim_end_matches("(*)").trim().to_owned()).collect()
    }

    #[test]
    fn feature_roots_enable_all_workspace_features() {
        let lacking = &resolve(&FEATURE_ROOTS) - &resolve(&["--workspace"]);
        assert!(lacking.is_empty(), "enable the workspace's other features of {lacking:#?} in tests/Cargo.toml");
    }

    #[test]
    fn client_test_reuses_the_debug_build() {
        let client = resolve(&["--workspace", "--no-default-features"]);
        let mut recompiled = &client - &resolve(&["--workspace"]);
        recompiled.retain(|package| !package.starts_with("conclave "));
        assert!(recompiled.is_empty(), "only the `server` feature enables some features of {recompiled:#?}");
    }

    #[test]
    fn benchmarks_reuse_the_release_build() {
        let release = resolve(&["--edges=no-dev", "--package=conclave"]);
        let recompiled = &release - &resolve(&["--edges=no-dev", "--package=conclave", "--package=bench"]);
        assert!(recompiled.is_empty(), "`bench` or `testkit` enables other features of {recompiled:#?}");
    }

    #[test]
    fn feature_roots_add_no_targets() {
        let targets = |package: &str| {
            let arguments = test_targets(&[package.to_owned()]).unwrap();
            arguments.into_iter().filter(|argument| !argument.starts_with("--package")).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(targets("state"), "--lib --test=it");
        assert_eq!(["conclave", "tests", "xtask"].map(targets), ["--bin=conclave", "--test=cluster", "--bin=xtask"]);
    }
}
