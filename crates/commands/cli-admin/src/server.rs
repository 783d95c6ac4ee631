//! `conclave server`: runs a node, or checks that it could start.

use std::path::PathBuf;

use clap::Args;
use cli::output::Output;
use files::ownership::effective_uid;
use server::{CheckReport, Config, Options, Outcome};
use state::{Level, Levels};

use crate::install::credential;
use crate::install::directories::Owner;

#[derive(Debug, Args)]
pub struct ServerArgs {
    /// Node configuration file (TOML). `CONCLAVE_<SECTION>_<KEY>` environment variables override its values.
    #[arg(long, value_name = "FILE")]
    pub(crate) config: PathBuf,
    /// Validate the configuration and the key and certificate files it refers to, then exit. Run it as the node's user,
    /// or as root if the node was installed with `--protect-keyfile systemd`.
    #[arg(long)]
    pub(crate) check: bool,
    /// Set when root has tested the encrypted keyfile, and continues the check as the node's user.
    #[arg(long, requires = "check", hide = true)]
    pub(crate) credential_tested: bool,
    /// Start as an empty node with a new ID. The previous node's log and state are moved to `aside-TIME` in the data
    /// directory. Pass this flag only once.
    #[arg(long, conflicts_with = "check")]
    pub(crate) rejoin: bool,
    /// Emulate an older release that supports cluster versions up to this level (for tests).
    #[arg(long, env = "CONCLAVE_MAX_LEVEL", value_name = "N", value_parser = clap::value_parser!(u32).range(i64::from(Level::FLOOR.0)..),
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
    let untested = if args.check && !args.credential_tested { check_credential(args)? } else { None };
    let options =
        Options { config: args.config.clone(), check: args.check, rejoin: args.rejoin, levels: args.levels(), manual };
    match server::run(&options)? {
        Outcome::Stopped => Ok(()),
        Outcome::Checked(report) => {
            let untested = untested.filter(|_| report.lacks_credential);
            print_check_report(report, untested, output)
        }
    }
}

/// Tests an encrypted keyfile as far as this user can. Returns the reason if that leaves it untested.
///
/// Only root can decrypt it, and only the node's user can test everything else, so root continues as that user.
fn check_credential(args: &ServerArgs) -> anyhow::Result<Option<&'static str>> {
    let config = Config::load(&args.config)?;
    if !config.has_encrypted_keyfile() {
        return Ok(Some("only the systemd unit receives the keyfile"));
    }
    if effective_uid() != 0 {
        credential::ensure_last_start_had_keyfile()?;
        return Ok(Some("only root can decrypt the keyfile. Run this command as root too"));
    }
    credential::verify(&config)?;
    let owner = Owner::of(&config.node.data_dir);
    if owner.is_other_user() {
        return Err(owner.rerun_command_with(&["--credential-tested"]));
    }
    Ok(None)
}

fn print_check_report(report: CheckReport, untested: Option<&str>, output: Output) -> anyhow::Result<()> {
    let CheckReport { node, mut warnings, level, levels, .. } = report;
    if let Some(reason) = untested {
        warnings.push(format!("unsealing was not tested, because {reason}"));
    }
    let json = serde_json::json!({
        "node": node.0,
        "good": true,
        "warnings": warnings,
        "keyfile_untested": untested.is_some(),
        "data_level": level.map(|level| level.0),
        "newest_level": levels.newest.0,
    });
    output.print(&json, |out| {
        warnings.iter().try_for_each(|warning| writeln!(out, "warning: {warning}"))?;
        if let Some(level) = level.filter(|level| *level < Level::FLOOR) {
            writeln!(
                out,
                "the data is at cluster version {level}: starting this binary raises it to {}, after which no release \
                 before 0.7.0 can open it",
                Level::FLOOR
            )?;
        } else if let Some(level) = level.filter(|level| *level != levels.newest) {
            writeln!(
                out,
                "the data is at cluster version {level}, and this binary supports {levels}: the cluster stays at \
                 its version until all nodes support the next one"
            )?;
        }
        let condition = if untested.is_some() { ", if systemd can decrypt its keyfile" } else { "" };
        writeln!(out, "good: node {node} can start with this configuration{condition}")
    })
}
