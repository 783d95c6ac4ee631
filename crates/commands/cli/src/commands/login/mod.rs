//! `conclave login`, `logout` and `whoami`: the user's saved clusters and sessions.

pub mod args;
pub mod credential_process;
pub(crate) mod identity_mismatch;
pub mod members;
mod password;
pub(crate) mod renewal;
pub mod session;
mod sso;
mod standalone;
mod target;

use std::path::{Path, PathBuf};

use anyhow::Context;
use client::sessions::{
    AssumeRoleRequest, GetCallerIdentityRequest, GetCallerIdentityResponse, GetSessionTokenRequest,
};
use serde::Deserialize;
use serde_json::json;
use types::report::Usage;

use self::args::LoginArgs;
use self::session::Session;
use self::standalone::Revocation;
use self::target::FetchedCa;
use super::iam::sessions::prompt_mfa_code;
use super::{block_on, connect, connect_in};
use crate::connection::saved_clusters::{self, PasswordUser, SavedCluster, SsoAccount};
use crate::connection::warnings::{warn_certificate_validity, warn_ignored_env};
use crate::connection::web_identity::DEFAULT_SESSION_NAME;
use crate::connection::{Connection, ConnectionOptions, Environment, aws};
use crate::error::from_assume_role;
use crate::output::format::whole_seconds;
use crate::output::{Output, note, stdio, warn};

/// A profile in `config.toml`.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct Profile {
    role_arn: Option<String>,
    role_session_name: Option<String>,
    mfa_serial: Option<String>,
    external_id: Option<String>,
    duration_seconds: Option<i64>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct Config {
    #[serde(default)]
    profile: std::collections::BTreeMap<String, Profile>,
}

/// Starts and saves a session.
///
/// With an address or `--cluster`, also saves the cluster's connection settings. With a certificate or an AWS profile,
/// a session is then started only if one is requested.
///
/// The new session is saved before the previous one is revoked, so that running commands can switch to it.
pub fn login(mut args: LoginArgs, output: Output) -> anyhow::Result<()> {
    args.refused.refuse()?;
    let environment = Environment::from_process();
    if let Some(server) = &args.server {
        args.connection.endpoints = Some(target::endpoints(server)?);
    }
    let wanted = SessionOptions::of(&args)?;
    match args.connection.cluster.clone().or_else(|| implied_name(&args, environment)) {
        Some(name) => log_in_and_save(name, wanted, args, output),
        None => log_in_without_saving(wanted, args.connection, output),
    }
}

/// Returns the name for a login that has no `--cluster`, but whose settings later commands need.
fn implied_name(args: &LoginArgs, environment: Environment<'_>) -> Option<String> {
    if args.server.is_some() {
        return Some(target::name(args.connection.endpoints.as_ref()?, args.ca_fingerprint, environment));
    }
    if args.ca_fingerprint.is_none() && args.connection.ca.is_none() {
        return None;
    }
    let current = Connection::find(args.connection.clone(), environment);
    if args.ca_fingerprint.is_none() {
        return current
            .details
            .cluster
            .filter(|name| saved_clusters::find(name, environment).is_ok_and(|it| it.is_standalone()));
    }
    current
        .details
        .cluster
        .or_else(|| Some(target::name(current.endpoints.as_ref()?, args.ca_fingerprint, environment)))
}

fn log_in_without_saving(mut wanted: SessionOptions, options: ConnectionOptions, output: Output) -> anyhow::Result<()> {
    let environment = Environment::from_process();
    let has_certificate = options.cert.is_some();
    let connection = Connection::find(options, environment);
    warn_ignored_env(&connection);
    warn_certificate_validity(&connection);
    if !wanted.is_standalone() && !has_certificate {
        (wanted.user, wanted.sso) = previous_login(&connection, environment);
    }
    let mut session = start_session(wanted, &connection, output)?;
    let caller = caller_identity(Some(&session), &connection)?;
    session.arn = Some(caller.arn.clone());
    let previous = Revocation::of(&connection, &connection)?;
    session.save(&connection)?;
    revoke_replaced(previous, Some(&session), &connection)?;
    learn_members(&caller, &connection)?;
    let until = whole_seconds(&session.expiration);
    if session.sso.is_some() {
        // The person and the role were chosen elsewhere, so show them.
        let response = json!({ "Arn": caller.arn, "Expiration": session.expiration });
        return output.print(&response, |out| writeln!(out, "logged in as {} until {until}", caller.arn));
    }
    output.print(&json!({ "Expiration": session.expiration }), |out| writeln!(out, "logged in until {until}"))
}

fn log_in_and_save(
    mut name: String,
    mut wanted: SessionOptions,
    args: LoginArgs,
    output: Output,
) -> anyhow::Result<()> {
    let environment = Environment::from_process();
    let mut connection = resolve(&name, &mut wanted, &args, environment)?;
    let fetched = match args.ca_fingerprint.zip(connection.endpoints.as_ref()) {
        Some((fingerprint, endpoints)) => Some(FetchedCa::fetch(fingerprint, endpoints)?),
        None => None,
    };
    connection.ca = fetched.as_ref().map(FetchedCa::path).or(connection.ca);
    if args.server.is_some() && connection.ca.is_none() {
        let text = "cannot verify the server: pass the --ca-fingerprint from an administrator or the console, or --ca";
        return Err(Usage(text.to_owned()).into());
    }
    warn_certificate_validity(&connection);
    let mut cluster = entry(&connection, &wanted)?;
    let mut session = match wanted.is_requested() || cluster.access_key_id.is_some() {
        true => Some(start_session(wanted, &connection, output)?),
        false => None,
    };
    let caller = caller_identity(session.as_ref(), &connection)?;
    let arn = &caller.arn;
    if args.server.is_some() {
        cluster.region.clone_from(&caller.region);
        if args.connection.cluster.is_none() && caller.cluster.as_ref().is_some_and(|cluster| cluster.drill) {
            target::DRILL_NAME.clone_into(&mut name);
            connection = connection.with_cluster_name(&name);
        }
    }
    if let Some(fetched) = &fetched {
        fetched.prefer_root(caller.cluster.as_ref())?;
        cluster.ca = saved_clusters::ca_copy(&name, environment).map_err(Usage)?;
    }
    if let Some(session) = &mut session {
        session.arn = Some(arn.clone());
    }
    let previous_user = saved_clusters::find(&name, environment).ok().and_then(|old| old.user);
    save(&name, &cluster, session.as_ref(), &connection)?;
    if args.connection.cluster.is_none()
        && let Some(user) = previous_user.filter(|user| Some(user) != cluster.user.as_ref())
    {
        warn(&stdio::escape(&format!(
            "this replaces the login of {}. To keep both, give one of them another name with --cluster NAME",
            user.name
        )));
    }
    learn_members(&caller, &connection)?;
    if !aws::uses_login_of(&name, environment)
        && Connection::find(ConnectionOptions::default(), environment).details.cluster.as_ref() != Some(&name)
    {
        let unset = environment.text("CONCLAVE_ENDPOINTS").map_or("", |_| " and unset CONCLAVE_ENDPOINTS");
        warn(&format!(
            "commands in this shell use this login only if you pass `--cluster {name}`, or set \
             CONCLAVE_CLUSTER={name}{unset}"
        ));
    }
    let until = session.map(|session| session.expiration.clone());
    output.print(&json!({ "Cluster": name, "Arn": arn, "Expiration": until }), |out| {
        match until.as_deref().map(whole_seconds) {
            Some(until) => writeln!(out, "{name}: logged in as {arn} until {until}"),
            None => writeln!(out, "{name}: logged in as {arn}"),
        }
    })
}

/// Returns the connection to save as `name`, and completes `wanted` with the method of the previous login.
fn resolve(
    name: &str,
    wanted: &mut SessionOptions,
    args: &LoginArgs,
    environment: Environment<'_>,
) -> anyhow::Result<Connection> {
    let options = ConnectionOptions { cluster: Some(name.to_owned()), ..args.connection.clone() };
    let is_short = args.server.is_some();
    if wanted.user.is_none() && options.cert.is_none() && (is_short || options.endpoints.is_none()) {
        let saved = saved_clusters::look_up(name, environment).map_err(Usage)?.unwrap_or_default();
        match &mut wanted.sso {
            Some(_) if is_short => {}
            Some(sso) => sso.account = sso.account.take().or_else(|| saved.sso?.account),
            None if is_short && (saved.user.is_none() || args.account.is_some()) => {
                wanted.sso = Some(SsoAccount { account: args.account.clone() });
            }
            None => (wanted.user, wanted.sso) = (saved.user, saved.sso),
        }
    }
    let mut connection = match wanted.is_standalone() {
        true => resolve_for_standalone(name, options, environment)?,
        false => resolve_named_cluster(name, options, environment)?,
    };
    if is_short {
        // The command is the same for everyone, whatever region their shell has selected for AWS.
        connection.region.clone_from(&args.connection.region);
    }
    Ok(connection)
}

/// Saves a cluster and its session, and then revokes the sessions that they replace.
fn save(name: &str, cluster: &SavedCluster, session: Option<&Session>, connection: &Connection) -> anyhow::Result<()> {
    let environment = Environment::from_process();
    let old = saved_clusters::look_up(name, environment).map_err(Usage)?;
    let is_same_place = old.as_ref().is_some_and(|old| old.endpoints == cluster.endpoints);
    let previous = Revocation::of(connection, connection)?;
    // Another CA or credential selects another session file.
    let mut displaced = None;
    let mut displaced_file = None;
    if let Some(old) = old.filter(SavedCluster::is_standalone) {
        let is_same_cluster = old.lists_any(&cluster.endpoints);
        let old = Connection::from_saved(name, old, ConnectionOptions::default(), environment).without_credentials();
        displaced_file =
            session::session_path(&old).filter(|path| Some(path) != session::session_path(connection).as_ref());
        if displaced_file.is_some() {
            displaced = Revocation::of(&old, if is_same_cluster { connection } else { &old })?;
        }
    }

    session.map(|session| session.save(connection)).transpose()?;
    saved_clusters::save_cluster(name, cluster, environment)?;
    if let Some(ca) = connection.ca.as_ref().filter(|ca| ca.is_file()) {
        saved_clusters::copy_ca(name, ca, environment)?;
    }
    if session.is_none() {
        session::delete_session(connection)?;
    }
    if !is_same_place {
        members::forget(name, environment)?;
    }

    revoke_replaced(previous, session, connection)?;
    revoke_replaced(displaced, session, connection)?;
    displaced_file.filter(|path| path.exists()).map_or(Ok(()), |path| files::remove(&path))
}

/// Revokes a session that `logout` could no longer reach. Its cluster may be gone, so a failure only causes a warning.
fn revoke_replaced(old: Option<Revocation>, new: Option<&Session>, connection: &Connection) -> anyhow::Result<()> {
    match old.map_or(Ok(false), Revocation::run) {
        // If the sign-out list is full, the cluster revokes all of the person's sessions.
        Ok(true) => caller_identity(new, connection)
            .map(drop)
            .context("cannot use the new session after revoking the previous one: log in again"),
        Ok(false) => Ok(()),
        Err(error) => {
            warn(&stdio::escape(&format!("{error:#}")));
            Ok(())
        }
    }
}

fn learn_members(caller: &GetCallerIdentityResponse, connection: &Connection) -> anyhow::Result<()> {
    block_on(async {
        members::record(caller, connection, true).await;
        Ok(())
    })
}

fn caller_identity(session: Option<&Session>, connection: &Connection) -> anyhow::Result<GetCallerIdentityResponse> {
    block_on(async {
        let client = connect_in(session, connection, |builder| builder)?;
        Ok(client.sessions().get_caller_identity(GetCallerIdentityRequest {}).await?)
    })
}

/// Returns the connection to save as `name`. If the options and environment do not describe a connection, the
/// previously saved one is used.
///
/// # Errors
/// Returns [`Usage`] if the environment alone would reassign the name to a different cluster or caller.
fn resolve_named_cluster(
    name: &str,
    options: ConnectionOptions,
    environment: Environment<'_>,
) -> anyhow::Result<Connection> {
    let known = saved_clusters::look_up(name, environment).map_err(Usage)?;
    let is_by_option = options.endpoints.is_some() || options.cert.is_some();
    let given = Connection::from_options(options.clone(), environment);
    let Some(known) = known else { return Ok(given.with_cluster_name(name)) };
    if given.endpoints.is_none() || given.cert.is_none() && aws::uses_login_of(name, environment) {
        return Ok(Connection::from_saved(name, known, options, environment));
    }
    let new = entry(&given, &SessionOptions::default())?;
    if !is_by_option && !known.is_same(&new) {
        let text = format!(
            "{name} is already saved as {known}, but the environment specifies {new}. Run `conclave logout \
             --cluster {name}` to remove the saved entry, or unset CONCLAVE_ENDPOINTS and AWS_ENDPOINT_URL to use \
             the saved entry"
        );
        return Err(Usage(text).into());
    }
    Ok(given.with_cluster_name(name))
}

/// Returns the connection to save as `name` for a password or single sign-on login. Only a typed address can move a
/// saved name to another cluster, so the environment never decides where a password is sent.
fn resolve_for_standalone(
    name: &str,
    options: ConnectionOptions,
    environment: Environment<'_>,
) -> anyhow::Result<Connection> {
    let connection = match saved_clusters::look_up(name, environment).map_err(Usage)? {
        Some(known) => Connection::from_saved(name, known, options, environment),
        None => Connection::from_options(options, environment).with_cluster_name(name),
    };
    Ok(connection.without_credentials())
}

/// Returns the password user or single sign-on account of the saved session, or else of the saved cluster.
fn previous_login(connection: &Connection, environment: Environment<'_>) -> (Option<PasswordUser>, Option<SsoAccount>) {
    if let Some(session) = Session::load(connection).ok().flatten().filter(Session::is_standalone) {
        return (session.user.clone(), session.sso.clone());
    }
    let saved = connection.details.cluster.as_deref().and_then(|name| saved_clusters::find(name, environment).ok());
    saved.map(|saved| (saved.user, saved.sso)).unwrap_or_default()
}

/// Builds the saved entry for a connection, with absolute paths.
fn entry(connection: &Connection, wanted: &SessionOptions) -> anyhow::Result<SavedCluster> {
    let absolute = |path: &Path| std::path::absolute(path).context("invalid file path");
    let optional = |path: &Option<PathBuf>| path.as_deref().map(absolute).transpose();
    let (endpoints, ca) = connection.endpoints_and_ca()?;
    if !wanted.is_standalone() {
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
        user: wanted.user.clone(),
        sso: wanted.sso.clone(),
    })
}

/// Session parameters from the options and the profile.
#[derive(Default)]
struct SessionOptions {
    user: Option<PasswordUser>,
    sso: Option<SsoAccount>,
    role_arn: Option<String>,
    role_session_name: Option<String>,
    external_id: Option<String>,
    mfa_serial: Option<String>,
    duration_seconds: Option<i64>,
}

impl SessionOptions {
    fn of(args: &LoginArgs) -> anyhow::Result<Self> {
        let profile = args.profile.as_deref().map(profile).transpose()?.unwrap_or_default();
        let either = |given: &Option<String>, kept: Option<String>| given.clone().or(kept);
        Ok(Self {
            user: args.user.clone().map(|name| PasswordUser { name, account: args.account.clone() }),
            sso: args.sso.then(|| SsoAccount { account: args.account.clone() }),
            role_arn: either(&args.role_arn, profile.role_arn),
            role_session_name: either(&args.role_session_name, profile.role_session_name),
            external_id: either(&args.external_id, profile.external_id),
            mfa_serial: either(&args.mfa_serial, profile.mfa_serial),
            duration_seconds: args.duration_seconds.or(profile.duration_seconds),
        })
    }

    /// Returns whether the login needs no certificate or access key.
    const fn is_standalone(&self) -> bool {
        self.user.is_some() || self.sso.is_some()
    }

    const fn is_requested(&self) -> bool {
        self.is_standalone() || self.role_arn.is_some() || self.mfa_serial.is_some() || self.duration_seconds.is_some()
    }
}

fn start_session(wanted: SessionOptions, connection: &Connection, output: Output) -> anyhow::Result<Session> {
    let SessionOptions { user, sso, role_arn, role_session_name, external_id, mfa_serial, duration_seconds } = wanted;
    if let Some(account) = sso {
        return sso::sign_in(account, role_arn, duration_seconds, connection, output);
    }
    let base = match (&user, &role_arn) {
        (Some(user), None) => return password::sign_in(user, duration_seconds, connection),
        (Some(user), Some(_)) => Some(password::sign_in(user, None, connection)?),
        (None, _) => {
            identity_mismatch::warn_on_mismatch(connection);
            None
        }
    };
    // A password login has already asked for the code.
    let serial_number = mfa_serial.filter(|_| base.is_none());
    let token_code = serial_number.as_ref().map(|serial| prompt_mfa_code(&format!("MFA code for {serial} (hidden): ")));
    let token_code = token_code.transpose()?;
    let started = block_on(async {
        let sessions = connect_in(base.as_ref(), connection, |builder| builder)?.sessions();
        let credentials = match role_arn {
            Some(role_arn) => {
                let request = AssumeRoleRequest {
                    role_arn,
                    role_session_name: role_session_name.unwrap_or_else(|| DEFAULT_SESSION_NAME.to_owned()),
                    duration_seconds,
                    external_id,
                    serial_number,
                    token_code,
                    ..AssumeRoleRequest::default()
                };
                let asked_for_mfa = request.token_code.is_some() || base.is_some();
                sessions.assume_role(request).await.map_err(|error| from_assume_role(error, asked_for_mfa))?.credentials
            }
            None => {
                let request = GetSessionTokenRequest { duration_seconds, serial_number, token_code };
                sessions.get_session_token(request).await?.credentials
            }
        };
        credentials.context("the response contains no credentials")
    })?;
    Ok(Session::from_credentials(&started)?.started_by(user.as_ref()))
}

/// Deletes the saved session and, if `--cluster` is given, the saved cluster. Unless the session was started with a
/// password or single sign-on, copies of it remain valid until they expire or `conclave iam revoke-sessions` revokes
/// them.
pub fn logout(options: ConnectionOptions, output: Output) -> anyhow::Result<()> {
    let environment = Environment::from_process();
    let named = options.cluster.clone();
    if let Some(name) = &named {
        saved_clusters::find(name, environment).map_err(Usage)?;
    }
    let connection = Connection::find(options, environment);
    // The local copy is deleted even during an outage.
    let revoked = Revocation::of(&connection, &connection).and_then(|it| it.map_or(Ok(false), Revocation::run));
    let had_session = session::delete_session(&connection)?;
    let forgotten = match &named {
        Some(name) => saved_clusters::delete_cluster(name, environment)?,
        None => false,
    };
    revoked.context("logged out on this machine only")?;
    let text = match &named {
        Some(name) => format!("logged out and removed saved cluster {name}"),
        None if had_session => "logged out".to_owned(),
        None => "no active session".to_owned(),
    };
    output.print(&json!({ "LoggedOut": had_session || forgotten }), |out| writeln!(out, "{text}"))
}

/// Prints the caller's identity, cluster and region.
pub fn whoami(connection: &Connection, output: Output) -> anyhow::Result<()> {
    let request = GetCallerIdentityRequest {};
    let caller = block_on(async { Ok(connect(connection)?.sessions().get_caller_identity(request).await?) })?;
    let until = Session::load(connection)?.map(|session| session.expiration.clone());
    let (endpoints, _) = connection.endpoints_and_ca()?;
    let mut response = json!({
        "UserId": caller.user_id,
        "Account": caller.account,
        "Arn": caller.arn,
        "Cluster": connection.details.cluster,
        "Region": connection.region,
        "Endpoints": endpoints.split(',').collect::<Vec<_>>(),
    });
    if let Some(until) = &until {
        response["Expiration"] = json!(until);
    }
    output.print(&response, |out| match until.as_deref().map(whole_seconds) {
        Some(until) => writeln!(out, "{} until {until}", caller.arn),
        None => writeln!(out, "{}", caller.arn),
    })?;
    // Scripts read all of stdout as the ARN, so the rest goes to stderr.
    if output != Output::Json {
        let region = connection.region.as_deref().unwrap_or("the default region");
        let cluster = connection.details.cluster.as_deref().unwrap_or("the cluster");
        note(&format!("in {region} of {cluster} at {endpoints}"));
    }
    Ok(())
}

fn profile(name: &str) -> anyhow::Result<Profile> {
    let directory = saved_clusters::directory(Environment::from_process());
    let path = directory.context(platform::System::CURRENT.no_config_directory())?;
    let path = path.join("config.toml");
    let mut config: Config = files::parse_toml(&files::read_text(&path)?)
        .map_err(|error| Usage(format!("cannot parse {}: {error}", path.display())))?;
    let profile = config.profile.remove(name);
    profile.ok_or_else(|| Usage(format!("{} has no [profile.{name}]", path.display())).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn profiles_accept_only_login_options() {
        let config: Config = toml::from_str(
            "[profile.prod]\nrole_arn = \"arn:aws:iam::123456789012:role/admin\"\n\
             mfa_serial = \"arn:aws:iam::123456789012:mfa/anna\"\nduration_seconds = 3600\n[profile.dev]\n",
        )
        .unwrap();
        assert_eq!(config.profile["prod"].duration_seconds, Some(3_600));
        assert!(config.profile["dev"].role_arn.is_none());
        assert!(toml::from_str::<Config>("[profile.prod]\nrole = \"x\"\n").is_err());
    }

    #[test]
    fn environment_cannot_reassign_saved_name() {
        let variables = [("CONCLAVE_ENDPOINTS", "dev:1"), ("CONCLAVE_CA", "ca"), ("CONCLAVE_CERT", "cert")];
        let home = crate::connection::tests::Home::new(&variables);
        home.with(|environment| {
            let options = |endpoints: Option<&str>| ConnectionOptions {
                endpoints: endpoints.map(str::to_owned),
                key: Some("key".into()),
                ..ConnectionOptions::default()
            };
            let first = entry(
                &resolve_named_cluster("prod", options(Some("prod:1")), environment).unwrap(),
                &SessionOptions::default(),
            )
            .unwrap();
            assert!(first.ca.is_absolute() && first.access_key_id.is_none());
            saved_clusters::save_cluster("prod", &first, environment).unwrap();

            let reason = resolve_named_cluster("prod", options(None), environment).unwrap_err().to_string();
            assert!(reason.contains("logout --cluster prod"), "{reason}");
            let other = ConnectionOptions { cert: Some("other".into()), ..options(None) };
            assert!(resolve_named_cluster("prod", other, environment).is_ok());
            let moved = resolve_named_cluster("prod", options(Some("prod:2")), environment).unwrap();
            assert_eq!(moved.endpoints.as_deref(), Some("prod:2"));
            assert_eq!(
                resolve_named_cluster("dev", options(None), environment).unwrap().endpoints.as_deref(),
                Some("dev:1")
            );
        });
    }
}
