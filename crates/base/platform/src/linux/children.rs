//! Ties child processes to their parent, and reaps those that a subreaper or the first process of a container inherits.

use std::{fs, io};

use rustix::process::{self, Pid, Signal, WaitId, WaitIdOptions, WaitOptions, WaitStatus};

/// Linux's `__WNOTHREAD`.
const OWN_THREAD_ONLY: u32 = 0x2000_0000;

/// Asks the kernel to kill this process when the thread that started it exits.
pub fn die_with_parent() -> io::Result<()> {
    Ok(process::set_parent_process_death_signal(Some(Signal::KILL))?)
}

/// Makes this process a subreaper: descendants whose parent exits become its children.
pub fn adopt_orphans() -> io::Result<()> {
    Ok(process::set_child_subreaper(Some(process::getpid()))?)
}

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

/// Lists the children of all threads.
pub fn list() -> Vec<Pid> {
    let own = std::process::id().to_string();
    // The IDs are meaningless if `/proc` belongs to another PID namespace.
    if !fs::read_link("/proc/self").is_ok_and(|link| link.as_os_str() == own.as_str()) {
        return Vec::new();
    }
    let child = |entry: fs::DirEntry| {
        let pid = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)?;
        let stat = fs::read(entry.path().join("stat")).ok()?;
        // The state and the parent follow the command name, which ends at the last parenthesis.
        (String::from_utf8_lossy(&stat).rsplit_once(") ")?.1.split(' ').nth(1)? == own).then_some(pid)
    };
    fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(child).collect()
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
