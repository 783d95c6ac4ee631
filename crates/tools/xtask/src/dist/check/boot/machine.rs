//! A virtual machine with UEFI, a TPM, a system disk and a removable disk. It has no network interface.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use crate::provision;
use crate::step::{Step, print_status, target};

/// The time limit for one boot, which allows for emulation on a busy machine.
const TIME_LIMIT: &str = "30m";
/// The kernel has the NVMe and ext4 drivers built in, so it needs no initramfs. The test writes to the serial port.
const KERNEL_OPTIONS: &str = "root=/dev/nvme0n1 rw rootwait console=ttyS0 quiet panic=-1 \
                              systemd.mask=serial-getty@ttyS0.service";
const SYSTEM_DISK: &str = "system.img";
const REMOVABLE_DISK: &str = "safe.img";

/// The TPM that a machine has during one boot.
#[derive(Clone, Copy, Debug)]
pub(super) enum Tpm {
    None,
    Original,
    Other,
}

pub(super) struct Machine {
    scenario: &'static str,
    system: PathBuf,
    firmware: PathBuf,
    /// Holds the disks, the firmware's variables and the state of the TPMs.
    dir: TempDir,
}

impl Machine {
    /// Creates a machine that runs `scenario`. `fill_home` puts the scenario's files into root's home directory.
    pub(super) fn create(scenario: &'static str, fill_home: impl FnOnce(&Path) -> Result<()>) -> Result<Self> {
        provision::debian_program("qemu-system-x86_64", "qemu-system-x86")?;
        provision::debian_program("swtpm", "swtpm")?;
        provision::debian_program("mke2fs", "e2fsprogs")?;
        let target = target()?;
        let system = provision::bootable_debian(&target)?;
        let firmware = provision::uefi_firmware()?;
        let machine = Self { scenario, system, firmware, dir: tempfile::tempdir_in(&target)? };
        fs::copy(machine.firmware.join("OVMF_VARS_4M.fd"), machine.path("variables.fd"))?;

        let tree = machine.path("root");
        // Hard links are safe, because only new files are written below.
        Step::new("disk", "cp").args(["--archive", "--link"]).args([&machine.system, &tree]).run()?;
        fill_home(&tree.join("root"))?;
        let units = tree.join("etc/systemd/system");
        fs::rename(tree.join("root/test.service"), units.join("test.service"))?;
        symlink("../test.service", units.join("multi-user.target.wants/test.service"))?;
        machine.step("mke2fs").args(["-q", "-t", "ext4", "-d", "root", SYSTEM_DISK, "8G"]).run()?;
        machine.step("mke2fs").args(["-q", "-t", "ext4", "-L", "safe", REMOVABLE_DISK, "16M"]).run()?;
        Ok(machine)
    }

    /// Boots the machine, which runs the scenario's function `phase` and shuts down.
    pub(super) fn boot(&self, phase: &str, tpm: Tpm) -> Result<()> {
        let scenario = self.scenario;
        let log = target()?.join(format!("boot-{scenario}-{phase}.log"));
        let options = format!("{KERNEL_OPTIONS} systemd.setenv=SCENARIO={scenario} systemd.setenv=PHASE={phase}");
        let code = self.firmware.join("OVMF_CODE_4M.fd");
        let emulator = match tpm {
            Tpm::None => None,
            Tpm::Original => Some(TpmEmulator::start(self.path("tpm"))?),
            Tpm::Other => Some(TpmEmulator::start(self.path("other-tpm"))?),
        };
        // QEMU exits when the guest reboots, so that a kernel panic cannot cause a loop.
        self.step("timeout")
            .args(["--foreground", TIME_LIMIT, "qemu-system-x86_64", "-nodefaults", "-no-reboot", "-display", "none"])
            .args(["-machine", "q35", "-nic", "none", "-accel", "tcg", "-cpu", "max", "-m", "2G"])
            .args(["-drive", &format!("if=pflash,format=raw,readonly=on,file={}", code.display())])
            .args(["-drive", "if=pflash,format=raw,file=variables.fd"])
            .args(["-device", "nvme,id=disks,serial=disks"])
            .args([SYSTEM_DISK, REMOVABLE_DISK].into_iter().flat_map(disk_options))
            .args(emulator.iter().flat_map(TpmEmulator::options))
            .args(["-serial", &format!("file:{}", log.display()), "-append", &options, "-kernel"])
            .args([self.system.join("vmlinuz")])
            .run()
            .with_context(|| format!("the console output is in {}", log.display()))?;
        let printed = String::from_utf8_lossy(&fs::read(&log)?).into_owned();
        let has_passed = printed.lines().any(|line| line == format!("PASSED: {phase}"));
        ensure!(has_passed, "{phase} in {scenario}.sh failed:\n{printed}");
        print_status(format_args!("boot: {phase} in {scenario}.sh passed; see {}", log.display()))
    }

    /// Searches every block of the system disk, including the free ones, for a one-line file of the removable disk.
    pub(super) fn ensure_system_disk_lacks(&self, file: &str) -> Result<()> {
        self.step("debugfs").args(["-R", &format!("dump /{file} pattern"), REMOVABLE_DISK]).run()?;
        let search = |disk| self.step("grep").env("LC_ALL", "C").args(["-qF", "--file=pattern", disk]).stdout();
        ensure!(search(REMOVABLE_DISK)?.0 == Some(0), "the search does not find {file} even on the removable disk");
        ensure!(search(SYSTEM_DISK)?.0 == Some(1), "the system disk contains {file}");
        Ok(())
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn step(&self, program: &str) -> Step {
        Step::new("boot", program).in_directory(self.dir.path())
    }
}

/// The disks are namespaces of one controller, so that their device names do not depend on timing.
fn disk_options(image: &str) -> [String; 4] {
    let drive = format!("file={image},format=raw,if=none,id={image}");
    ["-drive".to_owned(), drive, "-device".to_owned(), format!("nvme-ns,drive={image}")]
}

/// A running swtpm.
struct TpmEmulator {
    state: PathBuf,
}

impl TpmEmulator {
    /// Returns once the emulator listens.
    fn start(state: PathBuf) -> Result<Self> {
        fs::create_dir_all(&state)?;
        let dir = state.display();
        Step::new("boot", "swtpm")
            .args(["socket", "--tpm2", "--daemon", "--terminate", "--tpmstate", &format!("dir={dir}")])
            .args(["--ctrl", &format!("type=unixio,path={dir}/socket"), "--pid", &format!("file={dir}/pid")])
            .run()?;
        Ok(Self { state })
    }

    fn options(&self) -> [String; 6] {
        let socket = format!("socket,id=chip,path={}/socket", self.state.display());
        ["-chardev", &socket, "-tpmdev", "emulator,id=tpm,chardev=chip", "-device", "tpm-tis,tpmdev=tpm"]
            .map(str::to_owned)
    }
}

impl Drop for TpmEmulator {
    /// The emulator normally exits with QEMU and removes its PID file, but not if QEMU failed to start.
    fn drop(&mut self) {
        let pid = fs::read_to_string(self.state.join("pid")).ok().and_then(|text| text.trim().parse().ok());
        if let Some(pid) = pid.and_then(Pid::from_raw) {
            let _already_exited = kill_process(pid, Signal::TERM);
        }
    }
}
