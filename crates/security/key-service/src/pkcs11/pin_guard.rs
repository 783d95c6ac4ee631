//! Tracks rejected PINs by the metadata of their files.
//!
//! Tokens lock after a few wrong PINs, and a sealed node retries every few seconds, even across restarts. A rejected
//! PIN is therefore not retried until its file is replaced or touched. The rejection is kept in memory and in a marker
//! file for later processes. A digest of the PIN could be used to recover it, so the marker holds only the PIN file's
//! metadata.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use parking_lot::{Mutex, MutexGuard};

const MAGIC: &str = "conclave refused pin v1";
/// Maximum number of bytes read from a marker file.
const MAX_MARKER_BYTES: u64 = 8 << 10;

/// The PIN rejections known to this process.
pub(super) static REJECTED_PINS: RejectedPins = RejectedPins { known: Mutex::new(BTreeMap::new()) };

/// Returns the state of each PIN file when its token last accepted it in this process.
pub(super) fn accepted_pins() -> MutexGuard<'static, BTreeMap<PinId, PinState>> {
    static ACCEPTED: Mutex<BTreeMap<PinId, PinState>> = Mutex::new(BTreeMap::new());
    ACCEPTED.lock()
}

/// A PIN file's metadata. It changes when the file is replaced or written, or its mode changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PinState(String);

impl PinState {
    pub(super) fn of(file: &File) -> io::Result<Self> {
        let it = file.metadata()?;
        Ok(Self(format!(
            "{} {} {} {}.{} {}.{}",
            it.dev(),
            it.ino(),
            it.len(),
            it.mtime(),
            it.mtime_nsec(),
            it.ctime(),
            it.ctime_nsec()
        )))
    }
}

/// Identifies a PIN by its token and file.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PinId {
    pub(super) token: String,
    pub(super) file: std::path::PathBuf,
}

impl PinId {
    fn marker_text(&self, state: &PinState) -> String {
        format!("{MAGIC}\ntoken {:?}\nfile {:?}\nstate {}\n", self.token, self.file, state.0)
    }
}

#[derive(Debug, Default)]
pub(super) struct RejectedPins {
    known: Mutex<BTreeMap<PinId, PinState>>,
}

impl RejectedPins {
    /// Returns whether this process or the marker file has recorded a rejection of the PIN.
    pub(super) fn contains(&self, pin: &PinId, state: &PinState, note: Option<&Path>) -> bool {
        if self.known().get(pin) == Some(state) {
            return true;
        }
        note.and_then(read).is_some_and(|noted| noted == pin.marker_text(state))
    }

    /// Records that the token rejected the PIN.
    ///
    /// # Errors
    /// If the marker file cannot be written. The rejection is then known only to this process.
    pub(super) fn add(&self, pin: PinId, state: PinState, note: Option<&Path>) -> io::Result<()> {
        let text = pin.marker_text(&state);
        self.known().insert(pin, state);
        note.map_or(Ok(()), |note| atomic_file::replace(note, text.as_bytes()))
    }

    /// Clears the rejection after a successful login.
    pub(super) fn remove(&self, pin: &PinId, note: Option<&Path>) {
        self.known().remove(pin);
        if let Some(note) = note.filter(|note| note.exists()) {
            // A stale marker is harmless: it describes a version of the PIN file that no longer exists.
            let _kept = fs::remove_file(note);
        }
    }

    fn known(&self) -> MutexGuard<'_, BTreeMap<PinId, PinState>> {
        self.known.lock()
    }
}

fn read(note: &Path) -> Option<String> {
    let mut text = String::new();
    File::open(note).ok()?.take(MAX_MARKER_BYTES).read_to_string(&mut text).ok()?;
    Some(text)
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, SystemTime};

    use super::*;

    #[test]
    fn rejection_survives_restart() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("pin");
        let note = dir.path().join("refused-pin");
        fs::write(&file, "123456").unwrap();
        let state = || PinState::of(&File::open(&file).unwrap()).unwrap();
        let pin = PinId { token: "one".to_owned(), file: file.clone() };
        let first = RejectedPins::default();
        let rejected = state();
        assert!(!first.contains(&pin, &rejected, Some(&note)));
        first.add(pin.clone(), rejected.clone(), Some(&note)).unwrap();
        assert!(first.contains(&pin, &rejected, None));

        let next = RejectedPins::default();
        assert!(next.contains(&pin, &rejected, Some(&note)));
        assert!(!next.contains(&pin, &rejected, None));
        assert!(!next.contains(&PinId { token: "two".to_owned(), ..pin.clone() }, &rejected, Some(&note)));
        assert!(!fs::read_to_string(&note).unwrap().contains("123456"));

        File::open(&file).unwrap().set_modified(SystemTime::now() + Duration::from_secs(5)).unwrap();
        assert!(!next.contains(&pin, &state(), Some(&note)), "the file was touched");
        next.remove(&pin, Some(&note));
        assert!(!next.contains(&pin, &rejected, Some(&note)) && !note.exists());
    }

    #[test]
    fn rejection_is_remembered_without_marker_file() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("pin");
        fs::write(&file, "123456").unwrap();
        let state = PinState::of(&File::open(&file).unwrap()).unwrap();
        let pin = PinId { token: "one".to_owned(), file };
        let refusals = RejectedPins::default();
        let nowhere = dir.path().join("nowhere/note");
        assert!(refusals.add(pin.clone(), state.clone(), Some(&nowhere)).is_err());
        assert!(refusals.contains(&pin, &state, Some(&nowhere)));
        let nonsense = dir.path().join("nonsense");
        fs::write(&nonsense, [0xff; 100]).unwrap();
        assert!(!RejectedPins::default().contains(&pin, &state, Some(&nonsense)));
    }
}
