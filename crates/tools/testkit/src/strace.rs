//! Records the system calls of a process, in order, with strace.
//!
//! A traced thread is stopped at each system call entry and exit until strace has recorded the event. So if the trace
//! shows one call returning before another starts, that is the order in which they really happened, even across
//! processes traced by different strace instances.

use std::fs;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use tempfile::NamedTempFile;

use crate::process::signal;
use crate::wait::{WAIT_TIMEOUT, until};

/// A completed system call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    pub name: String,
    /// The arguments as strace prints them, with file descriptors resolved to paths.
    pub arguments: String,
    /// The return value, or `None` if it is not a number or was truncated.
    pub result: Option<i64>,
    /// The entry time, in microseconds since the Unix epoch.
    pub began: u64,
    /// The return time, in microseconds since the Unix epoch.
    pub ended: u64,
}

impl Call {
    /// Returns the file or socket that the first argument refers to: a path, or `TCP:[local->remote]`.
    pub fn descriptor(&self) -> Option<&str> {
        let (_, rest) = self.arguments.split_once('<')?;
        // Skip the `->` inside a socket description.
        let end = rest.match_indices('>').map(|(at, _)| at).find(|at| !rest[..*at].ends_with('-'))?;
        rest.get(..end)
    }

    /// Returns the quoted string at the zero-based `position`.
    pub fn text(&self, position: usize) -> Option<&str> {
        self.arguments.split('"').nth(2 * position + 1)
    }
}

/// An strace process attached to another process.
#[derive(Debug)]
pub struct Strace {
    pid: u32,
    strace: Child,
    output: NamedTempFile,
}

impl Strace {
    /// Attaches to all threads of a process and records the system calls named in `calls`. `more` holds extra strace
    /// arguments.
    ///
    /// # Errors
    /// Fails if strace is missing or cannot attach. Servers are not dumpable, so attaching requires root.
    pub fn attach(program: &Path, pid: u32, calls: &[&str], more: &[&str]) -> Result<Self> {
        let output = NamedTempFile::new()?;
        let mut command = Command::new(program);
        command.args(["-f", "-yy", "-ttt", "-T", "-s", "256", "-e", &format!("trace={}", calls.join(","))]);
        command.args(more).args(["-p", &pid.to_string(), "-o"]).arg(output.path());
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        let mut strace = Self { pid, strace: command.spawn().context("cannot start strace")?, output };
        until("strace to attach", WAIT_TIMEOUT, || {
            ensure!(strace.strace.try_wait()?.is_none(), "strace could not attach to process {pid}");
            Ok(strace.is_attached().then_some(()))
        })?;
        Ok(strace)
    }

    /// Detaches and returns the calls, ordered by return time.
    pub fn finish(mut self) -> Result<Vec<Call>> {
        signal(self.strace.id(), Signal::INT);
        until("strace to exit", WAIT_TIMEOUT, || Ok(self.strace.try_wait()?))?;
        calls(&fs::read_to_string(self.output.path())?)
    }

    fn is_attached(&self) -> bool {
        let threads = fs::read_dir(format!("/proc/{}/task", self.pid)).into_iter().flatten().flatten();
        let mut statuses = threads.map(|thread| fs::read_to_string(thread.path().join("status")).unwrap_or_default());
        let tracer = format!("TracerPid:\t{}", self.strace.id());
        statuses.all(|status| status.lines().any(|line| line == tracer))
    }
}

impl Drop for Strace {
    fn drop(&mut self) {
        if matches!(self.strace.try_wait(), Ok(None)) {
            signal(self.strace.id(), Signal::INT);
            let _reaped = self.strace.wait();
        }
    }
}

/// Parses strace output. A call that overlaps with an event on another thread spans two lines.
fn calls(output: &str) -> Result<Vec<Call>> {
    let mut unfinished: Vec<(&str, u64, &str)> = Vec::new();
    let mut calls = Vec::new();
    for line in output.lines() {
        let Some((thread, rest)) = line.split_once(' ') else { continue };
        let Some((time, rest)) = rest.trim_start().split_once(' ') else { continue };
        let at = micros(time).with_context(|| format!("no timestamp in {line:?}"))?;
        if let Some(started) = rest.strip_suffix(" <unfinished ...>") {
            unfinished.push((thread, at, started));
        } else if let Some((_, end)) = rest.strip_prefix("<... ").and_then(|rest| rest.split_once(" resumed>")) {
            let Some(at_begin) = unfinished.iter().position(|(other, ..)| *other == thread) else { continue };
            let (_, began, started) = unfinished.swap_remove(at_begin);
            calls
                .extend(call(&format!("{started}{end}"), began).map(|call| Call { ended: at.max(call.began), ..call }));
        } else {
            calls.extend(call(rest, at));
        }
    }
    calls.sort_by_key(|call| call.ended);
    Ok(calls)
}

/// Parses `name(arguments) = result <duration>`. Returns `None` for signals and thread exits.
fn call(text: &str, began: u64) -> Option<Call> {
    let (name, rest) = text.split_once('(')?;
    let (arguments, result) = rest.rsplit_once(") = ")?;
    let number = result.split(|c: char| c != '-' && !c.is_ascii_digit()).next()?;
    let duration = result.rsplit_once('<').and_then(|(_, duration)| micros(duration.strip_suffix('>')?));
    Some(Call {
        name: name.to_owned(),
        arguments: arguments.to_owned(),
        result: number.parse().ok(),
        began,
        ended: began + duration.unwrap_or(0),
    })
}

/// Converts seconds with six decimal places to microseconds.
fn micros(text: &str) -> Option<u64> {
    let (seconds, micros) = text.split_once('.')?;
    (micros.len() == 6).then(|| Some(seconds.parse::<u64>().ok()? * 1_000_000 + micros.parse::<u64>().ok()?))?
}

#[cfg(test)]
mod tests {
    use super::*;

    const OUTPUT: &str = "\
7 100.000010 pwrite64(13</data/log/0000000001.log>, \"\\33\\\"a\"..., 1024, 7680) = 1024 <0.000051>
7 100.000100 fdatasync(13</data/log/0000000001.log> <unfinished ...>
8 100.000120 writev(19<TCP:[127.0.0.1:33598->127.0.0.1:24671]>, [{iov_base=\"x\", iov_len=589}], 1) = 589 <0.000044>
7 100.001500 <... fdatasync resumed>) = 0 <0.001414>
9 100.001600 fsync(4</data>) = -1 EIO (Input/output error) (INJECTED) <0.000005>
9 100.001700 rename(\"/data/a.tmp\", \"/data/a\") = 0 <0.000001>
8 100.001800 --- SIGURG {si_signo=SIGURG} ---
8 100.001900 fdatasync(5</data/b> <unfinished ...>
8 100.002000 +++ exited with 0 +++
";

    #[test]
    fn calls_are_ordered_by_return_time() {
        let calls = calls(OUTPUT).unwrap();
        let seen: Vec<_> = calls.iter().map(|call| (call.name.as_str(), call.result, call.began, call.ended)).collect();
        let expected = [
            ("pwrite64", Some(1024), 100_000_010, 100_000_061),
            ("writev", Some(589), 100_000_120, 100_000_164),
            ("fdatasync", Some(0), 100_000_100, 100_001_500),
            ("fsync", Some(-1), 100_001_600, 100_001_605),
            ("rename", Some(0), 100_001_700, 100_001_701),
        ];
        assert_eq!(seen, expected);
        let descriptors: Vec<_> = calls.iter().filter_map(Call::descriptor).collect();
        let log = "/data/log/0000000001.log";
        assert_eq!(descriptors, [log, "TCP:[127.0.0.1:33598->127.0.0.1:24671]", log, "/data"]);
        assert_eq!(
            (calls[4].text(0), calls[4].text(1), calls[4].text(2)),
            (Some("/data/a.tmp"), Some("/data/a"), None)
        );
    }
}
