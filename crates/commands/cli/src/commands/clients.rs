//! Creates the client for a connection. Every client renews its credentials, because any command may outlive them.

use std::path::Path;

use client::{Builder, Client, ConfigError, Consistency};
use types::report::Usage;
use zeroize::Zeroizing;

use super::login::session::{self, Session};
use super::login::{identity_mismatch, members, renewal};
use crate::connection::aws::AccessKey;
use crate::connection::freshness::FreshnessArgs;
use crate::connection::job_token::JobToken;
use crate::connection::warnings::warn_certificate_validity;
use crate::connection::web_identity::{Token, describe_claims};
use crate::connection::{Caller, Connection};
use crate::error::{self, Credential};
use crate::input::{read_certificates, read_key_pair, read_token};
use crate::output::client_log::print_renewal_warnings;

/// Creates a client with linearizable reads, from the options or the environment.
pub fn connect(connection: &Connection) -> anyhow::Result<Client> {
    build_client(connection, Consistency::Linearizable)
}

/// Creates a client with the requested read consistency.
pub(crate) fn connect_for(connection: &Connection, freshness: FreshnessArgs) -> anyhow::Result<Client> {
    build_client(connection, freshness.consistency()?)
}

fn build_client(connection: &Connection, consistency: Consistency) -> anyhow::Result<Client> {
    warn_certificate_validity(connection);
    let session = Session::of(connection)?;
    if session.is_none() {
        identity_mismatch::ensure_one_identity(connection)?;
    }
    print_renewal_warnings();
    let client = connect_in(session.as_ref(), connection, |builder| builder.consistency(consistency))?;
    members::start_refresh(&client, connection);
    Ok(client)
}

/// Returns a client builder that has the cluster's settings, but no credentials yet.
pub fn builder_for(connection: &Connection) -> anyhow::Result<Builder> {
    let (endpoints, ca) = connection.endpoints_and_ca()?;
    if ca.as_os_str().as_encoded_bytes().ends_with(b"\r") {
        let message = "CONCLAVE_CA ends with a carriage return: save the file that sets it with Unix line endings (LF)";
        return Err(Usage(message.to_owned()).into());
    }
    let builder =
        Client::builder().endpoints(endpoints.split(',').map(str::trim).filter(|endpoint| !endpoint.is_empty()));
    // A saved cluster lists what the user typed before the members that it learned, which may be unreachable.
    let builder = if connection.details.cluster.is_some() { builder.in_order() } else { builder };
    let certificates = read_certificates(ca)?;
    // A pipe can be read only once.
    let builder = if ca.is_file() { builder.ca_file(ca).map_err(usage)? } else { builder.ca_pem(certificates) };
    Ok(connection.region.iter().fold(builder, Builder::region))
}

/// Creates a client that uses `session`, or the caller's own credentials if there is none.
pub fn connect_in(
    session: Option<&Session>,
    connection: &Connection,
    adjust: impl FnOnce(Builder) -> Builder,
) -> anyhow::Result<Client> {
    let builder = adjust(builder_for(connection)?);
    let Some(session) = session else { return connect_as_caller(builder, connection) };
    error::set_credential(Credential::LoginSession { advice: session::recovery_advice(connection) });
    let provider = renewal::provider(session, connection);
    // A password or single sign-on session does not depend on a certificate or an access key.
    if !session.is_standalone()
        && let Caller::Certificate { cert, key } = connection.caller()?
    {
        return Ok(with_certificate(builder, cert, key)?.connect().map_err(usage)?.in_sessions_from(provider)?);
    }
    Ok(builder.credential_provider(provider).connect().map_err(usage)?)
}

fn connect_as_caller(builder: Builder, connection: &Connection) -> anyhow::Result<Client> {
    let (credential, builder) = match connection.caller()? {
        Caller::Certificate { cert, key } => (Credential::Certificate, with_certificate(builder, cert, key)?),
        Caller::AccessKey(key) => {
            let credential = if key.session_token.is_some() { Credential::SessionToken } else { Credential::AccessKey };
            (
                credential,
                with_access_key(builder, key, connection).ok_or_else(|| session::no_session_error(connection))?,
            )
        }
        Caller::WebIdentity { token: Token::Job(job), role_arn, role_session_name } => {
            let job = job.clone();
            let builder = builder.web_identity_from(role_arn, role_session_name, move || fetch_job_token(job.clone()));
            (Credential::WebIdentity { claims: None }, builder)
        }
        Caller::WebIdentity { token: Token::File(token_file), role_arn, role_session_name } => {
            let token = Zeroizing::new(read_token(token_file).map_err(|error| Usage(format!("{error:#}")))?);
            let claims = describe_claims(&token);
            (Credential::WebIdentity { claims }, builder.web_identity(role_arn, role_session_name, token_file))
        }
    };
    error::set_credential(credential);
    Ok(builder.connect().map_err(usage)?)
}

async fn fetch_job_token(job: JobToken) -> anyhow::Result<String> {
    let token = job.fetch().await?;
    error::set_credential(Credential::WebIdentity { claims: describe_claims(&token) });
    Ok(token.to_string())
}

/// Returns `None` if the key's secret is unavailable.
fn with_access_key(builder: Builder, key: &AccessKey, connection: &Connection) -> Option<Builder> {
    if key.profile.is_some() {
        let provider = renewal::provider_behind_profile(key).or_else(|| key.provider(connection.target()))?;
        return Some(builder.credential_provider(provider));
    }
    let token = key.session_token.as_ref().map(|token| token.as_str());
    Some(builder.access_key(&key.id, key.secret.as_ref()?.as_str(), token))
}

fn with_certificate(builder: Builder, cert: &Path, key: &Path) -> anyhow::Result<Builder> {
    let (chain, private_key) = read_key_pair(cert, key)?;
    // A pipe can be read only once.
    Ok(match cert.is_file() && key.is_file() {
        true => builder.identity_files(cert, key).map_err(usage)?,
        false => builder.identity_pem(chain, private_key.expose_secret()),
    })
}

fn usage(error: ConfigError) -> Usage {
    Usage(format!("{:#}", anyhow::Error::from(error)))
}
