//! The child process for built-in rotators, for tests that have no `conclave` binary.

use std::process::ExitCode;

fn main() -> ExitCode {
    rotators::helper_main()
}
