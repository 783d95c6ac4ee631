//! Sessions that start from single sign-on.
//!
//! The command prints an address and a code, and polls until the person has entered the code in the console. It listens
//! on no port and needs no browser, so it also works over SSH.

use std::time::{Duration, SystemTime};

use client::ErrorCode;
use client::sessions::{
    Credentials, PollDeviceSignInRequest, PollDeviceSignInResponse, StartDeviceSignInRequest, StartDeviceSignInResponse,
};
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::session::Session;
use super::standalone::at_console_node;
use crate::commands::{block_on, builder_for};
use crate::connection::Connection;
use crate::connection::saved_clusters::SsoAccount;
use crate::output::format::date;
use crate::output::{Output, note, stdio};

/// Limits the wait if the cluster is unreachable. Otherwise the cluster reports the code's expiry first.
const MAX_WAIT: Duration = Duration::from_secs(11 * 60);
const MAX_INTERVAL_SECONDS: u32 = 30;
const NOT_APPROVED: &str = "the code expired before it was entered correctly in the console: run the command again";

pub(super) fn sign_in(
    account: SsoAccount,
    role_arn: Option<String>,
    duration_seconds: Option<i64>,
    connection: &Connection,
    output: Output,
) -> anyhow::Result<Session> {
    let request = StartDeviceSignInRequest { account: account.account.clone(), role_arn, duration_seconds };
    let credentials = block_on(async {
        let started = at_console_node(connection, async |client| {
            Ok(client.sessions().start_device_sign_in(request.clone()).await?)
        })
        .await?;
        print_instructions(&started, output);
        let sessions = builder_for(connection)?.anonymous().connect()?.sessions();
        let interval = Duration::from_secs(started.interval_seconds.clamp(1, MAX_INTERVAL_SECONDS).into());
        let poll = async || {
            sessions.poll_device_sign_in(PollDeviceSignInRequest { device_code: started.device_code.clone() }).await
        };
        wait_for_approval(poll, interval, MAX_WAIT).await
    })?;
    let mut session = Session::from_credentials(&credentials)?;
    session.sso = Some(account);
    Ok(session)
}

/// Prints to stderr, because stdout carries the result of the login.
fn print_instructions(started: &StartDeviceSignInResponse, output: Output) {
    let address = &started.verification_uri;
    let code = &started.user_code;
    if output == Output::Json {
        let expiration = started.expiration.and_then(|at| SystemTime::try_from(at).ok()).map(date);
        note(&json!({ "VerificationUri": address, "UserCode": code, "Expiration": expiration }).to_string());
    } else {
        note(&format!(
            "Open this address in a browser on any machine:\n\n    {}\n\nSign in, then enter this code:\n\n    {}\n\n\
             Waiting for your approval. Press Ctrl-C to cancel.",
            stdio::escape(address),
            stdio::escape(code)
        ));
    }
}

/// Polls until the login is approved. Outages such as a leader election do not end the wait.
async fn wait_for_approval(
    mut poll: impl AsyncFnMut() -> Result<PollDeviceSignInResponse, client::Error>,
    interval: Duration,
    timeout: Duration,
) -> anyhow::Result<Credentials> {
    let deadline = Instant::now() + timeout;
    loop {
        sleep(interval).await;
        let is_last = Instant::now() >= deadline;
        match poll().await {
            Ok(response) => {
                if let Some(credentials) = response.credentials.clone() {
                    return Ok(credentials);
                }
                anyhow::ensure!(!is_last, NOT_APPROVED);
            }
            Err(error) if is_transient(&error) && !is_last => {}
            Err(error) if error.code() == Some(ErrorCode::ExpiredToken) => anyhow::bail!(NOT_APPROVED),
            Err(error) => return Err(error.into()),
        }
    }
}

fn is_transient(error: &client::Error) -> bool {
    matches!(error, client::Error::DeadlineExceeded(_))
        || matches!(
            error.code(),
            Some(ErrorCode::ServiceUnavailable | ErrorCode::OutcomeUnknown | ErrorCode::Throttling)
        )
}

#[cfg(test)]
mod tests {
    use super::*;

    type Poll = Result<PollDeviceSignInResponse, client::Error>;

    fn rejected(code: ErrorCode) -> Poll {
        let reason = format!("{code:?}");
        Err(client::Error::Refused(client::Refusal {
            code: Some(code),
            reason,
            message: String::new(),
            request_id: None,
        }))
    }

    fn wait(polls: Vec<Poll>, timeout: Duration) -> Result<(), String> {
        let mut polls = polls.into_iter();
        let result = block_on(wait_for_approval(async || polls.next().unwrap(), Duration::ZERO, timeout));
        result.map(drop).map_err(|error| error.to_string())
    }

    #[test]
    fn waiting_survives_outages() {
        let mut approved = PollDeviceSignInResponse::default();
        approved.credentials.get_or_insert_default();
        let pending = Ok(PollDeviceSignInResponse::default());
        let polls =
            vec![pending, rejected(ErrorCode::ServiceUnavailable), rejected(ErrorCode::Throttling), Ok(approved)];
        assert_eq!(wait(polls, MAX_WAIT), Ok(()));
    }

    #[test]
    fn waiting_ends_on_expiry_denial_or_timeout() {
        assert_eq!(wait(vec![rejected(ErrorCode::ExpiredToken)], MAX_WAIT).unwrap_err(), NOT_APPROVED);
        assert_eq!(wait(vec![rejected(ErrorCode::AccessDenied)], MAX_WAIT).unwrap_err(), "AccessDenied");
        assert_eq!(wait(vec![Ok(PollDeviceSignInResponse::default())], Duration::ZERO).unwrap_err(), NOT_APPROVED);
        assert_eq!(
            wait(vec![rejected(ErrorCode::ServiceUnavailable)], Duration::ZERO).unwrap_err(),
            "ServiceUnavailable"
        );
    }
}
