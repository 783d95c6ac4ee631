//! Finds and parses `.conclave.toml`, in which a repository names its cluster and lists its secrets.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, bail};
use serde::Deserialize;

use super::ConnectionOptions;

pub(crate) const FILE_NAME: &str = ".conclave.toml";
/// Stands for the environment in the name of a secret, a path or a file.
pub(crate) const PLACEHOLDER: &str = "${CONCLAVE_ENVIRONMENT}";

#[derive(Debug)]
pub(crate) struct Project {
    pub(crate) path: PathBuf,
    pub(crate) settings: Settings,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Settings {
    pub(crate) cluster: Option<ClusterName>,
    pub(crate) environment: Option<String>,
    #[serde(default)]
    pub(crate) secrets: Vec<Name>,
    #[serde(default)]
    pub(crate) paths: Vec<Name>,
    #[serde(default)]
    pub(crate) env_files: Vec<Name>,
    pub(crate) isolate: Option<bool>,
}

/// The name of a saved login. An address would let a repository choose where credentials are sent.
#[derive(Debug, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct ClusterName(pub(crate) String);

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
pub(crate) struct Name(pub(crate) String);

impl TryFrom<String> for Name {
    type Error = &'static str;

    fn try_from(name: String) -> Result<Self, Self::Error> {
        if name.replace(PLACEHOLDER, "").contains('$') {
            return Err("the only variable that a name can contain is ${CONCLAVE_ENVIRONMENT}, with its braces");
        }
        if name.is_empty() || name.trim() != name || name.contains(char::is_control) {
            return Err("a name cannot be empty, or have surrounding spaces or control characters");
        }
        Ok(Self(name))
    }
}

impl Project {
    /// Reads the file that `--project` names, or else the nearest one.
    pub(super) fn select(options: &ConnectionOptions) -> anyhow::Result<Option<Self>> {
        match &options.project {
            Some(directory) if directory.is_dir() => Self::read(directory.join(FILE_NAME)).map(Some),
            Some(file) => Self::read(file.clone()).map(Some),
            None if options.no_project => Ok(None),
            // A working directory that has been deleted is in no project.
            None => std::env::current_dir().map_or(Ok(None), |start| Self::find(&start)),
        }
    }

    /// Returns the directory that the file's paths are relative to.
    pub(crate) fn directory(&self) -> &Path {
        self.path.parent().unwrap_or(&self.path)
    }

    pub(crate) fn cluster(&self) -> Option<&str> {
        self.settings.cluster.as_ref().map(|name| name.0.as_str())
    }

    pub(crate) const fn has_sources(&self) -> bool {
        let Settings { secrets, paths, env_files, .. } = &self.settings;
        !(secrets.is_empty() && paths.is_empty() && env_files.is_empty())
    }

    /// Reads the nearest file in or above `start`. Fails if another user could have planted it.
    fn find(start: &Path) -> anyhow::Result<Option<Self>> {
        for directory in start.ancestors() {
            let path = directory.join(FILE_NAME);
            let cannot_read = || format!("cannot read {}", path.display());
            match fs::symlink_metadata(&path) {
                // After `sudo -u`, a command may be unable to search its own working directory.
                Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::PermissionDenied) => continue,
                result => result.with_context(cannot_read)?,
            };
            if let Some(reason) = platform::files::distrust(directory, &path).with_context(cannot_read)? {
                bail!(
                    "{} is not trusted, because {reason}. Pass `--project {}` to use it anyway, or --no-project to \
                     ignore it",
                    path.display(),
                    types::shell::quoted(&types::shell::path_text(directory))
                );
            }
            return Self::read(path).map(Some);
        }
        Ok(None)
    }

    fn read(path: PathBuf) -> anyhow::Result<Self> {
        let settings = parse(&files::read_text(&path)?).with_context(|| format!("cannot read {}", path.display()))?;
        Ok(Self { path, settings })
    }
}

fn parse(text: &str) -> anyhow::Result<Settings> {
    // Checking the syntax first tells its errors from those of valid TOML, such as an unknown key.
    files::parse_toml::<toml::Table>(text)?;
    toml::from_str(text).map_err(|error| {
        let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
        anyhow!(
            "line {}: {}",
            before.matches('\n').count() + 1,
            error.message().replace("unknown field", "unknown key")
        )
    })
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
    fn distrusted_file_is_an_error_unless_it_is_named() {
        let root = tempfile::tempdir().unwrap();
        let inner = root.path().join("inner");
        let start = inner.join("src");
        fs::create_dir_all(&start).unwrap();
        for directory in [root.path(), &inner] {
            fs::write(directory.join(FILE_NAME), "secrets = ['a']").unwrap();
        }
        assert_eq!(Project::find(&start).unwrap().unwrap().directory(), inner);

        fs::set_permissions(&inner, fs::Permissions::from_mode(0o777)).unwrap();
        let error = Project::find(&start).unwrap_err().to_string();
        assert!(error.contains("--project"), "{error}");

        let select = |path| Project::select(&ConnectionOptions { project: Some(path), ..Default::default() });
        for path in [inner.clone(), inner.join(FILE_NAME)] {
            assert_eq!(select(path).unwrap().unwrap().directory(), inner);
        }
        assert!(select(start).is_err());
    }
}
