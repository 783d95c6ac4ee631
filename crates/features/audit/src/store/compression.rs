//! Compresses the log's new entries, and decides when they need a new [dictionary](super::dictionaries).
//!
//! A quiet node syncs each read by itself, so its disk wears by the sectors of a batch. An intent and a record take three
//! or four, and one if they are compressed against a sample of the node's earlier entries. A new sample is taken only when
//! the old one has stopped working. Large batches compress well without one.
//!
//! As with the runs that peers store, the size of a ciphertext shows how similar its records are to earlier ones. Records
//! contain no secret values.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;

use parking_lot::Mutex;
use zstd::bulk::Compressor;

use crate::store::catalog::Index;
use crate::store::dictionaries::{DICTIONARY_BYTES, NO_DICTIONARY};

const ZSTD_LEVEL: i32 = 1;
/// An entry up to this size holds about one request, and should fit into a sector.
const SMALL_ENTRY_BYTES: usize = 2 << 10;
/// What a sector holds after its own header, the frame's header and the ciphertext's.
const SECTOR_PAYLOAD_BYTES: usize = 390;
/// The number of small entries that need a second sector before a dictionary is replaced. Storing one then adds little.
const MISSES_PER_DICTIONARY: u32 = 1_024;

pub(crate) struct Compression(Mutex<State>);

struct State {
    /// `None` while the cluster version forbids compression.
    encoder: Option<Encoder>,
    /// The index after the last entry of each dictionary that this process has used.
    ends: BTreeMap<u32, Index>,
    /// The same for all other dictionaries.
    recovered_end: Index,
    /// An estimate of what compression has saved in the entries that this process has added to the log.
    saved_bytes: u64,
}

struct Encoder {
    dictionary: u32,
    compressor: Compressor<'static>,
    misses: u32,
    /// The entries that become the next dictionary.
    sample: Vec<u8>,
}

impl Compression {
    /// Starts with compression off, in a log whose next index is `next`.
    pub(crate) fn new(next: Index) -> Self {
        Self(Mutex::new(State { encoder: None, ends: BTreeMap::new(), recovered_end: next, saved_bytes: 0 }))
    }

    pub(crate) fn set_enabled(&self, is_enabled: bool) {
        let encoder = &mut self.0.lock().encoder;
        // Without an encoder, entries are plain, which is always correct.
        let first = || Encoder::new(NO_DICTIONARY, &[]).ok();
        *encoder = if is_enabled { encoder.take().or_else(first) } else { None };
    }

    /// Compresses the content of the entry at `index`. Returns the dictionary and a zstd frame, or `None` if the entry must
    /// be plain.
    pub(crate) fn compress(&self, index: Index, parts: [&[u8]; 2]) -> Option<(u32, Vec<u8>)> {
        let state = &mut *self.0.lock();
        let encoder = state.encoder.as_mut()?;
        let content = parts.concat();
        let frame = encoder.compressor.compress(&content).ok()?;
        if content.len() <= SMALL_ENTRY_BYTES {
            encoder.observe(&content, frame.len());
        }
        state.ends.insert(encoder.dictionary, index + 1);
        state.saved_bytes += content.len().saturating_sub(frame.len()) as u64;
        Some((encoder.dictionary, frame))
    }

    /// Returns the content of the next dictionary, if one is due.
    pub(crate) fn take_sample(&self) -> Option<Vec<u8>> {
        let mut state = self.0.lock();
        let encoder = state.encoder.as_mut().filter(|encoder| encoder.has_sample())?;
        Some(std::mem::take(&mut encoder.sample))
    }

    /// Compresses later entries with a dictionary, which must be durable.
    pub(crate) fn switch_to(&self, dictionary: u32, content: &[u8]) -> io::Result<()> {
        let next = Encoder::new(dictionary, content)?;
        if let Some(encoder) = &mut self.0.lock().encoder {
            *encoder = next;
        }
        Ok(())
    }

    /// Returns whether no entry from `first` on uses a dictionary, now or later.
    pub(crate) fn is_unused(&self, dictionary: u32, first: Index) -> bool {
        let state = self.0.lock();
        let is_current = state.encoder.as_ref().is_some_and(|encoder| encoder.dictionary == dictionary);
        !is_current && state.ends.get(&dictionary).copied().unwrap_or(state.recovered_end) <= first
    }

    pub(crate) fn saved_bytes(&self) -> u64 {
        self.0.lock().saved_bytes
    }

    /// Notes that the entries before `end` are purged from a log that has the indexes `log`.
    pub(crate) fn on_purge(&self, log: Range<Index>, end: Index) {
        let mut state = self.0.lock();
        let entries = log.end - log.start;
        let remaining = log.end.saturating_sub(end).min(entries);
        state.saved_bytes = state.saved_bytes.checked_div(entries).unwrap_or(0) * remaining;
        state.ends.retain(|_, dictionary_end| *dictionary_end > end);
    }
}

impl Encoder {
    fn new(dictionary: u32, content: &[u8]) -> io::Result<Self> {
        let compressor = Compressor::with_dictionary(ZSTD_LEVEL, content)?;
        let misses = if dictionary == NO_DICTIONARY { MISSES_PER_DICTIONARY } else { 0 };
        Ok(Self { dictionary, compressor, misses, sample: Vec::new() })
    }

    fn observe(&mut self, small_entry: &[u8], compressed_bytes: usize) {
        if self.misses < MISSES_PER_DICTIONARY {
            self.misses += u32::from(compressed_bytes > SECTOR_PAYLOAD_BYTES);
        } else if !self.has_sample() {
            self.sample.extend_from_slice(small_entry);
        }
    }

    const fn has_sample(&self) -> bool {
        self.sample.len() + SMALL_ENTRY_BYTES > DICTIONARY_BYTES
    }
}

impl std::fmt::Debug for Compression {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Compression").finish_non_exhaustive()
    }
}
