//! Keyfiles and PIN files that an operator keeps off a node's disk. Installing a node must not copy them back to it.

use std::io;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use key_service::pkcs11::Token;

/// Where a node finds the unseal secrets that are not copied to its configuration directory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ExternalKeys {
    pub(crate) keyfile: Option<ExternalKeyfile>,
    pub(crate) pin_file: Option<PathBuf>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ExternalKeyfile {
    Path(PathBuf),
    /// The name of a systemd credential.
    Credential(String),
}

/// The value of `--protect-keyfile`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum KeyfileProtection {
    /// A plain copy in the configuration directory.
    None,
    Systemd,
    Directory(PathBuf),
}

impl FromStr for KeyfileProtection {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        match text {
            "none" => Ok(Self::None),
            "systemd" => Ok(Self::Systemd),
            _ if text.starts_with('/') => Ok(Self::Directory(text.into())),
            _ => anyhow::bail!("expected `systemd`, `none` or the absolute path of a directory"),
        }
    }
}

impl ExternalKeys {
    /// Leaves the given files where they are.
    pub(crate) fn in_place(keyfile: Option<&Path>, token: Option<&Token>) -> io::Result<Self> {
        Ok(Self {
            keyfile: keyfile.map(std::path::absolute).transpose()?.map(ExternalKeyfile::Path),
            pin_file: token.map(|token| std::path::absolute(&token.pin_file)).transpose()?,
        })
    }

    /// Reads the locations from a configuration file's text. Omits relative paths, and files that are directly in one
    /// of `own_dirs`.
    pub(crate) fn configured(config: &str, own_dirs: &[&Path]) -> anyhow::Result<Self> {
        let table: toml::Table = files::parse_toml(config)?;
        let key = |name: &str| table.get("keys")?.get(name);
        let resolved = |dir: &Path| dir.canonicalize().unwrap_or_else(|_| dir.to_owned());
        let external = |value: &toml::Value| {
            let path = Path::new(value.as_str()?);
            let parent = resolved(path.parent()?);
            (path.is_absolute() && own_dirs.iter().all(|dir| resolved(dir) != parent)).then(|| path.to_owned())
        };
        let keyfile = match key("keyfile_credential").and_then(toml::Value::as_str) {
            Some(name) => Some(ExternalKeyfile::Credential(name.to_owned())),
            None => key("keyfile").and_then(external).map(ExternalKeyfile::Path),
        };
        Ok(Self { keyfile, pin_file: key("pkcs11").and_then(|token| token.get("pin_file")).and_then(external) })
    }

    pub(crate) fn keyfile_path(&self) -> Option<&Path> {
        match self.keyfile.as_ref()? {
            ExternalKeyfile::Path(path) => Some(path),
            ExternalKeyfile::Credential(_) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_locations_outside_the_node_are_external() {
        let temp = tempfile::tempdir().unwrap();
        let read = |text: &str| ExternalKeys::configured(text, &[temp.path()]).unwrap();
        assert_eq!(read("keys.keyfile = '/run/key'").keyfile_path(), Some(Path::new("/run/key")));
        assert_eq!(read("keys.keyfile_credential = 'a'").keyfile, Some(ExternalKeyfile::Credential("a".into())));
        assert_eq!(read("keys.pkcs11.pin_file = '/run/pin'").pin_file, Some("/run/pin".into()));

        std::os::unix::fs::symlink(temp.path(), temp.path().join("alias")).unwrap();
        for own in [temp.path().join("key"), temp.path().join("alias/key"), "key".into()] {
            let text = format!("[keys]\nkeyfile = '{0}'\npkcs11.pin_file = '{0}'", own.display());
            assert_eq!(read(&text), ExternalKeys::default(), "{text}");
        }
    }
}
