//! Process hardening and resource limits for a process that holds keys.
//!
//! Every connection uses a file descriptor, and an I/O error in the log stops the node. Client connections are
//! therefore capped at the open file limit minus the descriptors reserved for other uses.

use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use rustix::process::{Resource, getrlimit};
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
    platform::process::set_name(name);
    if let Some(warning) = platform::Limitation::Node.warning() {
        defer_warning(warning.to_owned());
    }
    if let Err(error) = platform::hardening::protect_memory() {
        defer_warning(format!("cannot disable core dumps and debugger attachment: {error}"));
    }
    key_service::memory::on_lock_failure(|error| {
        tracing::warn!(%error, "memory that holds keys is not locked and may be swapped out");
    });
    // Many kernels use huge pages unasked, which triples the heap of a small node.
    if let Err(error) = platform::memory::disable_huge_pages() {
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
    if let Err(error) = platform::raise_open_file_limit(limits::OPEN_FILES as u64) {
        defer_warning(format!("cannot raise the limit on open files: {error}"));
    }
    let connections = client_connections();
    if connections < limits::CLIENT_CONNECTIONS {
        defer_warning(format!(
            "the limit on open files allows only {connections} client connections; raise it to allow more"
        ));
    }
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
    let is_forbidden = platform::hardening::is_swap_forbidden();
    RELIES_ON_CONTROL_GROUP.store(is_forbidden, Ordering::Relaxed);
    if is_forbidden {
        return;
    }
    if let Err(error) = platform::hardening::lock_all_pages() {
        note_lock_failure(&error.to_string());
    }
}

fn note_lock_failure(cause: &str) {
    IS_HEAP_SWAPPABLE.store(true, Ordering::Relaxed);
    defer_warning(format!("memory is not locked: {cause}"));
}

/// Returns whether keys may be swapped out. The TLS and signing libraries keep their private keys on the heap.
pub(crate) fn has_unlocked_keys() -> bool {
    key_service::memory::status().unlocked_bytes > 0 || can_swap_heap(platform::hardening::has_swap())
}

fn can_swap_heap(has_swap: bool) -> bool {
    IS_HEAP_SWAPPABLE.load(Ordering::Relaxed) && has_swap
}

#[cfg(test)]
mod tests {
    use super::*;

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
        assert_eq!([false, true].map(can_swap_heap), [false, false]);
        note_lock_failure("the limit is too low");
        assert_eq!([false, true].map(can_swap_heap), [false, true]);
    }
}
