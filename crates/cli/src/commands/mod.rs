//! The CLI commands, including their arguments, implementations and shared client setup.

pub(crate) mod account;
pub(crate) mod agent;
pub(crate) mod alarm;
pub(crate) mod audit;
pub(crate) mod backup;
pub mod chaos;
pub(crate) mod cluster;
pub(crate) mod completions;
pub(crate) mod console;
pub(crate) mod dev;
pub(crate) mod export;
pub(crate) mod iam;
pub(crate) mod import;
pub mod install;
pub(crate) mod key;
pub(crate) mod login;
pub mod operator;
pub(crate) mod policy;
pub(crate) mod probe;
pub mod provision;
pub(crate) mod render;
pub(crate) mod restore;
pub(crate) mod rotator;
pub(crate) mod run;
mod seal;
pub(crate) mod secret;
pub(crate) mod server;
pub(crate) mod support_bundle;
pub(crate) mod usage;

use std::future::Future;
use std::sync::Once;
use std::time::SystemTime;

use client::{Builder, Client, Consistency};
use files::read_text;
use files::validity::invalidity_message;
use types::report::Usage;

use self::login::identity_mismatch;
use self::login::session::{self, Session};
use self::secret::args::FreshnessArgs;
use crate::connection::{Caller, Connection};
use crate::error::{self, Credential};
use crate::input::{read_certificates, read_key_pair};
use crate::output::warn;

/// Runs a command to completion on a single-threaded runtime.
fn block_on<T>(work: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(work)
}

/// Creates a client with linearizable reads, from the options or the environment.
fn connect(connection: &Connection) -> anyhow::Result<Client> {
    build_client(connection, Consistency::Linearizable)
}

/// Creates a client with the requested read consistency.
fn connect_for(connection: &Connection, freshness: FreshnessArgs) -> anyhow::Result<Client> {
    build_client(connection, freshness.consistency()?)
}

fn build_client(connection: &Connection, consistency: Consistency) -> anyhow::Result<Client> {
    warn_ignored_env(connection);
    warn_certificate_validity(connection);
    let session = Session::of(connection)?;
    identity_mismatch::warn_on_mismatch(connection);
    connect_in(session.as_ref(), connection, |builder| builder.consistency(consistency))
}

/// Returns a client builder that has the cluster's settings, but no credentials yet.
fn builder_for(connection: &Connection) -> anyhow::Result<Builder> {
    let (endpoints, ca) = connection.endpoints_and_ca()?;
    let builder = Client::builder()
        .endpoints(endpoints.split(',').map(str::trim).filter(|endpoint| !endpoint.is_empty()))
        .ca_pem(read_certificates(ca)?);
    Ok(match &connection.region {
        Some(region) => builder.region(region),
        None => builder,
    })
}

/// Creates a client that uses `session`, or the caller's own credentials if there is none.
fn connect_in(
    session: Option<&Session>,
    connection: &Connection,
    adjust: impl FnOnce(Builder) -> Builder,
) -> anyhow::Result<Client> {
    let mut builder = builder_for(connection)?;
    let wrong = |error| Usage(format!("{:#}", anyhow::Error::from(error)));
    let login_session = || Credential::LoginSession { advice: session::recovery_advice(connection) };
    // A password or single sign-on session does not depend on a certificate or an access key.
    if let Some(of) = session.filter(|session| session.is_standalone()) {
        error::set_credential(login_session());
        builder = builder.access_key(&of.access_key_id, &of.secret_access_key, Some(&of.session_token));
        return Ok(adjust(builder).connect().map_err(wrong)?);
    }
    let caller = connection.caller()?;
    error::set_credential(match (session, caller) {
        (Some(_), _) => login_session(),
        (None, Caller::Certificate { .. }) => Credential::Certificate,
        (None, Caller::AccessKey(key)) if key.session_token.is_some() => Credential::SessionToken,
        (None, Caller::AccessKey(_)) => Credential::AccessKey,
    });
    match caller {
        Caller::Certificate { cert, key } => {
            let (chain, key) = read_key_pair(cert, key)?;
            let client = adjust(builder.identity_pem(chain, key.expose_secret())).connect().map_err(wrong)?;
            match session {
                Some(session) => Ok(client.in_session(&session.session_token)?),
                None => Ok(client),
            }
        }
        Caller::AccessKey(access_key) => {
            builder = match (session, &access_key.secret) {
                (Some(of), _) => builder.access_key(&of.access_key_id, &of.secret_access_key, Some(&of.session_token)),
                (None, Some(secret)) => {
                    let token = access_key.session_token.as_ref().map(|token| token.as_str());
                    builder.access_key(&access_key.id, secret.as_str(), token)
                }
                (None, None) => return Err(session::no_session_error(connection).into()),
            };
            Ok(adjust(builder).connect().map_err(wrong)?)
        }
    }
}

/// Warns once per process if an ignored environment variable points to a different cluster.
fn warn_ignored_env(connection: &Connection) {
    static WARNED: Once = Once::new();
    if let Some(ignored_setting) = &connection.details.ignored_setting {
        WARNED.call_once(|| warn(ignored_setting));
    }
}

/// Warns once per process if the client certificate has expired or is not yet valid. Nodes reject such a certificate
/// with a TLS alert, but the alert is often lost and the client only sees a closed connection.
fn warn_certificate_validity(connection: &Connection) {
    static WARNED: Once = Once::new();
    let Some(path) = &connection.cert else { return };
    let pem = read_text(path);
    let valid = pem.ok().and_then(|pem| net::pki::validities(&pem).ok()?.into_iter().next());
    if let Some(reason) = valid.and_then(|valid| invalidity_message(SystemTime::now(), path, &valid)) {
        // Continue anyway: validity is decided by the node's clock.
        WARNED.call_once(|| {
            warn(&format!(
                "{reason}: issue a new certificate with `conclave operator issue-client`, or `issue-root` for a \
                 root user"
            ));
        });
    }
}
