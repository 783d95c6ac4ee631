//! `conclave server`: runs a node, or checks that it could start.

use std::path::PathBuf;

use clap::Args;
use cli::output::Output;
use server::{CheckReport, Options, Outcome};
use state::{Level, Levels};

#[derive(Debug, Args)]
pub struct ServerArgs {
    /// Node configuration file (TOML). `CONCLAVE_<SECTION>_<KEY>` environment variables override its values.
    #[arg(long, value_name = "FILE")]
    pub(crate) config: PathBuf,
    /// Validate the configuration and the key and certificate files it refers to, then exit.
    #[arg(long)]
    pub(crate) check: bool,
    /// Start as an empty node with a new ID. The previous node's log and state are moved to `aside-TIME` in the data
    /// directory. Pass this flag only once.
    #[arg(long, conflicts_with = "check")]
    pub(crate) rejoin: bool,
    /// Emulate an older release that supports cluster versions up to this level (for tests).
    #[arg(long, env = "CONCLAVE_MAX_LEVEL", value_name = "N", value_parser = clap::value_parser!(u32).range(1..),
          hide = true)]
    pub(crate) max_level: Option<u32>,
}

impl ServerArgs {
    /// Returns the cluster versions that the node supports.
    pub(crate) fn levels(&self) -> Levels {
        self.max_level.map_or(Levels::SUPPORTED, |newest| Levels::up_to(Level(newest)))
    }
}

/// `manual` is the HTML document that the console serves.
pub fn run(args: &ServerArgs, manual: &'static str, output: Output) -> anyhow::Result<()> {
    let options =
        Options { config: args.config.clone(), check: args.check, rejoin: args.rejoin, levels: args.levels(), manual };
    match server::run(&options)? {
        Outcome::Stopped => Ok(()),
        Outcome::Checked(report) => print_check_report(report, output),
    }
}

fn print_check_report(report: CheckReport, output: Output) -> anyhow::Result<()> {
    let CheckReport { node, warnings, level, levels } = report;
    let json = serde_json::json!({
        "node": node.0,
        "good": true,
        "warnings": warnings,
        "data_level": level.map(|level| level.0),
        "newest_level": levels.newest.0,
    });
    output.print(&json, |out| {
        warnings.iter().try_for_each(|warning| writeln!(out, "warning: {warning}"))?;
        if let Some(level) = level.filter(|level| *level != levels.newest) {
            writeln!(
                out,
                "the data is at cluster version {level}, and this binary supports {levels}: the cluster stays at \
                 its version until all nodes support the next one"
            )?;
        }
        writeln!(out, "good: node {node} can start with this configuration")
    })
}
