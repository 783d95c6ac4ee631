//! Checks for privileges. Root does not have all of them in a container.

use anyhow::{Result, ensure};
use rustix::process::geteuid;

use super::on_path;
use crate::step::Step;

/// Checks that a server can be traced. Servers are not dumpable, so this requires root and a system that allows ptrace.
/// The latter is assumed until strace is installed.
pub(crate) fn check_can_trace() -> Result<()> {
    ensure!(geteuid().is_root(), "tracing a server requires root");
    let trace = Step::new("strace", "strace").args(["-qq", "-e", "trace=none", "true"]);
    ensure!(on_path("strace").is_none() || trace.probe().is_some(), "this machine does not allow tracing");
    Ok(())
}

pub(crate) fn check_can_switch_user() -> Result<()> {
    ensure!(geteuid().is_root(), "starting a node as another user requires root");
    Ok(())
}

/// Checks that a tmpfs can be mounted.
pub(crate) fn check_can_mount() -> Result<()> {
    ensure!(geteuid().is_root(), "mounting a tmpfs requires root");
    let directory = tempfile::tempdir()?;
    let mount = Step::new("mount", "unshare").args(["--mount", "mount", "-t", "tmpfs", "tmpfs"]);
    ensure!(mount.args([directory.path()]).probe().is_some(), "this machine does not allow mounting a tmpfs");
    Ok(())
}

/// Checks that a process can chroot and create PID and mount namespaces.
pub(crate) fn check_can_chroot() -> Result<()> {
    ensure!(geteuid().is_root(), "a chroot requires root");
    let unshare = Step::new("namespaces", "unshare").args(["--pid", "--fork", "--kill-child", "--mount-proc", "true"]);
    ensure!(unshare.probe().is_some(), "this machine does not allow PID and mount namespaces");
    Ok(())
}

/// Checks that a process can create a network namespace.
pub(crate) fn check_can_isolate_network() -> Result<()> {
    ensure!(geteuid().is_root(), "a network namespace requires root");
    let unshare = Step::new("namespaces", "unshare").args(["--net", "true"]);
    ensure!(unshare.probe().is_some(), "this machine does not allow network namespaces");
    Ok(())
}
