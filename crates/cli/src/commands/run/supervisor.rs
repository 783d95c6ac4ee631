//! `conclave run --on-change`: supervises the program and acts when its variables change.

use std::convert::Infallible;
use std::future::poll_fn;
use std::io;
use std::process::ExitCode;
use std::task::Poll;
use std::time::Duration;

use client::Client;
use rustix::process::{Pid, Signal, getpgrp};
use rustix::termios::tcgetpgrp;
use tokio::signal::unix::{self, SignalKind};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use super::children::{Children, send};
use super::environment::{Environment, Plan};
use super::{OnChange, RunArgs};
use crate::output::{note, stdio, warn};

/// Time between SIGTERM and SIGKILL.
const GRACE_PERIOD: Duration = Duration::from_secs(10);
/// Interval at which a stop checks for newly orphaned processes, which no signal announces.
const ORPHAN_CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// The signals that are forwarded to the program.
const FORWARDED: [Signal; 8] =
    [Signal::TERM, Signal::INT, Signal::QUIT, Signal::HUP, Signal::USR1, Signal::USR2, Signal::ALARM, Signal::WINCH];

/// Runs the program until it exits by itself or is stopped permanently, and returns its exit code.
pub(super) async fn supervise(
    args: &RunArgs,
    action: OnChange,
    client: &Client,
    plan: &Plan,
    environment: Environment,
) -> anyhow::Result<ExitCode> {
    let (sender, environment) = watch::channel(environment);
    let supervisor =
        Supervisor { signals: Signals::new()?, children: Children::new()?, environment, may_restart: true };
    // Both run concurrently, so that signals are forwarded even while a read waits for the cluster.
    tokio::select! {
        code = supervisor.run(args, action) => code.map(ExitCode::from),
        never = follow(client, plan, sender) => match never {},
    }
}

/// Publishes each change of the variables. After a failure, the last values stay in effect.
async fn follow(client: &Client, plan: &Plan, sender: watch::Sender<Environment>) -> Infallible {
    let mut changes = plan.changes(client);
    let mut is_failing = false;
    loop {
        changes.wait().await;
        match plan.resolve(client).await {
            Ok(environment) => {
                if std::mem::take(&mut is_failing) {
                    note("conclave: the secrets are readable again");
                }
                if environment.variables != sender.borrow().variables {
                    sender.send_replace(environment);
                }
            }
            Err(error) => {
                changes.retry();
                if !std::mem::replace(&mut is_failing, true) {
                    warn(&stdio::escape(&format!("{error:#}; the program keeps running with its current values")));
                }
            }
        }
    }
}

struct Supervisor {
    signals: Signals,
    children: Children,
    environment: watch::Receiver<Environment>,
    /// False if the program was asked to terminate while it was being stopped.
    may_restart: bool,
}

impl Supervisor {
    async fn run(mut self, args: &RunArgs, action: OnChange) -> anyhow::Result<u8> {
        self.children.start(args, &self.environment.borrow_and_update())?;
        loop {
            tokio::select! {
                biased;
                signal = self.signals.next() => {
                    self.forward(signal);
                    if let Some(code) = self.children.reap() {
                        return Ok(self.stop(Some(code)).await);
                    }
                }
                Ok(()) = self.environment.changed(), if self.may_restart => {
                    if action == OnChange::Hup {
                        note("conclave: a secret changed; sending SIGHUP to the program");
                        self.children.signal_program(Signal::HUP);
                        continue;
                    }
                    let verb = if action == OnChange::Restart { "restarting" } else { "stopping" };
                    note(&format!("conclave: a secret changed; {verb} the program"));
                    let code = self.stop(None).await;
                    if action == OnChange::Exit || !self.may_restart {
                        return Ok(code);
                    }
                    self.children.start(args, &self.environment.borrow_and_update())?;
                }
            }
        }
    }

    /// Stops the program unless it has exited with `code`, then the processes that it left. Returns its exit code.
    async fn stop(&mut self, mut code: Option<u8>) -> u8 {
        let deadline = Instant::now() + GRACE_PERIOD;
        let mut terminated: Vec<Pid> = Vec::new();
        self.children.signal_program(Signal::TERM);
        loop {
            code = self.children.reap().or(code);
            let is_overdue = Instant::now() >= deadline;
            if let Some(code) = code {
                let mut remaining = self.children.remaining();
                if is_overdue {
                    remaining.retain(|pid| send(*pid, Signal::KILL));
                } else {
                    remaining.retain(|pid| terminated.contains(pid) || send(*pid, Signal::TERM));
                }
                if remaining.is_empty() {
                    return code;
                }
                terminated = remaining;
            } else if is_overdue {
                self.children.signal_program(Signal::KILL);
            }
            tokio::select! {
                signal = self.signals.next() => {
                    self.may_restart &= ![Signal::INT, Signal::QUIT].contains(&signal);
                    self.forward(signal);
                }
                () = sleep_until(Instant::now() + ORPHAN_CHECK_INTERVAL) => {}
            }
        }
    }

    fn forward(&mut self, signal: Signal) {
        // A program may survive SIGINT, as an interactive shell does, but SIGTERM always requests a shutdown.
        self.may_restart &= signal != Signal::TERM;
        // The terminal sends these to the whole foreground group, and many programs abort on a second Ctrl-C.
        let is_from_terminal = [Signal::INT, Signal::QUIT, Signal::WINCH].contains(&signal)
            && tcgetpgrp(io::stdin()).is_ok_and(|group| group == getpgrp());
        if signal != Signal::CHILD && !is_from_terminal {
            self.children.signal_program(signal);
        }
    }
}

/// The forwarded signals and SIGCHLD.
struct Signals(Vec<(Signal, unix::Signal)>);

impl Signals {
    fn new() -> io::Result<Self> {
        // Under `nohup`, a handler would keep the program from inheriting the ignored SIGHUP.
        let forwarded = FORWARDED.into_iter().filter(|signal| *signal != Signal::HUP || !is_hangup_ignored());
        let listen =
            |signal: Signal| -> io::Result<_> { Ok((signal, unix::signal(SignalKind::from_raw(signal.as_raw()))?)) };
        forwarded.chain([Signal::CHILD]).map(listen).collect::<io::Result<_>>().map(Self)
    }

    async fn next(&mut self) -> Signal {
        poll_fn(|context| {
            let ready =
                self.0.iter_mut().find_map(|(signal, stream)| stream.poll_recv(context).is_ready().then_some(*signal));
            ready.map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }
}

fn is_hangup_ignored() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix("SigIgn:")?.trim(), 16).ok());
    mask.is_some_and(|mask| mask & 1 != 0)
}
