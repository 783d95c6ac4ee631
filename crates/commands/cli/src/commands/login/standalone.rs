//! Steps shared by the logins that need no certificate or access key: passwords and single sign-on.

use anyhow::Context;
use client::sessions::SignOutRequest;
use client::{Client, ErrorCode};

use super::session::Session;
use crate::commands::{block_on, builder_for, connect_in};
use crate::connection::Connection;
use crate::output::format::whole_seconds;
use crate::output::warn;

/// Runs `call` without credentials at a node that has a console. Other nodes reject logins with `InvalidRequest`.
pub(super) async fn at_console_node<T>(
    connection: &Connection,
    mut call: impl AsyncFnMut(&Client) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let rejection = match call(&builder_for(connection)?.anonymous().connect()?).await {
        Err(error) if error.downcast_ref().and_then(client::Error::code) == Some(ErrorCode::InvalidRequest) => error,
        result => return result,
    };
    let (endpoints, _) = connection.endpoints_and_ca()?;
    for endpoint in endpoints.split(',').map(str::trim).filter(|endpoint| !endpoint.is_empty()) {
        match call(&builder_for(connection)?.anonymous().endpoints([endpoint]).connect()?).await {
            Err(error) if error.downcast_ref().is_some_and(is_refused_or_unreachable) => {}
            result => return result,
        }
    }
    Err(rejection)
}

fn is_refused_or_unreachable(error: &client::Error) -> bool {
    matches!(error.code(), None | Some(ErrorCode::InvalidRequest | ErrorCode::ServiceUnavailable))
}

/// Revokes the saved session if it is standalone. Returns whether the cluster has just revoked it.
pub(super) fn sign_out(connection: &Connection) -> anyhow::Result<bool> {
    let unreadable = |_: &anyhow::Error| warn("the saved session cannot be read, so it was not revoked");
    let Some(session) = Session::load(connection).inspect_err(unreadable).ok().flatten().filter(Session::is_standalone)
    else {
        return Ok(false);
    };
    let result = block_on(async {
        let client = connect_in(Some(&session), connection, |builder| builder)?;
        match client.sessions().sign_out(SignOutRequest {}).await {
            Ok(_) => Ok(true),
            Err(error) if matches!(error.code(), Some(ErrorCode::ExpiredToken | ErrorCode::UnrecognizedClient)) => {
                Ok(false)
            }
            Err(_) if session.is_expired() => Ok(false),
            Err(error) => Err(error.into()),
        }
    });
    result.with_context(|| {
        format!(
            "cannot revoke the saved session, so any copy stays valid until {} unless an administrator runs `conclave \
             iam revoke-sessions`",
            whole_seconds(&session.expiration)
        )
    })
}
