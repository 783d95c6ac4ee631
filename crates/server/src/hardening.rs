//! Process hardening and resource limits for a process that holds keys.
//!
//! Every connection uses a file descriptor, and an I/O error in the log stops the node. Client connections are
//! therefore capped at the open file limit minus the descriptors reserved for other uses.

use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use rustix::mm::MlockAllFlags;
use rustix::process::{DumpableBehavior, Resource, Rlimit, getrlimit, set_dumpable_behavior, setrlimit};
use types::limits;

/// Warnings about failed hardening steps, buffered because logging is not yet initialized.
static PENDING_WARNINGS: Mutex<Vec<String>> = Mutex::new(Vec::new());

/// Whether the memory is unlocked because it cannot be swapped out anyway.
static RELIES_ON_CONTROL_GROUP: AtomicBool = AtomicBool::new(false);

/// Whether neither the control group nor locking keeps the heap out of swap.
static IS_HEAP_SWAPPABLE: AtomicBool = AtomicBool::new(false);

fn defer_warning(what: String) {
    PENDING_WARNINGS.lock().push(what);
}

/// Logs the buffered hardening warnings.
pub(crate) fn log_pending_warnings() {
    for rejection in PENDING_WARNINGS.lock().drain(..) {
        tracing::warn!("{rejection}");
    }
}

/// Sets the process name, disables core dumps, debugger attachment and huge pages, keeps memory out of swap if
/// permitted, and raises the open file limit.
pub fn process(name: &str) {
    // A process started through `/proc/self/exe` would otherwise be named `exe`. The name is cosmetic, so ignore
    // errors.
    let _unnamed = fs::write("/proc/self/comm", name);
    if let Err(error) = set_dumpable_behavior(DumpableBehavior::NotDumpable) {
        defer_warning(format!("cannot make the process non-dumpable: {error}"));
    }
    if let Err(error) = setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) }) {
        defer_warning(format!("cannot disable core dumps: {error}"));
    }
    key_service::memory::on_lock_failure(|error| {
        tracing::warn!(%error, "memory that holds keys is not locked and may be swapped out");
    });
    // Many kernels use huge pages unasked, which triples the heap of a small node.
    if let Err(error) = rustix::thread::disable_transparent_huge_pages(true) {
        defer_warning(format!("cannot disable transparent huge pages: {error}"));
    }
    lock_pages();
    raise_open_file_limit();
}

/// Returns the client connection limit, which reserves file descriptors for the log and for peers. A log error stops
/// the node, so clients must not be able to cause one.
pub(crate) fn client_connections() -> usize {
    connections_within(getrlimit(Resource::Nofile).current)
}

fn connections_within(open_files: Option<u64>) -> usize {
    let open_files = open_files.and_then(|files| usize::try_from(files).ok()).unwrap_or(usize::MAX);
    let left = open_files.saturating_sub(limits::PEER_CONNECTIONS + limits::RESERVED_FILES);
    left.clamp(limits::RESERVED_FILES / 4, limits::CLIENT_CONNECTIONS)
}

/// Raises the soft limit on open files, which defaults to 1,024 on most systems. Each connection uses one.
fn raise_open_file_limit() {
    let limit = getrlimit(Resource::Nofile);
    let wanted = u64::try_from(limits::OPEN_FILES).unwrap_or(u64::MAX);
    if limit.current.is_none_or(|current| current >= wanted) {
        return;
    }
    let allowed = limit.maximum.map_or(wanted, |maximum| maximum.min(wanted));
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: Some(allowed), maximum: limit.maximum }) {
        defer_warning(format!("cannot raise the limit on open files: {error}"));
    }
    let connections = client_connections();
    if connections < limits::CLIENT_CONNECTIONS {
        defer_warning(format!(
            "the limit on open files allows only {connections} client connections; raise it to allow more"
        ));
    }
}

/// Returns whether the process's control group, or one of its ancestors, forbids swapping. `membership` is the content
/// of `/proc/self/cgroup`. Only version 2 of control groups has this setting.
fn is_swap_forbidden(membership: &str, mount: &Path) -> bool {
    let Some(own) = membership.lines().find_map(|line| line.strip_prefix("0::/")) else { return false };
    let forbids = |group: &Path| fs::read(mount.join(group).join("memory.swap.max")).is_ok_and(|max| max == b"0\n");
    // A group outside this process's namespace is shown relative to it, and the mounted groups do not apply to it.
    !own.starts_with("..") && Path::new(own).ancestors().any(forbids)
}

/// Locks the memory if the control group has forbidden swapping so far, but no longer does.
pub(crate) fn recheck_swap() {
    if RELIES_ON_CONTROL_GROUP.load(Ordering::Relaxed) {
        lock_pages();
        log_pending_warnings();
    }
}

fn lock_pages() {
    // Locked pages cannot be returned to the operating system, so lock them only if they could be swapped out.
    let membership = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let is_forbidden = is_swap_forbidden(&membership, Path::new("/sys/fs/cgroup"));
    RELIES_ON_CONTROL_GROUP.store(is_forbidden, Ordering::Relaxed);
    if is_forbidden {
        return;
    }
    // With a finite limit, later allocations would fail instead of being left unlocked, so skip locking entirely.
    if getrlimit(Resource::Memlock).current.is_some() {
        note_lock_failure("the limit on locked memory is not `unlimited`");
        return;
    }
    let flags = MlockAllFlags::CURRENT | MlockAllFlags::FUTURE | MlockAllFlags::ONFAULT;
    if let Err(error) = rustix::mm::mlockall(flags) {
        note_lock_failure(&error.to_string());
    }
}

fn note_lock_failure(cause: &str) {
    IS_HEAP_SWAPPABLE.store(true, Ordering::Relaxed);
    defer_warning(format!("memory is not locked: {cause}"));
}

/// Returns whether keys may be swapped out. The TLS and signing libraries keep their private keys on the heap.
pub(crate) fn has_unlocked_keys() -> bool {
    // The file does not exist if the kernel cannot swap.
    let swaps = fs::read_to_string("/proc/swaps").unwrap_or_default();
    key_service::memory::status().unlocked_bytes > 0 || can_swap_heap(&swaps)
}

/// `swaps` has a header line, and a line for each swap area.
fn can_swap_heap(swaps: &str) -> bool {
    IS_HEAP_SWAPPABLE.load(Ordering::Relaxed) && swaps.lines().count() > 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_zero_limit_on_an_own_group_forbids_swap() {
        let mount = tempfile::tempdir().unwrap();
        for (group, max) in [("a", "max\n"), ("a/none", "0\n"), ("a/none/child", "max\n"), ("a/some", "4096\n")] {
            fs::create_dir(mount.path().join(group)).unwrap();
            fs::write(mount.path().join(group).join("memory.swap.max"), max).unwrap();
        }
        for (membership, expected) in [
            ("0::/a/none\n", true),
            ("1:cpu:/\n0::/a/none/child\n", true),
            ("0::/a/some\n", false),
            ("0::/a\n", false),
            ("0::/unknown\n", false),
            ("4:memory:/a/none\n", false),
            ("", false),
        ] {
            assert_eq!(is_swap_forbidden(membership, mount.path()), expected, "{membership}");
        }
        assert!(!is_swap_forbidden("0::/../some\n", &mount.path().join("a/none")));
    }

    #[test]
    fn connection_limit_reserves_file_descriptors() {
        assert_eq!(connections_within(None), limits::CLIENT_CONNECTIONS);
        assert_eq!(connections_within(Some(u64::MAX)), limits::CLIENT_CONNECTIONS);
        assert_eq!(connections_within(Some(limits::OPEN_FILES as u64)), limits::CLIENT_CONNECTIONS);
        assert_eq!(connections_within(Some(1_024)), 256);
        assert_eq!(connections_within(Some(64)), 128);
    }

    #[test]
    fn unlocked_heap_is_reported_only_with_swap() {
        let swaps = ["", "Filename Type Size\n", "Filename Type Size\n/swapfile file 1024\n"];
        assert_eq!(swaps.map(can_swap_heap), [false; 3]);
        note_lock_failure("the limit is too low");
        assert_eq!(swaps.map(can_swap_heap), [false, false, true]);
    }
}
