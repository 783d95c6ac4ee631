//! `conclave credential-process`: hands the login session to the AWS CLI and SDKs.

use std::fs;
use std::io::Write;
use std::path::Path;
use std::time::{Duration, SystemTime};

use client::ErrorCode;
use client::sessions::GetCallerIdentityRequest;
use files::Access;
use serde::Serialize;
use types::report::Usage;

use super::members;
use super::session::{Session, check_path, login_command};
use crate::commands::{block_on, builder_for};
use crate::connection::Connection;
use crate::output::{stdio, warn};

/// How long an unreachable cluster can delay the program that asked for credentials.
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);
/// The AWS SDKs run this command for every request when the session has less than this left.
const SDK_REFRESH_WINDOW: Duration = Duration::from_mins(15);
/// How long the result of a check is reused in that window.
const CHECK_INTERVAL: Duration = Duration::from_mins(1);

/// The format that AWS defines for `credential_process`.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Credentials<'a> {
    version: u32,
    access_key_id: &'a str,
    secret_access_key: &'a str,
    session_token: &'a str,
    expiration: &'a str,
}

/// Prints the saved session. Never starts a login, because the AWS tools hide the prompts of this process.
pub fn run(connection: &Connection) -> anyhow::Result<()> {
    connection.endpoints_and_ca()?;
    let mut session = Session::of(connection)?.ok_or_else(|| {
        Usage(format!("no active session: run `{}`, with `--sso` for single sign-on", login_command(connection)))
    })?;
    let is_expiring = session.expires_at().is_some_and(|end| end <= SystemTime::now() + SDK_REFRESH_WINDOW);
    let record = check_path(connection).filter(|_| is_expiring);
    if !record.as_deref().is_some_and(|record| was_checked_recently(record, &session)) {
        if let Err(error) = check_accepted(&session, connection) {
            // A login in another terminal may have replaced the session in the meantime.
            let successor = Session::of(connection)?.filter(|saved| saved.access_key_id != session.access_key_id);
            session = successor.ok_or(error)?;
        }
        // If this fails, the next run checks again.
        let _recorded = record.map(|record| record_check(&record, &session));
    }
    let credentials = Credentials {
        version: 1,
        access_key_id: &session.access_key_id,
        secret_access_key: &session.secret_access_key,
        session_token: &session.session_token,
        expiration: &session.expiration,
    };
    let mut out = stdio::raw_stdout();
    serde_json::to_writer_pretty(&mut out, &credentials)?;
    writeln!(out)?;
    Ok(out.flush()?)
}

fn was_checked_recently(record: &Path, session: &Session) -> bool {
    let age = fs::metadata(record).ok().and_then(|metadata| metadata.modified().ok()?.elapsed().ok());
    age.is_some_and(|age| age < CHECK_INTERVAL) && files::read_text(record).is_ok_and(|id| id == session.access_key_id)
}

fn record_check(record: &Path, session: &Session) -> anyhow::Result<()> {
    record.parent().map(files::private_dir).transpose()?;
    files::replace(record, Access::Private, session.access_key_id.as_bytes())
}

/// Fails if the cluster rejects the session, because the AWS tools would only report an invalid security token. If the
/// cluster does not respond, this only warns: the tools may use another endpoint, and they cache the credentials.
fn check_accepted(session: &Session, connection: &Connection) -> anyhow::Result<()> {
    let builder = builder_for(connection)?.deadline(CHECK_TIMEOUT);
    let builder = builder.access_key(&session.access_key_id, &session.secret_access_key, Some(&session.session_token));
    let result = block_on(async {
        let caller = builder.connect()?.sessions().get_caller_identity(GetCallerIdentityRequest {}).await;
        if let Ok(caller) = &caller {
            members::record(caller, connection, false).await;
        }
        Ok(caller)
    })?;
    let Err(error) = result else { return Ok(()) };
    let reason = match error.code() {
        Some(ErrorCode::UnrecognizedClient) => "was revoked or predates a restore",
        Some(ErrorCode::ExpiredToken) => "has expired",
        _ => {
            warn(&stdio::escape(&format!("cannot check whether the session is still valid: {error}")));
            return Ok(());
        }
    };
    Err(Usage(format!("the login session {reason}: run `{}` to start a new one", login_command(connection))).into())
}
