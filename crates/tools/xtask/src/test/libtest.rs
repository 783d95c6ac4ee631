//! Runs the default tier with Cargo's own test runner, so that a newcomer does not have to compile nextest.

use anyhow::Result;

use super::Plan;
use super::catalog::CLUSTER_TESTS;
use crate::debug_build;
use crate::step::Step;

/// Runs the in-process tests, and then the included cluster tests.
pub(super) fn run(plan: &Plan) -> Result<()> {
    let cargo_test = |name| plan.with_binary(Step::cargo(name).args(["test", "--locked", "--no-fail-fast"]));
    cargo_test("in-process tests")?.args(&plan.targets).args(["--quiet"]).run()?;

    let names = plan.selection.included.iter().map(|test| &test.name);
    let targets = debug_build::test_targets(&[CLUSTER_TESTS.to_owned()])?;
    cargo_test("cluster tests")?.args(targets).args(["--", "--ignored", "--exact"]).args(names).run()
}
