//! Determines how much memory this process may use.

use rustix::process::{Resource, getrlimit};

/// Returns the smallest of the machine's memory and the limits of the process and its cgroups, if any is known.
pub(super) fn available_bytes() -> Option<u64> {
    #[cfg(test)]
    if let Some(bytes) =
        tasks::simulation::Host::current().and_then(|host| *host.local(SimulatedLimit::default).0.lock())
    {
        return Some(bytes);
    }
    // The allocator and the threads' stacks reserve much more address space than they use.
    let address_space = getrlimit(Resource::As).current.map(|bytes| bytes / 2);
    let system = platform::memory::limit_bytes();
    [system, getrlimit(Resource::Data).current, address_space].into_iter().flatten().min()
}

/// Overrides the memory of a simulated host.
#[cfg(test)]
#[derive(Default)]
pub(crate) struct SimulatedLimit(pub(crate) parking_lot::Mutex<Option<u64>>);
