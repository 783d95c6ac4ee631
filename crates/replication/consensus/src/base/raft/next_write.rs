//! Finds the first write after a log index, which dates the lag of a node at that index.

use std::io;

use proto::raft::v1 as pb;
use storage::LogCodec;
use storage::log::{LogStore, Payload};
use types::Timestamp;

/// The first committed command after a log index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NextWrite {
    None,
    At(Timestamp),
    /// The entries after the index have been purged, or their barrier key term has been retired.
    Purged,
}

impl NextWrite {
    /// Searches the entries after `index`, up to `committed`. This may wait for the disk.
    pub(crate) fn find(log: &dyn LogStore, codec: &LogCodec, index: u64, committed: u64) -> io::Result<Self> {
        for next in index.saturating_add(1)..=committed {
            let Some(entry) = log.read(next..next + 1, usize::MAX)?.pop() else { return Ok(Self::Purged) };
            if let Payload::Command(sealed) = entry.payload {
                return Ok(codec.open_command(&sealed).map_or(Self::Purged, |envelope| Self::At(envelope.stamped)));
            }
        }
        Ok(Self::None)
    }
}

impl From<NextWrite> for pb::NextWrite {
    fn from(write: NextWrite) -> Self {
        let at_ms = if let NextWrite::At(at) = write { Some(at.as_millis()) } else { None };
        Self { at_ms, purged: write == NextWrite::Purged }
    }
}

impl From<pb::NextWrite> for NextWrite {
    fn from(write: pb::NextWrite) -> Self {
        match write.at_ms {
            Some(at_ms) => Self::At(Timestamp::from_millis(at_ms)),
            None if write.purged => Self::Purged,
            None => Self::None,
        }
    }
}
