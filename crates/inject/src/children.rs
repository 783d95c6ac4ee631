//! Reaps the processes that a subreaper or the first process of a container inherits.

use rustix::process::{self, Pid, WaitOptions, WaitStatus};

/// Linux's `__WNOTHREAD`.
const OWN_THREAD_ONLY: WaitOptions = WaitOptions::from_bits_retain(0x2000_0000);

/// Returns the next change in the state of a child, without waiting. Call this on the main thread, which inherits
/// orphans.
///
/// The children of other threads, such as a `credential_process`, are left to the code that waits for them.
pub fn next_status(options: WaitOptions) -> Option<(Pid, WaitStatus)> {
    process::wait(options | WaitOptions::NOHANG | OWN_THREAD_ONLY).ok().flatten()
}
