//! `conclave login`, `logout` and `whoami`: the user's saved clusters and sessions.

pub mod args;
pub mod credential_process;
mod decision;
pub(crate) mod identity_mismatch;
pub mod members;
mod password;
mod perform;
pub(crate) mod renewal;
mod replacement;
pub mod session;
mod sso;
mod standalone;
mod start;
mod target;

use anyhow::Context;
use client::sessions::{GetCallerIdentityRequest, GetCallerIdentityResponse};
use serde_json::json;
use types::report::Usage;

use self::args::LoginArgs;
use self::decision::Credentials;
use self::session::Session;
use self::standalone::Revocation;
use self::start::SessionOptions;
use super::{block_on, connect, connect_in};
use crate::connection::choice::{self, Facts};
use crate::connection::saved_clusters::{self, SavedCluster};
use crate::connection::{Connection, ConnectionOptions, Environment, aws};
use crate::output::format::whole_seconds;
use crate::output::{Output, note};

/// Starts and saves a session.
///
/// With an address or `--cluster`, also saves the cluster's connection settings. With a certificate or an AWS profile,
/// a session is then started only if one is requested.
pub fn login(mut args: LoginArgs, output: Output) -> anyhow::Result<()> {
    args.refused.refuse()?;
    let environment = Environment::from_process();
    args.connection = args.connection.without_empty();
    if let Some(server) = &args.server {
        args.connection.endpoints = Some(target::endpoints(server)?);
    }
    let wanted = SessionOptions::of(&args)?;
    let has_fingerprint = |name: &str, saved: &SavedCluster| {
        args.ca_fingerprint.is_some_and(|fingerprint| {
            let ca = saved_clusters::trusted_ca(name, saved.ca.clone(), environment);
            files::read_text(&ca).is_ok_and(|ca| fingerprint.find_in(&ca).is_some())
        })
    };
    let credentials =
        Credentials { has_fingerprint: &has_fingerprint, aws_uses: &|name| aws::uses_login_of(name, environment) };
    let login = decision::decide(&args, &Facts::collect(&args.connection, environment), &credentials).map_err(Usage)?;
    perform::perform(login, &wanted, &args, output)
}

fn caller_identity(session: Option<&Session>, connection: &Connection) -> anyhow::Result<GetCallerIdentityResponse> {
    block_on(async {
        let client = connect_in(session, connection, |builder| builder)?;
        Ok(client.sessions().get_caller_identity(GetCallerIdentityRequest {}).await?)
    })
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
    let choice = choice::choose(&options, None, &Facts::collect(&options, environment)).map_err(Usage)?;
    let connection = Connection::of(&choice, options, environment);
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
