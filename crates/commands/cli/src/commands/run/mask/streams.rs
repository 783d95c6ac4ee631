//! Finds out what the standard streams lead to, and whether the other end has read them.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::output::stdio;

const READ_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// How long the runner gets to process the commands that it has read. Only Linux tells a writer when that was.
const PROCESSING_TIME: Duration = Duration::from_millis(if cfg!(target_os = "linux") { 50 } else { 500 });

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Pipe,
    FileOrTerminal,
    /// A socket, or a device such as `/dev/null`.
    Other,
}

pub(super) struct Streams {
    pub(super) stdout: Kind,
    pub(super) stderr: Kind,
    /// Whether both lead to the same pipe, as after `2>&1`.
    pub(super) are_same: bool,
}

impl Streams {
    pub(super) fn inspect() -> Self {
        let [stdout_pipe, stderr_pipe] = [pipe_id(stdio::raw_stdout()), pipe_id(stdio::raw_stderr())];
        let kind = |is_kept, pipe: Option<PipeId>| match pipe {
            _ if is_kept => Kind::FileOrTerminal,
            Some(_) => Kind::Pipe,
            None => Kind::Other,
        };
        Self {
            stdout: kind(
                stdio::stdout_is_terminal() || platform::is_redirected_to_file(stdio::raw_stdout()),
                stdout_pipe,
            ),
            stderr: kind(
                stdio::stderr_is_terminal() || platform::is_redirected_to_file(stdio::raw_stderr()),
                stderr_pipe,
            ),
            are_same: stdout_pipe.is_some() && stdout_pipe == stderr_pipe,
        }
    }
}

/// Returns false if the output is still unread after a timeout.
pub(super) async fn wait_until_stderr_is_read() -> bool {
    let deadline = Instant::now() + READ_TIMEOUT;
    while has_unread_stderr() {
        if Instant::now() >= deadline {
            return false;
        }
        sleep(POLL_INTERVAL).await;
    }
    sleep(PROCESSING_TIME).await;
    true
}

type PipeId = u64;

#[cfg(unix)]
fn pipe_id(stream: impl std::os::fd::AsFd) -> Option<PipeId> {
    use std::os::unix::fs::{FileTypeExt, MetadataExt};

    let metadata = std::fs::File::from(stream.as_fd().try_clone_to_owned().ok()?).metadata().ok()?;
    metadata.file_type().is_fifo().then(|| metadata.ino())
}

/// Windows has no identity for a pipe, so two different handles count as two pipes.
#[cfg(windows)]
fn pipe_id(stream: impl std::os::windows::io::AsRawHandle) -> Option<PipeId> {
    let handle = stream.as_raw_handle();
    (!handle.is_null()).then(|| handle.addr() as PipeId)
}

#[cfg(unix)]
fn has_unread_stderr() -> bool {
    pipe_id(stdio::raw_stderr()).is_some()
        && rustix::io::ioctl_fionread(stdio::raw_stderr()).is_ok_and(|bytes| bytes > 0)
}

#[cfg(windows)]
const fn has_unread_stderr() -> bool {
    false
}
