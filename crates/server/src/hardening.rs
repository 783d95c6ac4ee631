//! Process hardening and resource limits for a process that holds keys.
//!
//! Every connection uses a file descriptor, and an I/O error in the log stops the node. Client connections are
//! therefore capped at the open file limit minus the descriptors reserved for other uses.

use std::sync::{Mutex, PoisonError};

use rustix::mm::MlockAllFlags;
use rustix::process::{DumpableBehavior, Resource, Rlimit, getrlimit, set_dumpable_behavior, setrlimit};
use types::limits;

/// Warnings about failed hardening steps, buffered because logging is not yet initialized.
static PENDING_WARNINGS: Mutex<Vec<String>> = Mutex::new(Vec::new());

fn defer_warning(what: String) {
    PENDING_WARNINGS.lock().unwrap_or_else(PoisonError::into_inner).push(what);
}

/// Logs the buffered hardening warnings.
pub(crate) fn log_pending_warnings() {
    for rejection in PENDING_WARNINGS.lock().unwrap_or_else(PoisonError::into_inner).drain(..) {
        tracing::warn!("{rejection}");
    }
}

/// Sets the process name, disables core dumps and debugger attachment, locks memory if permitted, and raises the open
/// file limit.
pub fn process(name: &str) {
    // A process started through `/proc/self/exe` would otherwise be named `exe`. The name is cosmetic, so ignore
    // errors.
    let _unnamed = std::fs::write("/proc/self/comm", name);
    if let Err(error) = set_dumpable_behavior(DumpableBehavior::NotDumpable) {
        defer_warning(format!("cannot make the process non-dumpable: {error}"));
    }
    if let Err(error) = setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) }) {
        defer_warning(format!("cannot disable core dumps: {error}"));
    }
    key_service::memory::on_lock_failure(|error| {
        tracing::warn!(%error, "memory that holds keys is not locked and may be swapped out");
    });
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

fn lock_pages() {
    // With a finite limit, later allocations would fail instead of being left unlocked, so skip locking entirely.
    if getrlimit(Resource::Memlock).current.is_some() {
        defer_warning("memory is not locked: the limit on locked memory is not `unlimited`".to_owned());
        return;
    }
    let flags = MlockAllFlags::CURRENT | MlockAllFlags::FUTURE | MlockAllFlags::ONFAULT;
    if let Err(error) = rustix::mm::mlockall(flags) {
        defer_warning(format!("memory is not locked: {error}"));
    }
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
}
