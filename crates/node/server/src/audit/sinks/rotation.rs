//! Frees the file sink's own space on a full disk, whether or not another program rotates its file.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use flate2::read::GzDecoder;
use storage::space::Budget;

use super::confinement::RECORD_START;

/// A file is kept for this long after its last write, so that a log shipper can finish it.
const MIN_AGE: Duration = Duration::from_secs(10);
/// A file is not rotated below 1/N of its file system, which bounds the number of files.
const SIZE_DIVISOR: u64 = 64;

/// Returns whether a file of this size should be rotated, because it exceeds the space that is left. A full disk then
/// costs only the oldest records.
pub(super) const fn is_due(bytes: u64, budget: &Budget) -> bool {
    bytes >= budget.total / SIZE_DIVISOR && budget.missing_for(bytes) > 0
}

/// Renames the sink's file, by appending the time.
pub(super) fn rotate(path: &Path, now: SystemTime) -> io::Result<()> {
    let time = jiff::Timestamp::try_from(now).map_err(io::Error::other)?;
    fs::rename(path, path.with_added_extension(time.strftime("%Y%m%dT%H%M%S%.3fZ").to_string()))
}

/// Deletes the oldest audit files of the sink at `path` to free `missing` bytes. Deletes nothing if that cannot be
/// enough, because other programs have then filled the disk.
pub(super) fn delete_oldest(path: &Path, mut missing: u64, now: SystemTime) -> io::Result<()> {
    let mut files = own_files(path)?;
    files.retain(|file| now.duration_since(file.modified).is_ok_and(|age| age >= MIN_AGE));
    if files.iter().map(|file| file.bytes).sum::<u64>() < missing {
        return Ok(());
    }
    files.sort_by_key(|file| file.modified);
    for file in files {
        if missing == 0 {
            break;
        }
        fs::remove_file(&file.path)?;
        tracing::warn!(path = %file.path.display(), "the disk is full; deleted the oldest file of the audit sink");
        missing = missing.saturating_sub(file.bytes);
    }
    Ok(())
}

struct AuditFile {
    path: PathBuf,
    modified: SystemTime,
    bytes: u64,
}

/// Returns the sink's file and its rotated predecessors.
fn own_files(path: &Path) -> io::Result<Vec<AuditFile>> {
    let path = std::path::absolute(path)?;
    let (Some(directory), Some(name)) = (path.parent(), path.file_name()) else { return Ok(Vec::new()) };
    let mut files = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let found = entry.file_name();
        if !found.as_encoded_bytes().strip_prefix(name.as_encoded_bytes()).is_some_and(is_rotation_suffix) {
            continue;
        }
        let metadata = entry.metadata()?;
        // An API caller can choose the path, so a name alone does not make a file the sink's.
        if metadata.is_file() && starts_with_record(&entry.path()) {
            files.push(AuditFile { path: entry.path(), modified: metadata.modified()?, bytes: metadata.len() });
        }
    }
    Ok(files)
}

/// Accepts a number or a time, such as `.1`, `.2.gz` and `-20270102`.
fn is_rotation_suffix(suffix: &[u8]) -> bool {
    suffix.strip_suffix(b".gz").unwrap_or(suffix).iter().all(|byte| byte.is_ascii_digit() || b".-TZ".contains(byte))
}

fn starts_with_record(path: &Path) -> bool {
    let mut start = [0; RECORD_START.len()];
    let read = File::open(path).and_then(|mut file| match path.extension().is_some_and(|it| it == "gz") {
        true => GzDecoder::new(file).read_exact(&mut start),
        false => file.read_exact(&mut start),
    });
    read.is_ok() && start == RECORD_START
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use flate2::Compression;
    use flate2::write::GzEncoder;
    use tempfile::TempDir;

    use super::*;

    const LINE: &[u8] = b"{\"eventVersion\":\"1.11\"}\n";

    fn at(seconds: u64) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_secs(seconds)
    }

    /// Returns a directory whose files were written one second apart.
    fn directory(files: &[(&str, &[u8])]) -> TempDir {
        let dir = tempfile::tempdir().unwrap();
        for (second, (name, content)) in (0..).zip(files) {
            let mut file = File::create(dir.path().join(name)).unwrap();
            file.write_all(content).unwrap();
            file.set_modified(at(second)).unwrap();
        }
        dir
    }

    fn left_after(dir: &TempDir, missing: usize, now: u64) -> Vec<String> {
        delete_oldest(&dir.path().join("audit.json"), missing as u64, at(now)).unwrap();
        let entries = fs::read_dir(dir.path()).unwrap();
        let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
        names.sort();
        names
    }

    #[test]
    fn oldest_files_are_deleted_first() {
        let mut compressed = GzEncoder::new(Vec::new(), Compression::fast());
        compressed.write_all(LINE).unwrap();
        let compressed = compressed.finish().unwrap();
        let dir = directory(&[("audit.json.2.gz", &compressed), ("audit.json.1", LINE), ("audit.json", LINE)]);

        assert_eq!(left_after(&dir, 1, 100), ["audit.json", "audit.json.1"]);
        rotate(&dir.path().join("audit.json"), at(100)).unwrap();
        assert_eq!(left_after(&dir, 1, 100), ["audit.json.19700101T000140.000Z"]);
        assert_eq!(left_after(&dir, 1, 100), [""; 0]);
    }

    #[test]
    fn nothing_is_deleted_in_vain_or_too_soon() {
        let dir = directory(&[("audit.json", LINE)]);

        assert_eq!(left_after(&dir, LINE.len() + 1, 100), ["audit.json"]);
        assert_eq!(left_after(&dir, 1, 9), ["audit.json"]);
        assert_eq!(left_after(&dir, 1, 10), [""; 0]);
    }

    #[test]
    fn other_files_are_never_deleted() {
        let dir = directory(&[("audit.json.1", b"a line of another program"), ("audit.json.saved", LINE)]);

        assert_eq!(left_after(&dir, 1, 100), ["audit.json.1", "audit.json.saved"]);
    }
}
