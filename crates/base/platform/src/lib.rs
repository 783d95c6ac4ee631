//! Everything that is specific to Linux: its system calls, `/proc` and control groups.
//!
//! The `linux` module defines and documents the interface. `portable` implements it for macOS, where the command line,
//! the agent and `conclave dev` are meant to work. A protection that is missing there either returns an error, or is
//! named by a [`Limitation`], which the command must report. Calls that work on both systems do not belong here.

#[cfg(target_os = "linux")]
mod linux;
#[cfg(any(test, not(target_os = "linux")))]
#[cfg_attr(target_os = "linux", allow(dead_code, unreachable_pub, reason = "Linux compiles it only to test it"))]
mod portable;

#[cfg(target_os = "linux")]
pub use self::linux::*;
#[cfg(not(target_os = "linux"))]
pub use self::portable::*;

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
