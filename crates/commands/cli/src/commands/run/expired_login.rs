//! Renews an expired login before `run` reads the secrets.

use std::process::Command;

use anyhow::{Context, ensure};

use crate::commands::login::session::Session;
use crate::connection::{CLUSTER, Connection, ENDPOINTS, Environment, saved_clusters};
use crate::output::note;
use crate::prompt;

/// On a terminal, starts the login of a person who has no valid session.
pub(super) fn log_in_if_expired(connection: &Connection, environment: Environment<'_>) -> anyhow::Result<()> {
    let Some(name) = connection.details.cluster.as_deref().filter(|_| prompt::is_interactive()) else { return Ok(()) };
    let is_person = saved_clusters::find(name, environment).is_ok_and(|it| it.user.is_some() || it.sso.is_some());
    if !is_person || connection.cert.is_some() || !Session::load(connection)?.is_none_or(|it| it.needs_plain_login()) {
        return Ok(());
    }
    note(&format!("conclave: your session for {name} has expired; logging in"));
    // The prompts install signal handlers, which a supervisor must not keep. Unlike --cluster, the variable leaves the
    // saved settings unchanged.
    let mut login = Command::new(platform::process::executable());
    login.arg("login").env(CLUSTER, name).env_remove(ENDPOINTS);
    let status = login.status().context("cannot start the login")?;
    ensure!(status.success(), "the login failed: try again, or run `conclave login --cluster {name}`");
    Ok(())
}
