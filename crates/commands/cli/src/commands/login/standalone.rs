//! Steps shared by the logins that need no certificate or access key: passwords and single sign-on.

use anyhow::Context;
use client::sessions::SignOutRequest;
use client::{Builder, Client, ErrorCode};

use super::session::Session;
use crate::commands::{block_on, builder_for};
use crate::connection::Connection;
use crate::output::format::whole_seconds;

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

/// A standalone session that is about to be replaced or deleted, and a way to its cluster.
pub(super) struct Revocation {
    session: Session,
    builder: Builder,
}

impl Revocation {
    /// Loads the session of `owner`, to be revoked through `route`. Later changes of their files have no effect.
    pub(super) fn of(owner: &Connection, route: &Connection) -> anyhow::Result<Option<Self>> {
        let session = Session::load(owner).ok().context(
            "the saved session cannot be read, so any copy stays valid until it expires, unless an administrator runs \
             `conclave iam revoke-sessions`",
        )?;
        let Some(session) = session.filter(Session::is_standalone) else { return Ok(None) };
        let builder = builder_for(route)?.ca_pem(files::read_bytes(route.endpoints_and_ca()?.1)?);
        // A client that renews its credentials would revoke the session's successor instead.
        let builder =
            builder.access_key(&session.access_key_id, &session.secret_access_key, Some(&session.session_token));
        Ok(Some(Self { session, builder }))
    }

    /// Returns whether the cluster has just revoked the session.
    pub(super) fn run(self) -> anyhow::Result<bool> {
        let Self { session, builder } = self;
        let result = block_on(async {
            match builder.connect()?.sessions().sign_out(SignOutRequest {}).await {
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
                "cannot revoke the saved session, so any copy stays valid until {} unless an administrator runs \
                 `conclave iam revoke-sessions`",
                whole_seconds(&session.expiration)
            )
        })
    }
}
