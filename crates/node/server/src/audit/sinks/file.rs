//! The file sink: one line per record. A record is confirmed when the file has been synced.
//!
//! Before it would use the [reserve](storage::space) of its disk, the sink deletes its oldest files. If that is not enough,
//! it pauses, and is retried like a failing one.

use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use anyhow::{Context, bail, ensure};
use rustix::fs::{Access, access};
use storage::space::Reserve;

use super::confinement::Confinement;
use super::event::lines;
use super::feed::Feed;
use super::inspection::inspect;
use super::{BATCH_BYTES, Step, rotation};

/// Mode of a new file. It is group-readable so that a log shipper in the node's group can read it.
const MODE: u32 = 0o640;

/// Appends to a file that other programs may rotate. If the file is renamed or removed, a new one is created.
pub(crate) struct FileSink {
    path: PathBuf,
    /// Set if the path comes from the cluster settings.
    confinement: Option<Confinement>,
    open: Option<File>,
    /// True if a failed write or a crash may have left a partial line. The next record must then start on a new line.
    is_mid_line: bool,
}

impl FileSink {
    pub(super) const fn new(path: PathBuf) -> Self {
        Self { path, confinement: None, open: None, is_mid_line: false }
    }

    /// Creates a sink that writes only where `confinement` allows.
    pub(super) const fn confined(path: PathBuf, confinement: Confinement) -> Self {
        Self { path, confinement: Some(confinement), open: None, is_mid_line: false }
    }

    fn check_confinement(&self) -> anyhow::Result<()> {
        self.confinement.as_ref().map_or(Ok(()), |confinement| confinement.check(&self.path))
    }

    /// Checks that the file can be written, within a time limit.
    pub(super) fn validate(&self) -> anyhow::Result<()> {
        let copy = self.unopened();
        inspect(&self.path, move || copy.check_writable())
    }

    fn unopened(&self) -> Self {
        Self { confinement: self.confinement.clone(), ..Self::new(self.path.clone()) }
    }

    /// Does not open the file, because opening a FIFO blocks.
    fn check_writable(&self) -> anyhow::Result<()> {
        let path = self.path.display();
        let directory = self.directory();
        ensure!(!self.path.as_os_str().is_empty(), "path is empty");
        self.check_confinement()?;
        match fs::metadata(&self.path) {
            Ok(metadata) if metadata.is_dir() => bail!("path {path} is a directory: specify a file in it"),
            Ok(_) => access(&self.path, Access::WRITE_OK).with_context(|| format!("cannot write {path}")),
            Err(error) if error.kind() == ErrorKind::NotFound => {
                ensure!(!self.path.to_string_lossy().ends_with('/'), "path {path} ends with a slash: specify a file");
                access(directory, Access::WRITE_OK | Access::EXEC_OK).with_context(|| {
                    format!("cannot create {path}: {} must exist and be writable by this user", directory.display())
                })
            }
            Err(error) => Err(error).with_context(|| format!("cannot write {path}")),
        }
    }

    pub(super) async fn step(&mut self, feed: &mut Feed) -> anyhow::Result<Step> {
        let batch = feed.peek(BATCH_BYTES)?;
        let Some(last) = batch.last() else { return Ok(Step::Idle) };
        let lines = lines(&batch);
        // A write to a dead share never returns, so it runs on a thread that the node can leave behind.
        let placeholder = self.unopened();
        let mut writer = std::mem::replace(self, placeholder);
        let reserve = feed.reserve().clone();
        let write = move || {
            let written = writer.append(&lines, &reserve);
            (writer, written)
        };
        let (writer, written) = tasks::blocking(write).await?;
        *self = writer;
        written.with_context(|| format!("cannot write {}", self.path.display()))?;
        feed.confirm(last.sequence);
        Ok(Step::after_batch(feed))
    }

    /// Rotates and deletes the sink's own files as the disk fills up.
    fn make_room(&mut self, bytes: u64, reserve: &Reserve) -> io::Result<()> {
        // A link, such as /dev/stdout, leads to a file that belongs to someone else.
        let metadata = fs::symlink_metadata(&self.path).ok();
        let Ok(budget) = reserve.budget(&self.path) else { return Ok(()) };
        if metadata.as_ref().is_some_and(|metadata| !metadata.is_file()) {
            return Ok(());
        }
        let is_due = metadata.is_some_and(|metadata| rotation::is_due(metadata.len(), &budget));
        let missing = budget.missing_for(bytes);
        if !is_due && missing == 0 {
            return Ok(());
        }
        // An open file would keep its space.
        self.open = None;
        self.check_confinement().map_err(io::Error::other)?;
        if is_due {
            rotation::rotate(&self.path, SystemTime::now())?;
        }
        if missing > 0 {
            rotation::delete_oldest(&self.path, missing, SystemTime::now())?;
        }
        Ok(())
    }

    fn append(&mut self, lines: &str, reserve: &Reserve) -> io::Result<()> {
        if let Err(error) = self.make_room(lines.len() as u64, reserve) {
            // The file may still be writable, for example in a read-only directory. If not, the write reports it.
            tracing::debug!(%error, path = %self.path.display(), "cannot rotate or delete the audit sink's files");
        }
        let mut file = match self.open.take().filter(|file| self.is_in_place(file)) {
            Some(file) => file,
            None => self.reopen()?,
        };
        let before = file.metadata()?;
        if before.is_file() {
            let paused =
                |error: io::Error| io::Error::new(error.kind(), format!("paused until space is freed: {error}"));
            reserve.require_unreserved(&self.path, lines.len() as u64).map_err(paused)?;
        }
        if std::mem::replace(&mut self.is_mid_line, true) {
            file.write_all(b"\n")?;
        }
        if !before.is_file() {
            // A pipe, such as /dev/stdout in a container, can be neither synced nor truncated.
            file.write_all(lines.as_bytes())?;
        } else if let Err(error) = file.write_all(lines.as_bytes()).and_then(|()| file.sync_data()) {
            // The batch will be written again. If truncation fails too, `reopen` finds the partial line.
            if file.metadata().is_ok_and(|after| after.len() > before.len()) {
                let _truncated = file.set_len(before.len());
            }
            return Err(error);
        }
        self.open = Some(file);
        self.is_mid_line = false;
        Ok(())
    }

    fn reopen(&mut self) -> io::Result<File> {
        self.check_confinement().map_err(io::Error::other)?;
        let file = match OpenOptions::new().append(true).create_new(true).mode(MODE).open(&self.path) {
            Ok(file) => {
                // The systemd unit's umask clears the group permission bits.
                if let Err(error) = file.set_permissions(Permissions::from_mode(MODE)) {
                    tracing::warn!(%error, path = %self.path.display(), "cannot make the audit file group-readable");
                }
                if let Err(error) = File::open(self.directory()).and_then(|directory| directory.sync_all()) {
                    tracing::warn!(%error, path = %self.path.display(), "cannot sync the directory of the audit file");
                }
                file
            }
            // `create` covers a symbolic link whose target does not exist yet.
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {
                OpenOptions::new().append(true).create(true).mode(MODE).open(&self.path)?
            }
            Err(error) => return Err(error),
        };
        let metadata = file.metadata()?;
        if metadata.is_file() {
            self.is_mid_line = metadata.len().checked_sub(1).is_some_and(|last| !self.has_newline_at(last));
        }
        Ok(file)
    }

    /// Returns whether the byte at `offset` is a newline. Returns false if the file is write-only, which at worst adds
    /// an empty line.
    fn has_newline_at(&self, offset: u64) -> bool {
        let mut byte = [0];
        File::open(&self.path).and_then(|file| file.read_exact_at(&mut byte, offset)).is_ok() && byte == *b"\n"
    }

    fn is_in_place(&self, file: &File) -> bool {
        let (Ok(open), Ok(there)) = (file.metadata(), fs::metadata(&self.path)) else { return false };
        (open.dev(), open.ino()) == (there.dev(), there.ino())
    }

    fn directory(&self) -> &Path {
        self.path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rotated_file_is_recreated_group_readable() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("audit.json");
        let mut sink = FileSink::new(path.clone());
        sink.append("1\n2\n", &Reserve::default()).unwrap();
        sink.append("3\n", &Reserve::default()).unwrap();
        fs::rename(&path, dir.path().join("audit.json.1")).unwrap();
        sink.append("4\n", &Reserve::default()).unwrap();
        assert_eq!(fs::read_to_string(dir.path().join("audit.json.1")).unwrap(), "1\n2\n3\n");
        assert_eq!(fs::read_to_string(&path).unwrap(), "4\n");
        assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o640);
        fs::remove_file(&path).unwrap();
        fs::create_dir(&path).unwrap();
        assert!(sink.append("5\n", &Reserve::default()).is_err());
    }

    #[test]
    fn partial_line_does_not_corrupt_next_record() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("audit.json");
        for (before, after) in [("1\n{\"cut", "1\n{\"cut\n2\n"), ("1\n", "1\n2\n"), ("", "2\n")] {
            fs::write(&path, before).unwrap();
            FileSink::new(path.clone()).append("2\n", &Reserve::default()).unwrap();
            assert_eq!(fs::read_to_string(&path).unwrap(), after);
        }
    }
}
