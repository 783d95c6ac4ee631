//! Parallel checkpoint loading. One thread reads from the engine, several decrypt and decode packs, and one merges them
//! and builds the state.
//!
//! Packs are ordered by their first record, grouped into chunks, and sent to the decoders round-robin. The builder
//! therefore knows which decoder has the next pack, and can tell when it has seen every pack that could contain the
//! next record. All queues are bounded: apart from the growing state, loading holds only a few chunks in memory, plus
//! one pack for each checkpoint since the last full one. The reader limits the engine's memory as it goes.
//!
//! Releases up to 0.4.0 added the changes of later checkpoints to a full one, the head's `base`. A record's value is its
//! newest entry between the base and the head. Other packs are leftovers, and are ignored.
//!
//! With a million secrets, CPU cache misses can dominate startup. The state builder therefore collects and sorts names
//! and ARNs before inserting them, and checks each secret's invariants while the secret is still in the CPU cache.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::{iter, panic, thread};

use key_service::{Barrier, SealedKind, record_term};
use sled::IVec;
use state::{Record, RecordKey, State, StateBuilder};
use zstd::bulk::Decompressor;

use super::compression::decompress;
use super::engine::Engine;
use super::merge::{Pack, merge};
use super::pack_key::{HEAD, KeyRange, PackKey, PackSetDigest, pack_range, unused_ranges};
use super::{Damage, StateStoreError};
use crate::codec::{CheckpointHead, PackEntry, decode_head, decode_pack};

/// Stored bytes of packs that are decrypted and decoded as one unit of work.
pub(super) const CHUNK_BYTES: usize = 128 << 10;
/// The most packs in a unit of work, which bounds its size when they compress well.
const CHUNK_PACKS: usize = 16;
/// Capacity of each decoder's input and output queue.
const QUEUE_CHUNKS: usize = 2;
const MAX_DECODERS: usize = 8;

/// A chunk of packs that are still encrypted.
type SealedChunk = Vec<SealedPack>;

struct SealedPack {
    key: PackKey,
    sealed: IVec,
}

/// What the packs of a checkpoint hold.
pub(super) struct LoadedPacks {
    pub(super) state: State,
    /// The oldest barrier key term that encrypts any pack, or `u32::MAX` if there are none.
    pub(super) oldest_term: u32,
    /// The bytes that compression has saved.
    pub(super) saved_bytes: u64,
}

/// Returns the head and the barrier key term that encrypts it.
pub(super) fn read_head(engine: &mut Engine, barrier: &Barrier) -> Result<(CheckpointHead, u32), StateStoreError> {
    let sealed = engine.get(HEAD)?.ok_or(Damage::NoHead)?;
    let mut opened = barrier.open(SealedKind::CheckpointHead, HEAD, &sealed).map_err(Damage::OpenHead)?;
    let head = decode_head(std::mem::take(&mut *opened).into()).map_err(Damage::DecodeHead)?;
    Ok((head, record_term(&sealed).unwrap_or(0)))
}

/// Builds the state from the packs of the current checkpoint.
pub(super) fn load(
    engine: &mut Engine,
    barrier: &Barrier,
    head: &CheckpointHead,
) -> Result<LoadedPacks, StateStoreError> {
    for keys in unused_ranges() {
        if let Some((key, _)) = engine.first(keys)? {
            return Err(Damage::StrayKey(key.len()).into());
        }
    }
    let decoders = thread::available_parallelism().map_or(1, usize::from).min(MAX_DECODERS);
    thread::scope(|scope| {
        let mut to_decoders = Vec::new();
        let mut from_decoders = Vec::new();
        for _ in 0..decoders {
            let (to_decoder, sealed) = sync_channel::<SealedChunk>(QUEUE_CHUNKS);
            let (to_builder, decoded) = sync_channel(QUEUE_CHUNKS);
            to_decoders.push(to_decoder);
            from_decoders.push(decoded);
            // The thread exits when its input ends or the builder has stopped.
            scope.spawn(move || {
                let mut decompressor = Decompressor::default();
                sealed.into_iter().try_for_each(|chunk| to_builder.send(decode(barrier, &mut decompressor, chunk)))
            });
        }
        let reader = scope.spawn(move || read(engine, head, &to_decoders));
        let loaded = build(from_decoders, head);
        // Propagate an engine panic, so that it is reported as the cause.
        reader.join().unwrap_or_else(|panicked| panic::resume_unwind(panicked))?;
        Ok(loaded?)
    })
}

/// Reads the packs of the current checkpoint, ordered by first record.
fn read(
    engine: &mut Engine,
    head: &CheckpointHead,
    decoders: &[SyncSender<SealedChunk>],
) -> Result<(), StateStoreError> {
    // The next pack of each checkpoint.
    let mut nexts = BTreeMap::new();
    for checkpoint in head.base..=head.checkpoint {
        nexts.extend(first_pack(engine, pack_range(checkpoint))?.map(|pack| ((pack.key.first, checkpoint), pack)));
    }
    let mut turns = decoders.iter().cycle();
    // Sending fails only if the builder stopped early, and the builder reports the reason.
    let mut send = |chunk| turns.next().is_some_and(|decoder| decoder.send(chunk).is_ok());
    let mut chunk = Vec::new();
    let mut bytes = 0;
    while let Some(((_, checkpoint), pack)) = nexts.pop_first() {
        let rest = (Bound::Excluded(pack.key.encode().to_vec()), pack_range(checkpoint).1);
        bytes += pack.sealed.len();
        chunk.push(pack);
        if bytes >= CHUNK_BYTES || chunk.len() >= CHUNK_PACKS {
            bytes = 0;
            if !send(std::mem::take(&mut chunk)) {
                return Ok(());
            }
        }
        nexts.extend(first_pack(engine, rest)?.map(|pack| ((pack.key.first, checkpoint), pack)));
        engine.trim();
    }
    send(chunk);
    // The builder has yet to create the indexes, and can reuse the engine's memory for them.
    engine.close();
    Ok(())
}

fn first_pack(engine: &mut Engine, keys: KeyRange) -> Result<Option<SealedPack>, StateStoreError> {
    let Some((key, sealed)) = engine.first(keys)? else { return Ok(None) };
    let key = PackKey::decode(&key).ok_or(Damage::StrayKey(key.len()))?;
    Ok(Some(SealedPack { key, sealed }))
}

/// A decoded chunk, with its pack digest, entry count, oldest barrier key term and gain from compression.
struct DecodedChunk {
    packs: Vec<Pack>,
    set: PackSetDigest,
    entries: u64,
    oldest_term: u32,
    saved_bytes: u64,
}

fn decode(barrier: &Barrier, decompressor: &mut Decompressor<'_>, chunk: SealedChunk) -> Result<DecodedChunk, Damage> {
    let mut decoded = DecodedChunk {
        packs: Vec::new(),
        set: PackSetDigest::default(),
        entries: 0,
        oldest_term: u32::MAX,
        saved_bytes: 0,
    };
    for SealedPack { key, sealed } in chunk {
        let encoded = key.encode();
        let PackKey { checkpoint, first } = key;
        let opened = barrier.open(SealedKind::StateRecord, &encoded, &sealed);
        let mut opened = opened.map_err(|source| Damage::OpenPack { checkpoint, first, source })?;
        let stored_bytes = opened.len();
        let plain =
            decompress(decompressor, &opened).map_err(|source| Damage::DecodePack { checkpoint, first, source })?;
        let plain = plain.unwrap_or_else(|| std::mem::take(&mut *opened));
        decoded.saved_bytes += plain.len().saturating_sub(stored_bytes) as u64;
        let entries = decode_entries(key, plain)?;
        decoded.set.add(&encoded, &sealed);
        decoded.entries += entries.len() as u64;
        decoded.oldest_term = decoded.oldest_term.min(record_term(&sealed).unwrap_or(0));
        decoded.packs.push(Pack { key, entries });
    }
    Ok(decoded)
}

fn decode_entries(key: PackKey, pack: Vec<u8>) -> Result<Vec<(RecordKey, Option<Record>)>, Damage> {
    let PackKey { checkpoint, first } = key;
    let entries =
        decode_pack(first.kind, pack.into()).map_err(|source| Damage::DecodePack { checkpoint, first, source })?;
    if entries.first().is_none_or(|entry| entry.key != first) {
        return Err(Damage::Misplaced { checkpoint, first });
    }
    let decode = |entry: PackEntry| {
        let key = entry.key;
        Ok((key, entry.decode().map_err(|source| Damage::DecodeRecord { key, source })?))
    };
    entries.into_iter().map(decode).collect()
}

/// Builds the state from the decoders' output, read round-robin, and verifies it against the head.
fn build(decoders: Vec<Receiver<Result<DecodedChunk, Damage>>>, head: &CheckpointHead) -> Result<LoadedPacks, Damage> {
    let mut builder = StateBuilder::default();
    let mut set = PackSetDigest::default();
    let mut entries = 0;
    let mut records = 0;
    let mut oldest_term = u32::MAX;
    let mut saved_bytes = 0;
    let mut turns = decoders.iter().cycle();
    let chunks = iter::from_fn(|| turns.next()?.recv().ok());
    let packs = chunks.flat_map(|decoded| match decoded {
        Ok(decoded) => {
            set.add_all(decoded.set);
            entries += decoded.entries;
            saved_bytes += decoded.saved_bytes;
            oldest_term = oldest_term.min(decoded.oldest_term);
            decoded.packs.into_iter().map(Ok).collect()
        }
        Err(damage) => vec![Err(damage)],
    });
    merge(packs, |key, record| {
        records += 1;
        Ok(builder.push(key, record)?)
    })?;
    for (what, expected, found) in [("entries", head.packed, entries), ("records", head.records, records)] {
        if expected != found {
            return Err(Damage::Count { what, expected, found });
        }
    }
    if set.to_bytes() != head.packs {
        return Err(Damage::PackDigestMismatch);
    }
    // Every state has some records, but a store without a checkpoint has none.
    let state = if head.checkpoint == 0 { State::default() } else { builder.finish()? };
    Ok(LoadedPacks { state, oldest_term, saved_bytes })
}
