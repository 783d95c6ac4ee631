//! Finds out how this node's keyfile is protected, for the health checks and for the nodes that join through it.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use ::health::{Credential, KeySetup};
use anyhow::Context;
use key_service::Keyring;
use parking_lot::Mutex;

use super::{credential_header, keyfile_copies};
use crate::config::{Config, Keys};
use crate::disks::Placement;

/// The name of the file or credential that `--protect-keyfile` creates. It distinguishes the option, which joining nodes
/// inherit, from an operator's own arrangement. A configuration key would prevent a rollback.
pub const PROTECTED_KEYFILE: &str = "conclave.keyfile";
/// Stands for an operator's own way to keep the keyfile off the data disk, which a restore cannot repeat.
pub const CUSTOM_PROTECTION: &str = "custom";
/// Where systemd keeps its host key for credentials.
const HOST_KEY_DIR: &str = "/var/lib/systemd";
const INSPECTION_INTERVAL: Duration = Duration::from_secs(2);
/// An older inspection counts as unknown.
const MAX_INSPECTION_AGE: Duration = Duration::from_secs(30);

/// Returns where the node finds a credential in its encrypted form. Only root can read systemd's credential store, so
/// the unit copies it here before every start.
pub fn readable_credential_path(name: &str) -> PathBuf {
    PathBuf::from(format!("/run/{name}.encrypted"))
}

impl Config {
    /// Returns whether the node was installed with `--protect-keyfile systemd`.
    pub fn has_encrypted_keyfile(&self) -> bool {
        self.keys.keyfile_credential.as_deref() == Some(PROTECTED_KEYFILE)
    }

    /// Returns the value of `--protect-keyfile` that the node was installed with, or [`CUSTOM_PROTECTION`].
    pub(crate) fn keyfile_protection(&self) -> Option<String> {
        let is_apart = |path: &PathBuf| {
            !path.starts_with(&self.dir) && Placement::of(path, &self.node.data_dir) == Placement::Elsewhere
        };
        let is_custom = || self.keys.keyfile_credential.is_some() || self.keys.keyfile.as_ref().is_some_and(is_apart);
        protection(&self.keys).or_else(|| is_custom().then_some(CUSTOM_PROTECTION)).map(str::to_owned)
    }

    /// Loads the node's keyring without unsealing it.
    pub fn load_keyring(&self) -> anyhow::Result<Keyring> {
        crate::sealed::keyring(self)
    }
}

/// Keeps a node's [`KeySetup`] up to date until it is dropped.
pub(crate) struct KeyInspector {
    keys: Keys,
    config_dir: PathBuf,
    data_dir: PathBuf,
    latest: Mutex<Option<(Instant, KeySetup)>>,
}

impl KeyInspector {
    /// Uses its own thread, because shutdown waits for the blocking pool, and a dead mount blocks indefinitely.
    pub(crate) fn start(config: &Config) -> Arc<Self> {
        let inspector = Arc::new(Self {
            keys: config.keys.clone(),
            config_dir: config.dir.clone(),
            data_dir: config.node.data_dir.clone(),
            latest: Mutex::default(),
        });
        let weak = Arc::downgrade(&inspector);
        // If the thread cannot start, the setup stays unknown.
        let _detached = std::thread::Builder::new().name("key-setup".to_owned()).spawn(move || Self::run(&weak));
        inspector
    }

    pub(crate) fn latest(&self) -> KeySetup {
        let latest = self.latest.lock().clone().filter(|(at, _)| at.elapsed() < MAX_INSPECTION_AGE);
        latest.map_or_else(|| self.configured(), |(_, setup)| setup)
    }

    fn run(weak: &Weak<Self>) {
        while let Some(inspector) = weak.upgrade() {
            let setup = inspector.inspect();
            *inspector.latest.lock() = Some((Instant::now(), setup));
            std::thread::sleep(INSPECTION_INTERVAL);
        }
    }

    fn configured(&self) -> KeySetup {
        KeySetup {
            protect_keyfile: protection(&self.keys).map(str::to_owned),
            peer_unseal: self.keys.peer_unseal,
            ..KeySetup::default()
        }
    }

    fn inspect(&self) -> KeySetup {
        let Self { keys, data_dir, .. } = self;
        let credential = keys.keyfile_credential.as_deref().map(|name| {
            read_credential(&readable_credential_path(name))
                .unwrap_or_else(|error| Credential::Unknown(format!("{error:#}")))
        });
        let has_only_host_key = matches!(credential, Some(Credential::HostKey { .. }));
        let key = if has_only_host_key { Some(Path::new(HOST_KEY_DIR)) } else { keys.keyfile.as_deref() };
        let placement = key.map(|path| Placement::of(path, data_dir));
        let is_with_data = placement == Some(Placement::DataDisk);
        let has_keyfile_with_data = is_with_data && !has_only_host_key;
        let copies = if has_keyfile_with_data {
            // Further copies expose nothing more.
            Some(Vec::new())
        } else {
            let keyring = Keyring::load(&keys.keyring).ok();
            keyring.and_then(|keyring| keyfile_copies::find(&self.config_dir, data_dir, &keyring).ok())
        };
        KeySetup {
            has_keyfile_with_data,
            has_host_key_with_data: is_with_data && has_only_host_key,
            unknown_disk: key.filter(|_| placement == Some(Placement::Unknown)).map(|path| path.display().to_string()),
            credential,
            copies,
            ..self.configured()
        }
    }
}

fn read_credential(path: &Path) -> anyhow::Result<Credential> {
    let text = files::read_bytes(path)?;
    credential_header::parse(&text, platform::hardening::has_tpm()).with_context(|| path.display().to_string())
}

fn protection(keys: &Keys) -> Option<&str> {
    if keys.keyfile_credential.as_deref() == Some(PROTECTED_KEYFILE) {
        return Some("systemd");
    }
    keys.keyfile.as_ref().filter(|path| path.is_absolute() && path.ends_with(PROTECTED_KEYFILE))?.parent()?.to_str()
}
