//! `cargo xtask test`: selects tests, installs their tools, and builds and runs them.

mod catalog;
mod libtest;
mod needs;
pub(crate) mod nextest;
mod selection;
mod stages;
mod subjects;
mod tools;

use std::num::NonZeroU32;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::{env, fs};

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use tempfile::TempDir;

use crate::debug_build;
use crate::provision::sources::OLDER_DATABASES;
use crate::provision::{Source, ensure_none_missing};
use crate::step::{Step, in_parallel, print_status, root, target};
use catalog::Test;
pub(crate) use needs::Need;
pub(crate) use selection::Scope;
use selection::Selection;
use tools::Tool;

/// The environment variable that selects database versions: `newest` or `all`.
const DATABASES: &str = "CONCLAVE_TEST_DATABASES";
/// The environment variable that points to the binary of the previous release.
const PREVIOUS: &str = "CONCLAVE_PREVIOUS";
const ROTATORS: &str = "rotators";
/// The packages whose in-process tests pin the documents, the help and the messages of the commands.
const CONTRACT_PACKAGES: [&str; 6] = ["cli", "cli-admin", "conclave", "manual", "tests", "xtask"];

#[derive(Debug, Default, Args)]
pub(crate) struct TestArgs {
    #[command(flatten)]
    pub(crate) scope: Scope,
    /// Run the tests N times without retries, to find flaky ones
    #[arg(long, value_name = "N")]
    pub(crate) repeat: Option<NonZeroU32>,
    /// Leave out the tests whose tools cannot be installed on this machine
    #[arg(long)]
    pub(crate) skip_missing: bool,
    /// Test this binary instead of the debug build, and include the measurements
    #[arg(long, value_name = "BINARY", value_parser = existing_file)]
    pub(crate) conclave: Option<PathBuf>,
    /// The binary of the previous release, for the upgrade test
    #[arg(long, env = PREVIOUS, value_name = "BINARY", value_parser = existing_file)]
    pub(crate) previous: Option<PathBuf>,
    #[arg(skip)]
    pub(crate) purpose: Purpose,
}

#[derive(Debug, Default)]
pub(crate) enum Purpose {
    #[default]
    Development,
    /// Lints all targets while building them, and leaves out the expensive tests of subjects that have not changed.
    Ci { changed_files: Vec<PathBuf> },
    /// Runs only the tests that CI may leave out.
    ReleaseCheck,
    /// Runs only the tests that have this need.
    Only(Need),
}

/// A test run whose prerequisites have been checked.
#[derive(Debug)]
pub(crate) struct Plan {
    args: TestArgs,
    target: PathBuf,
    /// The Cargo arguments that select the test binaries.
    targets: Vec<String>,
    selection: Selection,
    older_databases: &'static [(&'static str, Source)],
}

impl Plan {
    /// Selects the tests and checks their prerequisites. Builds and installs nothing.
    pub(crate) fn new(args: TestArgs) -> Result<Self> {
        let scope = &args.scope;
        let targets = match scope.packages.as_slice() {
            [] if scope.contracts => debug_build::test_targets(&CONTRACT_PACKAGES.map(String::from))?,
            [] if scope.all => ["--workspace", "--tests"].map(String::from).into(),
            [] => ["--workspace", "--exclude=bench", "--tests"].map(String::from).into(),
            packages => debug_build::test_targets(packages)?,
        };
        let selection = Selection::new(&args, &catalog::ignored_tests()?);
        let mut plan = Self { args, target: target()?, targets, selection, older_databases: older_databases()? };
        plan.check_prerequisites()?;
        Ok(plan)
    }

    /// Runs the tests, and then lists what was left out.
    pub(crate) fn run(&self) -> Result<()> {
        let result = if self.args.scope.is_default() && self.args.repeat.is_none() {
            self.build().and_then(|()| self.run_doctests()).and_then(|()| libtest::run(self))
        } else {
            self.run_with_nextest()
        };
        self.print_omissions()?;
        result
    }

    pub(crate) fn print_omissions(&self) -> Result<()> {
        self.selection.omissions.iter().try_for_each(|omission| print_status(format_args!("left out {omission}")))
    }

    /// Runs the selected cluster tests with another source for one tool, and with an environment variable.
    pub(crate) fn run_variant(&self, replacement: (&str, Source), variable: &'static str, value: &str) -> Result<()> {
        let nextest = nextest::find(&self.target)?;
        let tools = self.install_tools(Some(replacement))?;
        self.build()?;
        let step = self.nextest(&nextest, &tools, &nextest::filterset(&self.selection.included))?;
        step.env(variable, value).args(["--run-ignored=only"]).run()
    }

    fn check_prerequisites(&mut self) -> Result<()> {
        // A privilege cannot be installed, so its absence is reported but is not an error.
        for tool in self.selection.tools() {
            if let Err(reason) = (tool.check_privilege)() {
                self.selection.exclude(tool.name, &reason.to_string(), |test| tool.is_needed_by(test));
            }
        }
        let mut missing = Vec::new();
        for tool in self.selection.tools() {
            if let Some(prerequisite) = tool.source.missing_prerequisite(&self.target) {
                self.selection.exclude(tool.name, &prerequisite.remedy(), |test| tool.is_needed_by(test));
                missing.push((tool.name, prerequisite));
            }
        }
        if self.args.skip_missing { Ok(()) } else { ensure_none_missing(&missing) }
    }

    fn run_with_nextest(&self) -> Result<()> {
        let nextest = nextest::find(&self.target)?;
        let tools = self.build_and_install_tools()?;
        let selected = match self.args.purpose {
            Purpose::ReleaseCheck | Purpose::Only(_) => nextest::filterset(&self.selection.included),
            _ if self.args.scope.contracts => self.contracts_filterset(),
            _ => self.selected_filterset(),
        };
        self.run_doctests()?;
        self.nextest(&nextest, &tools, &selected)?.args(["--run-ignored=all"]).run()?;
        self.run_on_older_databases(&nextest)
    }

    /// Matches the in-process tests and the included ones.
    fn selected_filterset(&self) -> String {
        format!("not ({})", nextest::filterset(&self.selection.excluded))
    }

    /// Matches the selected tests that pin documents, messages and exit codes.
    fn contracts_filterset(&self) -> String {
        let packages = CONTRACT_PACKAGES.map(|package| format!("package(={package})")).join(" or ");
        let ignored = self.selection.included.iter().chain(&self.selection.excluded);
        let is_left_out = |test: &&Test| !test.has(Need::Contract) || self.selection.excluded.contains(test);
        let left_out: Vec<Test> = ignored.filter(is_left_out).cloned().collect();
        format!("({packages}) and not ({})", nextest::filterset(&left_out))
    }

    fn build_and_install_tools(&self) -> Result<TempDir> {
        // Installing mostly waits for downloads.
        let (built, tools) = in_parallel(|| self.build(), || self.install_tools(None));
        built.and(tools)
    }

    /// Builds the programs that the tests start. The test runner builds any test binary that this leaves out.
    fn build(&self) -> Result<()> {
        let scope = &self.args.scope;
        let programs: &[&str] = if self.is_ci() {
            &["--all-targets"]
        } else if scope.is_default() {
            &["--bin=conclave", "--package=rotators", "--example=rotator_helper"]
        } else if self.selection.included.iter().any(|test| test.has(Need::Cluster)) {
            &["--bin=conclave", "--package=client", "--package=rotators", "--examples"]
        } else if scope.has_package(ROTATORS) {
            &["--package=rotators", "--example=rotator_helper"]
        } else {
            return Ok(());
        };
        // One Cargo invocation for everything keeps all CPUs busy.
        let tests = self.targets.iter().filter(|_| scope.packages.is_empty() && !scope.contracts);
        self.with_compiler(debug_build::step()).args(programs).args(tests).run()
    }

    fn is_ci(&self) -> bool {
        matches!(self.args.purpose, Purpose::Ci { .. })
    }

    /// In CI, workspace crates are compiled by a wrapper that also runs clippy and rustdoc.
    fn with_compiler(&self, step: Step) -> Step {
        if self.is_ci() { step.env("RUSTC_WORKSPACE_WRAPPER", root().join(".ci/compiler")) } else { step }
    }

    /// Installs the selected tools, and returns a directory in the layout that `testkit::tool` expects. `replacement`
    /// overrides the source of one tool.
    fn install_tools(&self, replacement: Option<(&str, Source)>) -> Result<TempDir> {
        let directory = TempDir::with_prefix_in("test-tools-", &self.target)?;
        for tool in self.selection.tools() {
            let source = replacement.filter(|(name, _)| *name == tool.name).map_or(tool.source, |(_, source)| source);
            let path = source.install(&self.target).with_context(|| format!("cannot install {}", tool.name))?;
            let link = directory.path().join(tool.name);
            symlink(path, &link)?;
            let users: Vec<&str> = self.users_of(tool).map(|test| test.name.as_str()).collect();
            fs::write(link.with_extension("tests"), users.join("\n"))?;
        }
        Ok(directory)
    }

    fn users_of(&self, tool: &Tool) -> impl Iterator<Item = &Test> {
        self.selection.included.iter().filter(|test| tool.is_needed_by(test))
    }

    /// Runs the examples in the documentation comments, unless only some tests are selected.
    fn run_doctests(&self) -> Result<()> {
        let scope = &self.args.scope;
        if scope.is_narrowed() || scope.contracts {
            return Ok(());
        }
        // Only `client` has examples, and starting rustdoc for every crate is slow. The full tier would find new ones.
        let packages = if scope.all { "--workspace" } else { "--package=client" };
        let step = self.with_compiler(Step::cargo("doctests")).args(["test", "--locked", "--doc", packages]);
        step.args(debug_build::FEATURE_ROOTS).run_quietly()
    }

    /// Repeats the selected tests of the `rotators` crate on each older version of their database.
    fn run_on_older_databases(&self, nextest: &Path) -> Result<()> {
        for &(name, source) in self.older_databases {
            let tool = self.selection.tools().into_iter().filter(|tool| tool.name == name);
            let tests = tool.flat_map(|tool| self.users_of(tool)).filter(|test| test.package == ROTATORS);
            let tests: Vec<Test> = tests.cloned().collect();
            if !tests.is_empty() {
                let tools = self.install_tools(Some((name, source)))?;
                self.nextest(nextest, &tools, &nextest::filterset(&tests))?.args(["--run-ignored=only"]).run()?;
            }
        }
        Ok(())
    }

    fn nextest(&self, program: &Path, tools: &TempDir, filterset: &str) -> Result<Step> {
        let config = tools.path().join("nextest.toml");
        fs::write(&config, nextest::config(&self.selection.included)?)?;
        let mut step = self.with_compiler(nextest::step(program, &config, self.args.repeat));
        if let Some(previous) = &self.args.previous {
            step = step.env(PREVIOUS, previous);
        }
        let step = self.with_binary(step)?.env("CONCLAVE_TEST_TOOLS", tools.path());
        Ok(step.args(&self.targets).args(["--filterset", filterset]).args(&self.args.scope.filter))
    }

    /// Tells the tests which `conclave` binary to run.
    fn with_binary(&self, step: Step) -> Result<Step> {
        let binary = self.args.conclave.clone().map_or_else(debug_build::server_path, Ok)?;
        Ok(step.env("CONCLAVE_BIN", binary))
    }
}

/// Makes a path absolute, because tests run in other directories.
fn existing_file(path: &str) -> Result<PathBuf> {
    ensure!(Path::new(path).is_file(), "no such file");
    Ok(std::path::absolute(path)?)
}

/// Returns the additional database versions that the environment asks for.
fn older_databases() -> Result<&'static [(&'static str, Source)]> {
    match env::var(DATABASES).as_deref() {
        Err(_) | Ok("" | "newest") => Ok(&[]),
        Ok("all") => Ok(&OLDER_DATABASES),
        Ok(other) => bail!("{DATABASES} must be `newest` or `all`, not {other:?}"),
    }
}
