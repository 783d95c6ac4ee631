//! Clusters that `conclave login` remembers, each in a file of its own beside `config.toml`.
//!
//! A file names the certificate and its key, or the profile of AWS's tools, and holds no secret. So a renewed
//! certificate counts at once.

use std::fmt;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::PathBuf;

use files::Access;
use serde::{Deserialize, Serialize};
use types::edit_distance;

use super::Environment;
use super::aws::{self, AccessKey};

const NAME_BYTES: usize = 64;

/// Place and credentials of a cluster.
#[derive(Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Remembered {
    pub(crate) endpoints: String,
    pub(crate) ca: PathBuf,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) cert: Option<PathBuf>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) key: Option<PathBuf>,
    /// The profile of AWS's tools with the caller's access key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) aws_profile: Option<String>,
    /// An access key that is known by its id alone. Its secret was in the environment, so only a session of it is kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) access_key_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) region: Option<String>,
}

impl fmt::Display for Remembered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} with ", self.endpoints)?;
        match (&self.cert, &self.aws_profile, &self.access_key_id) {
            (Some(cert), _, _) => write!(f, "the certificate {}", cert.display()),
            (None, Some(profile), _) => write!(f, "the profile {profile}"),
            (None, None, id) => write!(f, "the access key {}", id.as_deref().unwrap_or("-")),
        }
    }
}

impl Remembered {
    /// Returns whether another entry is of the same place and caller.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        let caller = |it: &Self| (it.cert.clone(), it.aws_profile.clone(), it.access_key_id.clone());
        self.endpoints == other.endpoints && caller(self) == caller(other)
    }

    /// The caller's access key, if it has one in the place of a certificate.
    ///
    /// # Errors
    /// A profile that is not there any more.
    pub(crate) fn access_key(&self, environment: Environment<'_>) -> Result<Option<AccessKey>, String> {
        if let Some(profile) = &self.aws_profile {
            return aws::access_key_of(profile, environment).map(Some);
        }
        let Some(id) = &self.access_key_id else { return Ok(None) };
        let in_environment = aws::of_environment(environment).filter(|key| key.id == *id);
        let by_id = AccessKey { id: id.clone(), secret: None, session_token: None, profile: None };
        Ok(Some(in_environment.unwrap_or(by_id)))
    }
}

/// `$XDG_CONFIG_HOME/conclave`, or `~/.config/conclave`. A relative path counts as not set, as the standard demands.
pub(crate) fn directory(environment: Environment<'_>) -> Option<PathBuf> {
    let base = environment.path("XDG_CONFIG_HOME").filter(|path| path.is_absolute());
    Some(base.or_else(|| Some(environment.path("HOME")?.join(".config")))?.join("conclave"))
}

fn file(name: &str, environment: Environment<'_>) -> Result<PathBuf, String> {
    let is_name = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    if name.is_empty() || name.len() > NAME_BYTES || name.starts_with('.') || !name.bytes().all(is_name) {
        return Err(format!("the name of a cluster has 1 to {NAME_BYTES} letters, digits, `-`, `_` and `.`"));
    }
    let directory = directory(environment).ok_or("there is no configuration directory: set HOME or XDG_CONFIG_HOME")?;
    Ok(directory.join("clusters").join(format!("{name}.toml")))
}

/// The names of all, in order.
pub(crate) fn names(environment: Environment<'_>) -> Vec<String> {
    let entries = directory(environment).and_then(|directory| fs::read_dir(directory.join("clusters")).ok());
    let name = |entry: fs::DirEntry| Some(entry.file_name().to_str()?.strip_suffix(".toml")?.to_owned());
    let mut names: Vec<String> = entries.into_iter().flatten().flatten().filter_map(name).collect();
    names.sort_unstable();
    names
}

/// The cluster of that name.
///
/// # Errors
/// An unknown name. The error lists the known ones.
pub(crate) fn find(name: &str, environment: Environment<'_>) -> Result<Remembered, String> {
    look_up(name, environment)?.ok_or_else(|| {
        let names = names(environment);
        let near = names.iter().find(|known| edit_distance::slips(name, known) <= 2);
        let others = match (near, names.as_slice()) {
            (Some(near), _) => format!(": did you mean {near}?"),
            (None, []) => ".".to_owned(),
            (None, names) => format!(", only {}.", names.join(", ")),
        };
        format!("no cluster {name} is remembered{others} `conclave login --cluster {name}` remembers one")
    })
}

/// The cluster of that name, if there is one.
///
/// # Errors
/// A text that is no name, and a file that cannot be read.
pub(crate) fn look_up(name: &str, environment: Environment<'_>) -> Result<Option<Remembered>, String> {
    let path = file(name, environment)?;
    let text = match files::read_text(&path) {
        Ok(text) => text,
        Err(error) if error.downcast_ref::<io::Error>().is_some_and(|error| error.kind() == ErrorKind::NotFound) => {
            return Ok(None);
        }
        Err(error) => return Err(format!("{error:#}")),
    };
    files::parse_toml(&text).map(Some).map_err(|error| format!("{} cannot be read: {error}", path.display()))
}

/// Remembers a cluster, in the place of another one of that name.
pub(crate) fn keep(name: &str, cluster: &Remembered, environment: Environment<'_>) -> anyhow::Result<()> {
    let path = file(name, environment).map_err(anyhow::Error::msg)?;
    if let Some(directory) = path.parent() {
        files::private_dir(directory)?;
    }
    files::replace(&path, Access::Private, toml::to_string(cluster)?.as_bytes())
}

/// Forgets a cluster. Returns whether it was remembered.
pub(crate) fn forget(name: &str, environment: Environment<'_>) -> anyhow::Result<bool> {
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
    fn a_cluster_is_remembered_until_it_is_forgotten() {
        Home::new(&[("XDG_CONFIG_HOME", "relative")]).with(|environment| {
            let cluster = Remembered {
                endpoints: "a:1,b:1".to_owned(),
                ca: "/it's/ca".into(),
                aws_profile: Some("billing".to_owned()),
                ..Remembered::default()
            };
            for name in ["prod", "a.b-c_d"] {
                keep(name, &cluster, environment).unwrap();
                assert_eq!(find(name, environment).unwrap(), cluster);
            }
            assert_eq!(names(environment), ["a.b-c_d", "prod"]);
            assert!(find("prdo", environment).unwrap_err().contains("did you mean prod?"));
            assert!(forget("prod", environment).unwrap() && !forget("prod", environment).unwrap());
            assert_eq!(look_up("prod", environment).unwrap(), None);
            for bad in ["", "../prod", ".hidden", "a/b", &"x".repeat(65)] {
                assert!(keep(bad, &cluster, environment).is_err(), "{bad}");
            }
        });
    }
}
