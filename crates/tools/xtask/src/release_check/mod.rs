//! `cargo xtask release-check`: runs the checks that take too long for CI.

mod platforms;
mod python;
mod wine;

use anyhow::{Result, ensure};
use clap::{Args, ValueEnum};

use crate::step::print_status;
use crate::test::{Need, Plan, Purpose, Scope, TestArgs};
use crate::{check, fuzz, previous_release, prove};

#[derive(Debug, Args)]
pub(crate) struct ReleaseCheckArgs {
    /// Parts to run (default: all)
    parts: Vec<Part>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Part {
    /// Look the dependencies up in the local copy of the security advisory database
    Advisories,
    /// Upgrade a cluster from the previous release node by node, and roll it back
    Upgrade,
    /// Check that `conclave chaos run` detects deliberately broken guarantees
    Prove,
    /// Run each fuzz target briefly
    Fuzz,
    /// With the minimum Rust version, test the client under Wine, link it for macOS, and emulate an arm64 build
    Platforms,
    /// Test the Python library on the oldest and newest Python, under gunicorn's sync and gevent workers
    Python,
    /// Open each CSV export in LibreOffice, and check that no text becomes a formula
    Spreadsheets,
    /// Run the tests with browsers, databases and third-party tools that CI runs only when their subject changes
    Tools,
}

/// Runs the selected parts, and fails at the end if any of them did, or if a part that was named could not run.
pub(crate) fn run(args: &ReleaseCheckArgs) -> Result<()> {
    let is_selected = |part: Part| args.parts.is_empty() || args.parts.contains(&part);
    if is_selected(Part::Fuzz) {
        fuzz::check_prerequisites()?;
    }
    let mut summary = Vec::new();
    let mut failed = Vec::new();
    for &part in Part::value_variants() {
        let name = format!("{part:?}").to_lowercase();
        match is_selected(part).then(|| part.run()) {
            None => summary.push(format!("left out {name}: run `cargo xtask release-check {name}`")),
            Some(Ok(())) => summary.push(format!("{name}: passed")),
            Some(Err(error)) if error.is::<check::NoAdvisoryDatabase>() => {
                summary.push(format!("{name}: DID NOT RUN: {error}"));
                if args.parts.contains(&part) {
                    failed.push(name);
                }
            }
            Some(Err(error)) => {
                summary.push(format!("{name}: FAILED: {error:#}"));
                failed.push(name);
            }
        }
    }
    summary.iter().try_for_each(print_status)?;
    ensure!(failed.is_empty(), "retry with `cargo xtask release-check {}`", failed.join(" "));
    Ok(())
}

impl Part {
    fn run(self) -> Result<()> {
        match self {
            Self::Advisories => check::advisories(),
            Self::Upgrade => upgrade(),
            Self::Prove => prove::run(&prove::ProveArgs::default()),
            Self::Fuzz => fuzz::run(),
            Self::Platforms => platforms::run(),
            Self::Python => python::run(),
            Self::Spreadsheets => spreadsheets(),
            Self::Tools => tool_tests(),
        }
    }
}

fn upgrade() -> Result<()> {
    let previous = Some(previous_release::build(previous_release::LAST_RELEASE)?);
    let scope = Scope { packages: vec!["tests".to_owned()], ..Scope::default() };
    Plan::new(TestArgs { scope, previous, purpose: Purpose::Only(Need::PreviousRelease), ..TestArgs::default() })?.run()
}

fn spreadsheets() -> Result<()> {
    let scope = Scope { all: true, packages: vec!["tests".to_owned()], ..Scope::default() };
    Plan::new(TestArgs { scope, purpose: Purpose::Only(Need::Tool("libreoffice")), ..TestArgs::default() })?.run()
}

fn tool_tests() -> Result<()> {
    let scope = Scope { all: true, packages: vec!["tests".to_owned(), "rotators".to_owned()], ..Scope::default() };
    Plan::new(TestArgs { scope, purpose: Purpose::ReleaseCheck, ..TestArgs::default() })?.run()
}
