//! Receives the supervisor's signals, and decides which of them the program still needs.

use std::io;

use rustix::process::{Pid, Signal};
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
        let signal = platform::signals::from_number(origin.signal)?;
        let is_for_group = match signal {
            Signal::INT | Signal::QUIT | Signal::WINCH => true,
            // A hangup goes to the session leader alone, and to the foreground group when the leader exits.
            Signal::HUP => !platform::process::is_session_leader(),
            _ => JOB_CONTROL.contains(&signal),
        };
        let sender = origin.process.and_then(|process| Pid::from_raw(process.pid));
        let is_from_terminal = is_for_group && platform::signals::is_from_terminal(origin.cause == Cause::Kernel);
        Some(Self { signal, sender, is_from_terminal })
    }

    /// Returns whether the signal usually asks a program to exit.
    pub(super) fn requests_exit(self) -> bool {
        [Signal::TERM, Signal::INT, Signal::QUIT].contains(&self.signal)
            || platform::signals::stops_container(self.signal)
    }
}

pub(super) struct Signals(mpsc::Receiver<Received>);

impl Signals {
    pub(super) fn new() -> io::Result<Self> {
        let ignored = platform::signals::ignored();
        let handled = platform::signals::all().filter(|signal| {
            ALWAYS_HANDLED.contains(signal) || !(NEVER_HANDLED.contains(signal) || ignored.contains(signal))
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
