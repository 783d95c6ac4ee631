//! Runs a plan in the stages of CI, from the cheapest to the most expensive.

use anyhow::Result;

use super::{Plan, nextest};
use crate::ci::Report;
use crate::debug_build;

impl Plan {
    /// Builds and runs the tests, and stops after the first stage that fails.
    pub(crate) fn run_in_stages(&self, report: &mut Report) -> Result<()> {
        let (program, tools) = report.stage("build", || {
            let program = nextest::find(&self.target)?;
            Ok((program, self.build_and_install_tools()?))
        })?;
        let junit = nextest::junit_report();

        let contracts = self.contracts_filterset();
        let step = self.nextest(&program, &tools, &contracts)?;
        report.test_stage("contracts", &junit, || step.args(["--run-ignored=all"]).run())?;

        report.stage("client", || self.with_compiler(debug_build::client_test()).run())?;
        report.stage("doctests", || self.run_doctests())?;
        let step = self.nextest(&program, &tools, &format!("({}) and not ({contracts})", self.selected_filterset()))?;
        report.test_stage("unit", &junit, || step.run())?;
        report.test_stage("cluster", &junit, || step.args(["--run-ignored=only"]).run())?;
        self.run_on_older_databases(&program)
    }
}
