//! Runs the Go library's own tests, which use an in-process server. The race detector is enabled.

use testkit::go::{Module, library_directory};
use testkit::{Program, Provision};

#[ignore = "cluster, go"]
#[test]
fn unit_tests_pass() {
    let provision = Provision::from_environment().unwrap();
    let dir = tempfile::tempdir().unwrap();
    let tests = Module::create(&provision, &library_directory(), dir.path()).unwrap().build_library_tests().unwrap();
    let printed =
        Program::new(tests, dir.path()).args(["-test.v", "-test.timeout=5m"]).run().unwrap().success().unwrap();
    assert!(printed.contains("--- PASS: "), "no test ran:\n{printed}");
}
