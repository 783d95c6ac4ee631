//! Lets a running command continue with the session of a later `conclave login`.
//!
//! The command keeps its endpoints and its identity: it accepts a session only if its own cluster confirms that the
//! session belongs to the same principal. It never falls back to the certificate or access key behind the session.

use anyhow::{Context, ensure};
use client::CredentialProvider;
use parking_lot::Mutex;

use super::caller_identity;
use super::session::{Session, login_command};
use crate::connection::aws::{self, AccessKey};
use crate::connection::renewal::blocking_provider;
use crate::connection::{Connection, ConnectionOptions, Environment, saved_clusters};

/// Returns the provider for `key` if it is a login session that a profile's `conclave credential-process` printed.
/// Running that command again would accept any principal's session.
pub(crate) fn provider_behind_profile(key: &AccessKey) -> Option<CredentialProvider> {
    let environment = Environment::from_process();
    let name = saved_clusters::names(environment).into_iter().find(|name| aws::uses_login_of(name, environment))?;
    let connection = Connection::find(ConnectionOptions { cluster: Some(name), ..Default::default() }, environment);
    let session = Session::load(&connection).ok()?.filter(|session| session.access_key_id == key.id)?;
    Some(provider(&session, &connection))
}

/// Returns a provider that starts with `session`, and later returns its successors.
pub(crate) fn provider(session: &Session, connection: &Connection) -> CredentialProvider {
    let connection = connection.clone();
    let arn = session.arn.clone();
    let is_standalone = session.is_standalone();
    let current_id = Mutex::new(session.access_key_id.clone());
    blocking_provider(session.credentials(), move || {
        let mut current_id = current_id.lock();
        let connection = with_current_ca(&connection)?;
        let saved = Session::of(&connection)?.filter(|saved| saved.access_key_id != *current_id);
        let saved = saved.with_context(|| format!("run `{}` to start a new session", login_command(&connection)))?;
        ensure!(saved.is_standalone() == is_standalone, "the new login uses another method: restart this command");
        let arn = arn.as_ref().context("an earlier release saved the first session: restart this command")?;
        let new_arn = caller_identity(Some(&saved), &connection).context("cannot verify the new login session")?.arn;
        ensure!(
            new_arn == *arn,
            "the new login session belongs to {new_arn}, but this command runs as {arn}: log in as before, or restart \
             the command"
        );
        current_id.clone_from(&saved.access_key_id);
        Ok(saved.credentials())
    })
}

/// The CA selects the session file, and a later login may have saved the cluster with another CA file.
fn with_current_ca(connection: &Connection) -> anyhow::Result<Connection> {
    let mut current = connection.clone();
    if connection.details.cluster.is_some() && Session::load(connection)?.is_none() {
        let options = ConnectionOptions { cluster: connection.details.cluster.clone(), ..Default::default() };
        current.ca = Connection::find(options, Environment::from_process()).ca.or(current.ca);
    }
    Ok(current)
}
