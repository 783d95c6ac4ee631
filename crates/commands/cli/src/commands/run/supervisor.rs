//! `conclave run --on-change`: supervises the program and acts when its variables change.

use std::convert::Infallible;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::ensure;
use client::Client;
use client::holdings::Holder;
use platform::{Limitation, programs};
use rustix::process::{Pid, Signal};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

use super::children::{Children, send};
use super::environment::{Environment, Plan};
use super::mask::Masks;
use super::signals::Signals;
use super::{OnChange, RunArgs, launch, supervised};
use crate::error::suggest_grant;
use crate::output::{note, stdio, warn};

/// Default time between SIGTERM and SIGKILL.
const GRACE_PERIOD: Duration = Duration::from_secs(10);
/// Interval at which a stop checks for newly orphaned processes, which no signal announces.
const ORPHAN_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Runs the program until it exits by itself or is stopped permanently, and returns its exit code.
pub(super) async fn supervise(
    args: &RunArgs,
    action: OnChange,
    client: &Client,
    plan: &Plan,
    environment: Environment,
    masks: Option<Masks>,
) -> anyhow::Result<ExitCode> {
    [Limitation::Memory, Limitation::Supervision].into_iter().filter_map(Limitation::warning).for_each(warn);
    supervised::check(args, &environment)?;
    let (sender, receiver) = watch::channel(environment.clone());
    let supervisor = Supervisor {
        signals: Signals::new()?,
        children: Children::new()?,
        environment: receiver,
        running: environment.clone(),
        holder: client.holdings().holder(),
        grace_period: args.grace_period.unwrap_or(GRACE_PERIOD),
        may_restart: true,
    };
    // Both run concurrently, so that signals are forwarded even while a read waits for the cluster.
    tokio::select! {
        code = supervisor.run(args, action) => code.map(ExitCode::from),
        never = follow(client, plan, environment, args, masks, sender) => match never {},
    }
}

/// Publishes the variables after each read. After a failure, the last values stay in effect.
async fn follow(
    client: &Client,
    plan: &Plan,
    mut current: Environment,
    args: &RunArgs,
    masks: Option<Masks>,
    sender: watch::Sender<Environment>,
) -> Infallible {
    let mut changes = plan.changes(client);
    let mut last_failure = None;
    loop {
        changes.wait().await;
        let mut result = resolve_update(&changes.reader(), plan, args, &current).await;
        if let Some(max_delay) =
            args.restart_delay.filter(|_| result.as_ref().is_ok_and(|new| new.variables != current.variables))
        {
            sleep(max_delay.mul_f64(fastrand::f64())).await;
            // The program should start with the newest values.
            result = resolve_update(&changes.reader(), plan, args, &current).await;
        }
        if let Ok(new) = &result
            && let Some(masks) = masks
            && new.secret_values != current.secret_values
        {
            result = masks.register(&new.secret_values).await.and(result);
        }
        match result {
            Ok(new) => {
                if last_failure.take().is_some() {
                    note("conclave: the secrets are usable again");
                }
                new.warnings.iter().filter(|message| !current.warnings.contains(message)).for_each(|it| warn(it));
                sender.send_replace(new.clone());
                current = new;
            }
            Err(error) => {
                changes.retry();
                if last_failure.replace(error.to_string()) != last_failure {
                    warn(&stdio::escape(&format!("{error:#}; the program keeps running with its current values")));
                    suggest_grant(&error);
                }
            }
        }
    }
}

/// Resolves the variables again. Fails if the program would be stopped for values with which it cannot start.
async fn resolve_update(
    client: &Client,
    plan: &Plan,
    args: &RunArgs,
    current: &Environment,
) -> anyhow::Result<Environment> {
    let new = plan.resolve(client, Some(current)).await?;
    if args.on_change == Some(OnChange::Hup) {
        return Ok(new);
    }
    supervised::check(args, &new)?;
    let new_path = new.variables.get("PATH").filter(|path| current.variables.get("PATH") != Some(path));
    if let Some((program, path)) = args.command.first().zip(new_path) {
        let is_found =
            launch::has_directory(program) || programs::find_in(program, Some(path.as_str().as_ref())).is_some();
        ensure!(is_found, "cannot find {} in the new PATH", program.display());
    }
    Ok(new)
}

struct Supervisor {
    signals: Signals,
    children: Children,
    environment: watch::Receiver<Environment>,
    /// The environment that the program was started with.
    running: Environment,
    /// Tells the cluster which versions that environment has.
    holder: Holder,
    grace_period: Duration,
    /// False if the program was asked to terminate while it was being stopped.
    may_restart: bool,
}

impl Supervisor {
    async fn run(mut self, args: &RunArgs, action: OnChange) -> anyhow::Result<u8> {
        self.start(args)?;
        let mut handled = self.running.variables.clone();
        loop {
            tokio::select! {
                biased;
                received = self.signals.next() => {
                    // A program may survive SIGINT, as an interactive shell does, but SIGTERM always requests a shutdown.
                    self.may_restart &= !(self.children.forward(received) && received.signal == Signal::TERM);
                    if let Some(code) = self.children.reap() {
                        self.stop(Some(code)).await;
                        self.children.mirror_interrupt()?;
                        return Ok(code);
                    }
                }
                Ok(()) = self.environment.changed() => {
                    let Environment { variables, versions, .. } = self.environment.borrow_and_update().clone();
                    if variables == self.running.variables {
                        self.holder.hold(versions);
                    }
                    if std::mem::replace(&mut handled, variables) == handled {
                        continue;
                    }
                    if !self.may_restart {
                        warn("a secret changed, but the program has received SIGTERM and is left to exit");
                        continue;
                    }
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
                    self.start(args)?;
                    handled.clone_from(&self.running.variables);
                }
            }
        }
    }

    /// Starts the program with the latest variables.
    fn start(&mut self, args: &RunArgs) -> anyhow::Result<()> {
        self.running = self.environment.borrow_and_update().clone();
        self.children.start(args, &self.running)?;
        self.holder.hold(self.running.versions.clone());
        Ok(())
    }

    /// Stops the program unless it has exited with `code`, then the processes that it left. Returns its exit code.
    async fn stop(&mut self, mut code: Option<u8>) -> u8 {
        let deadline = Instant::now() + self.grace_period;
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
                received = self.signals.next() => {
                    self.may_restart &= !(self.children.forward(received) && received.requests_exit());
                }
                () = sleep_until(Instant::now() + ORPHAN_CHECK_INTERVAL) => {}
            }
        }
    }
}
