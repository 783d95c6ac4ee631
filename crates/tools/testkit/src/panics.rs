//! Fails a test in which a process has panicked, even if the test did not notice.

use std::thread;

/// The text with which Rust reports a panic, followed by its location.
const MARKER: &str = "panicked at";
/// sled panics on damaged files. Nodes expect that, and repair them.
const SLED_SOURCES: &str = "/sled-";

/// Returns the location and message of the first unexpected panic in `log`.
pub fn first_panic(log: &str) -> Option<String> {
    let mut lines = log.lines();
    let location = lines.find(|line| line.contains(MARKER) && !line.contains(SLED_SOURCES))?;
    Some(format!("{location} {}", lines.next().unwrap_or_default()))
}

/// Fails the test if `log` contains a panic. Does nothing if the test has already failed, so `Drop` can call it.
pub fn assert_no_panic(log: &str) {
    if let Some(panic) = first_panic(log).filter(|_| !thread::panicking()) {
        panic!("a process of this test has panicked: {panic}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SLED: &str = "thread 'x' panicked at /registry/sled-0.34.7/src/lib.rs:1:1:\nbad page\n";

    #[test]
    fn recovered_sled_panic_is_tolerated() {
        assert_eq!(first_panic(&format!("started\n{SLED}repaired\n")), None);
    }

    #[test]
    #[should_panic(expected = "crates/node/service/src/lib.rs:1:1: on purpose")]
    fn panic_in_a_log_fails_the_test() {
        assert_no_panic(&format!("{SLED}thread 'main' panicked at crates/node/service/src/lib.rs:1:1:\non purpose\n"));
    }
}
