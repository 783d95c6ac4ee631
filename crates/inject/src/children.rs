//! Reaps the processes that a subreaper or the first process of a container inherits.

use rustix::process::{self, Pid, WaitId, WaitIdOptions, WaitOptions, WaitStatus};

/// Linux's `__WNOTHREAD`.
const OWN_THREAD_ONLY: u32 = 0x2000_0000;

/// Returns the next change in the state of a child, without waiting. Call this on the main thread, which inherits
/// orphans.
///
/// The children of other threads, such as a `credential_process`, are left to the code that waits for them.
pub fn next_status(options: WaitOptions) -> Option<(Pid, WaitStatus)> {
    process::wait(options | WaitOptions::NOHANG | WaitOptions::from_bits_retain(OWN_THREAD_ONLY)).ok().flatten()
}

/// Returns whether a process is a child of the calling thread.
pub fn is_own(pid: Pid) -> bool {
    let peek = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    process::waitid(WaitId::Pid(pid), peek | WaitIdOptions::from_bits_retain(OWN_THREAD_ONLY)).is_ok()
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn children_of_other_threads_are_left_alone() {
        let mut child = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
        let pid = Pid::from_child(&child);
        assert!(is_own(pid));
        drop(child.stdin.take());
        process::waitid(WaitId::Pid(pid), WaitIdOptions::EXITED | WaitIdOptions::NOWAIT).unwrap();
        let from_elsewhere = std::thread::spawn(move || is_own(pid) || next_status(WaitOptions::empty()).is_some());
        assert!(!from_elsewhere.join().unwrap());
        assert!(child.wait().unwrap().success());
    }
}
