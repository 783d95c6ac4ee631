//! `conclave rotator serve`: runs a rotator's steps with the user's program, one at a time.
//!
//! The worker asks for steps, so it opens no port, and no node stores or runs the program.

mod message;
mod program;
mod step;

use std::ffi::OsString;
use std::io;
use std::pin::pin;
use std::time::Duration;

use anyhow::{Context, anyhow};
use client::{ClaimedStep, Client, ErrorCode};
use platform::{programs, stop};
use tokio::time::sleep;

use self::program::Program;
use crate::commands::{connect, run};
use crate::connection::Connection;
use crate::output::{note, stdio};

const RETRY_DELAY: Duration = Duration::from_secs(1);
/// How long a worker that was stopped tries to report its unfinished step, which would otherwise have to time out.
const LAST_REPORT_DEADLINE: Duration = Duration::from_secs(2);

pub(super) async fn serve(connection: &Connection, rotator: &str, words: Vec<OsString>) -> anyhow::Result<()> {
    let program = Program::find(words, run::own_variables(connection))?;
    let client = connect(connection)?.for_rotation();
    let mut stopped = pin!(stop_signal().context("cannot handle signals")?);
    note(&format!("waiting for the steps of the rotator {}", stdio::escape(rotator)));
    loop {
        let claimed = tokio::select! {
            claimed = next_step(&client, rotator) => claimed?,
            () = &mut stopped => return Ok(()),
        };
        let result = tokio::select! {
            result = Box::pin(step::run(&client, &program, &claimed)) => Some(result),
            () = &mut stopped => None,
        };
        let Some(result) = result else {
            let client = client.with_deadline(LAST_REPORT_DEADLINE);
            report(&client, rotator, &claimed, Err(anyhow!("the worker was stopped"))).await;
            return Ok(());
        };
        report(&client, rotator, &claimed, result).await;
        programs::reap_orphans();
    }
}

/// Waits for a step, through any outage. Fails if the cluster rejects the worker.
async fn next_step(client: &Client, rotator: &str) -> anyhow::Result<ClaimedStep> {
    let mut is_connected = true;
    loop {
        match client.claim_rotation_step(rotator).await {
            Ok(claimed) => {
                if !std::mem::replace(&mut is_connected, true) {
                    note("connected to the cluster");
                }
                if let Some(claimed) = claimed {
                    return Ok(claimed);
                }
            }
            // Unlike in other commands, a missing resource exits 1.
            Err(error) if error.code() == Some(ErrorCode::ResourceNotFound) => {
                return Err(anyhow!("cannot serve {rotator}: {}", stdio::escape(&error.to_string())));
            }
            Err(error) if is_rejection(&error) => return Err(error).context(format!("cannot serve {rotator}")),
            Err(error) => {
                if std::mem::replace(&mut is_connected, false) {
                    note(&format!("cannot reach the cluster, retrying: {}", stdio::escape(&error.to_string())));
                }
                sleep(RETRY_DELAY).await;
            }
        }
    }
}

/// Returns whether retrying cannot help. The client has already tried to renew an expired session.
fn is_rejection(error: &client::Error) -> bool {
    match error {
        client::Error::Refused(refusal) => {
            !matches!(refusal.code, None | Some(ErrorCode::Throttling | ErrorCode::InternalService))
        }
        client::Error::Unavailable(attempt) => attempt.rejects_credential(),
        _ => false,
    }
}

/// Logs a step's result, and sends it to the cluster, which repeats the step if it never arrives.
async fn report(client: &Client, rotator: &str, claimed: &ClaimedStep, result: anyhow::Result<()>) {
    let failure = result.err().map(|error| message::shorten(&format!("{error:#}")));
    let what = format!("{} of {}", claimed.step, claimed.secret_id);
    match &failure {
        Some(failure) => note(&format!("{what} failed: {}", stdio::escape(failure))),
        None => note(&format!("{what} succeeded")),
    }
    if let Err(error) = client.complete_rotation_step(rotator, &claimed.claim_id, failure.as_deref()).await {
        note(&format!("cannot report the result of {what}: {}", stdio::escape(&error.to_string())));
    }
}

/// Returns a future that completes when a signal asks the worker to stop. The program is in its own process group, so
/// it would survive a signal that is not handled.
fn stop_signal() -> io::Result<impl Future<Output = ()>> {
    let mut interrupt = stop::interrupt()?;
    let mut terminate = stop::terminate()?;
    let mut quit = stop::quit()?;
    #[cfg(unix)]
    let is_under_nohup = crate::interrupt::is_under_nohup();
    #[cfg(not(unix))]
    let is_under_nohup = false;
    let mut hangup = stop::hangup()?;
    Ok(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
            _ = quit.recv() => {}
            _ = hangup.recv(), if !is_under_nohup => {}
        }
    })
}
