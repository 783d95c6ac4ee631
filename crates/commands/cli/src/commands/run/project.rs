//! Finds and parses `.conclave.toml`, in which a repository lists its secrets.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, ensure};
use serde::Deserialize;

use super::selection::{self, Selection};
use crate::output::{stdio, warn};

pub(super) const FILE_NAME: &str = ".conclave.toml";

/// A project file and the directory that its paths are relative to.
#[derive(Debug)]
pub(super) struct Project {
    pub(super) directory: PathBuf,
    pub(super) settings: Settings,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Settings {
    pub(super) cluster: Option<ClusterName>,
    pub(super) environment: Option<String>,
    #[serde(default)]
    pub(super) secrets: Vec<Name>,
    #[serde(default)]
    pub(super) paths: Vec<Name>,
    #[serde(default)]
    pub(super) env_files: Vec<Name>,
    pub(super) isolate: Option<bool>,
}

/// The name of a saved login. An address would let a repository choose where credentials are sent.
#[derive(Debug, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct ClusterName(pub(super) String);

impl TryFrom<String> for ClusterName {
    type Error = &'static str;

    fn try_from(name: String) -> Result<Self, Self::Error> {
        if name.is_empty() || name.contains([':', '/', ',']) {
            return Err("`cluster` takes the NAME from `conclave login --cluster NAME`, not an address");
        }
        Ok(Self(name))
    }
}

/// The name of a secret, a path or a file, which may contain `${CONCLAVE_ENVIRONMENT}`.
#[derive(Debug, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct Name(pub(super) String);

impl TryFrom<String> for Name {
    type Error = &'static str;

    fn try_from(name: String) -> Result<Self, Self::Error> {
        let any = Selection { name: "any".to_owned(), origin: FILE_NAME };
        if selection::substitute(&name, Some(&any)).is_ok_and(|name| name.contains('$')) {
            return Err("the only variable that a name can contain is ${CONCLAVE_ENVIRONMENT}, with its braces");
        }
        if name.is_empty() || name.trim() != name || name.contains(char::is_control) {
            return Err("a name cannot be empty, or have surrounding spaces or control characters");
        }
        Ok(Self(name))
    }
}

impl Project {
    /// Reads the nearest file in or above `start` that no other user could have planted.
    pub(super) fn find(start: &Path) -> anyhow::Result<Option<Self>> {
        for directory in start.ancestors() {
            let path = directory.join(FILE_NAME);
            let cannot_read = || format!("cannot read {}", path.display());
            match fs::symlink_metadata(&path) {
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                result => result.with_context(cannot_read)?,
            };
            if let Some(reason) = platform::files::distrust(directory, &path).with_context(cannot_read)? {
                warn(&stdio::escape(&format!("ignoring {}, because {reason}", path.display())));
                continue;
            }
            let settings = parse(&files::read_text(&path)?).with_context(cannot_read)?;
            return Ok(Some(Self { directory: directory.to_owned(), settings }));
        }
        Ok(None)
    }
}

fn parse(text: &str) -> anyhow::Result<Settings> {
    // Checking the syntax first tells its errors from those of valid TOML, such as an unknown key.
    files::parse_toml::<toml::Table>(text)?;
    let settings: Settings = toml::from_str(text).map_err(|error| {
        let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
        anyhow!(
            "line {}: {}",
            before.matches('\n').count() + 1,
            error.message().replace("unknown field", "unknown key")
        )
    })?;
    let count = settings.secrets.len() + settings.paths.len() + settings.env_files.len();
    ensure!(count > 0, "it lists no `secrets`, `paths` or `env_files`");
    Ok(settings)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn mistakes_are_reported_with_their_line() {
        for line in [
            "secret = ['dev/shop']",
            "allow_variable = ['PATH']",
            "endpoints = 'node1:7400'",
            "cluster = 'node1:7400'",
            "paths = ['${STAGE}/']",
            "paths = ['$CONCLAVE_ENVIRONMENT/']",
            "paths = ['']",
            "paths = 'dev/'",
            "isolate = 'no'",
        ] {
            let error = parse(&format!("secrets = ['a']\n{line}\n")).unwrap_err().to_string();
            assert!(error.starts_with("line 2: "), "{line}: {error}");
        }
    }

    #[test]
    fn nearest_trusted_file_is_used() {
        let root = tempfile::tempdir().unwrap();
        let inner = root.path().join("inner");
        let start = inner.join("src");
        fs::create_dir_all(&start).unwrap();
        for directory in [root.path(), &inner] {
            fs::write(directory.join(FILE_NAME), "secrets = ['a']").unwrap();
        }
        assert_eq!(Project::find(&start).unwrap().unwrap().directory, inner);

        fs::set_permissions(&inner, fs::Permissions::from_mode(0o777)).unwrap();
        assert_eq!(Project::find(&start).unwrap().unwrap().directory, root.path());
    }
}
