//! `conclave credential-process`: hands the login session to the AWS CLI and SDKs.

use std::io::Write;

use serde::Serialize;
use types::report::Usage;

use super::session::{Session, login_command};
use crate::connection::Connection;
use crate::output::stdio;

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
pub(crate) fn run(connection: &Connection) -> anyhow::Result<()> {
    connection.endpoints_and_ca()?;
    let session = Session::of(connection)?.ok_or_else(|| {
        Usage(format!("no active session: run `{}`, with `--sso` for single sign-on", login_command(connection)))
    })?;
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
