//! Clusters saved by `conclave login`, stored as one file per cluster in the configuration directory.
//!
//! Each file refers to a certificate and key, or to an AWS profile, and contains no secrets. A renewed certificate
//! therefore takes effect immediately.

use std::fmt;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::PathBuf;

use files::Access;
use serde::{Deserialize, Serialize};
use types::edit_distance;

use super::Environment;
use super::aws::{self, AccessKey};

const MAX_NAME_BYTES: usize = 64;

/// A saved cluster's endpoints, CA and credential references.
#[derive(Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct SavedCluster {
    pub endpoints: String,
    pub(crate) ca: PathBuf,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) cert: Option<PathBuf>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) key: Option<PathBuf>,
    /// AWS profile that holds the caller's access key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) aws_profile: Option<String>,
    /// ID of an access key whose secret came from the environment. The secret is not saved; only a session is.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) access_key_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) region: Option<String>,
    /// The user who logs in with a password. The password is not saved; only a session is.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) user: Option<PasswordUser>,
    /// Present if the caller logs in with single sign-on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) sso: Option<SsoAccount>,
}

/// The account that a person logs in to with single sign-on.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SsoAccount {
    /// The account's ID or name. `None` for the cluster's first account.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) account: Option<String>,
}

/// A user who logs in with a console password.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct PasswordUser {
    pub(crate) name: String,
    /// The account's ID or name. `None` for the cluster's first account.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) account: Option<String>,
}

impl fmt::Display for SavedCluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} with ", self.endpoints)?;
        if let Some(user) = &self.user {
            return write!(f, "the password of {}", user.name);
        }
        if self.sso.is_some() {
            return f.write_str("single sign-on");
        }
        match (&self.cert, &self.aws_profile, &self.access_key_id) {
            (Some(cert), _, _) => write!(f, "the certificate {}", cert.display()),
            (None, Some(profile), _) => write!(f, "the profile {profile}"),
            (None, None, id) => write!(f, "the access key {}", id.as_deref().unwrap_or("-")),
        }
    }
}

impl SavedCluster {
    /// Returns whether `other` has the same caller and shares an endpoint. The saved ones follow the membership.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        let caller = |it: &Self| (it.cert.clone(), it.aws_profile.clone(), it.access_key_id.clone());
        self.addresses().any(|own| other.addresses().any(|address| address == own)) && caller(self) == caller(other)
    }

    pub fn addresses(&self) -> impl Iterator<Item = &str> {
        self.endpoints.split(',').map(str::trim).filter(|address| !address.is_empty())
    }

    /// Returns the caller's access key, if it uses one instead of a certificate.
    ///
    /// # Errors
    /// Fails if the AWS profile no longer exists.
    pub(crate) fn access_key(&self, environment: Environment<'_>) -> Result<Option<AccessKey>, String> {
        if let Some(profile) = &self.aws_profile {
            return aws::profile_access_key(profile, environment).map(Some);
        }
        let Some(id) = &self.access_key_id else { return Ok(None) };
        let in_environment = aws::access_key_from_env(environment).filter(|key| key.id == *id);
        let by_id = AccessKey { id: id.clone(), secret: None, session_token: None, expires_at: None, profile: None };
        Ok(Some(in_environment.unwrap_or(by_id)))
    }
}

/// Returns `$XDG_CONFIG_HOME/conclave` or `~/.config/conclave`. A relative path is ignored, as the XDG specification
/// requires.
pub(crate) fn directory(environment: Environment<'_>) -> Option<PathBuf> {
    let base = environment.path("XDG_CONFIG_HOME").filter(|path| path.is_absolute());
    Some(base.or_else(|| Some(environment.path("HOME")?.join(".config")))?.join("conclave"))
}

fn file(name: &str, environment: Environment<'_>) -> Result<PathBuf, String> {
    let is_name = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    if name.is_empty() || name.len() > MAX_NAME_BYTES || name.starts_with('.') || !name.bytes().all(is_name) {
        return Err(format!(
            "a cluster name must be 1 to {MAX_NAME_BYTES} letters, digits, `-`, `_` or `.`, and must not start with `.`"
        ));
    }
    let directory =
        directory(environment).ok_or("cannot locate the configuration directory: set HOME or XDG_CONFIG_HOME")?;
    Ok(directory.join("clusters").join(format!("{name}.toml")))
}

/// Returns the sorted names of all saved clusters.
pub fn names(environment: Environment<'_>) -> Vec<String> {
    let entries = directory(environment).and_then(|directory| fs::read_dir(directory.join("clusters")).ok());
    let name = |entry: fs::DirEntry| Some(entry.file_name().to_str()?.strip_suffix(".toml")?.to_owned());
    let mut names: Vec<String> = entries.into_iter().flatten().flatten().filter_map(name).collect();
    names.sort_unstable();
    names
}

/// Loads a saved cluster.
///
/// # Errors
/// Fails if the name is unknown. The error suggests the names of the saved clusters.
pub fn find(name: &str, environment: Environment<'_>) -> Result<SavedCluster, String> {
    look_up(name, environment)?.ok_or_else(|| {
        let names = names(environment);
        let near = names.iter().find(|known| edit_distance::edit_distance(name, known) <= 2);
        let others = match (near, names.as_slice()) {
            (Some(near), _) => format!(": did you mean {near}?"),
            (None, []) => ".".to_owned(),
            (None, names) => format!(" (saved clusters: {}).", names.join(", ")),
        };
        format!("no cluster named {name} is saved{others} Save it with `conclave login --cluster {name}`")
    })
}

/// Loads a saved cluster, if it exists.
///
/// # Errors
/// Fails on an invalid name or an unreadable file.
pub(crate) fn look_up(name: &str, environment: Environment<'_>) -> Result<Option<SavedCluster>, String> {
    let path = file(name, environment)?;
    let text = match files::read_text(&path) {
        Ok(text) => text,
        Err(error) if error.downcast_ref::<io::Error>().is_some_and(|error| error.kind() == ErrorKind::NotFound) => {
            return Ok(None);
        }
        Err(error) => return Err(format!("{error:#}")),
    };
    files::parse_toml(&text).map(Some).map_err(|error| format!("cannot parse {}: {error}", path.display()))
}

/// Saves a cluster, replacing any with the same name.
pub fn save_cluster(name: &str, cluster: &SavedCluster, environment: Environment<'_>) -> anyhow::Result<()> {
    let path = file(name, environment).map_err(anyhow::Error::msg)?;
    if let Some(directory) = path.parent() {
        files::private_dir(directory)?;
    }
    files::replace(&path, Access::Private, toml::to_string(cluster)?.as_bytes())
}

/// Deletes a saved cluster. Returns whether it existed.
pub(crate) fn delete_cluster(name: &str, environment: Environment<'_>) -> anyhow::Result<bool> {
    let path = file(name, environment).map_err(anyhow::Error::msg)?;
    let is_there = path.exists();
    if is_there {
        files::remove(&path)?;
    }
    Ok(is_there)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::tests::Home;

    #[test]
    fn saved_cluster_persists_until_deleted() {
        Home::new(&[("XDG_CONFIG_HOME", "relative")]).with(|environment| {
            let cluster = SavedCluster {
                endpoints: "a:1,b:1".to_owned(),
                ca: "/it's/ca".into(),
                aws_profile: Some("billing".to_owned()),
                sso: Some(SsoAccount { account: None }),
                ..SavedCluster::default()
            };
            for name in ["prod", "a.b-c_d"] {
                save_cluster(name, &cluster, environment).unwrap();
                assert_eq!(find(name, environment).unwrap(), cluster);
            }
            assert_eq!(names(environment), ["a.b-c_d", "prod"]);
            assert!(find("prdo", environment).unwrap_err().contains("did you mean prod?"));
            assert!(delete_cluster("prod", environment).unwrap() && !delete_cluster("prod", environment).unwrap());
            assert_eq!(look_up("prod", environment).unwrap(), None);
            for bad in ["", "../prod", ".hidden", "a/b", &"x".repeat(65)] {
                assert!(save_cluster(bad, &cluster, environment).is_err(), "{bad}");
            }
        });
    }
}
