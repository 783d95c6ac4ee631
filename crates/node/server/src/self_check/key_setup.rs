//! Finds out how this node's keyfile is protected, for the production checklist and for the nodes that join through it.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use ::health::KeySetup;

use crate::config::Keys;

/// The name of the file or credential that `--protect-keyfile` creates. It distinguishes the option, which joining nodes
/// inherit, from an operator's own arrangement. A configuration key would prevent a rollback.
pub const PROTECTED_KEYFILE: &str = "conclave.keyfile";
/// Where systemd keeps its host key for credentials.
const HOST_KEY_DIR: &str = "/var/lib/systemd";

/// Returns whether `path` exists on the file system that holds `data_dir`, or that will once it has been created.
pub fn is_on_data_disk(path: &Path, data_dir: &Path) -> bool {
    let device = |path: &Path| path.metadata().ok().map(|metadata| metadata.dev());
    device(path).is_some_and(|own| data_dir.ancestors().find_map(device) == Some(own))
}

/// Returns whether the data disk holds everything that is needed to decrypt a systemd credential.
pub fn is_host_key_on_data_disk(data_dir: &Path) -> bool {
    !platform::hardening::has_tpm() && is_on_data_disk(Path::new(HOST_KEY_DIR), data_dir)
}

pub(crate) fn inspect(keys: &Keys, data_dir: &Path) -> KeySetup {
    KeySetup {
        protect_keyfile: protection(keys).map(str::to_owned),
        peer_unseal: keys.peer_unseal,
        has_keyfile_with_data: keys.keyfile.as_ref().is_some_and(|path| is_on_data_disk(path, data_dir)),
        has_host_key_with_data: keys.keyfile_credential.is_some() && is_host_key_on_data_disk(data_dir),
    }
}

fn protection(keys: &Keys) -> Option<&str> {
    if keys.keyfile_credential.as_deref() == Some(PROTECTED_KEYFILE) {
        return Some("systemd");
    }
    keys.keyfile.as_ref().filter(|path| path.is_absolute() && path.ends_with(PROTECTED_KEYFILE))?.parent()?.to_str()
}
