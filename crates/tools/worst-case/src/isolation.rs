//! Gives a test its own process. nextest does that for every test, but `cargo test` runs them as parallel threads.

use std::process::Command;
use std::{env, thread};

/// Set in the process that runs a single test.
const ISOLATED: &str = "CONCLAVE_TEST_ISOLATED";

/// Runs the calling test again in a new process and returns `true`, after which the caller must return. Returns `false`
/// if this process already runs no other test.
///
/// # Panics
/// If the test fails in the new process, or if this is not the test's own thread.
#[must_use]
#[expect(clippy::print_stdout, reason = "the test runner captures the output")]
pub fn rerun_in_own_process() -> bool {
    if is_isolated() {
        return false;
    }
    let thread = thread::current();
    let test = thread.name().expect("the test runner names the thread after the test");
    let mut command = Command::new(env::current_exe().expect("the test binary has a path"));
    command.args([test, "--exact", "--include-ignored", "--show-output"]).env(ISOLATED, "1");
    let output = command.output().expect("the test binary starts");
    let report = String::from_utf8_lossy(&output.stdout);
    println!("{report}{}", String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "{test} failed in its own process: {}", output.status);
    assert!(report.contains(" 1 passed;"), "there is no test named {test}");
    true
}

/// Panics if other tests may be running in this process.
pub(crate) fn assert_isolated() {
    assert!(is_isolated(), "this test measures the whole process, so it must start with `rerun_in_own_process`");
}

fn is_isolated() -> bool {
    env::var_os(ISOLATED).is_some() || env::var_os("NEXTEST").is_some()
}
