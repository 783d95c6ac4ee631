//! `conclave login`, `logout` and `whoami`: the user's saved clusters and sessions.

pub(crate) mod args;
pub(crate) mod identity_mismatch;
mod password;
pub(crate) mod session;

use std::path::{Path, PathBuf};

use anyhow::Context;
use client::sessions::{AssumeRoleRequest, GetCallerIdentityRequest, GetSessionTokenRequest};
use serde::Deserialize;
use serde_json::json;
use types::report::Usage;

use self::args::LoginArgs;
use self::session::Session;
use super::iam::sessions::prompt_mfa_code;
use super::{block_on, connect, connect_in, warn_certificate_validity, warn_ignored_env};
use crate::connection::saved_clusters::{self, PasswordUser, SavedCluster};
use crate::connection::{Connection, ConnectionOptions, Environment};
use crate::output::{Output, note, warn};

/// Default role session name.
const SESSION_NAME: &str = "conclave-cli";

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
/// With `--cluster`, saves the cluster's connection settings instead. In that case, a session is started only if one is
/// requested or if the access key comes from the environment, since the secret access key is not saved.
pub(crate) fn login(args: LoginArgs, output: Output) -> anyhow::Result<()> {
    args.refused.refuse()?;
    let environment = Environment::from_process();
    let mut wanted = SessionOptions::of(&args)?;
    let has_certificate = args.connection.cert.is_some();
    let Some(name) = args.connection.cluster.clone() else {
        let connection = Connection::find(args.connection, environment);
        warn_ignored_env(&connection);
        warn_certificate_validity(&connection);
        if wanted.user.is_none() && !has_certificate {
            wanted.user = previous_user(&connection, environment);
        }
        let session = start_session(wanted, &connection)?;
        session.save(&connection)?;
        let text = format!("logged in until {}", session.expiration);
        return output.print(&json!({ "Expiration": session.expiration }), |out| writeln!(out, "{text}"));
    };

    if wanted.user.is_none() && !has_certificate && args.connection.endpoints.is_none() {
        wanted.user = saved_clusters::look_up(&name, environment).map_err(Usage)?.and_then(|saved| saved.user);
    }
    let connection = match wanted.user {
        Some(_) => resolve_for_password(&name, args.connection, environment)?,
        None => resolve_named_cluster(&name, args.connection, environment)?,
    };
    warn_certificate_validity(&connection);
    let cluster = entry(&connection, wanted.user.as_ref())?;
    let session = match wanted.is_requested() || cluster.access_key_id.is_some() {
        true => Some(start_session(wanted, &connection)?),
        false => None,
    };
    let caller = block_on(async {
        let client = connect_in(session.as_ref(), &connection, |builder| builder)?;
        Ok(client.sessions().get_caller_identity(GetCallerIdentityRequest {}).await?)
    })?;
    saved_clusters::save_cluster(&name, &cluster, environment)?;
    match &session {
        Some(session) => session.save(&connection)?,
        None => drop(session::delete_session(&connection)?),
    }
    if Connection::find(ConnectionOptions::default(), environment).details.cluster.as_ref() != Some(&name) {
        warn(&format!("commands in this shell use this login only if you pass `--cluster {name}`"));
    }
    let until = session.map(|session| session.expiration.clone());
    output.print(&json!({ "Cluster": name, "Arn": caller.arn, "Expiration": until }), |out| match &until {
        Some(until) => writeln!(out, "{name}: logged in as {} until {until}", caller.arn),
        None => writeln!(out, "{name}: logged in as {}", caller.arn),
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
    let given = Connection::from_options(ConnectionOptions { cluster: None, ..options.clone() }, environment);
    let Some(known) = known else { return Ok(given.with_cluster_name(name)) };
    if given.endpoints.is_none() {
        return Ok(Connection::from_saved(name, known, options, environment));
    }
    let new = entry(&given, None)?;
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

/// Returns the connection to save as `name` for a password login. Only `--endpoints` can move a saved name to another
/// cluster, so the environment never decides where the password is sent.
fn resolve_for_password(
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

/// Returns the user whose password started the saved session, or who is saved with the cluster.
fn previous_user(connection: &Connection, environment: Environment<'_>) -> Option<PasswordUser> {
    let of_session = Session::load(connection).ok().flatten().and_then(|session| session.user.clone());
    of_session.or_else(|| saved_clusters::find(connection.details.cluster.as_deref()?, environment).ok()?.user)
}

/// Builds the saved entry for a connection, with absolute paths.
fn entry(connection: &Connection, user: Option<&PasswordUser>) -> anyhow::Result<SavedCluster> {
    let absolute = |path: &Path| std::path::absolute(path).context("invalid file path");
    let optional = |path: &Option<PathBuf>| path.as_deref().map(absolute).transpose();
    let (endpoints, ca) = connection.endpoints_and_ca()?;
    if user.is_none() {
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
        user: user.cloned(),
    })
}

/// Session parameters from the options and the profile.
struct SessionOptions {
    user: Option<PasswordUser>,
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
            role_arn: either(&args.role_arn, profile.role_arn),
            role_session_name: either(&args.role_session_name, profile.role_session_name),
            external_id: either(&args.external_id, profile.external_id),
            mfa_serial: either(&args.mfa_serial, profile.mfa_serial),
            duration_seconds: args.duration_seconds.or(profile.duration_seconds),
        })
    }

    const fn is_requested(&self) -> bool {
        self.user.is_some() || self.role_arn.is_some() || self.mfa_serial.is_some() || self.duration_seconds.is_some()
    }
}

fn start_session(wanted: SessionOptions, connection: &Connection) -> anyhow::Result<Session> {
    let SessionOptions { user, role_arn, role_session_name, external_id, mfa_serial, duration_seconds } = wanted;
    let base = match (&user, &role_arn) {
        (Some(user), None) => return password::sign_in(user, duration_seconds, connection),
        (Some(user), Some(_)) => Some(password::sign_in(user, None, connection)?),
        (None, _) => None,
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
                    role_session_name: role_session_name.unwrap_or_else(|| SESSION_NAME.to_owned()),
                    duration_seconds,
                    external_id,
                    serial_number,
                    token_code,
                    ..AssumeRoleRequest::default()
                };
                sessions.assume_role(request).await?.credentials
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
/// password, copies of it remain valid until they expire or `conclave iam revoke-sessions` revokes them.
pub(crate) fn logout(options: ConnectionOptions, output: Output) -> anyhow::Result<()> {
    let environment = Environment::from_process();
    let named = options.cluster.clone();
    if let Some(name) = &named {
        saved_clusters::find(name, environment).map_err(Usage)?;
    }
    let connection = Connection::find(options, environment);
    password::sign_out(&connection);
    let had_session = session::delete_session(&connection)?;
    let forgotten = match &named {
        Some(name) => saved_clusters::delete_cluster(name, environment)?,
        None => false,
    };
    let text = match &named {
        Some(name) => format!("logged out and removed saved cluster {name}"),
        None if had_session => "logged out".to_owned(),
        None => "no active session".to_owned(),
    };
    output.print(&json!({ "LoggedOut": had_session || forgotten }), |out| writeln!(out, "{text}"))
}

/// Prints the caller's identity, cluster and region.
pub(crate) fn whoami(connection: &Connection, output: Output) -> anyhow::Result<()> {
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
    output.print(&response, |out| match &until {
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
    let path = directory.context("cannot locate the configuration directory: set HOME or XDG_CONFIG_HOME")?;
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
            let first =
                entry(&resolve_named_cluster("prod", options(Some("prod:1")), environment).unwrap(), None).unwrap();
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
