//! The `env` file, which a shell sources to point the AWS SDKs and the `conclave` command at the dev cluster.

use std::io::ErrorKind;

use anyhow::{Context, bail};
use chaos::cluster::ClientSettings;
use files::Access;
use types::shell::quoted;
use zeroize::Zeroizing;

use super::layout::Layout;
use super::options::SavedOptions;
use crate::operator::Credentials;
use crate::operator::env::{key_lines, push_line, read_key};

/// Writes `env` and the root certificate bundle. With `export_path`, `env` also puts this binary on `PATH`.
pub(crate) fn write(
    layout: &Layout,
    saved: &SavedOptions,
    credentials: &Credentials,
    export_path: bool,
) -> anyhow::Result<()> {
    let settings = client_settings(layout, saved);
    settings.write_roots()?;
    let mut text = key_lines(credentials);
    for (name, value) in settings.variables() {
        push_line(&mut text, name, &value.to_string_lossy());
    }
    if export_path {
        let binary = std::env::current_exe().context("cannot find this binary")?;
        let directory = binary.parent().unwrap_or(&binary).to_string_lossy();
        text.push_str(&format!("export PATH={}:\"$PATH\"\n", quoted(&directory)));
    }
    files::replace(&layout.env_file(), Access::Private, text.as_bytes())
}

/// Returns the settings of a client that authenticates as root.
pub(crate) fn client_settings(layout: &Layout, saved: &SavedOptions) -> ClientSettings {
    let operator = layout.operator();
    ClientSettings {
        endpoints: saved.ports.iter().map(|ports| ports.client_addr()).collect(),
        region: saved.regions.first().map_or("us-east-1", String::as_str).to_owned(),
        ca: operator.client_ca(),
        certificate: operator.root_certificate(),
        key: operator.root_key(),
        roots: layout.roots_file(),
    }
}

/// Saves the root access key.
pub(crate) fn save_credentials(layout: &Layout, credentials: &Credentials) -> anyhow::Result<()> {
    files::replace(&layout.credentials_file(), Access::Private, key_lines(credentials).as_bytes())
}

/// Loads the root access key of an earlier run. Clusters created by older versions have it only in `env`.
pub(crate) fn load_credentials(layout: &Layout) -> anyhow::Result<Credentials> {
    for path in [layout.credentials_file(), layout.env_file()] {
        let text = match std::fs::read_to_string(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            read => Zeroizing::new(read.with_context(|| format!("cannot read {}", path.display()))?),
        };
        if let Some(credentials) = read_key(&text) {
            return Ok(credentials);
        }
    }
    bail!(
        "{} no longer contains the root access key: restore the file, or start a new cluster with another --data-dir",
        layout.credentials_file().display()
    )
}

#[cfg(test)]
mod tests {
    use types::AccessKeyId;

    use super::*;

    #[test]
    fn root_access_key_round_trips() {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::open(dir.path()).unwrap();
        assert!(load_credentials(&layout).is_err());
        for secret in ["plain", "a b$c\"d", "x/+="] {
            let credentials = Credentials {
                access_key_id: AccessKeyId::parse("test1").unwrap(),
                secret_access_key: Zeroizing::new(secret.to_owned()),
            };
            save_credentials(&layout, &credentials).unwrap();
            let read = load_credentials(&layout).unwrap();
            assert_eq!(read.access_key_id.as_str(), "test1");
            assert_eq!(*read.secret_access_key, secret);
        }
    }

    #[test]
    fn unreadable_file_is_not_reported_as_a_missing_key() {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::open(dir.path()).unwrap();
        std::fs::create_dir_all(layout.credentials_file()).unwrap();
        let error = load_credentials(&layout).err().unwrap();
        assert_eq!(error.to_string(), format!("cannot read {}", layout.credentials_file().display()));
        assert_eq!(error.downcast_ref::<std::io::Error>().unwrap().kind(), ErrorKind::IsADirectory);
    }
}
