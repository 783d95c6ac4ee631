//! The `backup` target of `tests/fuzz`.

use std::sync::{Arc, LazyLock};

use key_service::{Barrier, Keyfile};

use super::BackupReader;

/// A valid backup. Its keyring is used to decrypt the mutated backups.
const ORIGINAL: &[u8] = include_bytes!("../../../../../tests/fuzz/corpus/backup/full");
const ROOT_KEY: &str = "1112131415161718191a1b1c1d1e1f202122232425262728292a2b2c2d2e2f30\n";

static BARRIER: LazyLock<Arc<Barrier>> = LazyLock::new(|| {
    // A temporary file has mode 0600, as a keyfile must.
    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    std::fs::write(&file, ROOT_KEY).expect("a writable temporary file");
    let keyfile = Keyfile::open(file.path()).expect("a valid keyfile");
    let reader = BackupReader::begin(ORIGINAL).expect("a valid backup");
    Arc::new(reader.header().keyring.unseal(&[&keyfile]).expect("the backup's keyfile").barrier)
});

/// Reads a file as a backup, both with and without the key.
///
/// # Panics
/// If a file passes the full check with the key but fails checksum verification without the key.
pub fn backup(file: &[u8]) {
    let verified = BackupReader::begin(file).and_then(BackupReader::finish);
    let checked = BackupReader::begin(file).and_then(|reader| reader.check(&BARRIER));
    assert!(verified.is_ok() || checked.is_err());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn corpus_is_read_or_rejected() {
        BackupReader::begin(ORIGINAL).unwrap().check(&BARRIER).unwrap();
        let corpus = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fuzz/corpus/backup");
        for file in std::fs::read_dir(corpus).unwrap() {
            backup(&std::fs::read(file.unwrap().path()).unwrap());
        }
    }
}
