//! Keeps secrets in memory away from core dumps, debuggers and swap.

use std::path::Path;
use std::{fs, io};

use memmap2::{Advice, MmapMut};
use rustix::mm::{MlockAllFlags, mlockall};
use rustix::process::{DumpableBehavior, Resource, Rlimit, getrlimit, set_dumpable_behavior, setrlimit};

/// Disables core dumps and debugger attachment. Child processes cannot dump core either. If one step fails, the other
/// is still applied.
pub fn protect_memory() -> io::Result<()> {
    let limited = setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) });
    protect_memory_until_exec()?;
    Ok(limited?)
}

/// Like [`protect_memory`], but does not carry over to the programs that this process executes.
pub fn protect_memory_until_exec() -> io::Result<()> {
    Ok(set_dumpable_behavior(DumpableBehavior::NotDumpable)?)
}

/// Excludes a mapping from core dumps and from child processes.
pub fn conceal(mapping: &MmapMut) {
    // Ignore errors from kernels that do not support this advice. The process is non-dumpable anyway.
    let _ = mapping.advise(Advice::DontDump);
    let _ = mapping.advise(Advice::DontFork);
}

/// Locks each current and future page of the process once it is used.
pub fn lock_all_pages() -> io::Result<()> {
    // With a finite limit, later allocations would fail instead of being left unlocked, so skip locking entirely.
    if getrlimit(Resource::Memlock).current.is_some() {
        return Err(io::Error::other("the limit on locked memory is not `unlimited`"));
    }
    Ok(mlockall(MlockAllFlags::CURRENT | MlockAllFlags::FUTURE | MlockAllFlags::ONFAULT)?)
}

/// Returns whether the machine has a swap area.
pub fn has_swap() -> bool {
    // The file has a header line, and does not exist if the kernel cannot swap.
    fs::read_to_string("/proc/swaps").is_ok_and(|swaps| swaps.lines().count() > 1)
}

/// Returns whether the process's control group, or one of its ancestors, forbids swapping.
pub fn is_swap_forbidden() -> bool {
    let membership = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    group_forbids_swap(&membership, Path::new("/sys/fs/cgroup"))
}

/// `membership` is the content of `/proc/self/cgroup`. Only version 2 of control groups has this setting.
fn group_forbids_swap(membership: &str, mount: &Path) -> bool {
    let Some(own) = membership.lines().find_map(|line| line.strip_prefix("0::/")) else { return false };
    let forbids = |group: &Path| fs::read(mount.join(group).join("memory.swap.max")).is_ok_and(|max| max == b"0\n");
    // A group outside this process's namespace is shown relative to it, and the mounted groups do not apply to it.
    !own.starts_with("..") && Path::new(own).ancestors().any(forbids)
}

/// Returns whether the machine has a TPM 2.0.
pub fn has_tpm() -> bool {
    fs::read_dir("/sys/class/tpmrm").is_ok_and(|mut devices| devices.next().is_some())
}

/// Returns whether a PCR of the TPM is known not to be zero. Kernels before 5.12 do not show PCRs.
pub fn is_pcr_extended(pcr: u8) -> bool {
    let value = fs::read_to_string(format!("/sys/class/tpm/tpm0/pcr-sha256/{pcr}"));
    value.is_ok_and(|digits| digits.trim().bytes().any(|digit| digit != b'0'))
}

/// Returns whether systemd's `PrivateTmp` hides the machine's temporary files from this process.
pub fn has_private_tmp() -> bool {
    fs::read_to_string("/proc/self/mountinfo").is_ok_and(|mounts| mounts.contains("/systemd-private-"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_zero_limit_on_an_own_group_forbids_swap() {
        let mount = tempfile::tempdir().unwrap();
        for (group, max) in [("a", "max\n"), ("a/none", "0\n"), ("a/none/child", "max\n"), ("a/some", "4096\n")] {
            fs::create_dir(mount.path().join(group)).unwrap();
            fs::write(mount.path().join(group).join("memory.swap.max"), max).unwrap();
        }
        for (membership, expected) in [
            ("0::/a/none\n", true),
            ("1:cpu:/\n0::/a/none/child\n", true),
            ("0::/a/some\n", false),
            ("0::/a\n", false),
            ("0::/unknown\n", false),
            ("4:memory:/a/none\n", false),
            ("", false),
        ] {
            assert_eq!(group_forbids_swap(membership, mount.path()), expected, "{membership}");
        }
        assert!(!group_forbids_swap("0::/../some\n", &mount.path().join("a/none")));
    }

    #[test]
    fn protected_process_cannot_be_dumped() {
        protect_memory().unwrap();
        assert_eq!(rustix::process::dumpable_behavior(), Ok(DumpableBehavior::NotDumpable));
        assert_eq!(getrlimit(Resource::Core).maximum, Some(0));
    }
}
