//! The PKCS#11 provider, whose key never leaves a hardware security module (HSM).
//!
//! A PKCS#11 library is vendor code that runs in the address space of the process that loads it. It is therefore loaded
//! by a helper process: the same binary in a hidden mode, [`helper_main`], which serves requests over a pipe. If the
//! library crashes or hangs, only the provider becomes unavailable, and the next use starts a new helper.
//!
//! ```text
//! wrap = version u8 = 1 | IV length u8 | IV | length u16 | encrypted wrapping key | key blob
//! ```
//!
//! Each wrapped root key has its own random wrapping key. The token encrypts the wrapping key with AES-GCM under a
//! non-extractable key that the token generated, using `"conclave/pkcs11/v1" | SHA-256(aad)` as the AAD. The key blob
//! is the root key, encrypted under the wrapping key in the key-committing mode, because GCM alone does not commit to a
//! key. The blob's AAD is the caller's AAD followed by the fields that precede the blob.

mod helper;
mod pin_guard;
mod protocol;
mod token;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt;
use std::io;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{self, ChildStdin, Command, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use sha2::{Digest, Sha256};
use zeroize::Zeroizing;

use self::pin_guard::{PinId, PinState, REJECTED_PINS, accepted_pins};
use self::protocol::{HelperResponse, Request};
use crate::committing_aead::{self, KeyKind, SealingKey};
use crate::encoding::{Reader, put_prefixed};
use crate::keyfile;
use crate::memory::LockedKey;
use crate::provider::{ProviderError, ProviderKind, RootKey, RootKeyProvider, Unattended};
use crate::random;

pub use self::helper::main as helper_main;
pub use self::token::{InvalidToken, PKCS11_HELPER, Token, token_timeout_s};

const VERSION: u8 = 1;
const AAD_LABEL: &[u8] = b"conclave/pkcs11/v1";
const NAME: SealingKey = SealingKey { kind: KeyKind::Provider, account: None, id: [0; 16], number: 0 };
const MAX_IV_BYTES: usize = 64;
/// Maximum size of the encrypted wrapping key, including its tag.
const MAX_ENCRYPTED_BYTES: usize = 256;

/// The configuration of a PKCS#11 provider.
#[derive(Clone, Debug)]
pub struct Pkcs11Config {
    /// The binary that runs [`helper_main`] in a hidden mode.
    pub helper: PathBuf,
    /// The arguments that select that mode.
    pub helper_arguments: Vec<OsString>,
    /// The PKCS#11 library.
    pub module: PathBuf,
    /// The label of the token.
    pub token: String,
    /// The label of the key in the token.
    pub key: String,
    /// A file with the token's user PIN, subject to the same permission checks as a keyfile. A trailing line break is
    /// ignored.
    pub pin_file: PathBuf,
    /// A marker file that tells later processes that the token rejected the PIN. It contains nothing derived from the
    /// PIN.
    pub refused_pin_note: Option<PathBuf>,
    /// The helper's entire environment, for example `SOFTHSM2_CONF`. Nothing is inherited.
    pub environment: BTreeMap<String, String>,
    /// Timeout for each response from the helper.
    pub timeout: Duration,
}

/// A root-key provider whose key is in a PKCS#11 token.
///
/// Tokens lock after repeated wrong PINs, so a rejected PIN is not retried by any provider until the PIN file changes.
pub struct Pkcs11 {
    config: Pkcs11Config,
    id: String,
    link: Mutex<Link>,
}

#[derive(Default)]
struct Link {
    child: Option<HelperProcess>,
}

impl Pkcs11 {
    /// Creates a provider without contacting the token.
    ///
    /// # Errors
    /// [`ProviderError::Label`] if a label is invalid.
    pub fn new(config: Pkcs11Config) -> Result<Self, ProviderError> {
        // PKCS#11 limits token labels to 32 bytes.
        let is_label = |text: &str, max| (1..=max).contains(&text.len()) && !text.contains(char::is_control);
        if !is_label(&config.token, 32) || !is_label(&config.key, 128) {
            return Err(ProviderError::Label);
        }
        let id = format!("pkcs11-{}/{}", config.token, config.key);
        Ok(Self { config, id, link: Mutex::default() })
    }

    /// Generates the key in the token: AES-256, sensitive and non-extractable.
    ///
    /// # Errors
    /// [`ProviderError::Unavailable`], including when a key with that label already exists.
    pub fn create_key(&self) -> Result<(), ProviderError> {
        let mut link = self.link();
        link.child = None;
        // Drop the helper, so that the next use opens the key in the same way as at server startup.
        self.start(true).map(drop)
    }

    /// Checks the library and the PIN file without contacting the token, so that no PIN attempt is used.
    ///
    /// # Errors
    /// Fails if either file is unusable, or if the token has already rejected the PIN.
    pub fn check_files(&self) -> Result<(), ProviderError> {
        let config = &self.config;
        std::fs::File::open(&config.module).map_err(keyfile::io_error("open", &config.module))?;
        if REJECTED_PINS.contains(&self.pin(), &self.pin_state()?, config.refused_pin_note.as_deref()) {
            return Err(self.pin_rejected_error());
        }
        Ok(())
    }

    /// Returns whether the PIN file has changed since this process last logged in with it.
    pub fn has_untested_pin(&self) -> bool {
        let accepted = accepted_pins().get(&self.pin()).cloned();
        accepted.zip(self.pin_state().ok()).is_some_and(|(accepted, current)| accepted != current)
    }

    /// Returns the process ID of the helper, if there is one.
    pub fn helper_pid(&self) -> Option<u32> {
        self.link().child.as_ref().map(|child| child.process.id())
    }

    fn call(&self, request: &Request<'_>) -> Result<Zeroizing<Vec<u8>>, ProviderError> {
        let mut link = self.link();
        if link.child.as_mut().is_none_or(HelperProcess::has_exited) {
            link.child = None;
            link.child = Some(self.start(false)?);
        }
        let Some(child) = link.child.as_mut() else { return Err(unavailable("its helper process is not running")) };
        // If the token was removed and reinserted, the helper logs in again with the current content of the PIN file.
        let state = self.pin_state();
        let result = match child.call(request, self.config.timeout) {
            Ok(HelperResponse::PinRefused) => Err(self.record_pin_rejection(state?)),
            Ok(response) => self.interpret_response(response),
            Err(error) => Err(error),
        };
        // After any helper failure, the next use starts a new helper.
        if !matches!(result, Ok(_) | Err(ProviderError::Refused)) {
            link.child = None;
        }
        result
    }

    /// Starts a helper and makes it open or create the key.
    fn start(&self, create: bool) -> Result<HelperProcess, ProviderError> {
        let config = &self.config;
        let pin = self.pin();
        let state = self.pin_state()?;
        let note = config.refused_pin_note.as_deref();
        if REJECTED_PINS.contains(&pin, &state, note) {
            return Err(self.pin_rejected_error());
        }
        let mut child = HelperProcess::start(config)?;
        let request = Request::Open {
            module: config.module.as_os_str().as_encoded_bytes(),
            token: config.token.as_bytes(),
            key: config.key.as_bytes(),
            pin_file: config.pin_file.as_os_str().as_encoded_bytes(),
            create,
        };
        match child.call(&request, config.timeout)? {
            HelperResponse::PinRefused => Err(self.record_pin_rejection(state)),
            response => {
                self.interpret_response(response)?;
                REJECTED_PINS.remove(&pin, note);
                accepted_pins().insert(pin, state);
                Ok(child)
            }
        }
    }

    fn interpret_response(&self, response: HelperResponse) -> Result<Zeroizing<Vec<u8>>, ProviderError> {
        match response {
            HelperResponse::Done(body) => Ok(body),
            HelperResponse::Refused => Err(ProviderError::Refused),
            HelperResponse::PinRefused => Err(self.pin_rejected_error()),
            HelperResponse::NoKey => {
                Err(ProviderError::NoKey { token: self.config.token.clone(), key: self.config.key.clone() })
            }
            HelperResponse::Failed(why) => Err(ProviderError::Unavailable(why)),
        }
    }

    fn pin(&self) -> PinId {
        PinId { token: self.config.token.clone(), file: self.config.pin_file.clone() }
    }

    fn pin_state(&self) -> Result<PinState, ProviderError> {
        let path = &self.config.pin_file;
        let file = keyfile::open_checked(path, keyfile::FilePolicy::OwnerOnly)?;
        PinState::of(&file).map_err(keyfile::io_error("inspect", path))
    }

    fn record_pin_rejection(&self, state: PinState) -> ProviderError {
        let note = self.config.refused_pin_note.as_deref();
        match REJECTED_PINS.add(self.pin(), state, note) {
            Ok(()) => self.pin_rejected_error(),
            Err(source) => {
                let path = note.unwrap_or(&self.config.pin_file).into();
                ProviderError::Io { what: "record the token's rejection of the PIN in", path, source }
            }
        }
    }

    fn pin_rejected_error(&self) -> ProviderError {
        let why = "contains a PIN that the token rejected; it will not be retried until the file changes";
        ProviderError::Content { path: self.config.pin_file.clone(), why }
    }

    fn link(&self) -> MutexGuard<'_, Link> {
        self.link.lock()
    }
}

impl RootKeyProvider for Pkcs11 {
    fn id(&self) -> &str {
        &self.id
    }

    fn kind(&self) -> ProviderKind {
        ProviderKind::Pkcs11
    }

    fn wrap(&self, root: &RootKey, aad: &[u8]) -> Result<Vec<u8>, ProviderError> {
        let wrapping = random::key();
        let response = self.call(&Request::Encrypt { aad: &token_aad(aad), plaintext: wrapping.expose_secret() })?;
        let mut reader = Reader::new(&response);
        let iv = reader.prefixed().filter(|iv| (1..=MAX_IV_BYTES).contains(&iv.len()));
        let iv = iv.ok_or_else(|| unavailable("the token returned no IV"))?;
        let encrypted = reader.rest();
        if encrypted.len() > MAX_ENCRYPTED_BYTES {
            return Err(unavailable("the token returned a ciphertext that is too long"));
        }
        let mut wrap = vec![VERSION, u8::try_from(iv.len()).unwrap_or_default()];
        wrap.extend_from_slice(iv);
        put_prefixed(&mut wrap, encrypted);
        let blob =
            committing_aead::wrap_key(&random::bytes(), &NAME, &wrapping, &[aad, &wrap].concat(), root.expose_secret());
        wrap.extend_from_slice(&blob);
        Ok(wrap)
    }

    fn unwrap(&self, wrapped: &[u8], aad: &[u8]) -> Result<RootKey, ProviderError> {
        let wrap = Wrap::parse(wrapped)?;
        let request = Request::Decrypt { iv: wrap.iv, aad: &token_aad(aad), ciphertext: wrap.encrypted };
        let wrapping = self.call(&request)?;
        let wrapping = wrapping.as_slice().try_into().map_err(|_| ProviderError::Refused)?;
        wrap.open(&LockedKey::copy_from(wrapping), aad)
    }

    /// Checks that the token can encrypt and decrypt with the key.
    fn health(&self) -> Result<(), ProviderError> {
        self.call(&Request::Check).map(drop)
    }
}

impl Unattended for Pkcs11 {}

impl fmt::Debug for Pkcs11 {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pkcs11").field("id", &self.id).field("module", &self.config.module).finish_non_exhaustive()
    }
}

/// The parsed fields of a wrapped root key.
struct Wrap<'a> {
    head: &'a [u8],
    iv: &'a [u8],
    encrypted: &'a [u8],
    blob: &'a [u8],
}

impl<'a> Wrap<'a> {
    fn parse(bytes: &'a [u8]) -> Result<Self, ProviderError> {
        const SHORT: ProviderError = ProviderError::Form("too few bytes");
        let mut reader = Reader::new(bytes);
        if reader.u8().ok_or(SHORT)? != VERSION {
            return Err(ProviderError::Form("an unknown version"));
        }
        let iv_bytes = reader.u8().ok_or(SHORT)?;
        let iv = reader.take(usize::from(iv_bytes)).ok_or(SHORT)?;
        let encrypted = reader.prefixed().ok_or(SHORT)?;
        if iv.is_empty() || iv.len() > MAX_IV_BYTES || encrypted.len() > MAX_ENCRYPTED_BYTES {
            return Err(ProviderError::Form("a field with an invalid length"));
        }
        let blob = reader.rest();
        Ok(Self { head: &bytes[..bytes.len() - blob.len()], iv, encrypted, blob })
    }

    fn open(&self, wrapping: &LockedKey, aad: &[u8]) -> Result<RootKey, ProviderError> {
        let root = committing_aead::unwrap_key(&NAME, wrapping, &[aad, self.head].concat(), self.blob);
        root.map(RootKey::from_secret).map_err(|_| ProviderError::Refused)
    }
}

fn token_aad(aad: &[u8]) -> Vec<u8> {
    [AAD_LABEL, &Sha256::digest(aad)].concat()
}

fn unavailable(reason: &str) -> ProviderError {
    ProviderError::Unavailable(reason.to_owned())
}

/// The helper process, which is killed on drop.
struct HelperProcess {
    process: process::Child,
    requests: ChildStdin,
    responses: Receiver<io::Result<Zeroizing<Vec<u8>>>>,
}

impl HelperProcess {
    fn start(config: &Pkcs11Config) -> Result<Self, ProviderError> {
        let cannot = |error| ProviderError::Unavailable(format!("its helper process failed to start: {error}"));
        let mut process = Command::new(&config.helper)
            .args(&config.helper_arguments)
            .env_clear()
            .envs(&config.environment)
            .current_dir("/")
            // Keep signals sent to the server's process group from reaching the helper. The helper exits when its pipe
            // closes.
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::inherit())
            .spawn()
            .map_err(cannot)?;
        let (Some(requests), Some(mut output)) = (process.stdin.take(), process.stdout.take()) else {
            return Err(unavailable("its helper process has no pipes"));
        };
        let (send, responses) = mpsc::sync_channel(1);
        let reader = std::thread::Builder::new().name("pkcs11".to_owned());
        let read = move || {
            loop {
                let frame = protocol::read_frame(&mut output);
                let is_last = frame.is_err();
                if send.send(frame).is_err() || is_last {
                    return;
                }
            }
        };
        let child = Self { process, requests, responses };
        reader.spawn(read).map_err(cannot)?;
        Ok(child)
    }

    fn has_exited(&mut self) -> bool {
        !matches!(self.process.try_wait(), Ok(None))
    }

    /// Sends a request and waits for the response. Only one request is in flight at a time, and the helper reads each
    /// request before responding, so the write always fits into the pipe.
    fn call(&mut self, request: &Request<'_>, timeout: Duration) -> Result<HelperResponse, ProviderError> {
        let ended = |error: io::Error| ProviderError::Unavailable(format!("its helper process exited: {error}"));
        protocol::write_frame(&mut self.requests, &request.encode()).map_err(ended)?;
        match self.responses.recv_timeout(timeout) {
            Ok(Ok(frame)) => {
                HelperResponse::decode(&frame).ok_or_else(|| unavailable("its helper process sent an invalid response"))
            }
            Ok(Err(error)) => Err(ended(error)),
            Err(RecvTimeoutError::Timeout) => {
                Err(ProviderError::Unavailable(format!("no response within {timeout:?}")))
            }
            Err(RecvTimeoutError::Disconnected) => Err(unavailable("its helper process exited")),
        }
    }
}

impl Drop for HelperProcess {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;
    use std::path::Path;
    use std::time::SystemTime;

    use proptest::prelude::*;

    use super::*;
    use crate::golden::Golden;

    /// Returns a provider whose helper is a shell script.
    fn with_script(dir: &Path, script: &str, timeout: Duration) -> Pkcs11 {
        let pin_file = dir.join("pin");
        fs::write(&pin_file, "1234\n").unwrap();
        fs::set_permissions(&pin_file, fs::Permissions::from_mode(0o600)).unwrap();
        Pkcs11::new(Pkcs11Config {
            helper: "/bin/sh".into(),
            helper_arguments: vec!["-c".into(), script.into()],
            module: "/nowhere".into(),
            token: "token".to_owned(),
            key: "key".to_owned(),
            pin_file,
            refused_pin_note: Some(dir.join("refused-pin")),
            environment: BTreeMap::new(),
            timeout,
        })
        .unwrap()
    }

    fn health_error(provider: &Pkcs11) -> String {
        provider.health().unwrap_err().to_string()
    }

    #[test]
    fn faulty_helper_makes_provider_unavailable() {
        let dir = tempfile::tempdir().unwrap();
        let long = Duration::from_secs(60);
        for (script, timeout, what) in [
            ("exit 3", long, "its helper process exited"),
            ("kill -9 $$", long, "its helper process exited"),
            ("exec sleep 1000", Duration::from_millis(50), "no response within 50ms"),
            (
                "printf '\\001\\000\\000\\000\\377'; exec sleep 1000",
                long,
                "its helper process sent an invalid response",
            ),
            (
                "printf '\\377\\377\\377\\377'; exec sleep 1000",
                long,
                "its helper process exited: a frame of 4294967295 bytes",
            ),
        ] {
            let provider = with_script(dir.path(), script, timeout);
            let message = health_error(&provider);
            assert!(message.contains(what), "{script}: {message}");
            assert_eq!(provider.helper_pid(), None, "{script}");
        }
        let mut config = with_script(dir.path(), "", long).config;
        config.helper = "/nowhere".into();
        assert!(health_error(&Pkcs11::new(config).unwrap()).contains("its helper process failed to start"));
    }

    #[test]
    fn rejected_pin_waits_for_file_change() {
        let dir = tempfile::tempdir().unwrap();
        let tried = dir.path().join("tried");
        // Rejects the PIN in the first request and records the attempt.
        let script = format!("echo >> {}; printf '\\001\\000\\000\\000\\002'; cat > /dev/null", tried.display());
        let provider = with_script(dir.path(), &script, Duration::from_secs(60));
        for _ in 0..3 {
            assert!(health_error(&provider).contains("contains a PIN that the token rejected"));
            assert_eq!(fs::read(&tried).unwrap().len(), 1);
        }
        // A new provider, like the one that a sealed node creates for each attempt.
        let another = Pkcs11::new(provider.config.clone()).unwrap();
        assert!(health_error(&another).contains("contains a PIN that the token rejected"));
        assert_eq!(fs::read(&tried).unwrap().len(), 1);
        let later = SystemTime::now() + Duration::from_secs(5);
        fs::File::open(&provider.config.pin_file).unwrap().set_modified(later).unwrap();
        assert!(health_error(&another).contains("contains a PIN that the token rejected"));
        assert_eq!(fs::read(&tried).unwrap().len(), 2);
        // The original content, with a new modification time.
        fs::write(&provider.config.pin_file, "1234\n").unwrap();
        assert!(health_error(&provider).contains("contains a PIN that the token rejected"));
        assert_eq!(fs::read(&tried).unwrap().len(), 3);
    }

    #[test]
    fn failure_to_record_rejection_is_reported() {
        let dir = tempfile::tempdir().unwrap();
        let script = "printf '\\001\\000\\000\\000\\002'; cat > /dev/null";
        let mut config = with_script(dir.path(), script, Duration::from_secs(60)).config;
        config.refused_pin_note = Some(dir.path().join("nowhere/note"));
        let provider = Pkcs11::new(config).unwrap();
        assert!(health_error(&provider).contains("could not record the token's rejection of the PIN in"));
        assert!(health_error(&provider).contains("contains a PIN that the token rejected"));
    }

    #[test]
    fn world_readable_pin_file_is_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let provider = with_script(dir.path(), "exit 0", Duration::from_secs(60));
        fs::set_permissions(&provider.config.pin_file, fs::Permissions::from_mode(0o644)).unwrap();
        assert!(matches!(provider.health(), Err(ProviderError::Unsafe { .. })));
    }

    /// The helper replays the token's responses from the golden file, which pins the format and the AAD.
    #[test]
    fn golden_wrap_opens_and_detects_tampering() {
        let golden = Golden::parse(include_str!("../../../../tests/golden/key-service/pkcs11.txt"));
        let dir = tempfile::tempdir().unwrap();
        let message = [&33u32.to_le_bytes()[..], &[0], golden.bytes("wrapping")].concat();
        let message: String = message.iter().map(|byte| format!("\\{byte:03o}")).collect();
        // Responses to the open and decrypt requests.
        let script = format!("printf '\\001\\000\\000\\000\\000{message}'; exec cat > /dev/null");
        let provider = with_script(dir.path(), &script, Duration::from_secs(60));
        let wrap = golden.bytes("wrap");
        let aad = golden.bytes("aad");
        let root = provider.unwrap(wrap, aad).unwrap();
        assert_eq!(root.expose_secret().expose_secret(), golden.array("root"));

        let wrapping = LockedKey::copy_from(golden.array("wrapping"));
        let open = |wrap: &[u8], aad: &[u8]| Wrap::parse(wrap)?.open(&wrapping, aad).map(drop);
        open(wrap, aad).unwrap();
        assert!(matches!(open(wrap, b"other"), Err(ProviderError::Refused)));
        for bit in 0..wrap.len() * 8 {
            let mut changed = wrap.to_vec();
            changed[bit / 8] ^= 1 << (bit % 8);
            assert!(open(&changed, aad).is_err(), "bit {bit}");
        }
        for length in 0..wrap.len() {
            assert!(open(&wrap[..length], aad).is_err(), "{length} bytes");
        }
    }

    #[test]
    fn invalid_labels_are_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let config = with_script(dir.path(), "", Duration::from_secs(1)).config;
        for (token, key) in [("", "key"), ("token", ""), ("to\nken", "key"), (&"t".repeat(33), "key")] {
            let config = Pkcs11Config { token: token.to_owned(), key: key.to_owned(), ..config.clone() };
            assert!(matches!(Pkcs11::new(config), Err(ProviderError::Label)), "{token:?} {key:?}");
        }
    }

    proptest! {
        #[test]
        fn wrap_parser_never_panics(bytes in proptest::collection::vec(any::<u8>(), 0..128)) {
            if let Ok(wrap) = Wrap::parse(&bytes) {
                prop_assert_eq!(wrap.head.len() + wrap.blob.len(), bytes.len());
            }
        }
    }
}
