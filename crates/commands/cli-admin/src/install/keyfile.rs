//! `--protect-keyfile`: stores a node's copy of the keyfile as an encrypted systemd credential, or on another device.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, ensure};
use cli::output::warn;
use files::Access;
use files::ownership::user;
use server::{PROTECTED_KEYFILE, is_host_key_on_data_disk, is_on_data_disk};
use zeroize::Zeroizing;

use super::directories::{Owner, check_writable};
use super::join::machine::ASIDE_PREFIX;
use super::systemd::{Launcher, systemctl};
use crate::install::args::NodeArgs;
use crate::operator::{ExternalKeyfile, KeyfileProtection};

const CREDENTIAL_STORE: &str = "/etc/credstore.encrypted";
/// The first release of systemd that searches [`CREDENTIAL_STORE`].
const MIN_SYSTEMD: u32 = 251;
/// The packaged unit loads no credential itself, because that fails in some containers.
const DROP_IN_DIR: &str = "/etc/systemd/system/conclave.service.d";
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
                Path::new(CREDENTIAL_STORE)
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
        if self.is_credential {
            return self.store_credential(keyfile);
        }
        if !self.holds(Some(keyfile))? {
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
        let credential = Path::new(CREDENTIAL_STORE).join(PROTECTED_KEYFILE);
        let is_unused = !self.is_credential && credential.exists() && matches!(Launcher::of(node), Launcher::Systemd);
        if is_unused && systemd_creds("decrypt", &credential).is_ok_and(|copy| copy == key) {
            copies.push(credential);
        }
        copies.iter().try_for_each(|path| files::remove(path))?;
        Ok(copies)
    }

    fn store_credential(&self, keyfile: &Path) -> anyhow::Result<()> {
        if !self.holds(Some(keyfile))? {
            files::private_dir(Path::new(CREDENTIAL_STORE))?;
            files::create(&self.path, Access::Private, &systemd_creds("encrypt", keyfile)?)?;
        }
        fs::create_dir_all(DROP_IN_DIR).with_context(|| format!("cannot create {DROP_IN_DIR}"))?;
        let drop_in = format!("[Service]\nLoadCredentialEncrypted={PROTECTED_KEYFILE}\n");
        files::replace(&Path::new(DROP_IN_DIR).join("protect-keyfile.conf"), Access::Public, drop_in.as_bytes())?;
        systemctl(&["daemon-reload"]).context("`systemctl daemon-reload` failed")?;
        if is_host_key_on_data_disk(&self.data_dir) {
            warn(
                "this machine has no TPM, so systemd encrypted the keyfile with a key in /var/lib/systemd. That protects \
                 copies of the node's directories, but not a stolen disk",
            );
        }
        Ok(())
    }

    /// Returns whether `keyfile` is already stored. Fails if another key is, because it may be the only copy.
    fn holds(&self, keyfile: Option<&Path>) -> anyhow::Result<bool> {
        if !self.path.try_exists()? {
            return Ok(false);
        }
        let occupied =
            || format!("{} is not this cluster's keyfile. If no node uses it, move it away", self.path.display());
        let wanted = read(keyfile.with_context(occupied)?)?;
        let stored = if self.is_credential { systemd_creds("decrypt", &self.path) } else { read(&self.path) };
        ensure!(stored.with_context(occupied)? == wanted, occupied());
        Ok(true)
    }
}

fn check_systemd(node: &NodeArgs) -> anyhow::Result<()> {
    ensure!(matches!(Launcher::of(node), Launcher::Systemd), "it needs root, and the systemd unit must run this node");
    let version = systemctl(&["--version"])?;
    let release: Option<u32> = version.split_whitespace().nth(1).and_then(|number| number.parse().ok());
    ensure!(release >= Some(MIN_SYSTEMD), "it needs systemd {MIN_SYSTEMD} or later. Pass a directory instead");
    Ok(())
}

fn check_directory(dir: &Path, node: &NodeArgs) -> anyhow::Result<()> {
    ensure!(dir.is_dir(), "there is no such directory. Mount the device first");
    let dir = dir.canonicalize()?;
    ensure!(
        !is_on_data_disk(&dir, &node.data_dir),
        "it is on the same file system as the data. Mount another device there"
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

fn systemd_creds(verb: &str, input: &Path) -> anyhow::Result<Zeroizing<Vec<u8>>> {
    let mut command = Command::new("systemd-creds");
    command.args([verb, "--name", PROTECTED_KEYFILE, "--"]).arg(input).arg("-").stdin(Stdio::null());
    let output = command.output().context("cannot run systemd-creds")?;
    let result = Zeroizing::new(output.stdout);
    ensure!(
        output.status.success(),
        "`systemd-creds {verb}` failed: {}",
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(result)
}

fn read(path: &Path) -> anyhow::Result<Zeroizing<Vec<u8>>> {
    Ok(Zeroizing::new(fs::read(path).with_context(|| format!("cannot read {}", path.display()))?))
}
