//! Sessions that start from a console password.

use anyhow::Context;
use client::sessions::{SignInRequest, SignOutRequest};
use client::{Client, ErrorCode};

use super::session::Session;
use crate::commands::iam::sessions::prompt_mfa_code;
use crate::commands::{block_on, builder_for, connect_in};
use crate::connection::Connection;
use crate::connection::saved_clusters::PasswordUser;
use crate::error::with_hint;
use crate::output::{note, stdio, warn};
use crate::prompt::password;

/// Prompts for the password and signs in.
pub(super) fn sign_in(user: &PasswordUser, seconds: Option<i64>, connection: &Connection) -> anyhow::Result<Session> {
    let builder = builder_for(connection)?.anonymous();
    let mut request = SignInRequest {
        account: user.account.clone(),
        user_name: user.name.clone(),
        password: password::read(&format!("Password for {}", stdio::escape(&user.name)))?.to_string(),
        token_code: None,
        new_password: None,
        duration_seconds: seconds,
    };
    let session = block_on(async {
        match complete(&builder.connect()?, &mut request).await {
            Err(error) if error.downcast_ref().and_then(client::Error::code) == Some(ErrorCode::InvalidRequest) => {
                try_each_endpoint(connection, &mut request).await?.ok_or(error)
            }
            result => result,
        }
    })?;
    Ok(session.started_by(Some(user)))
}

/// Signs in at the first endpoint that offers password login, which only nodes with a console do. Returns `None` if no
/// reachable endpoint does.
async fn try_each_endpoint(connection: &Connection, request: &mut SignInRequest) -> anyhow::Result<Option<Session>> {
    let (endpoints, _) = connection.endpoints_and_ca()?;
    for endpoint in endpoints.split(',').map(str::trim).filter(|endpoint| !endpoint.is_empty()) {
        let client = builder_for(connection)?.anonymous().endpoints([endpoint]).connect()?;
        match complete(&client, request).await {
            Err(error) if error.downcast_ref().is_some_and(is_refused_or_unreachable) => {}
            result => return result.map(Some),
        }
    }
    Ok(None)
}

fn is_refused_or_unreachable(error: &client::Error) -> bool {
    matches!(error.code(), None | Some(ErrorCode::InvalidRequest | ErrorCode::ServiceUnavailable))
}

/// Sends the request, and repeats it with a new password or an MFA code if the cluster asks for one.
async fn complete(client: &Client, request: &mut SignInRequest) -> anyhow::Result<Session> {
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
            Some(ErrorCode::MissingParameter) if request.token_code.is_none() => {
                request.token_code = Some(prompt_mfa_code("MFA code (hidden): ")?);
            }
            // This is how older nodes reject any call without credentials.
            Some(ErrorCode::MissingAuthenticationToken) => {
                return Err(with_hint(
                    error.into(),
                    "password login requires nodes of release 0.3.0 or later".to_owned(),
                ));
            }
            _ => return Err(error.into()),
        }
    }
}

/// Revokes the saved session if it was started with a password. A failure only causes a warning, so that the local copy
/// can be deleted during an outage.
pub(super) fn sign_out(connection: &Connection) {
    let Some(session) = Session::load(connection).ok().flatten().filter(|session| session.user.is_some()) else {
        return;
    };
    let result = block_on(async {
        let client = connect_in(Some(&session), connection, |builder| builder)?;
        match client.sessions().sign_out(SignOutRequest {}).await {
            Err(error) if !matches!(error.code(), Some(ErrorCode::ExpiredToken | ErrorCode::UnrecognizedClient)) => {
                Err(error.into())
            }
            _ => Ok(()),
        }
    });
    if let Err(error) = result {
        let until = &session.expiration;
        warn(&stdio::escape(&format!("cannot revoke the session, so any copy stays valid until {until}: {error:#}")));
    }
}
