//! The token that local programs present, and the AWS credentials that are derived from it.

use std::fmt;
use std::fs::{self, DirBuilder, Metadata};
use std::io::ErrorKind;
use std::ops::RangeInclusive;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::Path;

use anyhow::{Context, anyhow, ensure};
use inject::file::{self, FileOptions};
use subtle::ConstantTimeEq;
use types::sigv4::hmac_sha256;
use zeroize::Zeroizing;

const RANDOM_BYTES: usize = 32;
/// The accepted length of a token that was not generated here.
const TOKEN_CHARS: RangeInclusive<usize> = 32..=1_024;

pub(crate) struct Token {
    text: Zeroizing<String>,
    /// Derived credentials survive a restart of the agent, and are valid nowhere else.
    pub(crate) access_key_id: String,
    pub(crate) secret_access_key: Zeroizing<String>,
}

impl Token {
    /// Reads the token file, or creates it. An existing token is kept, because programs may read it only once.
    pub(crate) fn load_or_create(path: &Path, options: FileOptions) -> anyhow::Result<Self> {
        let token = match fs::metadata(path) {
            Ok(metadata) => Self::load(path, &metadata, options),
            Err(error) if error.kind() == ErrorKind::NotFound => Self::create(path, options),
            Err(error) => Err(error.into()),
        };
        token.with_context(|| format!("cannot use the token file {}", path.display()))
    }

    pub(crate) fn new(text: &str) -> Self {
        let derive = |purpose: &str| {
            Zeroizing::new(hex::encode_upper(hmac_sha256(text.as_bytes(), purpose.as_bytes()).as_slice()))
        };
        Self {
            text: Zeroizing::new(text.to_owned()),
            access_key_id: format!("ASIA{}", &derive("access key ID")[..16]),
            secret_access_key: derive("secret access key"),
        }
    }

    /// Compares in constant time.
    pub(crate) fn matches(&self, presented: &[u8]) -> bool {
        self.text.as_bytes().ct_eq(presented).into()
    }

    fn load(path: &Path, metadata: &Metadata, options: FileOptions) -> anyhow::Result<Self> {
        ensure!(metadata.is_file(), "it is not a regular file");
        ensure!(
            [0, files::ownership::effective_uid()].contains(&metadata.uid()),
            "it belongs to another user, who may know the token. Delete it to generate a new token"
        );
        let mode = metadata.mode() & 0o777;
        ensure!(
            mode & 0o077 & !options.mode == 0,
            "its mode, {mode:04o}, allows more than `token_mode`. Delete it to generate a new token"
        );
        ensure!(
            options.group.is_none_or(|group| group == metadata.gid()),
            "its group is not `token_group`. Delete it to generate a new token"
        );
        let text = Zeroizing::new(files::read_text(path)?);
        let token = text.trim();
        ensure!(
            TOKEN_CHARS.contains(&token.len()) && token.bytes().all(|byte| byte.is_ascii_graphic()),
            "a token must have {} to {} printable ASCII characters. Delete the file to generate one",
            TOKEN_CHARS.start(),
            TOKEN_CHARS.end()
        );
        if token.len() != text.len() {
            tracing::warn!("the token file contains white space or a final newline, which some AWS SDKs reject");
        }
        Ok(Self::new(token))
    }

    fn create(path: &Path, options: FileOptions) -> anyhow::Result<Self> {
        let mut random = Zeroizing::new([0; RANDOM_BYTES]);
        getrandom::fill(random.as_mut_slice()).map_err(|error| anyhow!("cannot generate a token: {error}"))?;
        let text = Zeroizing::new(hex::encode(random.as_slice()));
        if let Some(directory) = path.parent() {
            let created = DirBuilder::new().recursive(true).mode(0o755).create(directory);
            created.context("cannot create its directory; choose another path with --token-file")?;
        }
        // No newline follows, because SDKs send the file's exact content as a header.
        file::replace(path, text.as_bytes(), options)?;
        Ok(Self::new(&text))
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token")
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    const OPTIONS: FileOptions = FileOptions { mode: 0o640, owner: None, group: None };

    #[test]
    fn token_survives_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("run/token");
        let first = Token::load_or_create(&path, OPTIONS).unwrap();
        assert!(first.matches(&fs::read(&path).unwrap()) && !first.matches(b""));
        assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o640);
        assert_eq!(Token::load_or_create(&path, OPTIONS).unwrap().secret_access_key, first.secret_access_key);
    }

    #[test]
    fn weak_or_exposed_token_is_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("token");
        for (length, mode) in [(0, 0o600), (31, 0o600), (64, 0o644), (64, 0o660)] {
            fs::write(&path, "a".repeat(length)).unwrap();
            fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
            assert!(Token::load_or_create(&path, OPTIONS).is_err(), "{length} {mode:o}");
        }
    }
}
