//! Starts the session of a login, with the role, MFA device and duration from the options or a profile.

use anyhow::Context;
use client::sessions::{AssumeRoleRequest, GetSessionTokenRequest};
use serde::Deserialize;
use types::report::Usage;

use super::args::LoginArgs;
use super::decision::Method;
use super::session::Session;
use super::{password, sso};
use crate::commands::iam::sessions::prompt_mfa_code;
use crate::commands::{block_on, connect_in};
use crate::connection::web_identity::DEFAULT_SESSION_NAME;
use crate::connection::{Connection, Environment, saved_clusters};
use crate::error::from_assume_role;
use crate::output::Output;

/// Session parameters, which are also the keys of a profile in `config.toml`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct SessionOptions {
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
    profile: std::collections::BTreeMap<String, SessionOptions>,
}

impl SessionOptions {
    pub(super) fn of(args: &LoginArgs) -> anyhow::Result<Self> {
        let profile = args.profile.as_deref().map(profile).transpose()?.unwrap_or_default();
        let either = |given: &Option<String>, kept: Option<String>| given.clone().or(kept);
        Ok(Self {
            role_arn: either(&args.role_arn, profile.role_arn),
            role_session_name: either(&args.role_session_name, profile.role_session_name),
            external_id: either(&args.external_id, profile.external_id),
            mfa_serial: either(&args.mfa_serial, profile.mfa_serial),
            duration_seconds: args.duration_seconds.or(profile.duration_seconds),
        })
    }

    pub(super) const fn is_requested(&self) -> bool {
        self.role_arn.is_some() || self.mfa_serial.is_some() || self.duration_seconds.is_some()
    }
}

pub(super) fn start_session(
    method: &Method,
    wanted: &SessionOptions,
    connection: &Connection,
    output: Output,
) -> anyhow::Result<Session> {
    let SessionOptions { role_arn, role_session_name, external_id, mfa_serial, duration_seconds } = wanted.clone();
    let base = match (method, &role_arn) {
        (Method::Sso(account), _) => {
            return sso::sign_in(account.clone(), role_arn, duration_seconds, connection, output);
        }
        (Method::Password(user), None) => return password::sign_in(user, duration_seconds, connection),
        (Method::Password(user), Some(_)) => Some(password::sign_in(user, None, connection)?),
        (Method::Credential, _) => None,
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
    Ok(Session::from_credentials(&started)?.started_by(method.user()))
}

fn profile(name: &str) -> anyhow::Result<SessionOptions> {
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
}
