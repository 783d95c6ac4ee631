//! Tests the PKCS#11 provider against SoftHSM, a software token that `cargo xtask test --all` provides.
//!
//! `CONCLAVE_TEST_TOOLS` specifies where to find the SoftHSM library. Each test creates its own token.

#![allow(clippy::unwrap_used, reason = "a test may panic")]

mod hardware;

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use key_service::{
    Keyfile, Keyring, Pkcs11, Pkcs11Config, ProviderError, ProviderName, RootKeyProvider, SealedKind, UnsealError,
};
use tempfile::TempDir;
use types::{ClusterId, Timestamp};

const PIN: &str = "fedcba123456";
const TOKEN: &str = "conclave test";
const CLUSTER: ClusterId = ClusterId([1; 16]);
const NOW: Timestamp = Timestamp::from_millis(1_700_000_000_000);
/// Response timeout. It is generous because a busy machine may respond late, and no test waits for it to expire.
const TIMEOUT: Duration = Duration::from_secs(120);

/// A token in its own temporary directory.
struct SoftHsm {
    dir: TempDir,
}

impl SoftHsm {
    fn new() -> Self {
        let hsm = Self { dir: tempfile::tempdir().unwrap() };
        fs::create_dir(hsm.tokens()).unwrap();
        let configuration = format!("directories.tokendir = {}\nlog.level = ERROR\n", hsm.tokens().display());
        fs::write(hsm.configuration(), configuration).unwrap();
        hsm.write_pin(PIN);
        let created = Command::new("softhsm2-util")
            .args(["--init-token", "--free", "--label", TOKEN, "--so-pin", "abcdef654321", "--pin", PIN])
            .env("SOFTHSM2_CONF", hsm.configuration())
            .output()
            .unwrap();
        assert!(created.status.success(), "{}", String::from_utf8_lossy(&created.stderr));
        hsm
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn tokens(&self) -> PathBuf {
        self.path("tokens")
    }

    fn configuration(&self) -> PathBuf {
        self.path("softhsm2.conf")
    }

    fn write_pin(&self, pin: &str) {
        // Recreate the file, so that its timestamp changes too.
        let path = self.path("pin");
        let _ = fs::remove_file(&path);
        fs::write(&path, format!("{pin}\n")).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
    }

    fn config(&self, key: &str) -> Pkcs11Config {
        let tools = std::env::var_os("CONCLAVE_TEST_TOOLS").expect("run the tests with `cargo xtask test --all`");
        let module = fs::canonicalize(Path::new(&tools).join("softhsm")).expect("SoftHSM is installed");
        let configuration = self.configuration().to_str().unwrap().to_owned();
        Pkcs11Config {
            helper: env!("CARGO_BIN_EXE_pkcs11-helper").into(),
            helper_arguments: Vec::new(),
            module,
            token: TOKEN.to_owned(),
            key: key.to_owned(),
            pin_file: self.path("pin"),
            refused_pin_note: Some(self.path("refused-pin")),
            environment: BTreeMap::from([("SOFTHSM2_CONF".to_owned(), configuration)]),
            timeout: TIMEOUT,
        }
    }

    fn provider(&self, key: &str) -> Pkcs11 {
        Pkcs11::new(self.config(key)).unwrap()
    }

    /// Returns a provider after creating its key on the token.
    fn with_key(&self, key: &str) -> Pkcs11 {
        let provider = self.provider(key);
        provider.create_key().unwrap();
        provider
    }
}

fn sealed_by(provider: &dyn RootKeyProvider) -> (Keyring, Vec<u8>) {
    let (keyring, unsealed) = Keyring::create(CLUSTER, &[provider], NOW).unwrap();
    (keyring, unsealed.barrier.seal(SealedKind::StateRecord, b"key", b"text"))
}

fn assert_unseals(keyring: &Keyring, provider: &dyn RootKeyProvider, sealed: &[u8]) {
    let unsealed = keyring.unseal(&[provider]).unwrap();
    assert_eq!(unsealed.barrier.open(SealedKind::StateRecord, b"key", sealed).unwrap().as_slice(), b"text");
}

fn kill(pid: u32) {
    let pid = rustix::process::Pid::from_raw(i32::try_from(pid).unwrap()).unwrap();
    rustix::process::kill_process(pid, rustix::process::Signal::KILL).unwrap();
}

#[test]
#[ignore = "softhsm"]
fn token_unwraps_root_key_after_restart() {
    let hsm = SoftHsm::new();
    let provider = hsm.with_key("root");
    assert_eq!(provider.id(), "pkcs11-conclave test/root");
    provider.health().unwrap();
    let (keyring, sealed) = sealed_by(&provider);
    assert_unseals(&keyring, &provider, &sealed);
    drop(provider);
    assert_unseals(&Keyring::decode(&keyring.encode()).unwrap(), &hsm.provider("root"), &sealed);
}

#[test]
#[ignore = "softhsm"]
fn unwrap_requires_matching_key_and_aad() {
    let hsm = SoftHsm::new();
    let one = hsm.with_key("one");
    let other = hsm.with_key("other");
    let (_, unsealed) = Keyring::create(CLUSTER, &[&one], NOW).unwrap();
    let wrap = one.wrap(&unsealed.root, b"aad").unwrap();
    assert!(one.unwrap(&wrap, b"aad").unwrap().expose_secret().ct_eq(unsealed.root.expose_secret()));
    assert!(matches!(one.unwrap(&wrap, b"other"), Err(ProviderError::Refused)));
    assert!(matches!(other.unwrap(&wrap, b"aad"), Err(ProviderError::Refused)));
    // Flip one bit in each of the token's IV, length, ciphertext and tag, and in the blob that follows them.
    for byte in [2, 13, 14, 16, 47, 48, 63, 64, wrap.len() - 1] {
        let mut changed = wrap.clone();
        changed[byte] ^= 1;
        assert!(one.unwrap(&changed, b"aad").is_err(), "byte {byte}");
    }
    one.health().unwrap();
}

#[test]
#[ignore = "softhsm"]
fn key_must_exist_and_is_created_once() {
    let hsm = SoftHsm::new();
    let missing = hsm.provider("root").health().unwrap_err().to_string();
    assert!(missing.ends_with("token conclave test has no AES key with the label root"), "{missing}");
    let provider = hsm.with_key("root");
    let twice = provider.create_key().unwrap_err().to_string();
    assert!(twice.contains("token conclave test already has a key with the label root"), "{twice}");
    provider.health().unwrap();
}

#[test]
#[ignore = "softhsm"]
fn helper_crash_fails_at_most_one_request() {
    let hsm = SoftHsm::new();
    let provider = hsm.with_key("root");
    let (keyring, sealed) = sealed_by(&provider);
    let first = provider.helper_pid().unwrap();
    kill(first);
    // The helper's exit may be noticed before the next request or during it.
    if let Err(error) = provider.health() {
        assert!(error.to_string().contains("its helper process exited"), "{error}");
    }
    assert_unseals(&keyring, &provider, &sealed);
    assert_ne!(provider.helper_pid().unwrap(), first);
}

#[test]
#[ignore = "softhsm"]
fn wrong_pin_is_tried_once() {
    let hsm = SoftHsm::new();
    hsm.with_key("root");
    hsm.write_pin("000000");
    let provider = hsm.provider("root");
    for _ in 0..2 {
        let rejected = provider.health().unwrap_err().to_string();
        assert!(rejected.contains("contains a PIN that the token rejected"), "{rejected}");
    }
    hsm.write_pin(PIN);
    provider.health().unwrap();
}

#[test]
#[ignore = "softhsm"]
fn missing_token_falls_back_to_other_provider() {
    let hsm = SoftHsm::new();
    let provider = hsm.with_key("root");
    let keyfile = Keyfile::create(hsm.path("keyfile")).unwrap();
    let (keyring, unsealed) = Keyring::create(CLUSTER, &[&provider, &keyfile], NOW).unwrap();
    let sealed = unsealed.barrier.seal(SealedKind::StateRecord, b"key", b"text");
    drop(provider);
    let aside = hsm.path("aside");
    fs::rename(hsm.tokens(), &aside).unwrap();
    fs::create_dir(hsm.tokens()).unwrap();

    let provider = hsm.provider("root");
    let rejected = keyring.unseal(&[&provider]).unwrap_err();
    assert!(matches!(rejected, UnsealError::Providers(_)));
    let rejected = rejected.to_string();
    assert!(rejected.contains("pkcs11 provider pkcs11-conclave test/root failed"), "{rejected}");
    assert!(rejected.ends_with("token conclave test was not found"), "{rejected}");

    let second = keyring.unseal(&[&provider, &keyfile]).unwrap();
    assert_eq!(second.opened_by, ProviderName::of(&keyfile));
    assert!(matches!(&second.failures[..], [failure] if failure.name.identifies(&provider)));
    assert!(second.barrier.open(SealedKind::StateRecord, b"key", &sealed).is_ok());

    // Once the token is back, the same provider works again.
    fs::remove_dir(hsm.tokens()).unwrap();
    fs::rename(&aside, hsm.tokens()).unwrap();
    assert_unseals(&keyring, &provider, &sealed);
}

/// The PIN and keys must not be visible to other users of the machine.
#[test]
#[ignore = "softhsm"]
fn pin_is_not_in_arguments_or_environment() {
    let hsm = SoftHsm::new();
    let provider = hsm.with_key("root");
    provider.health().unwrap();
    let process = Path::new("/proc").join(provider.helper_pid().unwrap().to_string());
    let holds_pin = |bytes: &[u8]| bytes.windows(PIN.len()).any(|window| window == PIN.as_bytes());
    assert!(!holds_pin(&fs::read(process.join("cmdline")).unwrap()));
    // Only root can inspect a non-dumpable process.
    if let Ok(environment) = fs::read(process.join("environ")) {
        assert!(!holds_pin(&environment));
        assert!(environment.starts_with(b"SOFTHSM2_CONF="), "it inherits nothing");
    }
}
