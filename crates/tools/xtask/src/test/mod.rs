//! `cargo xtask test`: selects tests, installs their tools, and builds and runs them.

mod catalog;
pub(crate) mod nextest;
mod selection;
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
pub(crate) use selection::Scope;
use selection::Selection;
use tools::Tool;
pub(crate) use tools::{SLOW_TOOL_TESTS, UPGRADE_TEST};

/// The environment variable that selects database versions: `newest` or `all`.
const DATABASES: &str = "CONCLAVE_TEST_DATABASES";
/// The environment variable that points to the binary of the previous release.
const PREVIOUS: &str = "CONCLAVE_PREVIOUS";
const ROTATORS: &str = "rotators";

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
    /// Lint all targets while building them, and stop if an in-process test fails.
    #[arg(skip)]
    pub(crate) is_ci: bool,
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
        let nextest = nextest::find(&self.target)?;
        // Installing mostly waits for downloads.
        let (built, tools) = in_parallel(|| self.build(), || self.install_tools(None));
        let tools = built.and(tools)?;
        self.run_doctests()?;
        let result = self.run_tests(&nextest, &tools).and_then(|()| self.run_on_older_databases(&nextest));
        self.selection.omissions.iter().try_for_each(|omission| print_status(format_args!("left out {omission}")))?;
        result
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

    /// Builds the programs that the tests start. nextest builds any test binary that this leaves out.
    fn build(&self) -> Result<()> {
        let programs: &[&str] = if self.args.is_ci {
            &["--all-targets"]
        } else if self.selection.included.iter().any(Test::needs_binary) {
            &["--bin=conclave", "--package=client", "--package=rotators", "--examples"]
        } else if self.args.scope.has_package(ROTATORS) {
            &["--package=rotators", "--example=rotator_helper"]
        } else {
            return Ok(());
        };
        // One Cargo invocation for everything keeps all CPUs busy.
        let tests = self.targets.iter().filter(|_| self.args.scope.packages.is_empty());
        self.with_compiler(debug_build::step()).args(programs).args(tests).run()
    }

    /// In CI, workspace crates are compiled by a wrapper that also runs clippy and rustdoc.
    fn with_compiler(&self, step: Step) -> Step {
        if self.args.is_ci { step.env("RUSTC_WORKSPACE_WRAPPER", root().join(".ci/compiler")) } else { step }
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

    /// Runs the examples in the documentation comments, which nextest does not, unless only some tests are selected.
    fn run_doctests(&self) -> Result<()> {
        let scope = &self.args.scope;
        if !scope.packages.is_empty() || scope.filter.is_some() {
            return Ok(());
        }
        self.with_compiler(Step::cargo("doctests")).args(["test", "--locked", "--workspace", "--doc"]).run_quietly()
    }

    fn run_tests(&self, nextest: &Path, tools: &TempDir) -> Result<()> {
        let step = self.nextest(nextest, tools, &format!("not ({})", nextest::filterset(&self.selection.excluded)))?;
        if self.args.is_ci {
            step.run()?;
            return step.args(["--run-ignored=only"]).run();
        }
        step.args(["--run-ignored=all"]).run()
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
        let mut step = self.with_compiler(nextest::step(program, self.args.repeat));
        if let Some(previous) = &self.args.previous {
            step = step.env(PREVIOUS, previous);
        }
        let binary = self.args.conclave.clone().map_or_else(debug_build::server_path, Ok)?;
        let step = step.env("CONCLAVE_BIN", binary).env("CONCLAVE_TEST_TOOLS", tools.path());
        Ok(step.args(&self.targets).args(["--filterset", filterset]).args(&self.args.scope.filter))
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
