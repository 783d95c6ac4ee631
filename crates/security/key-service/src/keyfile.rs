//! The keyfile provider: a key in a file that only the server's user can read.

use std::fmt;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use hkdf::Hkdf;
use rustix::fs::{FileType, Mode, OFlags};
use sha2::Sha256;
use types::text::{self, TextDecodeError};
use zeroize::Zeroizing;

use crate::committing_aead::{self, KeyKind, SealingKey};
use crate::memory::LockedKey;
use crate::provider::{ProviderError, ProviderKind, RootKey, RootKeyProvider, Unattended};
use crate::random;

/// Maximum size of a keyfile. This is enough for the hexadecimal digits in UTF-16, plus surrounding whitespace.
const MAX_FILE_BYTES: usize = 1024;
const KEY_DIGITS: usize = 64;
/// Length of the key fingerprint in the provider ID.
const ID_BYTES: usize = 8;

const NAME: SealingKey = SealingKey { kind: KeyKind::Provider, account: None, id: [0; 16], number: 0 };

/// The ownership and permissions required of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FilePolicy {
    /// Owned by the process's user and accessible only to that user.
    OwnerOnly,
    /// Like `OwnerOnly`, but root may read the file of any owner.
    OwnerOrRoot,
    /// May also be owned by root and be group-readable.
    Credential,
}

/// A root-key provider whose key is stored in a file, as 32 raw bytes or 64 hexadecimal digits.
///
/// The file is read on every use, and the key is not cached. The file must be a regular file rather than a symbolic
/// link, be owned by the effective user, and grant no permissions to group or others.
///
/// The provider ID is a fingerprint of the key, so the wrong keyfile is detected and reported without attempting to
/// decrypt with it.
pub struct Keyfile {
    path: PathBuf,
    rule: FilePolicy,
    id: String,
}

impl Keyfile {
    /// Opens the keyfile at `path` and checks its permissions and content.
    pub fn open(path: impl Into<PathBuf>) -> Result<Self, ProviderError> {
        Self::open_with_policy(path.into(), FilePolicy::OwnerOnly)
    }

    /// Like [`Self::open`], but lets root read a node's keyfile. Never use it to add a provider to a keyring, because
    /// the file's owner could then choose the key.
    pub fn open_to_unseal(path: impl Into<PathBuf>) -> Result<Self, ProviderError> {
        Self::open_with_policy(path.into(), FilePolicy::OwnerOrRoot)
    }

    /// Opens a keyfile in the systemd credentials directory (`CREDENTIALS_DIRECTORY`).
    ///
    /// Such a file is kept in memory and may be owned by root, with an ACL that lets the unit's user read it. The ACL
    /// appears in the mode as group read permission.
    pub fn open_credential(directory: &Path, name: &str) -> Result<Self, ProviderError> {
        let path = directory.join(name);
        if path.parent() != Some(directory) || path.file_name() != Some(name.as_ref()) {
            return Err(ProviderError::Unsafe { path, why: "is not a file name in the credentials directory" });
        }
        Self::open_with_policy(path, FilePolicy::Credential)
    }

    fn open_with_policy(path: PathBuf, rule: FilePolicy) -> Result<Self, ProviderError> {
        let id = fingerprint(&read_key(&path, rule)?);
        Ok(Self { path, rule, id })
    }

    /// Durably writes a new key to `path`, in hexadecimal with mode 0600. Never overwrites an existing file.
    ///
    /// # Panics
    /// If the OS random number generator fails.
    pub fn create(path: impl Into<PathBuf>) -> Result<Self, ProviderError> {
        let path = path.into();
        let mut text = Zeroizing::new([b'\n'; 65]);
        hex::encode_to_slice(random::key().expose_secret(), &mut text[..64]).expect("32 bytes encode to 64 digits");
        atomic_file::create(&path, atomic_file::PRIVATE, text.as_slice()).map_err(io_error("create", &path))?;
        Self::open(path)
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Reads the key from the file.
    pub fn key(&self) -> Result<KeyfileKey, ProviderError> {
        let key = KeyfileKey::new(read_key(&self.path, self.rule)?);
        if key.id != self.id {
            return Err(ProviderError::Changed { path: self.path.clone() });
        }
        Ok(key)
    }
}

impl RootKeyProvider for Keyfile {
    fn id(&self) -> &str {
        &self.id
    }

    fn kind(&self) -> ProviderKind {
        ProviderKind::Keyfile
    }

    fn wrap(&self, root: &RootKey, aad: &[u8]) -> Result<Vec<u8>, ProviderError> {
        self.key()?.wrap(root, aad)
    }

    fn unwrap(&self, wrapped: &[u8], aad: &[u8]) -> Result<RootKey, ProviderError> {
        self.key()?.unwrap(wrapped, aad)
    }

    fn health(&self) -> Result<(), ProviderError> {
        self.key().map(drop)
    }
}

impl Unattended for Keyfile {}

impl fmt::Debug for Keyfile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Keyfile").field("path", &self.path).field("id", &self.id).finish()
    }
}

/// The key of a [`Keyfile`] in memory. It acts as the same provider.
pub struct KeyfileKey {
    key: LockedKey,
    id: String,
}

impl KeyfileKey {
    /// Returns `None` unless there are exactly 32 bytes.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        Some(Self::new(LockedKey::copy_from(bytes.try_into().ok()?)))
    }

    /// Parses the content of a keyfile. The error describes the content without quoting it.
    pub fn parse(content: &[u8]) -> Result<Self, String> {
        parse_key(content).map(Self::new)
    }

    fn new(key: LockedKey) -> Self {
        Self { id: fingerprint(&key), key }
    }

    pub fn expose_secret(&self) -> &[u8] {
        self.key.expose_secret()
    }
}

impl RootKeyProvider for KeyfileKey {
    fn id(&self) -> &str {
        &self.id
    }

    fn kind(&self) -> ProviderKind {
        ProviderKind::Keyfile
    }

    fn wrap(&self, root: &RootKey, aad: &[u8]) -> Result<Vec<u8>, ProviderError> {
        Ok(committing_aead::wrap_key(&random::bytes(), &NAME, &self.key, aad, root.expose_secret()))
    }

    fn unwrap(&self, wrapped: &[u8], aad: &[u8]) -> Result<RootKey, ProviderError> {
        let root = committing_aead::unwrap_key(&NAME, &self.key, aad, wrapped);
        root.map(RootKey::from_secret).map_err(|_| ProviderError::Refused)
    }

    fn health(&self) -> Result<(), ProviderError> {
        Ok(())
    }
}

impl fmt::Debug for KeyfileKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("KeyfileKey")
    }
}

fn fingerprint(key: &LockedKey) -> String {
    let mut id = [0; ID_BYTES];
    let expander = Hkdf::<Sha256>::from_prk(key.expose_secret()).expect("32 bytes is a valid PRK length");
    expander.expand(b"conclave/keyfile/id/v1", &mut id).expect("8 bytes is a valid HKDF output length");
    format!("keyfile-{}", hex::encode(id))
}

fn read_key(path: &Path, rule: FilePolicy) -> Result<LockedKey, ProviderError> {
    let mut file = open_checked(path, rule)?;
    let mut buffer = Zeroizing::new([0; MAX_FILE_BYTES + 1]);
    let mut filled = 0;
    loop {
        match file.read(&mut buffer[filled..]) {
            Ok(0) => break,
            Ok(count) => filled += count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(io_error("read", path)(error)),
        }
    }
    parse_key(&buffer[..filled]).map_err(|why| ProviderError::Malformed { path: path.to_owned(), why })
}

/// Parses a keyfile. The error describes the content without quoting it.
fn parse_key(content: &[u8]) -> Result<LockedKey, String> {
    if let Ok(raw) = content.try_into() {
        return Ok(LockedKey::copy_from(raw));
    }
    if content.len() > MAX_FILE_BYTES {
        return Err(format!("it is larger than {MAX_FILE_BYTES} bytes"));
    }
    let text = Zeroizing::new(text::decode(content.to_vec()).map_err(|error| match error {
        TextDecodeError::Nul(_) if content.len() >= 2 * KEY_DIGITS => error.to_string(),
        _ => format!("it contains {} bytes of non-text data", content.len()),
    })?);
    let digits = text.trim();
    if digits.is_empty() {
        return Err("it is empty".to_owned());
    }
    if digits.contains(['\n', '\r']) {
        return Err("it has more than one line".to_owned());
    }
    if let Some(index) = digits.chars().position(|c| !c.is_ascii_hexdigit()) {
        return Err(format!("character {} is not a hexadecimal digit", index + 1));
    }
    LockedKey::try_init_with(|key| hex::decode_to_slice(digits, key))
        .map_err(|_| format!("it has {} digits", digits.len()))
}

/// Opens the file, then checks the open descriptor rather than the path, to avoid a race.
pub(crate) fn open_checked(path: &Path, rule: FilePolicy) -> Result<File, ProviderError> {
    let refuse = |why| ProviderError::Unsafe { path: path.to_owned(), why };
    // Without NONBLOCK, opening a FIFO would block until it has a writer.
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file = match rustix::fs::open(path, flags, Mode::empty()) {
        Ok(file) => file,
        Err(rustix::io::Errno::LOOP) => return Err(refuse("is a symbolic link: use the path of the file itself")),
        Err(errno) => return Err(io_error("open", path)(errno.into())),
    };
    let stat = rustix::fs::fstat(&file).map_err(|errno| io_error("inspect", path)(errno.into()))?;
    if FileType::from_raw_mode(stat.st_mode) != FileType::RegularFile {
        return Err(refuse("is not a regular file"));
    }
    let own = stat.st_uid == rustix::process::geteuid().as_raw();
    let (may_own, forbidden) = match rule {
        FilePolicy::OwnerOnly => (own, 0o077),
        FilePolicy::OwnerOrRoot => (own || rustix::process::geteuid().is_root(), 0o077),
        FilePolicy::Credential => (own || stat.st_uid == 0, 0o037),
    };
    if !may_own {
        return Err(refuse(
            "is not owned by the user that runs this process: run it as the owner, or change the owner \
            with `chown`",
        ));
    }
    if stat.st_mode & forbidden != 0 {
        return Err(refuse("is accessible to users other than its owner: restrict it with `chmod 600`"));
    }
    Ok(File::from(file))
}

pub(crate) fn io_error(what: &'static str, path: &Path) -> impl Fn(io::Error) -> ProviderError {
    let path = path.to_owned();
    move |source| ProviderError::Io { what, path: path.clone(), source }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::{PermissionsExt, symlink};

    use super::*;

    fn put(path: &Path, content: &[u8], mode: u32) {
        fs::write(path, content).unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
    }

    #[test]
    fn raw_and_hex_keyfiles_are_equivalent() {
        let dir = tempfile::tempdir().unwrap();
        let key = [0xa5; 32];
        let digits = hex::encode(key);
        let mut ids = Vec::new();
        for (name, content) in [
            ("raw", key.to_vec()),
            ("hex", digits.clone().into_bytes()),
            ("line", format!("{digits}\n").into_bytes()),
            ("crlf", format!("{}\r\n", digits.to_uppercase()).into_bytes()),
            ("mark", format!("\u{feff}{digits}\r\n").into_bytes()),
            ("spaces", format!("\n {digits} \r\n\r\n").into_bytes()),
            ("utf-16", format!("\u{feff}{digits}\r\n").encode_utf16().flat_map(u16::to_le_bytes).collect()),
        ] {
            let path = dir.path().join(name);
            put(&path, &content, 0o400);
            ids.push(Keyfile::open(path).unwrap().id().to_owned());
        }
        assert!(ids.iter().all(|id| *id == ids[0]), "{ids:?}");
    }

    #[test]
    fn malformed_keyfiles_are_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("key");
        let marked_twice = "\u{feff}".repeat(2) + &"a".repeat(64);
        for content in [
            &b""[..],
            &[1; 31],
            &[1; 33],
            &[b'g'; 64],
            &[b'a'; 63],
            &[b'a'; 65],
            &[b'a'; 66],
            &[b'a'; 500],
            marked_twice.as_bytes(),
        ] {
            put(&path, content, 0o600);
            assert!(matches!(Keyfile::open(&path), Err(ProviderError::Malformed { .. })), "{} bytes", content.len());
        }
    }

    #[test]
    fn loose_permissions_are_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("key");
        for mode in [0o644, 0o640, 0o660, 0o620, 0o601, 0o604, 0o610] {
            put(&path, &[1; 32], mode);
            assert!(matches!(Keyfile::open(&path), Err(ProviderError::Unsafe { .. })), "mode {mode:o}");
        }
        put(&path, &[1; 32], 0o600);
        Keyfile::open(&path).unwrap();
    }

    #[test]
    fn credential_may_only_be_group_readable() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("root-key");
        put(&path, &[1; 32], 0o600);
        for (mode, may) in [(0o400, true), (0o440, true), (0o460, false), (0o444, false), (0o450, false)] {
            fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
            let opened = Keyfile::open_credential(dir.path(), "root-key");
            assert_eq!(opened.is_ok(), may, "mode {mode:o}");
            assert_eq!(opened.and_then(|keyfile| keyfile.health()).is_ok(), may, "mode {mode:o}");
        }
        for name in ["", ".", "..", "../root-key", "/etc/passwd", "a/b", "root-key/"] {
            let rejected = Keyfile::open_credential(dir.path(), name);
            assert!(matches!(rejected, Err(ProviderError::Unsafe { .. } | ProviderError::Io { .. })), "{name}");
        }
    }

    #[test]
    fn file_of_another_user_is_rejected() {
        // Changing a file's owner requires privileges, so the test is skipped without them.
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("key");
        put(&path, &[1; 32], 0o600);
        if std::os::unix::fs::chown(&path, Some(65_534), None).is_err() {
            return;
        }
        let rejected = Keyfile::open(&path).unwrap_err().to_string();
        assert!(rejected.contains("is not owned by the user") || rejected.contains("could not open"), "{rejected}");
    }

    #[test]
    fn symlinks_directories_and_pipes_are_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let target = dir.path().join("key");
        put(&target, &[1; 32], 0o600);
        let link = dir.path().join("link");
        symlink(&target, &link).unwrap();
        assert!(Keyfile::open(&link).unwrap_err().to_string().contains("is a symbolic link"));
        assert!(Keyfile::open(dir.path()).unwrap_err().to_string().ends_with("is not a regular file"));
        let pipe = dir.path().join("pipe");
        rustix::fs::mknodat(rustix::fs::CWD, &pipe, FileType::Fifo, Mode::RUSR | Mode::WUSR, 0).unwrap();
        assert!(Keyfile::open(&pipe).unwrap_err().to_string().ends_with("is not a regular file"));
    }

    #[test]
    fn create_is_private_and_never_overwrites() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("key");
        let created = Keyfile::create(&path).unwrap();
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o7777, 0o600);
        let content = fs::read(&path).unwrap();
        assert!(matches!(Keyfile::create(&path), Err(ProviderError::Io { what: "create", .. })));
        assert_eq!(fs::read(&path).unwrap(), content);
        assert_eq!(Keyfile::open(&path).unwrap().id(), created.id());
    }

    #[test]
    fn unwrap_requires_same_key_and_aad() {
        let dir = tempfile::tempdir().unwrap();
        let keyfile = Keyfile::create(dir.path().join("key")).unwrap();
        let other = Keyfile::create(dir.path().join("other")).unwrap();
        let root = RootKey::generate();
        let wrapped = keyfile.wrap(&root, b"here").unwrap();
        assert!(keyfile.unwrap(&wrapped, b"here").unwrap().expose_secret().ct_eq(root.expose_secret()));
        assert!(matches!(keyfile.unwrap(&wrapped, b"there"), Err(ProviderError::Refused)));
        assert!(matches!(other.unwrap(&wrapped, b"here"), Err(ProviderError::Refused)));
    }

    #[test]
    fn replaced_keyfile_is_detected() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("key");
        let keyfile = Keyfile::create(&path).unwrap();
        keyfile.health().unwrap();
        put(&path, &[7; 32], 0o600);
        assert!(matches!(keyfile.health(), Err(ProviderError::Changed { .. })));
        put(&path, &[7; 32], 0o644);
        assert!(matches!(keyfile.health(), Err(ProviderError::Unsafe { .. })));
    }

    #[test]
    fn malformed_keyfile_error_gives_cause() {
        let digits = "a".repeat(KEY_DIGITS);
        for (content, cause) in [
            (b"\r\n".to_vec(), "it is empty"),
            (digits[1..].into(), "it has 63 digits"),
            (format!("\"{digits}\"").into(), "character 1 is not a hexadecimal digit"),
            (format!("# root key\n{digits}").into(), "it has more than one line"),
            (vec![0xa5; 33], "it contains 33 bytes of non-text data"),
        ] {
            assert_eq!(parse_key(&content).err().as_deref(), Some(cause));
        }
    }

    #[test]
    fn raw_key_is_never_trimmed() {
        let raw = [b"\n ".as_slice(), &[7; 28], b" \n"].concat();
        assert_eq!(parse_key(&raw).unwrap().expose_secret().as_slice(), raw);
    }

    #[test]
    fn root_unseals_with_the_private_file_of_another_user() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("key");
        put(&path, &[1; 32], 0o600);
        if std::os::unix::fs::chown(&path, Some(65_534), None).is_err() || fs::read(&path).is_err() {
            return;
        }
        assert!(Keyfile::open_to_unseal(&path).unwrap().key().is_ok());
        put(&path, &[1; 32], 0o640);
        assert!(Keyfile::open_to_unseal(&path).is_err());
    }
}
