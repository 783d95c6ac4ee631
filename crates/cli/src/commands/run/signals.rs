//! Receives the supervisor's signals, and decides which of them the program still needs.

use std::io;

use rustix::process::{Pid, Signal};
use rustix_libc_wrappers::process::SignalExt;
use signal_hook::iterator::SignalsInfo;
use signal_hook::iterator::exfiltrator::WithOrigin;
use signal_hook::low_level::siginfo::{Cause, Origin};
use tokio::sync::mpsc;

/// Signals that cannot be caught, or that report a fault or a broken pipe of the supervisor itself.
const NEVER_HANDLED: [Signal; 9] = [
    Signal::KILL,
    Signal::STOP,
    Signal::ILL,
    Signal::FPE,
    Signal::SEGV,
    Signal::BUS,
    Signal::TRAP,
    Signal::SYS,
    Signal::PIPE,
];
/// Signals that are handled even if this process inherited them as ignored. The others stay ignored, so that the program
/// inherits that too, as it must under `nohup`.
const ALWAYS_HANDLED: [Signal; 8] =
    [Signal::CHILD, Signal::TERM, Signal::INT, Signal::QUIT, Signal::USR1, Signal::USR2, Signal::ALARM, Signal::WINCH];
/// Signals that suspend a process by default.
pub(super) const JOB_CONTROL: [Signal; 3] = [Signal::TSTP, Signal::TTIN, Signal::TTOU];
/// Received signals that wait for the supervisor. Beyond that, repeated signals merge, as they do in the kernel.
const QUEUE_LENGTH: usize = 64;

/// A signal that the supervisor has received.
#[derive(Clone, Copy, Debug)]
pub(super) struct Received {
    pub(super) signal: Signal,
    /// `None` if the sender is the kernel or outside this PID namespace.
    pub(super) sender: Option<Pid>,
    /// Whether the terminal sent it to the supervisor's whole process group.
    pub(super) is_from_terminal: bool,
}

impl Received {
    fn new(origin: &Origin) -> Option<Self> {
        let signal = Signal::from_raw(origin.signal)?;
        let is_for_group = match signal {
            Signal::INT | Signal::QUIT | Signal::WINCH => true,
            // A hangup goes to the session leader alone, and to the foreground group when the leader exits.
            Signal::HUP => !is_session_leader(),
            _ => JOB_CONTROL.contains(&signal),
        };
        let sender = origin.process.and_then(|process| Pid::from_raw(process.pid));
        Some(Self { signal, sender, is_from_terminal: is_for_group && origin.cause == Cause::Kernel })
    }

    /// Returns whether the signal usually asks a program to exit. systemd's containers stop with `SIGRTMIN+3`.
    pub(super) fn requests_exit(self) -> bool {
        [Signal::TERM, Signal::INT, Signal::QUIT, Signal::POWER].contains(&self.signal)
            || Some(self.signal) == Signal::rt(3)
    }
}

pub(super) struct Signals(mpsc::Receiver<Received>);

impl Signals {
    pub(super) fn new() -> io::Result<Self> {
        let ignored = ignored_mask();
        let is_ignored = |signal: &Signal| ignored >> (signal.as_raw() - 1) & 1 == 1;
        let handled = (1..=Signal::rt_max().as_raw()).filter_map(Signal::from_raw).filter(|signal| {
            ALWAYS_HANDLED.contains(signal) || !(NEVER_HANDLED.contains(signal) || is_ignored(signal))
        });
        let mut signals = SignalsInfo::<WithOrigin>::new(handled.map(Signal::as_raw))?;
        let (sender, receiver) = mpsc::channel(QUEUE_LENGTH);
        std::thread::Builder::new().name("signals".to_owned()).spawn(move || {
            let mut received = signals.forever().filter_map(|origin| Received::new(&origin));
            received.try_for_each(|received| sender.blocking_send(received))
        })?;
        Ok(Self(receiver))
    }

    /// Waits for the next signal. This method is cancel safe.
    pub(super) async fn next(&mut self) -> Received {
        match self.0.recv().await {
            Some(received) => received,
            None => std::future::pending().await,
        }
    }
}

/// rustix's `getsid` cannot represent a session that is outside this PID namespace.
fn is_session_leader() -> bool {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    // The session is the fourth field after the command name, which ends at the last parenthesis.
    stat.rsplit_once(") ").is_some_and(|(start, rest)| start.split(' ').next() == rest.split(' ').nth(3))
}

/// Returns a mask with one bit for each signal that this process ignores, starting at signal 1.
fn ignored_mask() -> u128 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    status.lines().find_map(|line| u128::from_str_radix(line.strip_prefix("SigIgn:")?.trim(), 16).ok()).unwrap_or(0)
}
