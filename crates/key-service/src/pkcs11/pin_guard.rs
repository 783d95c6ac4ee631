//! The memory of refused PINs: the state of the PIN's file when a token refused it, and nothing of the PIN.
//!
//! Tokens lock themselves after a few wrong PINs, and a sealed node tries again every few seconds, over restarts too.
//! So a refused PIN is not tried again before its file is another one or has been touched. The refusal is kept in the
//! process and in a file for later processes. A digest of a PIN would give the PIN away, so the file names only the
//! state of the PIN's file.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::atomic_file;

const MAGIC: &str = "conclave refused pin v1";
/// Bytes of a note that are looked at.
const MAX_NOTE_BYTES: u64 = 8 << 10;

/// The refusals that this process knows of.
pub(super) static REFUSALS: Refusals = Refusals { known: Mutex::new(BTreeMap::new()) };

/// The state of a file. A new file, new content and a change of its mode make another one.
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

/// The token and the file that a PIN belongs to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PinOf {
    pub(super) token: String,
    pub(super) file: std::path::PathBuf,
}

impl PinOf {
    fn note(&self, state: &PinState) -> String {
        format!("{MAGIC}\ntoken {:?}\nfile {:?}\nstate {}\n", self.token, self.file, state.0)
    }
}

/// The PINs that were refused.
#[derive(Debug, Default)]
pub(super) struct Refusals {
    known: Mutex<BTreeMap<PinOf, PinState>>,
}

impl Refusals {
    /// Returns whether the token has refused that PIN, as far as this process or the last one has noted.
    pub(super) fn contain(&self, pin: &PinOf, state: &PinState, note: Option<&Path>) -> bool {
        if self.known().get(pin) == Some(state) {
            return true;
        }
        note.and_then(read).is_some_and(|noted| noted == pin.note(state))
    }

    /// Notes that the token has refused it.
    ///
    /// # Errors
    /// When the note cannot be written: then only this process knows.
    pub(super) fn add(&self, pin: PinOf, state: PinState, note: Option<&Path>) -> io::Result<()> {
        let text = pin.note(&state);
        self.known().insert(pin, state);
        note.map_or(Ok(()), |note| atomic_file::replace_durable(note, text.as_bytes()))
    }

    /// Forgets what was noted: a PIN was taken.
    pub(super) fn remove(&self, pin: &PinOf, note: Option<&Path>) {
        self.known().remove(pin);
        if let Some(note) = note.filter(|note| note.exists()) {
            // The note speaks of a file that is gone, so it may as well stay.
            let _kept = fs::remove_file(note);
        }
    }

    fn known(&self) -> MutexGuard<'_, BTreeMap<PinOf, PinState>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn read(note: &Path) -> Option<String> {
    let mut text = String::new();
    File::open(note).ok()?.take(MAX_NOTE_BYTES).read_to_string(&mut text).ok()?;
    Some(text)
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, SystemTime};

    use super::*;

    #[test]
    fn the_next_process_knows_what_this_one_was_told() {
        let dir = tempfile::tempdir().unwrap();
        let (file, note) = (dir.path().join("pin"), dir.path().join("refused-pin"));
        fs::write(&file, "123456").unwrap();
        let state = || PinState::of(&File::open(&file).unwrap()).unwrap();
        let pin = PinOf { token: "one".to_owned(), file: file.clone() };
        let (first, refused) = (Refusals::default(), state());
        assert!(!first.contain(&pin, &refused, Some(&note)));
        first.add(pin.clone(), refused.clone(), Some(&note)).unwrap();
        assert!(first.contain(&pin, &refused, None));

        let next = Refusals::default();
        assert!(next.contain(&pin, &refused, Some(&note)));
        assert!(!next.contain(&pin, &refused, None));
        assert!(!next.contain(&PinOf { token: "two".to_owned(), ..pin.clone() }, &refused, Some(&note)));
        assert!(!fs::read_to_string(&note).unwrap().contains("123456"));

        File::open(&file).unwrap().set_modified(SystemTime::now() + Duration::from_secs(5)).unwrap();
        assert!(!next.contain(&pin, &state(), Some(&note)), "the file was touched");
        next.remove(&pin, Some(&note));
        assert!(!next.contain(&pin, &refused, Some(&note)) && !note.exists());
    }

    #[test]
    fn a_note_that_cannot_be_written_or_read_hides_nothing_from_this_process() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("pin");
        fs::write(&file, "123456").unwrap();
        let state = PinState::of(&File::open(&file).unwrap()).unwrap();
        let pin = PinOf { token: "one".to_owned(), file };
        let refusals = Refusals::default();
        let nowhere = dir.path().join("nowhere/note");
        assert!(refusals.add(pin.clone(), state.clone(), Some(&nowhere)).is_err());
        assert!(refusals.contain(&pin, &state, Some(&nowhere)));
        let nonsense = dir.path().join("nonsense");
        fs::write(&nonsense, [0xff; 100]).unwrap();
        assert!(!Refusals::default().contain(&pin, &state, Some(&nonsense)));
    }
}
