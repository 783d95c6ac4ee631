//! Protections and limits that a process with keys asks of the system.
//!
//! Every connection is an open file, and an IO error of the log ends the node. So the client port has only as many
//! connections as the limit on open files leaves over.

use std::sync::{Mutex, PoisonError};

use rustix::mm::MlockAllFlags;
use rustix::process::{DumpableBehavior, Resource, Rlimit, getrlimit, set_dumpable_behavior, setrlimit};
use types::limits;

/// Requests that the system has refused. They are kept because they are made before there is a log.
static REFUSALS: Mutex<Vec<String>> = Mutex::new(Vec::new());

fn refused(what: String) {
    REFUSALS.lock().unwrap_or_else(PoisonError::into_inner).push(what);
}

/// Writes what the system has refused to the log.
pub(crate) fn log_refusals() {
    for refusal in REFUSALS.lock().unwrap_or_else(PoisonError::into_inner).drain(..) {
        tracing::warn!("{refusal}");
    }
}

/// Names the process, forbids core dumps and debuggers, keeps pages out of swap where the system allows it, and asks
/// for open files.
pub fn process(name: &str) {
    // A process that was started by `/proc/self/exe` is called `exe` otherwise. It is only a name.
    let _unnamed = std::fs::write("/proc/self/comm", name);
    if let Err(error) = set_dumpable_behavior(DumpableBehavior::NotDumpable) {
        refused(format!("the process stays dumpable: {error}"));
    }
    if let Err(error) = setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) }) {
        refused(format!("core dumps stay possible: {error}"));
    }
    key_service::memory::on_refused(|error| {
        tracing::warn!(%error, "memory that holds keys is not locked: it may be swapped out");
    });
    lock_pages();
    allow_open_files();
}

/// Connections that the client port may have: so many that the log and the other nodes still get their files. An
/// error of the log ends the node, so no client may cause one.
pub(crate) fn client_connections() -> usize {
    connections_within(getrlimit(Resource::Nofile).current)
}

fn connections_within(open_files: Option<u64>) -> usize {
    let open_files = open_files.and_then(|files| usize::try_from(files).ok()).unwrap_or(usize::MAX);
    let left = open_files.saturating_sub(limits::PEER_CONNECTIONS + limits::RESERVED_FILES);
    left.clamp(limits::RESERVED_FILES / 4, limits::CLIENT_CONNECTIONS)
}

/// Every connection is an open file, and most systems allow 1,024 unless they are asked.
fn allow_open_files() {
    let limit = getrlimit(Resource::Nofile);
    let wanted = u64::try_from(limits::OPEN_FILES).unwrap_or(u64::MAX);
    if limit.current.is_none_or(|current| current >= wanted) {
        return;
    }
    let allowed = limit.maximum.map_or(wanted, |maximum| maximum.min(wanted));
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: Some(allowed), maximum: limit.maximum }) {
        refused(format!("the limit on open files stays as it is: {error}"));
    }
    let connections = client_connections();
    if connections < limits::CLIENT_CONNECTIONS {
        refused(format!(
            "the limit on open files leaves clients {connections} connections, fewer than they could have"
        ));
    }
}

fn lock_pages() {
    // Under a limit, a later allocation would fail instead of staying unlocked: then rather do not lock at all.
    if getrlimit(Resource::Memlock).current.is_some() {
        refused("memory is not locked: the limit on locked memory is not `unlimited`".to_owned());
        return;
    }
    let flags = MlockAllFlags::CURRENT | MlockAllFlags::FUTURE | MlockAllFlags::ONFAULT;
    if let Err(error) = rustix::mm::mlockall(flags) {
        refused(format!("memory is not locked: {error}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_leave_files_to_the_log() {
        assert_eq!(connections_within(None), limits::CLIENT_CONNECTIONS);
        assert_eq!(connections_within(Some(u64::MAX)), limits::CLIENT_CONNECTIONS);
        assert_eq!(connections_within(Some(limits::OPEN_FILES as u64)), limits::CLIENT_CONNECTIONS);
        assert_eq!(connections_within(Some(1_024)), 256);
        assert_eq!(connections_within(Some(64)), 128);
    }
}
