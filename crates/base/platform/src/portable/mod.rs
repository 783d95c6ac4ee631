//! The implementation for macOS. It uses only calls that Linux has too, so that the tests can run it there.

pub mod process;
pub mod signals;

use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;

pub const URL_OPENER: (&str, &[&str]) = ("open", &[]);
/// `OPEN_MAX`. macOS reports no hard limit, but can reject a higher soft limit.
pub const MAX_OPEN_FILES: u64 = 10_240;

/// See [`Limitation::Supervision`](crate::Limitation::Supervision).
pub mod children {
    use std::io;

    use rustix::process::{Pid, WaitOptions, WaitStatus, wait};

    pub fn die_with_parent() -> io::Result<()> {
        Ok(())
    }

    pub fn adopt_orphans() -> io::Result<()> {
        Ok(())
    }

    /// Also reaps the children of other threads, whose own `wait` then fails with `ECHILD`.
    pub fn next_status(options: WaitOptions) -> Option<(Pid, WaitStatus)> {
        wait(options | WaitOptions::NOHANG).ok().flatten()
    }

    pub fn is_own(_pid: Pid) -> bool {
        false
    }

    pub fn list() -> Vec<Pid> {
        Vec::new()
    }
}

pub mod fs {
    use std::fs::{File, Permissions};
    use std::io;
    use std::os::fd::AsRawFd;
    use std::os::unix::fs::{PermissionsExt, symlink};
    use std::path::{Path, PathBuf};

    /// See [`Limitation::Node`](crate::Limitation::Node).
    pub fn drop_page_cache(_file: &File) {}

    pub fn is_in_memory(_path: &Path) -> bool {
        false
    }

    pub fn mount_table() -> io::Result<Vec<u8>> {
        super::unsupported()
    }

    pub fn mount_id(_path: &Path) -> Option<u64> {
        None
    }

    pub fn memory_file(_name: &str) -> io::Result<File> {
        super::unsupported()
    }

    pub fn descriptor_path(file: &File) -> PathBuf {
        format!("/dev/fd/{}", file.as_raw_fd()).into()
    }

    pub fn with_short_path<T>(dir: &Path, action: impl FnOnce(&Path) -> io::Result<T>) -> io::Result<T> {
        // `TMPDIR` can be too long itself.
        let parent = tempfile::Builder::new().permissions(Permissions::from_mode(0o700)).tempdir_in("/tmp")?;
        let link = parent.path().join("link");
        symlink(dir.canonicalize()?, &link)?;
        action(&link)
    }
}

/// Only disables core dumps. See [`Limitation::Memory`](crate::Limitation::Memory).
pub mod hardening {
    use std::io;

    use memmap2::MmapMut;
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

    pub fn protect_memory() -> io::Result<()> {
        Ok(setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) })?)
    }

    /// The next program inherits the soft limit, but can raise it. Zero is also the default on macOS.
    pub fn protect_memory_until_exec() -> io::Result<()> {
        Ok(setrlimit(Resource::Core, Rlimit { current: Some(0), ..getrlimit(Resource::Core) })?)
    }

    pub fn conceal(_mapping: &MmapMut) {}

    pub fn lock_all_pages() -> io::Result<()> {
        super::unsupported()
    }

    /// macOS creates swap files on demand.
    pub fn has_swap() -> bool {
        true
    }

    pub fn is_swap_forbidden() -> bool {
        false
    }

    pub const fn has_tpm() -> bool {
        false
    }

    pub const fn is_pcr_extended(_pcr: u8) -> bool {
        false
    }

    pub const fn has_private_tmp() -> bool {
        false
    }
}

pub mod memory {
    use std::io;
    use std::sync::OnceLock;

    pub fn limit_bytes() -> Option<u64> {
        static BYTES: OnceLock<Option<u64>> = OnceLock::new();
        *BYTES.get_or_init(|| super::output_of("/usr/sbin/sysctl", &["-n", "hw.memsize"]).ok()?.parse().ok())
    }

    /// macOS has no transparent huge pages.
    pub fn disable_huge_pages() -> io::Result<()> {
        Ok(())
    }
}

pub mod net {
    use std::io;
    use std::ops::RangeInclusive;
    use std::os::fd::AsFd;
    use std::os::unix::net::SocketAddr;
    use std::time::Duration;

    /// See [`Limitation::Node`](crate::Limitation::Node).
    pub fn limit_retransmission(_socket: &impl AsFd, _limit: Duration) -> io::Result<()> {
        Ok(())
    }

    pub fn abstract_address(_name: &[u8]) -> io::Result<SocketAddr> {
        super::unsupported()
    }

    /// Returns IANA's range, which is the default on macOS.
    pub fn ephemeral_ports() -> RangeInclusive<u16> {
        49_152..=u16::MAX
    }

    pub fn host_name() -> Option<String> {
        super::output_of("/bin/hostname", &[]).ok()
    }
}

pub mod thread {
    use std::io;
    use std::time::Duration;

    /// Outside Linux, `nice` would slow down the whole process.
    pub fn lower_priority(_increment: i32) -> io::Result<()> {
        super::unsupported()
    }

    pub fn run_queue_time() -> Option<Duration> {
        None
    }
}

fn unsupported<T>() -> io::Result<T> {
    Err(io::Error::new(io::ErrorKind::Unsupported, "this requires Linux"))
}

/// Runs a system utility out of reach of Ctrl-C, and returns its trimmed output. The system calls that these utilities
/// wrap would need unsafe code.
fn output_of(program: &str, arguments: &[&str]) -> io::Result<String> {
    let mut command = Command::new(program);
    // In the default locale, `ps` escapes characters outside ASCII.
    command.args(arguments).env_clear().env("LC_CTYPE", "en_US.UTF-8").process_group(0);
    let output = command.output().map_err(|error| io::Error::other(format!("cannot run {program}: {error}")))?;
    if !output.status.success() {
        return Err(io::Error::other(format!("{program} failed: {}", output.status)));
    }
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::{UnixListener, UnixStream};

    use super::fs::with_short_path;

    #[test]
    fn socket_works_in_a_long_directory() {
        let dir = tempfile::Builder::new().prefix(&"x".repeat(200)).tempdir().unwrap();
        let _listener = with_short_path(dir.path(), |dir| UnixListener::bind(dir.join("socket"))).unwrap();
        with_short_path(dir.path(), |dir| UnixStream::connect(dir.join("socket"))).unwrap();
        assert!(dir.path().join("socket").exists());
    }
}
