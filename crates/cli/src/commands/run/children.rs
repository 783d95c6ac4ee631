//! Starts, signals and reaps the supervised program and the processes that it leaves behind.
//!
//! The program stays in the supervisor's process group, so terminal access and job control work as usual. The
//! supervisor is a subreaper: descendants whose parent exits become its children, and it stops them too.

use std::ffi::OsString;
use std::fs;
use std::process::{Command, ExitCode};

use anyhow::Context;
use rustix::process::{self, Pid, Signal, WaitOptions};

use super::environment::Environment;
use super::{NOT_STARTED, RunArgs, exec, set_environment};
use crate::output::Output;

/// The internal option in `conclave run --supervised-by PID COMMAND...`.
const SUPERVISED_BY: &str = "--supervised-by";
/// By shell convention, a process killed by a signal exits with this value plus the signal number.
const SIGNAL_EXIT_BASE: i32 = 128;

/// If a supervisor started this process, replaces it with the program. Returns an exit code if that fails.
///
/// This intermediate step makes the kernel kill the program when the supervisor dies. Requesting that between `fork`
/// and `exec` would need unsafe code.
pub(crate) fn exec_if_supervised() -> Option<ExitCode> {
    let words: Vec<OsString> = std::env::args_os().collect();
    let [_, run, option, supervisor, command @ ..] = words.as_slice() else { return None };
    if run != "run" || option != SUPERVISED_BY {
        return None;
    }
    let is_tied = process::set_parent_process_death_signal(Some(Signal::KILL)).is_ok()
        && *supervisor == *Pid::as_raw(process::getppid()).to_string();
    Some(if is_tied { exec(command, Output::default(), |_| {}) } else { ExitCode::from(NOT_STARTED) })
}

pub(super) struct Children {
    /// The program, until it is reaped.
    program: Option<Pid>,
    /// Children from before this process became `conclave`, such as a shell's background jobs.
    inherited: Vec<Pid>,
}

impl Children {
    pub(super) fn new() -> anyhow::Result<Self> {
        process::set_child_subreaper(Some(process::getpid())).context("cannot become a subreaper")?;
        Ok(Self { program: None, inherited: own_children() })
    }

    /// Starts the program. Call this on the main thread: the program is killed when the calling thread exits.
    pub(super) fn start(&mut self, args: &RunArgs, environment: &Environment) -> anyhow::Result<()> {
        let mut command = Command::new("/proc/self/exe");
        command.args(["run", SUPERVISED_BY, &std::process::id().to_string()]).args(&args.command);
        set_environment(&mut command, environment, args.only);
        self.program = Some(Pid::from_child(&command.spawn().context("cannot start the program")?));
        Ok(())
    }

    pub(super) fn signal_program(&self, signal: Signal) {
        if let Some(program) = self.program {
            send(program, signal);
        }
    }

    /// Reaps all children that have exited. Returns the program's exit code if it is one of them.
    pub(super) fn reap(&mut self) -> Option<u8> {
        let mut code = None;
        while let Ok(Some((pid, status))) = process::wait(WaitOptions::NOHANG) {
            self.inherited.retain(|inherited| *inherited != pid);
            if self.program.take_if(|program| *program == pid).is_some() {
                let status = status.exit_status().or(status.terminating_signal().map(|it| SIGNAL_EXIT_BASE + it));
                code = Some(status.and_then(|status| u8::try_from(status).ok()).unwrap_or(u8::MAX));
            }
        }
        code
    }

    /// Returns the children that came from the program. Their IDs cannot be reused until they are reaped.
    pub(super) fn remaining(&self) -> Vec<Pid> {
        own_children().into_iter().filter(|pid| !self.inherited.contains(pid)).collect()
    }
}

/// Sends a signal. Returns false if that is not permitted, as for a process that has changed its user.
pub(super) fn send(pid: Pid, signal: Signal) -> bool {
    process::kill_process(pid, signal).is_ok()
}

fn own_children() -> Vec<Pid> {
    let own = std::process::id().to_string();
    // The IDs are meaningless if `/proc` belongs to another PID namespace.
    if !fs::read_link("/proc/self").is_ok_and(|link| link.as_os_str() == own.as_str()) {
        return Vec::new();
    }
    let child = |entry: fs::DirEntry| {
        let pid = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)?;
        let stat = fs::read(entry.path().join("stat")).ok()?;
        // The state and the parent follow the command name, which ends at the last parenthesis.
        (String::from_utf8_lossy(&stat).rsplit_once(") ")?.1.split(' ').nth(1)? == own).then_some(pid)
    };
    fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(child).collect()
}
