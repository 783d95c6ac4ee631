//! The encrypted systemd credential that holds a node's keyfile, and `conclave operator protect-keyfile`.

use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use clap::Args;
use cli::output::Output;
use files::Access;
use files::ownership::effective_uid;
use key_service::{KeyfileKey, Keyring, ProviderKind};
use platform::hardening::has_tpm;
use serde_json::json;
use server::{Config, PROTECTED_KEYFILE, readable_credential_path};
use zeroize::Zeroizing;

use super::directories::Owner;
use super::systemd::systemctl;
use super::systemd_creds;

pub(super) const STORE: &str = "/etc/credstore.encrypted";
/// The packaged unit loads no credential itself, because that fails in some containers.
const DROP_IN_DIR: &str = "/etc/systemd/system/conclave.service.d";
/// Holds the decrypted credentials while the unit runs.
const RUNNING_DIR: &str = "/run/credentials/conclave.service";
/// The status with which systemd reports that it could not pass a unit its credentials.
const EXIT_CREDENTIALS: &str = "243";
const REMEDY: &str = "Run `conclave operator protect-keyfile` as root. Unless the node is running, add `--keyfile \
                      OPERATOR_DIR/root.keyfile`";

#[derive(Debug, Args)]
pub struct ProtectKeyfileArgs {
    /// Keyfile to encrypt, such as root.keyfile in the operator directory [default: the stored keyfile if it can still
    /// be decrypted, and otherwise the running node's].
    #[arg(long, value_name = "FILE")]
    keyfile: Option<PathBuf>,
    /// Node configuration file.
    #[arg(long, value_name = "FILE", default_value = "/etc/conclave/conclave.toml")]
    config: PathBuf,
}

/// Runs `conclave operator protect-keyfile`.
pub(crate) fn protect(args: &ProtectKeyfileArgs, output: Output) -> anyhow::Result<()> {
    let config = Config::load(&args.config)?;
    ensure!(
        config.has_encrypted_keyfile(),
        "this node was not installed with `--protect-keyfile systemd`. To change that, replace the node, and pass the \
         option to `conclave join`"
    );
    ensure!(effective_uid() == 0, "only root can encrypt the keyfile");
    let keyring = config.load_keyring()?;
    let key = match &args.keyfile {
        Some(keyfile) => read_current(keyfile, &keyring)?,
        None => installed_key(&keyring)?,
    };
    store(&key, &config.node.data_dir).context("cannot protect the keyfile")?;
    if let Some(keyfile) = &args.keyfile {
        super::keyfile::report_source(keyfile, &config.dir, &config.node.data_dir)?;
    }

    let needs_restart = !read_running().is_ok_and(|running| running == key);
    let json = json!({ "credential": path(), "tpm": has_tpm(), "restart_needed": needs_restart });
    output.print(&json, |out| {
        let protector = if has_tpm() { "this machine's TPM" } else { "systemd's host key" };
        writeln!(out, "Encrypted {} with {protector}, and checked that it can be decrypted.", path().display())?;
        if needs_restart {
            writeln!(out, "The node is not running with this keyfile. Start it with: systemctl restart conclave")?;
        }
        Ok(())
    })
}

/// Checks that systemd can pass the node its keyfile at the next start. Needs root.
pub(crate) fn verify(config: &Config) -> anyhow::Result<()> {
    let key = load().map_err(|error| {
        anyhow::anyhow!("{} cannot be decrypted, so the node cannot start: {error:#}\n{REMEDY}", path().display())
    })?;
    ensure_current(&key, &config.load_keyring()?).with_context(|| {
        format!(
            "the node would stay sealed. Run `conclave operator protect-keyfile --keyfile OPERATOR_DIR/root.keyfile` to \
             replace {}",
            path().display()
        )
    })
}

/// Fails if the unit's last start failed because of its credential. Unlike [`verify`], this works for every user.
pub(crate) fn ensure_last_start_had_keyfile() -> anyhow::Result<()> {
    let status = systemctl(&["show", "--value", "--property=ExecMainStatus", "conclave"]);
    ensure!(
        !status.is_ok_and(|status| status.trim() == EXIT_CREDENTIALS),
        "the node's last start failed because {} cannot be decrypted\n{REMEDY}",
        path().display()
    );
    Ok(())
}

pub(super) fn path() -> PathBuf {
    Path::new(STORE).join(PROTECTED_KEYFILE)
}

/// Decrypts the stored credential.
pub(super) fn load() -> anyhow::Result<Zeroizing<Vec<u8>>> {
    systemd_creds::decrypt(&files::read_bytes(&path())?)
}

/// Encrypts `key`, and has the unit load it. An existing credential stays in place until the new one has been tested.
pub(super) fn store(key: &[u8], data_dir: &Path) -> anyhow::Result<()> {
    let credential = systemd_creds::encrypt(key)?;
    files::private_dir(Path::new(STORE))?;
    let former = File::options().write(true).open(path()).ok();
    files::replace(&path(), Access::Private, &credential)?;
    if let Some(former) = former {
        // The former credential may have lacked the TPM's protection. Not every file system overwrites in place.
        let _best_effort = erase(former);
    }

    let readable = readable_credential_path(PROTECTED_KEYFILE);
    files::replace(&readable, Access::Private, &credential)?;
    Owner::of(data_dir).take(&readable)?;

    fs::create_dir_all(DROP_IN_DIR).with_context(|| format!("cannot create {DROP_IN_DIR}"))?;
    let drop_in = format!("[Service]\nLoadCredentialEncrypted={PROTECTED_KEYFILE}\n");
    files::replace(&Path::new(DROP_IN_DIR).join("protect-keyfile.conf"), Access::Public, drop_in.as_bytes())?;
    systemctl(&["daemon-reload"]).context("`systemctl daemon-reload` failed")?;
    Ok(())
}

/// Overwrites a file that has been unlinked. One that still has a name is an operator's backup.
fn erase(mut file: File) -> anyhow::Result<()> {
    let metadata = file.metadata()?;
    if metadata.nlink() == 0 {
        file.write_all(&vec![0; metadata.len().try_into()?])?;
        file.sync_all()?;
    }
    Ok(())
}

/// Prefers the stored key, which is newer than the running one while the keyfile is being replaced.
fn installed_key(keyring: &Keyring) -> anyhow::Result<Zeroizing<Vec<u8>>> {
    let current = |key: Zeroizing<Vec<u8>>| ensure_current(&key, keyring).map(|()| key);
    load().and_then(current).or_else(|error| {
        read_running().and_then(current).map_err(|_| {
            anyhow::anyhow!(
                "no node is running with the current keyfile, and the stored credential is unusable: {error:#}\n\
                 Pass the operator directory's keyfile with `--keyfile OPERATOR_DIR/root.keyfile`"
            )
        })
    })
}

fn read_running() -> anyhow::Result<Zeroizing<Vec<u8>>> {
    files::read_bytes(&Path::new(RUNNING_DIR).join(PROTECTED_KEYFILE)).map(Zeroizing::new)
}

fn read_current(keyfile: &Path, keyring: &Keyring) -> anyhow::Result<Zeroizing<Vec<u8>>> {
    let key = Zeroizing::new(files::read_bytes(keyfile)?);
    ensure_current(&key, keyring).with_context(|| format!("cannot use {}", keyfile.display()))?;
    Ok(key)
}

/// While the keyfile is being replaced, the keyring has no keyfile provider, and any valid key may become the next one.
fn ensure_current(content: &[u8], keyring: &Keyring) -> anyhow::Result<()> {
    let key = KeyfileKey::parse(content).map_err(|reason| anyhow::anyhow!("it is not a keyfile: {reason}"))?;
    let providers: Vec<_> = keyring.providers().filter(|name| name.kind == ProviderKind::Keyfile).collect();
    ensure!(
        providers.is_empty() || providers.iter().any(|name| name.identifies(&key)),
        "it is not the current keyfile of this node's cluster"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use key_service::{RootKeyProvider, Shamir};
    use types::{ClusterId, Timestamp};

    use super::*;

    fn keyring_of(provider: &dyn RootKeyProvider) -> Keyring {
        Keyring::create(ClusterId([1; 16]), &[provider], Timestamp::ZERO).unwrap().0
    }

    #[test]
    fn only_the_current_keyfile_is_accepted() {
        let keyring = keyring_of(&KeyfileKey::from_bytes(&[0x11; 32]).unwrap());
        ensure_current("11".repeat(32).as_bytes(), &keyring).unwrap();

        let error = ensure_current(&[0x22; 32], &keyring).unwrap_err();
        assert!(error.to_string().contains("not the current keyfile"), "{error}");
    }

    #[test]
    fn any_valid_keyfile_is_accepted_during_a_replacement() {
        let keyring = keyring_of(&Shamir::generate(2, 3).unwrap().0);
        ensure_current(&[0x22; 32], &keyring).unwrap();

        let error = ensure_current(b"", &keyring).unwrap_err();
        assert!(error.to_string().contains("not a keyfile"), "{error}");
    }
}
