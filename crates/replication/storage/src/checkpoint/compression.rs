//! Compresses packs with zstd before they are encrypted, from cluster version 8 on.
//!
//! A plain pack starts with the tag of its format field, and a compressed one with zstd's magic number.
//!
//! # Security
//! The size of a ciphertext shows how similar the records in its pack are. Only secrets, versions and proposal results
//! are compressed, which make up most of a large state. Their values and data keys are already encrypted, so only
//! metadata such as names and tags can match. Policies, credentials and settings are never compressed.
//!
//! Names may share a pack, because testing a guess takes both the right to write a secret that is stored next to the
//! target, and a copy of the node's files after each checkpoint. No client can see a pack's size, and no pack leaves its
//! node: snapshots and backups have their own encoding.

use std::io;

use state::{Level, RecordKind};
use zstd::bulk::{Compressor, Decompressor};
use zstd::zstd_safe::MAGICNUMBER;

use crate::codec::DecodeError;

const FIRST_LEVEL: Level = Level(8);
const ZSTD_LEVEL: i32 = 1;
/// The most that a pack may decompress to. A larger pack holds a single record, and is stored plain.
const MAX_PLAIN_BYTES: usize = 1 << 20;

/// Compresses the packs of one checkpoint.
pub(super) struct PackCompressor(Option<Compressor<'static>>);

impl PackCompressor {
    /// `level` is that of the state being written. A node records it before it applies or installs that state, so a
    /// release that cannot decompress packs refuses the data directory.
    pub(super) fn new(level: Level) -> io::Result<Self> {
        (level >= FIRST_LEVEL).then(|| Compressor::new(ZSTD_LEVEL)).transpose().map(Self)
    }

    /// Returns a shorter form of a pack of `kind`, or `None` if it must be stored plain.
    pub(super) fn compress(&mut self, kind: RecordKind, pack: &[u8]) -> io::Result<Option<Vec<u8>>> {
        let Some(compressor) = &mut self.0 else { return Ok(None) };
        let is_allowed = matches!(kind, RecordKind::Secret | RecordKind::Version | RecordKind::Proposal);
        if !is_allowed || pack.len() > MAX_PLAIN_BYTES {
            return Ok(None);
        }
        let frame = compressor.compress(pack)?;
        Ok((frame.len() < pack.len()).then_some(frame))
    }
}

/// Returns the plain form of a decrypted pack, or `None` if it is not compressed.
pub(super) fn decompress(decompressor: &mut Decompressor<'_>, stored: &[u8]) -> Result<Option<Vec<u8>>, DecodeError> {
    if !stored.starts_with(&MAGICNUMBER.to_le_bytes()) {
        return Ok(None);
    }
    let plain = decompressor.decompress(stored, MAX_PLAIN_BYTES);
    plain.map(Some).map_err(|_| DecodeError::Invalid("the compressed pack"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn everything_that_is_compressed_can_be_decompressed() {
        let mut compressor = PackCompressor::new(FIRST_LEVEL).unwrap();
        let largest = vec![8; MAX_PLAIN_BYTES];
        let frame = compressor.compress(RecordKind::Secret, &largest).unwrap().unwrap();
        assert!(decompress(&mut Decompressor::default(), &frame) == Ok(Some(largest)));
        assert_eq!(compressor.compress(RecordKind::Secret, &vec![8; MAX_PLAIN_BYTES + 1]).unwrap(), None);
    }

    #[test]
    fn oversized_or_truncated_frame_is_rejected() {
        let oversized = zstd::bulk::compress(&vec![8; MAX_PLAIN_BYTES + 1], ZSTD_LEVEL).unwrap();
        let without_size = zstd::encode_all(&vec![8; MAX_PLAIN_BYTES + 1][..], ZSTD_LEVEL).unwrap();
        let small = zstd::bulk::compress(&[8; 1_000], ZSTD_LEVEL).unwrap();
        for frame in [&oversized[..], &without_size[..], &small[..small.len() - 1]] {
            let result = decompress(&mut Decompressor::default(), frame);
            assert!(matches!(result, Err(DecodeError::Invalid(_))));
        }
    }

    #[test]
    fn credentials_and_policies_are_not_compressed() {
        let mut compressor = PackCompressor::new(FIRST_LEVEL).unwrap();
        for kind in [RecordKind::LoginProfile, RecordKind::Role, RecordKind::Settings] {
            assert_eq!(compressor.compress(kind, &[8; 1_000]).unwrap(), None, "{kind:?}");
        }
    }
}
