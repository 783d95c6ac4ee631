//! Finds cargo-nextest and builds its command line and configuration.

use std::num::NonZeroU32;
use std::path::{Path, PathBuf};
use std::thread::available_parallelism;
use std::{env, fs};

use anyhow::Result;
use cargo_metadata::semver::Version;

use super::catalog::Test;
use super::needs::Need;
use crate::provision::{build_cargo_tool, on_path};
use crate::step::{Step, root};

const PROGRAM: &str = "cargo-nextest";
/// The version to install, and the oldest one to accept on `PATH`.
const VERSION: Version = Version::new(0, 9, 143);
/// The environment variable that scales up the size of tests.
const SCALE: &str = "CONCLAVE_TEST_SCALE";
const THREADS: &str = "NEXTEST_TEST_THREADS";
/// The settings that needs stand for. If several needs of a test have the same setting, the first here applies.
const SETTINGS: [(Need, &[&str]); 6] = [
    (Need::Exclusive, &["threads-required = 'num-test-threads'", "priority = -10"]),
    (Need::Heavy, &["threads-required = 2"]),
    (
        Need::VerySlow,
        &["priority = 20", "slow-timeout = { period = '240s', terminate-after = 5, grace-period = '30s' }"],
    ),
    (Need::Slow, &["priority = 10"]),
    (Need::Tool("chromium"), &["priority = 5"]),
    (Need::Retry, &["retries = 1"]),
];

/// Returns the path of cargo-nextest, installing it if necessary.
pub(crate) fn find(target: &Path) -> Result<PathBuf> {
    match on_path(PROGRAM).filter(|program| version(program).is_some_and(|version| version >= VERSION)) {
        Some(program) => Ok(program),
        None => build_cargo_tool(target, PROGRAM, &VERSION.to_string()),
    }
}

fn version(program: &Path) -> Option<Version> {
    Step::new("nextest", program).args(["--version"]).probe()?.split_whitespace().nth(1)?.parse().ok()
}

/// Returns `.config/nextest.toml` with the settings that `tests` need. They come first, so they take precedence.
pub(super) fn config(tests: &[Test]) -> Result<String> {
    let mut sections = Vec::new();
    for (need, settings) in SETTINGS {
        let users: Vec<Test> = tests.iter().filter(|test| test.has(need)).cloned().collect();
        let filter = filterset(&users);
        sections.push(format!("[[profile.default.overrides]]\nfilter = '{filter}'\n{}", settings.join("\n")));
    }
    sections.push(fs::read_to_string(root().join(".config/nextest.toml"))?);
    Ok(sections.join("\n\n"))
}

/// Returns a step with the arguments that all runs share.
pub(super) fn step(program: &Path, config: &Path, repeat: Option<NonZeroU32>) -> Step {
    let mut step = Step::new("test", program).args(["nextest", "run", "--locked", "--config-file"]).args([config]);
    // Cluster tests are idle half of the time. `.config/nextest.toml` limits in-process tests to one per CPU.
    if env::var_os(THREADS).is_none() {
        step = step.env(THREADS, (2 * available_parallelism().map_or(1, usize::from)).to_string());
    }
    step = step.args(["--profile", profile()]);
    if let Some(count) = repeat {
        // A retry would hide a failure. So would continuing after one, because nextest's exit code reflects only the
        // last repetition.
        step = step.args([&format!("--stress-count={count}"), "--retries=0", "--fail-fast"]);
    }
    step
}

/// Returns the file in which each run leaves its JUnit report.
pub(super) fn junit_report() -> PathBuf {
    // nextest ignores Cargo's setting for the target directory.
    root().join("target/nextest").join(profile()).join("junit.xml")
}

fn profile() -> &'static str {
    if env::var_os(SCALE).is_some_and(|scale| scale != "1") { "long" } else { "default" }
}

/// Returns a filterset that matches exactly `tests`.
pub(super) fn filterset(tests: &[Test]) -> String {
    let packages = tests.chunk_by(|a, b| a.package == b.package).map(|tests| {
        let names: Vec<&str> = tests.iter().map(|test| test.name.as_str()).collect();
        format!("(package(={}) and test(/^({})$/))", tests[0].package, names.join("|"))
    });
    packages.reduce(|a, b| format!("{a} or {b}")).unwrap_or_else(|| "none()".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn needs_become_the_first_overrides() {
        let needs = vec![Need::Cluster, Need::Heavy];
        let test = Test { package: "tests".into(), name: "a::b".into(), file: "tests/it/a.rs".into(), needs };
        let config: toml::Table = config(&[test]).unwrap().parse().unwrap();

        let overrides = config["profile"]["default"]["overrides"].as_array().unwrap();
        let first = overrides.iter().find(|entry| entry["filter"].as_str() != Some("none()")).unwrap();
        assert_eq!(first["filter"].as_str(), Some("(package(=tests) and test(/^(a::b)$/))"));
        assert_eq!(first["threads-required"].as_integer(), Some(2));
    }
}
