//! Logs and rate-limits transfers of barrier key terms to peers. Each transfer is one JSON line, which is synced before
//! the keys are sent.
//!
//! The log is a local file rather than Raft log entries, because no other node reads it, an entry would need a quorum,
//! and the count for the last hour must survive a restart even without one.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::net::SocketAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use types::NodeId;

/// Maximum number of transfers to one node within [`WINDOW`].
const MAX_TRANSFERS: usize = 4;
const WINDOW: SignedDuration = SignedDuration::from_hours(1);
/// Number of bytes read from the end of the file. This covers more than one window of transfers to all nodes of a
/// cluster.
const TAIL_BYTES: u64 = 64 << 10;

#[derive(Serialize, Deserialize)]
struct TransferRecord {
    /// RFC 3339 timestamp.
    at: String,
    node: u64,
    address: String,
}

pub(crate) struct TransferLog {
    path: PathBuf,
    /// Makes checking the rate limit and appending atomic.
    one: Mutex<()>,
}

impl TransferLog {
    pub(crate) fn new(data_dir: &Path) -> Self {
        Self { path: data_dir.join("terms-given.jsonl"), one: Mutex::default() }
    }

    /// Durably records a transfer to `node`. Returns false, and records nothing, if the node has reached the rate
    /// limit.
    pub(crate) fn record(&self, node: NodeId, address: SocketAddr, now: Timestamp) -> io::Result<bool> {
        let _one = self.one.lock();
        let mut file = OpenOptions::new().create(true).read(true).append(true).mode(0o600).open(&self.path)?;
        let lately = |line: &TransferRecord| {
            line.node == node.0 && line.at.parse::<Timestamp>().is_ok_and(|at| now.duration_since(at) < WINDOW)
        };
        let tail = tail(&file)?;
        // A line truncated by a crash is skipped: it was never synced, so no transfer took place.
        let lines = tail.split(|byte| *byte == b'\n').filter_map(|line| serde_json::from_slice(line).ok());
        if lines.filter(lately).count() >= MAX_TRANSFERS {
            return Ok(false);
        }
        let line =
            serde_json::to_string(&TransferRecord { at: now.to_string(), node: node.0, address: address.to_string() })?;
        // A crash may have truncated the previous line. Terminate it so that the new line is parsed separately.
        let end = if tail.last().is_some_and(|byte| *byte != b'\n') { "\n" } else { "" };
        file.write_all(format!("{end}{line}\n").as_bytes())?;
        file.sync_all()?;
        File::open(self.path.parent().unwrap_or(Path::new(".")))?.sync_all()?;
        Ok(true)
    }
}

/// Reads the last lines.
fn tail(file: &File) -> io::Result<Vec<u8>> {
    let length = file.metadata()?.len();
    let start = length.saturating_sub(TAIL_BYTES);
    let mut bytes = vec![0; usize::try_from(length - start).map_err(io::Error::other)?];
    storage::media::read_exact_at(file, &mut bytes, start)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transfer_rate_limit_survives_restarts() {
        let dir = tempfile::tempdir().unwrap();
        let address = "127.0.0.1:1".parse().unwrap();
        let start: Timestamp = "2026-01-01T00:00:00Z".parse().unwrap();
        let at = |minutes| start + SignedDuration::from_mins(minutes);
        let record = |node, minutes| TransferLog::new(dir.path()).record(NodeId(node), address, at(minutes)).unwrap();
        assert_eq!([0, 1, 2, 3, 4].map(|minute| record(2, minute)), [true, true, true, true, false]);
        assert!(record(3, 5), "another node");
        assert!(!record(2, 59));
        assert!(record(2, 60), "the first transfer is now an hour old");
        assert!(!record(2, 60));
        let text = std::fs::read_to_string(dir.path().join("terms-given.jsonl")).unwrap();
        assert_eq!(text.lines().count(), 6);
        assert!(text.contains("\"address\":\"127.0.0.1:1\""), "{text}");
    }

    #[test]
    fn truncated_line_hides_no_transfers() {
        let dir = tempfile::tempdir().unwrap();
        let address = "127.0.0.1:1".parse().unwrap();
        let now = Timestamp::now();
        for cut in ["{\"at\":\"2026-\n", "{\"at\":\"2026-"] {
            std::fs::write(dir.path().join("terms-given.jsonl"), cut).unwrap();
            let record = || TransferLog::new(dir.path()).record(NodeId(2), address, now).unwrap();
            assert_eq!([record(), record(), record(), record(), record()], [true, true, true, true, false], "{cut:?}");
        }
    }
}
