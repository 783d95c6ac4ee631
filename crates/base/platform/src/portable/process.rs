//! The identity of this process, and the state of others as `ps` reports it.

use std::ffi::OsStr;
use std::io;
use std::path::PathBuf;

use rustix::process::{getpid, getsid};

const PS: &str = "/bin/ps";

/// After an upgrade, this is the new binary. If the path is unknown, executing the result fails.
pub fn executable() -> PathBuf {
    std::env::current_exe().unwrap_or_default()
}

/// The process already has the name of its file.
pub fn set_name(_name: &str) {}

pub fn is_session_leader() -> bool {
    getsid(None) == Ok(getpid())
}

pub fn check_can_inspect() -> io::Result<()> {
    column(std::process::id(), "stat=").map(drop)
}

pub fn has_argument(pid: u32, argument: &OsStr) -> bool {
    column(pid, "args=").is_ok_and(|line| format!("{line} ").contains(&format!(" {} ", argument.display())))
}

pub fn is_stopped(pid: u32) -> bool {
    column(pid, "stat=").is_ok_and(|state| state.starts_with('T'))
}

pub fn is_exiting(pid: u32) -> bool {
    column(pid, "stat=").is_ok_and(|state| state.contains('E') && !state.starts_with('Z'))
}

fn column(pid: u32, format: &str) -> io::Result<String> {
    super::output_of(PS, &["-ww", "-o", format, "-p", &pid.to_string()])
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::process::Command;

    use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};

    use super::*;

    #[test]
    fn ps_reports_stopped_and_dead_processes() {
        // A minimal Linux system has no `ps`.
        if !Path::new(PS).exists() {
            assert!(check_can_inspect().is_err());
            return;
        }
        check_can_inspect().unwrap();
        let argument = OsStr::new("/my cluster/conclave.toml");
        let mut child = Command::new("sh").args(["-c", "kill -STOP $$"]).arg(argument).spawn().unwrap();
        let pid = Pid::from_child(&child);
        let id = child.id();
        let observe = |event| {
            waitid(WaitId::Pid(pid), event | WaitIdOptions::NOWAIT).unwrap();
            [is_stopped(id), has_argument(id, argument), has_argument(id, "/conclave.toml".as_ref()), is_exiting(id)]
        };
        let stopped = observe(WaitIdOptions::STOPPED);
        child.kill().unwrap();
        let zombie = observe(WaitIdOptions::EXITED);
        child.wait().unwrap();
        assert_eq!(stopped, [true, true, false, false]);
        assert_eq!(zombie, [false; 4]);
    }
}
