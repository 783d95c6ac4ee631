//! Starts, signals and reaps the supervised program and the processes that it leaves behind.
//!
//! The program stays in the supervisor's process group, so terminal access and job control work as usual. The
//! supervisor is a subreaper: descendants whose parent exits become its children, and it stops them too.

use std::{fs, io};

use anyhow::Context;
use rustix::process::{self, Pid, Signal, WaitOptions};

use super::environment::Environment;
use super::signals::{JOB_CONTROL, Received};
use super::{RunArgs, supervised};

/// By shell convention, a process killed by a signal exits with this value plus the signal number.
const SIGNAL_EXIT_BASE: i32 = 128;

pub(super) struct Children {
    /// The program, until it is reaped.
    program: Option<Program>,
    /// The ID of the program that exited last. A signal that it sent can arrive after it has been reaped.
    previous: Option<Pid>,
    /// Whether SIGINT killed that program.
    was_interrupted: bool,
    /// Children from before this process became `conclave`, such as a shell's background jobs.
    inherited: Vec<Pid>,
}

struct Program {
    pid: Pid,
    /// The job control signal that the supervisor last received.
    suspend_request: Option<Signal>,
    /// The number of the signal that has suspended the program.
    suspended_by: Option<i32>,
}

impl Children {
    pub(super) fn new() -> anyhow::Result<Self> {
        platform::children::adopt_orphans().context(
            "cannot supervise the program's child processes: \
            prctl(PR_SET_CHILD_SUBREAPER) failed",
        )?;
        Ok(Self { program: None, previous: None, was_interrupted: false, inherited: platform::children::list() })
    }

    /// Starts the program. Call this on the main thread: the program is killed when the calling thread exits.
    pub(super) fn start(&mut self, args: &RunArgs, environment: &Environment) -> anyhow::Result<()> {
        let child = supervised::command(args, environment).spawn().context("cannot start the program")?;
        self.program = Some(Program { pid: Pid::from_child(&child), suspend_request: None, suspended_by: None });
        Ok(())
    }

    pub(super) fn signal_program(&self, signal: Signal) {
        if let Some(program) = &self.program {
            send(program.pid, signal);
        }
    }

    /// Passes on a signal, unless the program already has it. Returns whether it came from outside the program.
    pub(super) fn forward(&mut self, received: Received) -> bool {
        let Received { signal, sender, is_from_terminal } = received;
        if signal == Signal::CHILD || sender.is_some() && sender == self.previous {
            return false;
        }
        let Some(program) = &mut self.program else { return true };
        if JOB_CONTROL.contains(&signal) || signal == Signal::CONT {
            program.suspend_request = Some(signal).filter(|signal| *signal != Signal::CONT);
        }
        // The program has signalled its own process group, as in `trap 'kill 0' TERM`.
        if sender == Some(program.pid) {
            return false;
        }
        // Programs such as `timeout` start a process group of their own, which the terminal does not know.
        // rustix's `getpgid` cannot represent a group that is outside this PID namespace.
        let has_own_group = process::test_kill_process_group(program.pid).is_ok();
        if has_own_group && (is_from_terminal || signal == Signal::CONT) {
            let _gone = process::kill_process_group(program.pid, signal);
        } else if !is_from_terminal {
            // The terminal has sent its signals to the program too, and many programs abort on a second Ctrl-C.
            send(program.pid, signal);
        }
        true
    }

    /// Reaps all children that have exited. Returns the program's exit code if it is one of them.
    ///
    /// If a job control signal has suspended the program, this also suspends the supervisor, which is the process that
    /// the shell waits for.
    pub(super) fn reap(&mut self) -> Option<u8> {
        let mut code = None;
        while let Some((pid, status)) = platform::children::next_status(WaitOptions::UNTRACED | WaitOptions::CONTINUED)
        {
            let program = self.program.as_mut().filter(|program| program.pid == pid);
            if status.stopped() || status.continued() {
                if let Some(program) = program {
                    program.suspended_by = status.stopping_signal();
                }
            } else if program.is_some() {
                self.was_interrupted = status.terminating_signal() == Some(Signal::INT.as_raw());
                let status = status.exit_status().or(status.terminating_signal().map(|it| SIGNAL_EXIT_BASE + it));
                code = Some(status.and_then(|status| u8::try_from(status).ok()).unwrap_or(u8::MAX));
                self.program = None;
                self.previous = Some(pid);
            } else {
                self.inherited.retain(|inherited| *inherited != pid);
            }
        }
        if let Some(program) = self.program.as_mut().filter(|program| program.is_suspended_on_request()) {
            program.suspend_request = None;
            program.suspended_by = None;
            send(process::getpid(), Signal::STOP);
        }
        code
    }

    /// On a terminal, dies of SIGINT if the program did. A shell abandons a script or loop only then. The first process
    /// of a container cannot die of its own signal.
    pub(super) fn mirror_interrupt(&self) -> io::Result<()> {
        if self.was_interrupted && std::process::id() != 1 && fs::File::open("/dev/tty").is_ok() {
            signal_hook::low_level::emulate_default_handler(Signal::INT.as_raw())?;
        }
        Ok(())
    }

    /// Returns the children that came from the program. Their IDs cannot be reused until they are reaped.
    pub(super) fn remaining(&self) -> Vec<Pid> {
        platform::children::list()
            .into_iter()
            .filter(|pid| !self.inherited.contains(pid) && platform::children::is_own(*pid))
            .collect()
    }
}

impl Program {
    /// Returns false if someone else has suspended the program, because they would not resume the supervisor.
    fn is_suspended_on_request(&self) -> bool {
        // A program that restores the terminal first may suspend itself with SIGSTOP.
        self.suspend_request.zip(self.suspended_by).is_some_and(|(request, cause)| {
            cause == request.as_raw() || request == Signal::TSTP && cause == Signal::STOP.as_raw()
        })
    }
}

/// Sends a signal. Returns false if that is not permitted, as for a process that has changed its user.
pub(super) fn send(pid: Pid, signal: Signal) -> bool {
    process::kill_process(pid, signal).is_ok()
}
