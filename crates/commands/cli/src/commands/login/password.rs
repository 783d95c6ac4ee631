//! Sessions that start from a console password.

use std::io::{self, IsTerminal};

use anyhow::Context;
use client::sessions::SignInRequest;
use client::{Client, ErrorCode};

use super::session::Session;
use super::standalone::at_console_node;
use crate::commands::iam::sessions::prompt_mfa_code;
use crate::commands::{block_on, builder_for};
use crate::connection::Connection;
use crate::connection::saved_clusters::PasswordUser;
use crate::output::{note, stdio};
use crate::prompt::password;

/// Wrong codes count toward the lockout, so stop well before it.
const MAX_CODE_ATTEMPTS: u32 = 3;
const MAX_NEW_PASSWORD_ATTEMPTS: u32 = 3;

/// Prompts for the password and signs in.
pub(super) fn sign_in(user: &PasswordUser, seconds: Option<i64>, connection: &Connection) -> anyhow::Result<Session> {
    // Report incomplete settings before prompting.
    drop(builder_for(connection)?);
    let mut request = SignInRequest {
        account: user.account.clone(),
        user_name: user.name.clone(),
        password: password::read(&format!("Password for {}", stdio::escape(&user.name)))?.to_string(),
        token_code: None,
        new_password: None,
        duration_seconds: seconds,
    };
    let session = block_on(at_console_node(connection, async |client| complete(client, &mut request).await))?;
    Ok(session.started_by(Some(user)))
}

/// Sends the request, and repeats it with a new password or an MFA code if the cluster asks for one.
async fn complete(client: &Client, request: &mut SignInRequest) -> anyhow::Result<Session> {
    let mut code_attempts = 1;
    let mut new_password_attempts = 1;
    loop {
        let error = match client.sessions().sign_in(request.clone()).await {
            Ok(response) => {
                return Session::from_credentials(
                    &response.credentials.context("the response contains no credentials")?,
                );
            }
            Err(error) => error,
        };
        match error.code() {
            Some(ErrorCode::PasswordPolicyViolation) if request.new_password.is_none() => {
                note("You must choose a new password.");
                request.new_password = Some(password::read_new()?.to_string());
            }
            Some(ErrorCode::PasswordPolicyViolation)
                if new_password_attempts < MAX_NEW_PASSWORD_ATTEMPTS && io::stdin().is_terminal() =>
            {
                new_password_attempts += 1;
                note(&stdio::escape(&error.to_string()));
                request.new_password = Some(password::read_new()?.to_string());
            }
            Some(ErrorCode::MissingParameter) if request.token_code.is_none() => {
                request.token_code = Some(prompt_mfa_code("MFA code (hidden): ")?);
            }
            Some(ErrorCode::InvalidAuthenticationCode)
                if code_attempts < MAX_CODE_ATTEMPTS && io::stdin().is_terminal() =>
            {
                code_attempts += 1;
                note("The MFA code is incorrect or was already used.");
                request.token_code = Some(prompt_mfa_code("MFA code (hidden): ")?);
            }
            _ => return Err(error.into()),
        }
    }
}
