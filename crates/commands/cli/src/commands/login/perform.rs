//! Performs a login that `decision` has planned.

use std::path::{Path, PathBuf};

use anyhow::Context;
use client::sessions::GetCallerIdentityResponse;
use serde_json::json;
use types::report::Usage;

use super::args::LoginArgs;
use super::decision::{DRILL_NAME, Login, Method};
use super::session::{self, Session};
use super::standalone::Revocation;
use super::start::{SessionOptions, start_session};
use super::target::FetchedCa;
use super::{caller_identity, identity_mismatch, members, replacement};
use crate::commands::block_on;
use crate::connection::choice::{Facts, choose};
use crate::connection::saved_clusters::{self, SavedCluster};
use crate::connection::warnings::warn_certificate_validity;
use crate::connection::{CLUSTER, Connection, ConnectionOptions, ENDPOINTS, Environment, aws};
use crate::output::format::whole_seconds;
use crate::output::{Output, warn};

/// The new session is saved before the previous one is revoked, so that running commands can switch to it.
pub(super) fn perform(login: Login, wanted: &SessionOptions, args: &LoginArgs, output: Output) -> anyhow::Result<()> {
    let (mut connection, fetched) = connection_for(&login, args)?;
    let Login { method, mut save_as, .. } = login;
    let method = if save_as.is_some() { method } else { method_of_session(&connection, args).unwrap_or(method) };
    let mut entry = save_as.as_ref().map(|_| saved_entry(&connection, &method)).transpose()?;
    if let Some((name, entry)) = save_as.as_ref().zip(entry.as_ref()) {
        replacement::check_settings(name, entry, args)?;
    }
    if method == Method::Credential {
        identity_mismatch::ensure_one_identity(&connection)?;
    }

    let needs_session = entry.as_ref().is_none_or(|entry| entry.is_standalone() || entry.access_key_id.is_some());
    let session = (needs_session || wanted.is_requested()).then(|| start_session(&method, wanted, &connection, output));
    let mut session = session.transpose()?;
    let caller = caller_identity(session.as_ref(), &connection)?;
    if let Some(session) = &mut session {
        session.arn = Some(caller.arn.clone());
    }
    let is_drill = caller.cluster.as_ref().is_some_and(|cluster| cluster.drill);
    if is_drill && args.server.is_some() && args.connection.cluster.is_none() {
        save_as = Some(DRILL_NAME.to_owned());
        connection = connection.with_cluster_name(DRILL_NAME);
    }

    let mut replaced = Vec::new();
    if let Some((name, entry)) = save_as.as_ref().zip(entry.as_mut()) {
        replacement::check_cluster(name, caller.cluster.as_ref())?;
        if args.server.is_some() {
            entry.region.clone_from(&caller.region);
        }
        if let Some(fetched) = &fetched {
            fetched.prefer_root(caller.cluster.as_ref())?;
            entry.ca = saved_clusters::ca_copy(name, Environment::from_process()).map_err(Usage)?;
        }
        replaced.push(Revocation::of(&connection, &connection));
        replaced.push(save(name, entry, session.as_ref(), &connection)?);
    } else if let Some(session) = &session {
        replaced.push(Revocation::of(&connection, &connection));
        session.save(&connection)?;
    }
    let revocations: Vec<_> = replaced.into_iter().map(|old| revoke(old, session.as_ref(), &connection)).collect();
    block_on(async {
        members::record(&caller, &connection, true).await;
        Ok(())
    })?;
    report(save_as.as_deref(), &caller, session.as_ref(), output)?;
    revocations.into_iter().collect()
}

/// Also returns the temporary CA file that the connection may refer to.
fn connection_for(login: &Login, args: &LoginArgs) -> anyhow::Result<(Connection, Option<FetchedCa>)> {
    let options = ConnectionOptions { cluster: login.save_as.clone(), ..args.connection.clone() };
    let mut connection = Connection::of(&login.target, options, Environment::from_process());
    if let Some(name) = &login.save_as {
        connection = connection.with_cluster_name(name);
        if login.method != Method::Credential {
            connection = connection.without_credentials();
        }
    }
    let fetched = args.ca_fingerprint.zip(connection.endpoints.as_ref());
    let fetched = fetched.map(|(fingerprint, endpoints)| FetchedCa::fetch(fingerprint, endpoints)).transpose()?;
    connection.ca = fetched.as_ref().map(FetchedCa::path).or(connection.ca);
    if args.server.is_some() {
        // The command is the same for everyone, whatever region their shell has selected for AWS.
        connection.region.clone_from(&args.connection.region);
        let text = "cannot verify the server: pass the --ca-fingerprint from an administrator or the console, or --ca";
        connection.ca.as_ref().ok_or_else(|| Usage(text.to_owned()))?;
    }
    warn_certificate_validity(&connection);
    Ok((connection, fetched))
}

/// Returns how the current session was started, if the options name no method and so ask to renew it.
fn method_of_session(connection: &Connection, args: &LoginArgs) -> Option<Method> {
    if args.user.is_some() || args.sso || args.connection.cert.is_some() {
        return None;
    }
    let session = Session::load(connection).ok()?.filter(Session::is_standalone)?;
    Some(Method::of(session.user.clone(), session.sso.clone()))
}

/// Builds the saved entry for a connection, with absolute paths.
fn saved_entry(connection: &Connection, method: &Method) -> anyhow::Result<SavedCluster> {
    let absolute = |path: &Path| std::path::absolute(path).context("invalid file path");
    let optional = |path: &Option<PathBuf>| path.as_deref().map(absolute).transpose();
    let (endpoints, ca) = connection.endpoints_and_ca()?;
    if *method == Method::Credential {
        connection.caller()?;
    }
    let access_key = connection.details.access_key.as_ref();
    let aws_profile = access_key.and_then(|key| key.profile.clone());
    Ok(SavedCluster {
        endpoints: endpoints.to_owned(),
        ca: absolute(ca)?,
        cert: optional(&connection.cert)?,
        key: optional(&connection.key)?,
        access_key_id: access_key.filter(|_| aws_profile.is_none()).map(|key| key.id.clone()),
        aws_profile,
        region: connection.region.clone(),
        user: method.user().cloned(),
        sso: method.sso().cloned(),
    })
}

/// A session to revoke, or why that is impossible. Neither prevents the new login.
type Replaced = anyhow::Result<Option<Revocation>>;

/// Saves a cluster and its session. Returns the name's previous session, if that was in another file.
fn save(
    name: &str,
    entry: &SavedCluster,
    session: Option<&Session>,
    connection: &Connection,
) -> anyhow::Result<Replaced> {
    let environment = Environment::from_process();
    let old = saved_clusters::look_up(name, environment).map_err(Usage)?;
    let is_same_place = old.as_ref().is_some_and(|old| old.endpoints == entry.endpoints);
    // Another CA or credential selects another session file.
    let mut displaced = Ok(None);
    let mut displaced_file = None;
    if let Some(old) = old.filter(SavedCluster::is_standalone) {
        let old = Connection::from_saved(name, old, ConnectionOptions::default(), environment).without_credentials();
        displaced_file =
            session::session_path(&old).filter(|path| Some(path) != session::session_path(connection).as_ref());
        if displaced_file.is_some() {
            displaced = Revocation::of(&old, connection);
        }
    }

    session.map(|session| session.save(connection)).transpose()?;
    saved_clusters::save_cluster(name, entry, environment)?;
    if let Some(ca) = connection.ca.as_ref().filter(|ca| ca.is_file()) {
        saved_clusters::copy_ca(name, ca, environment)?;
    }
    if session.is_none() {
        session::delete_session(connection)?;
    }
    if !is_same_place {
        members::forget(name, environment)?;
    }
    displaced_file.filter(|path| path.exists()).map(|path| files::remove(&path)).transpose()?;
    Ok(displaced)
}

/// Revokes a session that `logout` could no longer reach.
fn revoke(old: Replaced, new: Option<&Session>, connection: &Connection) -> anyhow::Result<()> {
    let revoked = old.and_then(|old| old.map_or(Ok(false), Revocation::run));
    // If the sign-out list is full, the cluster revokes all of the person's sessions.
    if revoked.context("logged in, but the previous session was not revoked")? {
        caller_identity(new, connection)
            .context("cannot use the new session after revoking the previous one: log in again")?;
    }
    Ok(())
}

fn report(
    name: Option<&str>,
    caller: &GetCallerIdentityResponse,
    session: Option<&Session>,
    output: Output,
) -> anyhow::Result<()> {
    let arn = &caller.arn;
    let expiration = session.map(|session| session.expiration.as_str());
    let until = expiration.map(|time| format!(" until {}", whole_seconds(time))).unwrap_or_default();
    let (json, text) = match name {
        Some(name) => {
            warn_unless_selected(name);
            (json!({ "Cluster": name, "Arn": arn, "Expiration": expiration }), format!("{name}: logged in as {arn}"))
        }
        // The person and the role were chosen elsewhere, so show them.
        None if session.is_some_and(|session| session.sso.is_some()) => {
            (json!({ "Arn": arn, "Expiration": expiration }), format!("logged in as {arn}"))
        }
        None => (json!({ "Expiration": expiration }), "logged in".to_owned()),
    };
    output.print(&json, |out| writeln!(out, "{text}{until}"))
}

fn warn_unless_selected(name: &str) {
    let environment = Environment::from_process();
    let options = ConnectionOptions::default();
    let current = choose(&options, None, &Facts::collect(&options, environment));
    if !current.is_ok_and(|it| it.source.login_name() == Some(name)) && !aws::uses_login_of(name, environment) {
        let unset = environment.text(ENDPOINTS).map_or("", |_| " and unset CONCLAVE_ENDPOINTS");
        warn(&format!(
            "commands in this shell use this login only if you pass `--cluster {name}`, or set {CLUSTER}={name}{unset}"
        ));
    }
}
