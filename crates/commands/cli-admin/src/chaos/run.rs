//! `conclave chaos run`: tests a throwaway cluster under faults.

use std::num::NonZeroU32;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context;
use chaos::nemesis::FaultKind;
use chaos::session::run::{DEFAULT_RATE, Options, random_seed};
use chaos::session::{self, UserCommand};
use cli::output::Output;
use types::report::Usage;
use types::shell::quoted;

use super::{runner, summary};
use crate::chaos::args::RunArgs;

const DEFAULT_DURATION: Duration = Duration::from_mins(2);
/// A command decides how long the run takes. This minimum leaves time for a few faults.
const DEFAULT_DURATION_WITH_COMMAND: Duration = Duration::from_secs(10);

pub(super) fn run(args: &RunArgs, output: Output) -> anyhow::Result<ExitCode> {
    let options = options(args, output)?;
    runner::validate(options.duration, options.rate, args.report.as_deref())?;
    let outcome = runner::block_on(options.command.is_some(), async |progress, interrupts| {
        session::run::run(&options, progress, interrupts).await
    })?;
    summary::conclude(outcome, &[], output)
}

fn options(args: &RunArgs, output: Output) -> anyhow::Result<Options> {
    let command = args.command.split_first().map(|(program, arguments)| {
        let words: Vec<String> = args.command.iter().map(|word| quoted(&word.to_string_lossy())).collect();
        let program = program.clone();
        let arguments = arguments.to_vec();
        UserCommand { program, arguments, display: words.join(" "), redirects_stdout: output == Output::Json }
    });
    let default_duration = if command.is_some() { DEFAULT_DURATION_WITH_COMMAND } else { DEFAULT_DURATION };
    let options = Options {
        binary: std::env::current_exe().context("cannot find the conclave binary")?,
        nodes: args.nodes,
        standbys: args.standbys.into(),
        duration: args.duration.unwrap_or(default_duration),
        seed: args.seed.unwrap_or_else(random_seed),
        faults: parse_faults(&args.faults, args.standbys.into())?,
        cooldown: args.cooldown.unwrap_or_default(),
        rate: args.rate.and_then(NonZeroU32::new).unwrap_or(DEFAULT_RATE),
        command,
        report: args.report.clone(),
        version: version::VERSION.to_owned(),
        replay: String::new(),
    };
    Ok(Options { replay: replay(&options), ..options })
}

fn parse_faults(names: &[String], standbys: usize) -> Result<Vec<FaultKind>, Usage> {
    let possible = FaultKind::possible(standbys);
    let mut faults: Vec<FaultKind> = Vec::new();
    for name in names {
        match name.trim() {
            "all" => faults.extend(&possible),
            name => faults.push(name.parse::<FaultKind>().map_err(|error| Usage(error.to_string()))?),
        }
    }
    if let Some(kind) = faults.iter().find(|kind| !possible.contains(kind)) {
        return Err(Usage(format!("the fault {kind} needs a standby site; add --standbys 3")));
    }
    Ok(if faults.is_empty() { FaultKind::defaults(standbys) } else { faults })
}

fn replay(Options { nodes, standbys, duration, seed, faults, cooldown, rate, command, .. }: &Options) -> String {
    let mut words =
        vec![format!("conclave chaos run --nodes {nodes} --duration {}s --seed {seed}", duration.as_secs())];
    if *standbys > 0 {
        words.push(format!("--standbys {standbys}"));
    }
    if *faults == FaultKind::possible(*standbys) {
        words.push("--faults all".to_owned());
    } else if *faults != FaultKind::defaults(*standbys) {
        words.push(format!("--faults {}", faults.iter().map(|kind| kind.name()).collect::<Vec<_>>().join(",")));
    }
    words.extend((!cooldown.is_zero()).then(|| format!("--cooldown {}s", cooldown.as_secs())));
    words.extend((*rate != DEFAULT_RATE).then(|| format!("--rate {rate}")));
    words.extend(command.as_ref().map(|command| format!("-- {}", command.display)));
    words.join(" ")
}
