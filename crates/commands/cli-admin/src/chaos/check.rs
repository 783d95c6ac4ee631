//! `conclave chaos check`: checks a recorded history offline.

use std::fs::{self, File};
use std::io::{self, BufReader, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::ExitCode;

use chaos::history::{History, ReadError};
use chaos::report::{Guarantee, Report, Run, Verdict};
use cli::output::Output;
use types::report::Usage;
use types::shell::quoted;

use crate::chaos::args::CheckArgs;

/// Every error is a [`Usage`] error, because exit code 1 means that the history is not linearizable.
pub(super) fn run(args: &CheckArgs, output: Output) -> anyhow::Result<ExitCode> {
    let file = args.file.display().to_string();
    let history = read(&args.file).map_err(|error| match error {
        ReadError::Io(error) => Usage(format!("cannot read {file}: {error}")),
        malformed => Usage(format!("{file}: {malformed}")),
    })?;
    let run = Run {
        mode: "check".to_owned(),
        version: version::VERSION.to_owned(),
        duration: history.duration(),
        replay: Some(format!("conclave chaos check {}", quoted(&file))),
        target: Some(file),
        ..Run::default()
    };
    let report = Report { run, guarantees: vec![Guarantee::linearizability(&history)], ..Report::default() };
    if let Some(directory) = &args.report {
        // Rewriting the input would drop the lines and fields that the checker ignores.
        let written = match is_same_file(&args.file, &directory.join("history.jsonl")) {
            true => report.write_without_history(directory, &history),
            false => report.write(directory, &history),
        };
        written.map_err(|error| Usage(format!("{error:#}")))?;
    }
    Ok(super::conclude(&report, &history, output, |out| print(&report, args.report.as_deref(), out)))
}

fn read(path: &Path) -> Result<History, ReadError> {
    if path == Path::new("-") {
        return History::read(io::stdin().lock());
    }
    History::read(BufReader::new(File::open(path)?))
}

fn is_same_file(first: &Path, second: &Path) -> bool {
    let identity = |path| fs::metadata(path).ok().map(|file| (file.dev(), file.ino()));
    let first = if first == Path::new("-") { Path::new("/dev/stdin") } else { first };
    identity(first).is_some_and(|first| Some(first) == identity(second))
}

fn print(report: &Report, directory: Option<&Path>, out: &mut dyn Write) -> io::Result<()> {
    for guarantee in &report.guarantees {
        let verdict = match guarantee.verdict {
            Verdict::Held => "linearizable",
            Verdict::Violated => "not linearizable",
            Verdict::Inconclusive => "inconclusive",
        };
        writeln!(out, "{verdict}")?;
        writeln!(out, "{}", guarantee.summary)?;
        guarantee.evidence.iter().try_for_each(|line| writeln!(out, "  {line}"))?;
    }
    directory.map_or(Ok(()), |directory| writeln!(out, "report: {}", directory.join("report.html").display()))
}
