//! Checks the segments of an open log for damage, without blocking the writer.

use super::LogError;
use super::frame;
use super::recover::{Extent, corrupt, find_batch, first_written};
use super::sector::SectorAddress;
use super::sector_reader::{SectorReader, Sectors};
use super::segment::{Directory, FIRST_BATCH, file_name, sector_offset};
use super::shared::Shared;
use crate::checkpoint::fsync::evict_from_cache;

/// Verifies every durable batch. The files are opened by name, so that a deleted one is noticed.
pub(super) fn verify(directory: &Directory, shared: &Shared) -> Result<(), LogError> {
    let (segments, durable) = shared.durable_segments();
    let mut end = durable;
    for (age, number) in segments.into_iter().rev().enumerate() {
        // The active segment stays cached, or else an append through the page cache would have to read a page first.
        if age > 0 {
            evict_from_cache(&directory.path().join(file_name(number)));
        }
        end = match verify_segment(directory, number, end, || age > 0 || shared.is_idle_at(durable)) {
            Ok(first_sequence) => first_sequence,
            Err(error) if shared.durable_segments().0.contains(&number) => return Err(error),
            // This segment and all older ones were purged in the meantime.
            Err(_) => break,
        };
    }
    Ok(())
}

/// Verifies the frames before sequence number `end`, and returns the first sequence number. Data after those frames is
/// damage if `is_final` confirms that the writer has not added it.
fn verify_segment(directory: &Directory, number: u32, end: u64, is_final: impl Fn() -> bool) -> Result<u64, LogError> {
    let loaded = directory.load(number, end)?;
    let mut sectors = SectorReader::new(&loaded.segment);
    let mut next = SectorAddress { segment: number, sector: FIRST_BATCH, batch: loaded.first_sequence };
    while next.batch < end {
        let damaged = move |what| corrupt(number, sector_offset(next.sector), next.batch, what);
        let Extent::Complete(batch) = find_batch(&mut sectors, next)? else {
            return Err(damaged("a synced batch is missing"));
        };
        next.sector = batch.end;
        let data = loaded.segment.format.frame_data(sectors.read(batch)?);
        let mut at = 0;
        while let Some(frame) = frame::decode(&data[at..]).map_err(damaged)? {
            at += frame.bytes;
            next.batch = frame.sequence + 1;
        }
    }
    match first_written(&mut sectors, next.sector)? {
        Some(sector) if is_final() => Err(corrupt(number, sector_offset(sector), end, "unused space is not blank")),
        _ => Ok(loaded.first_sequence),
    }
}
