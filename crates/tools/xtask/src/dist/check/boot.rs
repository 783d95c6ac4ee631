//! Boots Debian in QEMU, without a network interface, and runs `tests/boot/test.sh` in it.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use anyhow::{Result, ensure};

use crate::provision;
use crate::step::{Step, print_status, root, target};

/// The time limit for one boot, which allows for emulation on a busy machine.
const TIME_LIMIT: &str = "15m";
/// The kernel has the NVMe and ext4 drivers built in, so it needs no initramfs. The test writes to the serial port.
const KERNEL_OPTIONS: &str = "root=/dev/nvme0n1 rw rootwait console=ttyS0 quiet panic=-1 \
                              systemd.mask=serial-getty@ttyS0.service";

pub(super) fn check(deb: &Path) -> Result<()> {
    ensure!(cfg!(target_arch = "x86_64"), "the boot check supports only x86-64");
    provision::debian_program("qemu-system-x86_64", "qemu-system-x86")?;
    provision::debian_program("mke2fs", "e2fsprogs")?;
    let target = target()?;
    let system = provision::bootable_debian(&target)?;
    let scratch = tempfile::tempdir_in(&target)?;
    create_disk(&system, deb, scratch.path())?;
    // QEMU exits when the guest reboots, so that a kernel panic cannot cause a loop.
    for phase in ["first boot", "second boot"] {
        let log = target.join(format!("{}.log", phase.replace(' ', "-")));
        boot(&system, scratch.path(), &log)?;
        let printed = String::from_utf8_lossy(&fs::read(&log)?).into_owned();
        let has_passed = printed.lines().any(|line| line == format!("PASSED: {phase}"));
        ensure!(has_passed, "the {phase} failed:\n{printed}");
        print_status(format_args!("boot: the {phase} passed; its console output is in {}", log.display()))?;
    }
    Ok(())
}

fn create_disk(system: &Path, deb: &Path, scratch: &Path) -> Result<()> {
    let tree = scratch.join("root");
    // Hard links are safe, because only new files are written below.
    Step::new("disk", "cp").args(["--archive", "--link"]).args([system, &tree]).run()?;
    fs::copy(deb, tree.join("root/conclave_test.deb"))?;
    fs::copy(root().join("README.md"), tree.join("root/README.md"))?;
    fs::copy(root().join("tests/boot/test.sh"), tree.join("root/test.sh"))?;
    let units = tree.join("etc/systemd/system");
    fs::copy(root().join("tests/boot/test.service"), units.join("test.service"))?;
    symlink("../test.service", units.join("multi-user.target.wants/test.service"))?;
    Step::new("disk", "mke2fs").args(["-q", "-t", "ext4", "-d", "root", "disk.img", "8G"]).in_directory(scratch).run()
}

fn boot(system: &Path, scratch: &Path, log: &Path) -> Result<()> {
    Step::new("boot", "timeout")
        .args(["--foreground", TIME_LIMIT, "qemu-system-x86_64", "-nodefaults", "-no-reboot", "-display", "none"])
        .args(["-nic", "none", "-accel", "tcg", "-cpu", "max", "-m", "2G"])
        .args(["-drive", "file=disk.img,format=raw,if=none,id=disk", "-device", "nvme,drive=disk,serial=root"])
        .args(["-serial", &format!("file:{}", log.display()), "-append", KERNEL_OPTIONS, "-kernel"])
        .args([system.join("vmlinuz")])
        .in_directory(scratch)
        .run()
}
