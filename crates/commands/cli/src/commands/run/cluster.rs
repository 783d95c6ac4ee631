//! Selects the cluster for `run`, and renews an expired login.

use std::process::Command;

use anyhow::{Context, ensure};

use super::project::FILE_NAME;
use crate::commands::login::session::Session;
use crate::connection::{Connection, ConnectionOptions, Environment, saved_clusters};
use crate::output::{note, warn};
use crate::prompt;

const CLUSTER: &str = "CONCLAVE_CLUSTER";
const ENDPOINTS: &str = "CONCLAVE_ENDPOINTS";

/// Options and Conclave's variables override the project's cluster, so that a CI job needs no saved login.
pub(super) fn find(
    mut options: ConnectionOptions,
    of_project: Option<&str>,
    environment: Environment<'_>,
) -> Connection {
    let has_option = [&options.cluster, &options.endpoints].into_iter().flatten().any(|text| !text.is_empty());
    if let Some(name) = of_project.filter(|_| !has_option && environment.text(CLUSTER).is_none()) {
        if environment.text(ENDPOINTS).is_none() {
            options.cluster = Some(name.to_owned());
        } else if saved_clusters::find(name, environment).is_ok() {
            warn(&format!(
                "the cluster {name} in {FILE_NAME} is ignored because {ENDPOINTS} is set: unset that, or pass --cluster \
                 {name}"
            ));
        }
    }
    Connection::find(options, environment)
}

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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::tests::Home;

    #[test]
    fn project_cluster_yields_only_to_conclaves_own_settings() {
        for (variable, endpoints) in [
            (("AWS_ENDPOINT_URL", "https://minio:1"), "acme:1"),
            ((CLUSTER, "other"), "other:1"),
            ((ENDPOINTS, "job:1"), "job:1"),
        ] {
            let home = Home::new(&[variable]);
            for name in ["acme", "other"] {
                home.file(
                    &format!(".config/conclave/clusters/{name}.toml"),
                    &format!("endpoints='{name}:1'\nca='/ca'"),
                );
            }
            let connection = home.with(|environment| find(ConnectionOptions::default(), Some("acme"), environment));
            assert_eq!(connection.endpoints.as_deref(), Some(endpoints));
        }
    }
}
