//! The dictionaries that the log's entries are [compressed](super::compression) with.
//!
//! Losing a dictionary loses all of its entries. It is therefore stored in two files before it is used, stays in memory for
//! the scrub to restore them, and is deleted only once its entries are durably purged. Its number is random, so that a later
//! dictionary is never mistaken for a lost one.
//!
//! The files are `NUMBER.a` and `NUMBER.b`. Each holds [`MAGIC`] and the compressed content, encrypted with the trail's key.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder};
use std::io::{self, Read, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use atomic_file::{PRIVATE, Replacement};
use key_service::{Barrier, SealedKind};
use parking_lot::Mutex;
use storage::media;
use zstd::zstd_safe::{self, DCtx, DDict};

use crate::store::run::Damaged;

pub(crate) const DIR: &str = "dictionaries";
pub(crate) const NO_DICTIONARY: u32 = 0;
/// Maximum size of a dictionary.
pub(crate) const DICTIONARY_BYTES: usize = 32 << 10;
/// No dictionary is added while this many are in use.
const MAX_DICTIONARIES: usize = 64;
/// Maximum decompressed size of an entry, which has a chunk of intents and a run.
const MAX_ENTRY_BYTES: u64 = 1 << 20;
const MAX_FILE_BYTES: u64 = 64 << 10;
const MAGIC: &[u8; 8] = b"concldc1";
/// The extensions of the two copies, in the order in which they are written.
pub(super) const COPIES: [&str; 2] = ["a", "b"];
const TEMP_FILE: &str = "new";
const ZSTD_LEVEL: i32 = 1;

pub(crate) struct Dictionaries {
    dir: PathBuf,
    loaded: Mutex<Loaded>,
    /// Held while files are written or deleted.
    files: Mutex<()>,
}

struct Loaded {
    dictionaries: BTreeMap<u32, Dictionary>,
    context: DCtx<'static>,
}

struct Dictionary {
    content: Vec<u8>,
    prepared: DDict<'static>,
}

impl Dictionaries {
    /// Loads every dictionary of the trail in `trail` that has an intact copy.
    pub(crate) fn open(trail: &Path, barrier: &Barrier) -> io::Result<Self> {
        let loaded = Mutex::new(Loaded { dictionaries: BTreeMap::new(), context: DCtx::create() });
        let opened = Self { dir: trail.join(DIR), loaded, files: Mutex::default() };
        let entries = match fs::read_dir(&opened.dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(opened),
            entries => entries?,
        };
        for entry in entries {
            let path = entry?.path();
            if let Some(number) = path.file_stem().and_then(|stem| stem.to_str()?.parse().ok())
                && let Some(content) = read(&path, barrier, number)?
            {
                opened.load(number, content);
            }
        }
        Ok(opened)
    }

    pub(crate) fn numbers(&self) -> Vec<u32> {
        self.loaded.lock().dictionaries.keys().copied().collect()
    }

    pub(crate) fn decompress(&self, number: u32, frame: &[u8]) -> Result<Vec<u8>, Damaged> {
        let size = zstd_safe::get_frame_content_size(frame).ok().flatten().filter(|size| *size <= MAX_ENTRY_BYTES);
        let mut bytes = Vec::with_capacity(size.and_then(|size| size.try_into().ok()).ok_or(Damaged::Packed)?);
        let Loaded { dictionaries, context } = &mut *self.loaded.lock();
        let result = match dictionaries.get(&number) {
            Some(dictionary) => context.decompress_using_ddict(&mut bytes, frame, &dictionary.prepared),
            None if number == NO_DICTIONARY => context.decompress(&mut bytes, frame),
            None => return Err(Damaged::NoDictionary),
        };
        result.map_err(|_| Damaged::Packed)?;
        Ok(bytes)
    }

    /// Durably stores a dictionary. Returns its number, or `None` if there are too many.
    pub(crate) fn add(&self, barrier: &Barrier, content: &[u8]) -> io::Result<Option<u32>> {
        let _alone = self.files.lock();
        let taken = self.numbers();
        let number = u32::from_le_bytes(key_service::random());
        if taken.len() >= MAX_DICTIONARIES || taken.contains(&number) || number == NO_DICTIONARY {
            return Ok(None);
        }
        if let Err(error) = COPIES.into_iter().try_for_each(|copy| self.write(barrier, number, copy, content)) {
            return self.remove_files(number).and(Err(error));
        }
        self.load(number, content.to_vec());
        Ok(Some(number))
    }

    pub(crate) fn delete(&self, number: u32) -> io::Result<()> {
        let _alone = self.files.lock();
        self.remove_files(number)?;
        self.loaded.lock().dictionaries.remove(&number);
        Ok(())
    }

    /// Rewrites the copies that are missing or damaged. Returns whether it found damage.
    pub(crate) fn restore_files(&self, barrier: &Barrier) -> io::Result<bool> {
        let _alone = self.files.lock();
        let mut found_damage = false;
        for number in self.numbers() {
            let content = self.loaded.lock().dictionaries.get(&number).map(|dictionary| dictionary.content.clone());
            let Some(content) = content else { continue };
            for copy in COPIES {
                let path = self.path(number, copy);
                if read(&path, barrier, number)?.is_none() {
                    // A crash can leave a dictionary without its second copy.
                    found_damage |= copy == COPIES[0] || path.exists();
                    self.write(barrier, number, copy, &content)?;
                }
            }
        }
        Ok(found_damage)
    }

    fn load(&self, number: u32, content: Vec<u8>) {
        let prepared = DDict::create(&content);
        self.loaded.lock().dictionaries.insert(number, Dictionary { content, prepared });
    }

    fn remove_files(&self, number: u32) -> io::Result<()> {
        for copy in COPIES.into_iter().rev() {
            match fs::remove_file(self.path(number, copy)) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }

    fn write(&self, barrier: &Barrier, number: u32, copy: &str, content: &[u8]) -> io::Result<()> {
        if !self.dir.is_dir() {
            DirBuilder::new().mode(0o700).create(&self.dir)?;
            atomic_file::sync_parent(&self.dir)?;
        }
        let compressed = zstd::bulk::compress(content, ZSTD_LEVEL)?;
        let bytes = barrier.seal_with_prefix(MAGIC, SealedKind::AuditBlock, &binding(number), &compressed);
        Replacement::write(&self.path(number, copy), self.dir.join(TEMP_FILE), PRIVATE, |file| file.write_all(&bytes))?
            .commit()
    }

    fn path(&self, number: u32, copy: &str) -> PathBuf {
        self.dir.join(format!("{number:010}.{copy}"))
    }
}

impl std::fmt::Debug for Dictionaries {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Dictionaries").field("dir", &self.dir).finish_non_exhaustive()
    }
}

/// Returns `None` if the file is missing or damaged.
fn read(path: &Path, barrier: &Barrier, number: u32) -> io::Result<Option<Vec<u8>>> {
    let mut bytes = Vec::new();
    match media::Reader::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        file => file?.take(MAX_FILE_BYTES).read_to_end(&mut bytes)?,
    };
    let open = |sealed| barrier.open(SealedKind::AuditBlock, &binding(number), sealed).ok();
    let compressed = bytes.strip_prefix(MAGIC).and_then(open);
    Ok(compressed.and_then(|compressed| zstd::bulk::decompress(&compressed, DICTIONARY_BYTES).ok()))
}

/// Returns the associated data of a file. Its length differs from that of an archive's or a retained file's.
fn binding(number: u32) -> Vec<u8> {
    [MAGIC.as_slice(), &number.to_le_bytes()].concat()
}
