//! Everything that differs between operating systems.
//!
//! * `linux` defines and documents what a node needs: system calls, `/proc` and control groups. `portable` implements
//!   that for macOS, where the command line, the agent and `conclave dev` are meant to work. A protection that is missing
//!   there either returns an error, or is named by a [`Limitation`], which the command must report.
//! * `unix` defines and documents what the client needs. `windows` implements only that.
//! * [`System`] and [`ExecLimits`] have the rules that need no system call, so that Linux can test those of all systems.

mod exec_limits;
#[cfg(target_os = "linux")]
mod linux;
#[cfg(all(unix, any(test, not(target_os = "linux"))))]
#[cfg_attr(target_os = "linux", allow(dead_code, unreachable_pub, reason = "Linux compiles it only to test it"))]
mod portable;
mod system;
#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

pub use self::exec_limits::{Excess, ExecLimits};
#[cfg(target_os = "linux")]
pub use self::linux::*;
#[cfg(all(unix, not(target_os = "linux")))]
pub use self::portable::*;
pub use self::system::System;
#[cfg(unix)]
pub use self::unix::*;
#[cfg(windows)]
pub use self::windows::*;

/// The mode and ownership of a file. The default is mode 0600, with the owner and group of the file that is replaced.
/// Windows ignores them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileOptions {
    /// The permission bits. The umask does not apply.
    pub mode: u32,
    /// The owner's user ID.
    pub owner: Option<u32>,
    /// The group ID.
    pub group: Option<u32>,
}

impl Default for FileOptions {
    fn default() -> Self {
        Self { mode: 0o600, owner: None, group: None }
    }
}

/// A group of protections that only Linux provides.
#[derive(Clone, Copy, Debug)]
pub enum Limitation {
    /// Affects a long-running process that holds secrets.
    Memory,
    /// Affects a process that supervises a program.
    Supervision,
    /// Affects a node, and includes [`Self::Memory`].
    Node,
}

impl Limitation {
    /// Returns the warning for the user, or `None` if this system has the protections.
    pub fn warning(self) -> Option<&'static str> {
        let warning = match self {
            Self::Memory => {
                "on this operating system, Conclave cannot keep debuggers out of its memory, or secrets out of swap"
            }
            Self::Supervision => {
                "on this operating system, the program survives if `conclave run` is killed, and the processes that \
                 the program leaves behind are not stopped"
            }
            Self::Node => {
                "use Linux for production nodes: on this operating system, memory is not protected from debuggers or \
                 swap, the page cache can hide disk damage, and a late rotation step can overwrite a newer password"
            }
        };
        cfg!(not(target_os = "linux")).then_some(warning)
    }
}
