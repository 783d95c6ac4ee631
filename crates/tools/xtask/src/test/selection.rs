//! Decides which tests a run includes, and describes the ones that it leaves out.

use clap::Args;

use super::catalog::Test;
use super::needs::Need;
use super::subjects::runs_in_ci;
use super::tools::{TOOLS, Tool};
use super::{Purpose, TestArgs};

/// The tests that the user asked for.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct Scope {
    /// Run only the in-process tests
    #[arg(long, group = "tier")]
    pub(crate) unit: bool,
    /// Also run the other cluster tests that need no external tool. Naming a crate or a test implies this
    #[arg(long, group = "tier")]
    pub(crate) cluster: bool,
    /// Also run the tests that need databases, SDKs, browsers or other tools, and install those
    #[arg(long, group = "tier")]
    pub(crate) all: bool,
    /// Run only the tests that pin documents, messages and exit codes, and install their tools
    #[arg(long, group = "tier", conflicts_with = "packages")]
    pub(crate) contracts: bool,
    /// Build and test only this crate; `tests` holds the cluster tests. Can be repeated
    #[arg(short, long = "package", value_name = "CRATE")]
    pub(crate) packages: Vec<String>,
    /// Run only tests whose names contain this string
    pub(crate) filter: Option<String>,
}

impl Scope {
    /// Returns whether this is the default tier, without a crate or a name.
    pub(super) fn is_default(&self) -> bool {
        !(self.unit || self.cluster || self.all || self.contracts || self.is_narrowed())
    }

    pub(super) fn is_narrowed(&self) -> bool {
        !self.packages.is_empty() || self.filter.is_some()
    }

    pub(super) fn has_package(&self, name: &str) -> bool {
        self.packages.is_empty() || self.packages.iter().any(|package| package == name)
    }

    fn contains(&self, test: &Test) -> bool {
        self.has_package(&test.package) && self.filter.as_ref().is_none_or(|filter| test.name.contains(filter))
    }

    /// Returns the command that runs the same packages and filter in another tier.
    fn command(&self, tier: &str) -> String {
        let packages = self.packages.iter().flat_map(|package| ["-p", package]);
        let words = ["cargo xtask test", tier].into_iter().chain(packages).chain(self.filter.as_deref());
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
        if scope.contracts {
            selection.excluded = selection.included.extract_if(.., |test| !test.has(Need::Contract)).collect();
            selection.omissions.push("all other tests: run `cargo xtask test --all`".to_owned());
            return selection;
        }
        if scope.is_narrowed() {
            selection
                .omissions
                .push("tests in other crates or with other names: run `cargo xtask test --all`".to_owned());
        } else if !scope.all {
            selection.omissions.push("tests of the benchmark program: run `cargo xtask test -p bench`".to_owned());
        }
        if args.conclave.is_none() {
            let remedy = "add `--conclave target/release/conclave`";
            selection.exclude("a release build", remedy, |test| test.has(Need::ReleaseBuild));
        }
        if args.previous.is_none() {
            let remedy = "run `cargo xtask release-check upgrade`";
            selection.exclude("the previous release", remedy, |test| test.has(Need::PreviousRelease));
        }
        match &args.purpose {
            Purpose::Development => selection.exclude_higher_tiers(scope),
            Purpose::Ci { changed_files } => {
                let remedy = "run `cargo xtask release-check tools`";
                selection
                    .exclude("a release or a change to their subject", remedy, |test| !runs_in_ci(test, changed_files));
            }
            Purpose::ReleaseCheck => {
                selection.excluded.extend(selection.included.extract_if(.., |test| runs_in_ci(test, &[])));
                selection.omissions = vec!["the tests that CI always runs: run `.ci/run`".to_owned()];
            }
            Purpose::Only(need) => {
                selection.excluded.extend(selection.included.extract_if(.., |test| !test.has(*need)));
                selection.omissions = vec!["all other tests: run `cargo xtask test --all`".to_owned()];
            }
        }
        selection
    }

    /// Describes all the tiers above `scope` in one omission, which becomes the last line of the run.
    fn exclude_higher_tiers(&mut self, scope: &Scope) {
        let first = self.omissions.len();
        if !scope.all {
            let remedy = format!("run `{}`", scope.command("--all"));
            self.exclude("external tools", &remedy, |test| test.needs.iter().any(Need::is_tool));
        }
        if scope.unit || scope.is_default() {
            let remedy = format!("run `{}`", scope.command("--cluster"));
            self.exclude("a cluster", &remedy, |test| scope.unit || !test.has(Need::Essential));
        }
        let tiers: Vec<String> = self.omissions.drain(first..).rev().collect();
        if !tiers.is_empty() {
            self.omissions.push(tiers.join("; and "));
        }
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
        assert!(tools("").is_empty());
        assert!(tools("--cluster").is_empty());
        assert_eq!(tools("--all").len(), TOOLS.len());
    }

    #[test]
    fn default_tier_names_the_larger_ones_last() {
        let selection = select("");
        assert!((15..=25).contains(&selection.included.len()));
        assert!(select("--cluster").included.len() > 200);

        let last = selection.omissions.last().unwrap();
        assert!(last.contains("run `cargo xtask test --cluster`"), "{last}");
        assert!(last.contains("run `cargo xtask test --all`"), "{last}");
    }

    #[test]
    fn name_selects_cluster_tests_outside_the_default_tier() {
        assert_eq!(select("-p tests consistency::linearizability").included.len(), 1);
    }

    #[test]
    fn ci_and_the_release_check_run_every_test_between_them() {
        let catalog = ignored_tests().unwrap();
        let included = |purpose| {
            let args = TestArgs { scope: Scope { all: true, ..Scope::default() }, purpose, ..TestArgs::default() };
            Selection::new(&args, &catalog).included
        };
        let in_ci = included(Purpose::Ci { changed_files: Vec::new() });
        let in_release_check = included(Purpose::ReleaseCheck);

        for test in included(Purpose::Development) {
            assert_ne!(in_ci.contains(&test), in_release_check.contains(&test), "{}", test.name);
        }
    }

    #[test]
    fn full_tier_omits_only_measurements_and_upgrade_tests() {
        let mut expected = ignored_tests().unwrap();
        expected.retain(|test| test.has(Need::ReleaseBuild) || test.has(Need::PreviousRelease));

        let mut excluded = select("--all").excluded;
        excluded.sort_by(|a, b| a.file.cmp(&b.file));
        assert_eq!(excluded, expected);
    }

    #[test]
    fn upgrade_check_runs_the_tests_of_the_previous_release() {
        let catalog = ignored_tests().unwrap();
        let purpose = Purpose::Only(Need::PreviousRelease);
        let args = TestArgs { previous: Some("conclave".into()), purpose, ..TestArgs::default() };

        let expected: Vec<Test> = catalog.iter().filter(|test| test.has(Need::PreviousRelease)).cloned().collect();
        assert_eq!(Selection::new(&args, &catalog).included, expected);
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
