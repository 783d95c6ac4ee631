//! `--protect-keyfile`: stores a node's copy of the keyfile as an encrypted systemd credential, or on another device.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use cli::operator_dir::OperatorDir;
use cli::output::warn;
use files::Access;
use files::ownership::user;
use platform::hardening::has_tpm;
use server::{KeyfileSource, PROTECTED_KEYFILE, Placement};
use zeroize::Zeroizing;

use super::directories::{Owner, check_writable};
use super::join::machine::ASIDE_PREFIX;
use super::systemd::{Launcher, systemctl};
use super::{credential, systemd_creds};
use crate::install::args::NodeArgs;
use crate::operator::{ExternalKeyfile, KeyfileProtection};

/// The first release of systemd that searches [`credential::STORE`].
const MIN_SYSTEMD: u32 = 251;
/// The unit's sandbox hides these directories.
const HIDDEN_DIRS: [&str; 5] = ["/home", "/root", "/run/user", "/tmp", "/var/tmp"];

/// A location that this machine can use for a node's keyfile.
pub(crate) struct KeyfileStore {
    path: PathBuf,
    is_credential: bool,
    data_dir: PathBuf,
}

impl KeyfileStore {
    /// Checks the location without changing anything. `keyfile` is `None` if it has yet to be generated. Returns `None` if
    /// no protection is wanted.
    pub(crate) fn check(
        protection: Option<&KeyfileProtection>,
        node: &NodeArgs,
        keyfile: Option<&Path>,
    ) -> anyhow::Result<Option<Self>> {
        let dir = match protection {
            None | Some(KeyfileProtection::None) => return Ok(None),
            Some(KeyfileProtection::Systemd) => {
                check_systemd(node).context("cannot use --protect-keyfile systemd")?;
                Path::new(credential::STORE)
            }
            Some(KeyfileProtection::Directory(dir)) => {
                check_directory(dir, node)
                    .with_context(|| format!("cannot use --protect-keyfile {}", dir.display()))?;
                dir
            }
        };
        let store = Self {
            path: dir.join(PROTECTED_KEYFILE),
            is_credential: protection == Some(&KeyfileProtection::Systemd),
            data_dir: node.data_dir.clone(),
        };
        if !store.holds(keyfile)? {
            check_writable(dir)?;
        }
        Ok(Some(store))
    }

    /// Fails if [`Self::store`] could not encrypt a key. This is separate from [`Self::check`] because a TPM is slow.
    pub(crate) fn test_encryption(&self) -> anyhow::Result<()> {
        if self.is_credential {
            systemd_creds::encrypt(b"test").context("cannot use --protect-keyfile systemd")?;
        }
        Ok(())
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the location for the node's configuration.
    pub(crate) fn location(&self) -> ExternalKeyfile {
        if self.is_credential {
            ExternalKeyfile::Credential(PROTECTED_KEYFILE.to_owned())
        } else {
            ExternalKeyfile::Path(self.path.clone())
        }
    }

    /// Stores a copy of `keyfile`. An interrupted call can be repeated.
    pub(crate) fn store(&self, keyfile: &Path) -> anyhow::Result<()> {
        let is_stored = self.holds(Some(keyfile))?;
        if self.is_credential {
            // An existing credential may skip the TPM or depend on the firmware.
            return credential::store(&read(keyfile)?, &self.data_dir);
        }
        if !is_stored {
            files::create(&self.path, Access::Private, &read(keyfile)?)?;
        }
        Owner::of(&self.data_dir).take(&self.path)
    }

    /// Deletes the copies of `keyfile` that former nodes left on this machine's disk. Returns their paths.
    pub(super) fn remove_former_copies(&self, node: &NodeArgs, keyfile: &Path) -> anyhow::Result<Vec<PathBuf>> {
        let key = read(keyfile)?;
        let mut copies = vec![node.dir.join("root.keyfile")];
        for entry in fs::read_dir(&node.dir)? {
            let entry = entry?;
            if entry.file_type()?.is_dir() && entry.file_name().to_string_lossy().starts_with(ASIDE_PREFIX) {
                copies.push(entry.path().join("root.keyfile"));
            }
        }
        copies.retain(|path| path.is_file() && read(path).is_ok_and(|copy| copy == key));
        // The drop-in can stay, because systemd ignores a credential that is missing from its store.
        let is_unused =
            !self.is_credential && credential::path().exists() && matches!(Launcher::of(node), Launcher::Systemd);
        if is_unused && credential::load().is_ok_and(|copy| copy == key) {
            copies.push(credential::path());
        }
        copies.iter().try_for_each(|path| files::remove(path))?;
        Ok(copies)
    }

    /// Returns whether `keyfile` is already stored. Fails if another key is, because it may be the only copy.
    fn holds(&self, keyfile: Option<&Path>) -> anyhow::Result<bool> {
        if !self.path.try_exists()? {
            return Ok(false);
        }
        let occupied =
            || format!("{} is not this cluster's keyfile. If no node uses it, move it away", self.path.display());
        let wanted = read(keyfile.with_context(occupied)?)?;
        let stored = if self.is_credential { credential::load() } else { read(&self.path) };
        let unreadable =
            || format!("cannot tell which key {} holds. If no node uses it, move it away", self.path.display());
        ensure!(stored.with_context(unreadable)? == wanted, occupied());
        Ok(true)
    }
}

/// If the file from which a protected keyfile was installed remains on the data disk, warns, and has the node's health
/// report it until it is gone.
pub(crate) fn report_source(keyfile: &Path, config_dir: &Path, data_dir: &Path) -> anyhow::Result<()> {
    let placement = Placement::of(keyfile, data_dir);
    if !keyfile.is_file() || placement == Placement::Elsewhere {
        return Ok(());
    }
    let path = keyfile.canonicalize()?;
    let is_in_operator_directory = path.parent().is_some_and(|dir| OperatorDir(dir.to_owned()).cluster().exists());
    let remedy = if is_in_operator_directory { "move the operator directory off this machine" } else { "delete it" };
    if placement == Placement::DataDisk {
        warn(&format!(
            "{} is on the data disk, so a stolen disk exposes the secrets until you {remedy}",
            path.display()
        ));
    }
    let record = KeyfileSource { path, is_in_operator_directory }.record(config_dir)?;
    Owner::of(data_dir).take(&record)
}

fn check_systemd(node: &NodeArgs) -> anyhow::Result<()> {
    ensure!(matches!(Launcher::of(node), Launcher::Systemd), "it needs root, and the systemd unit must run this node");
    let version = systemctl(&["--version"])?;
    let release: Option<u32> = version.split_whitespace().nth(1).and_then(|number| number.parse().ok());
    ensure!(release >= Some(MIN_SYSTEMD), "it needs systemd {MIN_SYSTEMD} or later. Pass a directory instead");
    ensure!(
        has_tpm(),
        "this machine has no TPM, so a stolen system disk would decrypt the keyfile. Pass a directory on another device"
    );
    Ok(())
}

fn check_directory(dir: &Path, node: &NodeArgs) -> anyhow::Result<()> {
    ensure!(dir.is_dir(), "there is no such directory. Mount the device first");
    let dir = dir.canonicalize()?;
    ensure!(
        Placement::of(&dir, &node.data_dir) != Placement::DataDisk,
        "it is on the same disk as the data. Mount another disk there"
    );
    ensure!(!dir.starts_with(&node.dir), "it must be outside --dir");
    let is_hidden = HIDDEN_DIRS.iter().any(|hidden| dir.starts_with(hidden));
    ensure!(
        !(is_hidden && matches!(Launcher::of(node), Launcher::Systemd)),
        "the systemd unit cannot see it. Mount the device under /mnt"
    );
    let owner = Owner::of(&node.data_dir);
    ensure!(owner.can_enter(&dir), "user {} may not enter it. Change its owner or mode", user(owner.user));
    Ok(())
}

fn read(path: &Path) -> anyhow::Result<Zeroizing<Vec<u8>>> {
    Ok(Zeroizing::new(fs::read(path).with_context(|| format!("cannot read {}", path.display()))?))
}
