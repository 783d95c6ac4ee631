//! Tells the operator what the audit settings mean for this node's disk.

use std::time::Duration;

use audit::NodeTrail;
use types::format::size;
use types::limits::AUDIT_DEFAULT_BYTES;

use crate::audit::sinks::SinksHandle;

/// The size of a typical record as a line of JSON.
const LINE_BYTES: u64 = 1_300;
/// The shortest period from which the request rate is estimated.
const MIN_UPTIME: Duration = Duration::from_secs(20);
const DAY_SECONDS: u64 = 86_400;

/// Each note starts with its section in brackets.
pub(super) fn of_node(trail: &NodeTrail, sinks: &SinksHandle, uptime: Duration) -> Vec<String> {
    let file_sink = sinks.progress().into_iter().find(|progress| progress.sink == "file");
    let volume = file_sink.map(|sink| file_volume(sink.lag(trail), trail.written(), uptime));
    volume.into_iter().chain(small_disk(trail)).collect()
}

fn file_volume(backlog: u64, written: u64, uptime: Duration) -> String {
    let mut note = format!("[audit.file] the file grows by about {} for each request", size(LINE_BYTES));
    if uptime >= MIN_UPTIME {
        let daily = written.saturating_mul(LINE_BYTES * DAY_SECONDS) / uptime.as_secs();
        note += &format!(", or {} a day at the current rate", size(daily));
    }
    if backlog > 0 {
        note += &format!(", and {} of earlier records is still to come", size(backlog.saturating_mul(LINE_BYTES)));
    }
    note + ". Rotate it: on a full disk, the sink deletes its oldest files"
}

fn small_disk(trail: &NodeTrail) -> Option<String> {
    let limit = trail.retention_limits()?.archive_bytes;
    let fitting = trail.archive_size()?.fitting;
    (fitting < limit && limit != AUDIT_DEFAULT_BYTES).then(|| {
        format!("[audit] the disk has room for {} of records, so eviction starts below max_bytes", size(fitting))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn volume_names_the_rate_and_the_backlog() {
        let note = file_volume(54_000_000, 6_700, Duration::from_secs(100));
        assert!(note.contains("7.5 GB a day"), "{note}");
        assert!(note.contains("70 GB of earlier records"), "{note}");

        let note = file_volume(0, 6_700, Duration::from_secs(1));
        assert!(note.contains("1.3 kB for each request. Rotate"), "{note}");
    }
}
