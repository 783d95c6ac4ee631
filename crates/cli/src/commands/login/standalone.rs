//! Steps shared by the logins that need no certificate or access key: passwords and single sign-on.

use client::sessions::SignOutRequest;
use client::{Client, ErrorCode};

use super::session::Session;
use crate::commands::{block_on, builder_for, connect_in};
use crate::connection::Connection;
use crate::output::{stdio, warn};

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

/// Revokes the saved session if it is standalone. A failure only causes a warning, so that the local copy
/// can be deleted during an outage.
pub(super) fn sign_out(connection: &Connection) {
    let Some(session) = Session::load(connection).ok().flatten().filter(Session::is_standalone) else {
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
