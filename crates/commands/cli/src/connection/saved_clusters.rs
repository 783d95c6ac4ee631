//! Clusters saved by `conclave login`, stored as one file per cluster in the configuration directory.
//!
//! Each file refers to a certificate and key, or to an AWS profile, and contains no secrets. A renewed certificate
//! therefore takes effect immediately. Earlier releases reject unknown keys, so the copy of the CA and the known members
//! are in files of their own.

use std::collections::BTreeMap;
use std::fmt;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use files::Access;
use net::pki;
use serde::{Deserialize, Serialize};
use types::edit_distance;

use super::Environment;
use super::aws::{self, AccessKey, Target};

pub(crate) const MAX_NAME_BYTES: usize = 64;
const CA_EXTENSION: &str = "pem";
const MEMBERS_EXTENSION: &str = "members";

/// A saved cluster's endpoints, CA and credential references.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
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
        self.lists_any(&other.endpoints) && caller(self) == caller(other)
    }

    /// Returns whether one of the comma-separated `endpoints` is saved.
    pub(crate) fn lists_any(&self, endpoints: &str) -> bool {
        let is_listed = |address: &str| self.addresses().any(|own| bare(own).eq_ignore_ascii_case(bare(address)));
        endpoints.split(',').any(is_listed)
    }

    /// Returns whether the caller logs in without a certificate or an access key.
    pub(crate) const fn is_standalone(&self) -> bool {
        self.user.is_some() || self.sso.is_some()
    }

    pub fn addresses(&self) -> impl Iterator<Item = &str> {
        self.endpoints.split(',').map(str::trim).filter(|address| !address.is_empty())
    }

    /// Returns the caller's access key, if it uses one instead of a certificate.
    ///
    /// # Errors
    /// Fails if the AWS profile no longer exists.
    pub(crate) fn access_key(
        &self,
        target: &Target,
        environment: Environment<'_>,
    ) -> Result<Option<AccessKey>, String> {
        if let Some(profile) = &self.aws_profile {
            return aws::profile_access_key(profile, target, environment).map(Some);
        }
        let Some(id) = &self.access_key_id else { return Ok(None) };
        let in_environment = aws::access_key_from_env(environment).filter(|key| key.id == *id);
        let by_id = AccessKey { id: id.clone(), secret: None, session_token: None, expires_at: None, profile: None };
        Ok(Some(in_environment.unwrap_or(by_id)))
    }
}

/// Returns `HOST:PORT` without the URL syntax that a user may have typed around it.
fn bare(address: &str) -> &str {
    address.trim().trim_start_matches("https://").trim_end_matches('/')
}

/// All saved clusters by name, each with the error if its file is unreadable.
#[derive(Debug)]
pub(crate) struct SavedLogins(pub(super) BTreeMap<String, Result<SavedCluster, String>>);

impl SavedLogins {
    pub(crate) fn load(environment: Environment<'_>) -> Self {
        let load = |name: String| look_up(&name, environment).transpose().map(|saved| (name, saved));
        Self(names(environment).into_iter().filter(|name| check_name(name).is_ok()).filter_map(load).collect())
    }

    pub(crate) fn names(&self) -> Vec<&str> {
        self.0.keys().map(String::as_str).collect()
    }

    /// Lists the clusters whose files are readable.
    pub(crate) fn readable(&self) -> impl Iterator<Item = (&str, &SavedCluster)> {
        self.0.iter().filter_map(|(name, saved)| Some((name.as_str(), saved.as_ref().ok()?)))
    }

    /// Returns whether `given` is the name or the address of a saved cluster.
    pub(crate) fn has(&self, given: &str) -> bool {
        self.0.contains_key(self.resolve_name(given))
    }

    /// Returns the name that `given` stands for. The console does not know the names, and refers to a cluster by address.
    pub(crate) fn resolve_name<'a>(&'a self, given: &'a str) -> &'a str {
        let addresses = format!("{given},{given}:{}", access::DEFAULT_PORT);
        let matching: Vec<_> = self.readable().filter(|(_, saved)| saved.lists_any(&addresses)).collect();
        match matching[..] {
            [(only, _)] if !self.0.contains_key(given) => only,
            _ => given,
        }
    }

    /// # Errors
    /// Fails on an invalid name or an unreadable file.
    pub(crate) fn look_up(&self, name: &str) -> Result<Option<&SavedCluster>, String> {
        check_name(name)?;
        self.0.get(name).map(|saved| saved.as_ref().map_err(Clone::clone)).transpose()
    }

    /// Like [`Self::look_up`], but also fails if the name is unknown.
    pub(crate) fn find(&self, name: &str) -> Result<&SavedCluster, String> {
        self.look_up(name)?.ok_or_else(|| unknown_name(name, &self.names()))
    }
}

/// Returns the directory for the user's settings and sessions, such as `~/.config/conclave`.
pub(crate) fn directory(environment: Environment<'_>) -> Option<PathBuf> {
    Some(platform::System::CURRENT.config_directory(|name| environment.path(name))?.join("conclave"))
}

fn check_name(name: &str) -> Result<(), String> {
    let is_name = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    if name.is_empty() || name.len() > MAX_NAME_BYTES || name.starts_with('.') || !name.bytes().all(is_name) {
        return Err(format!(
            "a cluster name must be 1 to {MAX_NAME_BYTES} letters, digits, `-`, `_` or `.`, and must not start with `.`"
        ));
    }
    Ok(())
}

fn file(name: &str, environment: Environment<'_>) -> Result<PathBuf, String> {
    check_name(name)?;
    let directory = directory(environment).ok_or(platform::System::CURRENT.no_config_directory())?;
    Ok(directory.join("clusters").join(format!("{name}.toml")))
}

/// Returns the file with a saved cluster's own copy of its CA certificates.
pub(crate) fn ca_copy(name: &str, environment: Environment<'_>) -> Result<PathBuf, String> {
    Ok(file(name, environment)?.with_extension(CA_EXTENSION))
}

/// Returns the file with the members that a saved cluster last reported.
pub(crate) fn members_file(name: &str, environment: Environment<'_>) -> Result<PathBuf, String> {
    Ok(file(name, environment)?.with_extension(MEMBERS_EXTENSION))
}

/// Returns the CA file for a cluster that was saved with the file `original`. That file stays in use while it shares a
/// CA with the copy, so that it can deliver a rotation. Once it is gone or belongs to another cluster, the copy is used.
pub(crate) fn trusted_ca(name: &str, original: PathBuf, environment: Environment<'_>) -> PathBuf {
    let Ok(copy) = ca_copy(name, environment) else { return original };
    let given = read_ca(&original).ok();
    let copied = read_ca(&copy).ok();
    match (given, copied) {
        (None, Some(_)) => copy,
        (Some(given), Some(copied)) if given == copied => original,
        (Some(given), Some(copied)) if !share_a_key(&given, &copied) => copy,
        (Some(given), _) => {
            // The configuration directory may be read-only.
            let _optional = files::replace(&copy, Access::Private, &given);
            original
        }
        (None, None) => original,
    }
}

/// Replaces a cluster's copy of its CA certificates with the file `ca`.
pub(crate) fn copy_ca(name: &str, ca: &Path, environment: Environment<'_>) -> anyhow::Result<()> {
    let copy = ca_copy(name, environment).map_err(anyhow::Error::msg)?;
    files::replace(&copy, Access::Private, &read_ca(ca)?)
}

/// Returns the exact bytes, which select the session file, unless they include a private key.
fn read_ca(path: &Path) -> anyhow::Result<Vec<u8>> {
    anyhow::ensure!(path.is_file(), "{} is not a regular file", path.display());
    let bytes = files::read_bytes(path)?;
    let text = String::from_utf8_lossy(&bytes);
    if text.contains("PRIVATE KEY") { Ok(pki::certificates(&text)?.concat().into_bytes()) } else { Ok(bytes) }
}

/// Returns whether two files have a CA in common.
pub(crate) fn share_a_ca(one: &Path, other: &Path) -> bool {
    read_ca(one).is_ok_and(|one| read_ca(other).is_ok_and(|other| share_a_key(&one, &other)))
}

fn share_a_key(one: &[u8], other: &[u8]) -> bool {
    let keys = |pem: &[u8]| {
        let certificates = types::pem::certificates(pem).unwrap_or_default();
        certificates.iter().filter_map(|certificate| pki::key_digest(certificate)).collect::<Vec<_>>()
    };
    let known = keys(other);
    keys(one).iter().any(|key| known.contains(key))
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
    let unknown = || unknown_name(name, &names(environment).iter().map(String::as_str).collect::<Vec<_>>());
    look_up(name, environment)?.ok_or_else(unknown)
}

fn unknown_name(name: &str, names: &[&str]) -> String {
    let near = names.iter().find(|known| edit_distance::edit_distance(name, known) <= 2);
    let others = match (near, names) {
        (Some(near), _) => format!(": did you mean {near}?"),
        (None, []) => ".".to_owned(),
        (None, names) => format!(" (saved clusters: {}).", names.join(", ")),
    };
    format!(
        "no cluster named {name} is saved{others} To save it, add `--cluster {name}` to the `conclave login` line from \
         an administrator or the console"
    )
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
    for path in [path.clone(), path.with_extension(CA_EXTENSION), path.with_extension(MEMBERS_EXTENSION)] {
        if path.exists() {
            files::remove(&path)?;
        }
    }
    Ok(is_there)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::tests::Home;

    #[test]
    fn ca_file_is_followed_only_while_it_belongs_to_the_cluster() {
        let create = |_| pki::CertificateAuthority::create("ca", std::time::SystemTime::now()).unwrap();
        let [old, new, foreign] = [(); 3].map(create).map(|ca| ca.to_pem().0.to_owned());
        let home = Home::new(&[]);
        let original = home.dir.path().join("ca.pem");
        home.with(|environment| {
            save_cluster("prod", &SavedCluster::default(), environment).unwrap();
            let trusted = || fs::read_to_string(trusted_ca("prod", original.clone(), environment)).unwrap();
            for rotation in [old.clone(), format!("# Both\n{old}{new}"), new.clone()] {
                home.file("ca.pem", &rotation);
                assert_eq!(trusted(), rotation);
            }

            home.file("ca.pem", &foreign);
            assert_eq!(trusted(), new);
            fs::remove_file(&original).unwrap();
            assert_eq!(trusted(), new);
        });
    }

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
