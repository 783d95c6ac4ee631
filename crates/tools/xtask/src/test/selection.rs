//! Decides which tests a run includes, and describes the ones that it leaves out.

use clap::Args;

use super::TestArgs;
use super::catalog::Test;
use super::tools::{MEASUREMENTS, SLOW_TOOL_TESTS, TOOLS, Tool, UPGRADE_TEST};

/// The tests that the user asked for.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct Scope {
    /// Run only the in-process tests
    #[arg(long, conflicts_with = "all")]
    pub(crate) unit: bool,
    /// Also run the tests that need databases, SDKs, browsers or other tools, and install those
    #[arg(long)]
    pub(crate) all: bool,
    /// Build and test only this crate; `tests` holds the cluster tests. Can be repeated
    #[arg(short, long = "package", value_name = "CRATE")]
    pub(crate) packages: Vec<String>,
    /// Run only tests whose names contain this string
    pub(crate) filter: Option<String>,
}

impl Scope {
    pub(super) fn has_package(&self, name: &str) -> bool {
        self.packages.is_empty() || self.packages.iter().any(|package| package == name)
    }

    fn contains(&self, test: &Test) -> bool {
        self.has_package(&test.package) && self.filter.as_ref().is_none_or(|filter| test.name.contains(filter))
    }

    /// Returns the command that runs the same packages and filter in another tier.
    fn command(&self, tier: Option<&str>) -> String {
        let packages = self.packages.iter().flat_map(|package| ["-p", package]);
        let words = ["cargo xtask test"].into_iter().chain(tier).chain(packages).chain(self.filter.as_deref());
        words.collect::<Vec<_>>().join(" ")
    }
}

/// The ignored tests in a scope, divided into those that run and those that do not. In-process tests always run.
#[derive(Debug)]
pub(super) struct Selection {
    pub(super) included: Vec<Test>,
    pub(super) excluded: Vec<Test>,
    /// For each group of tests that is left out, what it is and how to run it.
    pub(super) omissions: Vec<String>,
}

impl Selection {
    pub(super) fn new(args: &TestArgs, catalog: &[Test]) -> Self {
        let scope = &args.scope;
        let included = catalog.iter().filter(|test| scope.contains(test)).cloned().collect();
        let mut selection = Self { included, excluded: Vec::new(), omissions: Vec::new() };
        if !scope.packages.is_empty() || scope.filter.is_some() {
            selection
                .omissions
                .push("tests in other crates or with other names: run `cargo xtask test --all`".to_owned());
        } else if !scope.all {
            selection.omissions.push("tests of the benchmark program: run `cargo xtask test -p bench`".to_owned());
        }
        if args.conclave.is_none() {
            let is_measurement = |test: &Test| MEASUREMENTS.iter().any(|pattern| test.matches(pattern));
            selection.exclude("a release build", "add `--conclave target/release/conclave`", is_measurement);
        }
        if args.previous.is_none() {
            let remedy = "run `cargo xtask release-check upgrade`";
            selection.exclude("the previous release", remedy, |test| test.matches(UPGRADE_TEST));
        }
        if args.is_ci {
            let is_slow = |test: &Test| SLOW_TOOL_TESTS.iter().any(|pattern| test.matches(pattern));
            selection.exclude("more time than CI has", "run `cargo xtask release-check tools`", is_slow);
        }
        if !scope.all {
            let remedy = format!("run `{}`", scope.command(Some("--all")));
            selection.exclude("external tools", &remedy, |test| TOOLS.iter().any(|tool| tool.is_needed_by(test)));
        }
        if scope.unit {
            selection.exclude("a cluster", &format!("run `{}`", scope.command(None)), |_| true);
        }
        selection
    }

    /// Leaves out the tests that `is_affected` accepts, because they have an unmet `need`.
    pub(super) fn exclude(&mut self, need: &str, remedy: &str, is_affected: impl Fn(&Test) -> bool) {
        let affected: Vec<Test> = self.included.extract_if(.., |test| is_affected(test)).collect();
        match affected.len() {
            0 => {}
            1 => self.omissions.push(format!("1 test that needs {need}: {remedy}")),
            count => self.omissions.push(format!("{count} tests that need {need}: {remedy}")),
        }
        self.excluded.extend(affected);
    }

    /// Returns the tools that the included tests need.
    pub(super) fn tools(&self) -> Vec<&'static Tool> {
        TOOLS.iter().filter(|tool| self.included.iter().any(|test| tool.is_needed_by(test))).collect()
    }
}

#[cfg(test)]
mod tests {
    use clap::{Command, FromArgMatches};

    use super::*;
    use crate::test::catalog::ignored_tests;

    fn select(arguments: &str) -> Selection {
        let command = Scope::augment_args(Command::new("test").no_binary_name(true));
        let matches = command.try_get_matches_from(arguments.split_whitespace()).unwrap();
        let args = TestArgs { scope: Scope::from_arg_matches(&matches).unwrap(), ..TestArgs::default() };
        Selection::new(&args, &ignored_tests().unwrap())
    }

    fn tools(arguments: &str) -> Vec<&'static str> {
        select(arguments).tools().iter().map(|tool| tool.name).collect()
    }

    #[test]
    fn only_the_full_tier_needs_tools() {
        assert!(select("--unit").included.is_empty());
        assert!(!select("").included.is_empty() && tools("").is_empty());
        assert_eq!(tools("--all").len(), TOOLS.len());
    }

    #[test]
    fn full_tier_omits_only_measurements_and_the_upgrade_test() {
        let excluded: Vec<String> = select("--all").excluded.into_iter().map(|test| test.name).collect();
        assert_eq!(
            excluded,
            [
                "clients::agent::memory::thousand_secrets_fit_in_40_mb",
                "clients::run::run_overhead_with_ten_secrets",
                "operations::upgrade::previous_release_upgrades_and_rolls_back",
            ]
        );
    }

    #[test]
    fn package_and_filter_narrow_the_tools() {
        assert!(tools("--all -p state").is_empty() && tools("--all read_after_write").is_empty());
        assert_eq!(tools("--all -p key-service"), ["softhsm"]);
        assert_eq!(tools("--all behind_pooler"), ["postgres", "pgbouncer"]);
    }

    #[test]
    fn omission_names_the_command_for_the_same_scope() {
        assert_eq!(
            select("-p rotators behind_pooler").omissions.last().unwrap(),
            "1 test that needs external tools: run `cargo xtask test --all -p rotators behind_pooler`"
        );
    }
}
