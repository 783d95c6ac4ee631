//! The file `end`, which records how far a log has been written.
//!
//! A segment cannot tell lost data from unused space, because both are zeros. Frame sequence numbers only grow, so a
//! log that ends before the recorded number has lost synced data. An outdated record is still a valid lower bound. It
//! can therefore be written lazily, and releases that ignore the file do not invalidate it.
//!
//! The file is overwritten in place, which also works on a full disk. The position fits in the first sector, so it is
//! replaced atomically. The membership can be longer, and has its own checksum.

use std::io;
use std::path::{Path, PathBuf};

use bytes::{Buf, BufMut};
use types::NodeId;

use super::{LogError, LogId, Vote};
use crate::media;

/// The magic number and the format version.
const MAGIC: &[u8] = b"concend\n\x01\0\0\0";

/// How far a log has been written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogEnd {
    /// All frames before this sequence number are durable.
    pub sequence: u64,
    /// The vote, which reflects at least those frames.
    pub vote: Option<Vote>,
    /// The last entry, which reflects at least those frames.
    pub last: Option<LogId>,
}

/// The contents of the file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EndRecord {
    pub end: LogEnd,
    /// The node's boot counter, if the record was written at a clean stop.
    pub stopped_boot: Option<u64>,
    /// The newest membership, as encoded by the `consensus` crate. Empty if it is unknown.
    pub membership: Vec<u8>,
}

impl EndRecord {
    /// Returns the path of the record for the log in `directory`.
    pub fn path(directory: &Path) -> PathBuf {
        directory.join("end")
    }

    /// Returns `None` if the file is missing or damaged.
    pub fn read(directory: &Path) -> Result<Option<Self>, LogError> {
        let path = Self::path(directory);
        match media::read(&path) {
            Ok(bytes) => Ok(Self::decode(&bytes)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(LogError::io("read", &path)(error)),
        }
    }

    /// Writes the record durably.
    pub fn write(&self, directory: &Path) -> Result<(), LogError> {
        let path = Self::path(directory);
        media::overwrite(&path, &self.encode()).map_err(LogError::io("write", &path))
    }

    fn encode(&self) -> Vec<u8> {
        let LogEnd { sequence, vote, last } = self.end;
        let vote = vote.map_or([0; 4], |vote| [1, vote.term, vote.node.0, u64::from(vote.committed)]);
        let last = last.map_or([0; 4], |last| [1, last.term, last.leader.0, last.index]);
        let words = [sequence, self.stopped_boot.unwrap_or(0)].into_iter().chain(vote).chain(last);
        let position: Vec<u8> = words.flat_map(u64::to_le_bytes).collect();
        let mut bytes = MAGIC.to_vec();
        for section in [&position, &self.membership] {
            bytes.put_u64_le(section.len() as u64);
            bytes.put_u32_le(crc32c::crc32c(section));
            bytes.put_slice(section);
        }
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (mut position, rest) = split_section(bytes.strip_prefix(MAGIC)?)?;
        let mut words = [0; 10];
        for word in &mut words {
            *word = position.try_get_u64_le().ok()?;
        }
        let [sequence, boot, has_vote, vote_term, node, committed, has_last, term, leader, index] = words;
        let vote = (has_vote == 1).then_some(Vote { term: vote_term, node: NodeId(node), committed: committed == 1 });
        let last = (has_last == 1).then_some(LogId { term, leader: NodeId(leader), index });
        let membership = split_section(rest).map(|(section, _)| section.to_vec()).unwrap_or_default();
        Some(Self { end: LogEnd { sequence, vote, last }, stopped_boot: (boot != 0).then_some(boot), membership })
    }
}

/// Returns the verified section at the start of `bytes`, and the bytes after it.
fn split_section(mut bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let length = usize::try_from(bytes.try_get_u64_le().ok()?).ok()?;
    let checksum = bytes.try_get_u32_le().ok()?;
    bytes.split_at_checked(length).filter(|(section, _)| crc32c::crc32c(section) == checksum)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::conformance::{id, vote};

    #[test]
    fn bit_flip_never_yields_wrong_contents() {
        let end = LogEnd { sequence: 9, vote: Some(vote(3)), last: Some(id(2, 5)) };
        let record = EndRecord { end, stopped_boot: Some(4), membership: vec![7; 20] };
        assert_eq!(EndRecord::decode(&record.encode()).as_ref(), Some(&record));
        let without_membership = EndRecord { membership: Vec::new(), ..record };
        for bit in 0..record.encode().len() * 8 {
            let mut bytes = record.encode();
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert!(EndRecord::decode(&bytes).is_none_or(|found| found == without_membership), "bit {bit}");
        }
    }
}
