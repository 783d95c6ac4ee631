//! Stores the user's login session until it expires.
//!
//! Each session is saved in a file with mode 0600, keyed by the cluster's CA and the certificate or access key that
//! started it. In this CLI, a session started with one certificate cannot be used with another. The AWS API, however,
//! accepts the session credentials on their own. A password or single sign-on session is saved under the credential that it stands in
//! for, if there is one.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::SystemTime;
use std::{fmt, fs};

use anyhow::Context;
use client::ProvidedCredentials;
use client::sessions::Credentials;
use files::Access;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use types::report::Usage;
use zeroize::{Zeroize, Zeroizing};

use crate::connection::saved_clusters::{self, PasswordUser, SsoAccount};
use crate::connection::{Connection, Environment};
use crate::output::format::{date, whole_seconds};

/// The session file, in the format that the AWS CLI expects from a `credential_process`.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Session {
    version: u32,
    pub(crate) access_key_id: String,
    pub(crate) secret_access_key: String,
    pub(crate) session_token: String,
    pub(crate) expiration: String,
    /// The session's principal, which a running command compares with that of a later login.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) arn: Option<String>,
    /// The user whose password started the session.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) user: Option<PasswordUser>,
    /// Present if single sign-on started the session.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) sso: Option<SsoAccount>,
}

impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Session").finish_non_exhaustive()
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.secret_access_key.zeroize();
        self.session_token.zeroize();
    }
}

impl Session {
    pub(crate) fn from_credentials(credentials: &Credentials) -> anyhow::Result<Self> {
        let expiration = credentials.expiration.and_then(|at| SystemTime::try_from(at).ok());
        let expiration = expiration.context("the credentials have no expiration time")?;
        Ok(Self {
            version: 1,
            access_key_id: credentials.access_key_id.clone(),
            secret_access_key: credentials.secret_access_key.clone(),
            session_token: credentials.session_token.clone(),
            expiration: date(expiration),
            arn: None,
            user: None,
            sso: None,
        })
    }

    pub(super) fn started_by(mut self, user: Option<&PasswordUser>) -> Self {
        self.user = user.cloned();
        self
    }

    /// Returns whether the session was started without a certificate or an access key.
    pub(crate) const fn is_standalone(&self) -> bool {
        self.user.is_some() || self.sso.is_some()
    }

    pub(super) fn expires_at(&self) -> Option<SystemTime> {
        self.expiration.parse::<jiff::Timestamp>().ok()?.try_into().ok()
    }

    pub(super) fn is_expired(&self) -> bool {
        self.expires_at().is_some_and(|end| end <= SystemTime::now())
    }

    /// Returns whether the session has expired, and a login without options restores the same identity. A password
    /// login does not remember its role.
    pub(crate) fn needs_plain_login(&self) -> bool {
        let is_role = self.arn.as_ref().is_some_and(|arn| arn.contains(":assumed-role/"));
        self.is_expired() && (self.sso.is_some() || !is_role)
    }

    pub(super) fn credentials(&self) -> ProvidedCredentials {
        ProvidedCredentials::new(&self.access_key_id, &self.secret_access_key, Some(&self.session_token))
            .expires_at(self.expires_at())
    }

    /// Returns the current login session, if there is one.
    ///
    /// # Errors
    /// Returns [`Usage`] if the session has expired. Continuing without it would silently change the caller's identity.
    pub fn of(connection: &Connection) -> anyhow::Result<Option<Self>> {
        let Some(session) = Self::load(connection)? else { return Ok(None) };
        if session.is_expired() {
            let expiration = whole_seconds(&session.expiration);
            let text = format!("the session expired at {expiration}: {}", recovery_advice(connection));
            return Err(Usage(text).into());
        }
        Ok(Some(session))
    }

    /// Loads the saved session, even if it has expired.
    pub(crate) fn load(connection: &Connection) -> anyhow::Result<Option<Self>> {
        session_path(connection).map(|path| read(&path, connection)).transpose().map(Option::flatten)
    }

    pub(crate) fn save(&self, connection: &Connection) -> anyhow::Result<()> {
        let path = session_path(connection).context(platform::System::CURRENT.no_config_directory())?;
        if let Some(directory) = path.parent() {
            files::private_dir(directory)?;
        }
        files::replace(&path, Access::Private, &Zeroizing::new(serde_json::to_vec_pretty(self)?))
    }
}

/// Deletes the saved session. Returns whether there was one.
pub(crate) fn delete_session(connection: &Connection) -> anyhow::Result<bool> {
    let path = session_path(connection).filter(|path| path.exists());
    if let Some(path) = &path {
        files::remove(path)?;
    }
    Ok(path.is_some())
}

/// Returns the command that starts a session for this connection.
pub(super) fn login_command(connection: &Connection) -> String {
    let cluster = connection.details.cluster.as_ref();
    cluster.map_or_else(|| "conclave login".to_owned(), |name| format!("conclave login --cluster {name}"))
}

/// Returns what to do about this connection's expired, revoked or corrupt session.
pub(crate) fn recovery_advice(connection: &Connection) -> String {
    format!("run `{}` to start a new one, or {}", login_command(connection), logout_advice(connection))
}

fn logout_advice(connection: &Connection) -> String {
    match &connection.details.cluster {
        Some(name) => format!("`conclave logout --cluster {name}` to remove the saved cluster and its session"),
        None => "`conclave logout` to discard it".to_owned(),
    }
}

/// Returns the error for a cluster that was saved with an access key ID and has no session.
pub(crate) fn no_session_error(connection: &Connection) -> Usage {
    let name = connection.details.cluster.as_deref().unwrap_or("NAME");
    Usage(format!("no active session: set the access key in the environment and run `conclave login --cluster {name}`"))
}

fn read(path: &Path, connection: &Connection) -> anyhow::Result<Option<Session>> {
    let text = match fs::read(path) {
        Ok(text) => Zeroizing::new(text),
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error).with_context(|| format!("cannot read {}", path.display())),
    };
    files::ensure_private(path)?;
    let session = serde_json::from_slice(&text);
    session
        .map(Some)
        .with_context(|| format!("{} is not a valid session file: {}", path.display(), recovery_advice(connection)))
}

/// Returns the file in which `conclave credential-process` records its last check of the session.
pub(super) fn check_path(connection: &Connection) -> Option<PathBuf> {
    let directory = saved_clusters::directory(Environment::from_process())?;
    Some(directory.join("session-checks").join(session_path(connection)?.file_stem()?))
}

/// Returns the session file for this caller and cluster, or `None` if there is no configuration directory or no CA.
pub(super) fn session_path(connection: &Connection) -> Option<PathBuf> {
    let directory = saved_clusters::directory(Environment::from_process())?;
    let mut digest = Sha256::new();
    digest.update(fs::read(connection.ca.as_ref()?).ok()?);
    match (&connection.cert, &connection.details.access_key) {
        (Some(cert), _) => digest.update(fs::read(cert).ok()?),
        (None, Some(access_key)) => digest.update(&access_key.id),
        // Several saved clusters can share a CA, each with its own user.
        (None, None) => {
            digest.update(format!("password {}", connection.details.cluster.as_deref().unwrap_or_default()))
        }
    }
    let name = hex::encode(digest.finalize());
    Some(directory.join("sessions").join(format!("{}.json", &name[..32])))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::ConnectionOptions;
    use crate::connection::tests::Home;

    #[test]
    fn corrupt_session_suggests_a_new_login() {
        let home = Home::new(&[]);
        let path = home.dir.path().join("session.json");
        files::replace(&path, Access::Private, b"{").unwrap();
        let connection = home.with(|environment| Connection::find(ConnectionOptions::default(), environment));
        let error = read(&path, &connection.with_cluster_name("prod")).err().unwrap().to_string();
        assert!(error.contains("run `conclave login --cluster prod`"), "{error}");
    }
}
