//! Finds out whether two paths are on the same physical disk, so that one stolen disk would hold both.
//!
//! A device number says little: partitions, LVM, LUKS, RAID, loop devices and btrfs subvolumes all have their own. Each
//! path is therefore resolved, through sysfs, to every device beneath it.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use procfs_core::FromRead;
use procfs_core::process::{MountInfo, MountInfos};
use rustix::fs::{major, minor};

/// Where a path is, relative to the data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Placement {
    DataDisk,
    /// On other disks, or in memory.
    Elsewhere,
    /// The path is missing, or a layer cannot be resolved, such as a network file system or a container's overlay.
    Unknown,
}

impl Placement {
    /// `data_dir` need not have been created yet.
    pub fn of(path: &Path, data_dir: &Path) -> Self {
        let device = |path: &Path| path.metadata().ok().map(|metadata| metadata.dev());
        let (Some(own), Some(data_dir)) = (device(path), data_dir.ancestors().find(|dir| dir.exists())) else {
            return Self::Unknown;
        };
        if device(data_dir) == Some(own) {
            return Self::DataDisk;
        }
        let [first, second] = [path, data_dir].map(|path| {
            let mut stack = Stack::new(Path::new("/sys"));
            stack.add_path(path);
            stack
        });
        first.compare(&second)
    }
}

/// The devices beneath a path.
struct Stack<'a> {
    sysfs: &'a Path,
    /// The canonical sysfs directories of the block devices of all layers, and of their hardware.
    devices: BTreeSet<PathBuf>,
    has_hardware: bool,
    is_complete: bool,
}

impl<'a> Stack<'a> {
    const fn new(sysfs: &'a Path) -> Self {
        Self { sysfs, devices: BTreeSet::new(), has_hardware: false, is_complete: true }
    }

    fn compare(&self, other: &Self) -> Placement {
        let is_memory = |stack: &Self| stack.is_complete && !stack.has_hardware;
        if !self.devices.is_disjoint(&other.devices) {
            Placement::DataDisk
        } else if self.is_complete && other.is_complete || is_memory(self) || is_memory(other) {
            Placement::Elsewhere
        } else {
            Placement::Unknown
        }
    }

    fn add_path(&mut self, path: &Path) {
        self.is_complete &= self.resolve_path(path).is_some();
    }

    fn add_device(&mut self, link: &Path) {
        self.is_complete &= self.resolve_device(link).is_some();
    }

    fn resolve_path(&mut self, path: &Path) -> Option<()> {
        let device = path.metadata().ok()?.dev();
        let numbers = format!("{}:{}", major(device), minor(device));
        // File systems that have no block device, or several, get anonymous numbers.
        if major(device) != 0 {
            return self.resolve_device(&self.sysfs.join("dev/block").join(numbers));
        }
        let id = platform::fs::mount_id(path);
        let is_its_mount = |mount: &MountInfo| mount.majmin == numbers || id == u64::try_from(mount.mnt_id).ok();
        // One mount point whose name is not UTF-8 must not hide the others.
        let table = platform::fs::mount_table().ok()?;
        let mounts = MountInfos::from_read(String::from_utf8_lossy(&table).as_bytes()).ok()?;
        let mount = mounts.into_iter().find(is_its_mount)?;
        match mount.fs_type.as_str() {
            "tmpfs" | "ramfs" => Some(()),
            "btrfs" => self.resolve_btrfs(Path::new(&mount.mount_source?)),
            _ => None,
        }
    }

    /// Adds all members of the file system that has the device file `source`.
    fn resolve_btrfs(&mut self, source: &Path) -> Option<()> {
        // A node's sandbox hides the device files, so only the name is used.
        let name = source.file_name()?;
        let is_source = |member: &PathBuf| {
            let mapped = fs::read_to_string(member.join("dm/name"));
            member.file_name() == Some(name) || mapped.is_ok_and(|mapped| OsStr::new(mapped.trim_end()) == name)
        };
        let file_systems = entries(&self.sysfs.join("fs/btrfs"));
        let members =
            file_systems.iter().map(|dir| entries(&dir.join("devices"))).find(|it| it.iter().any(is_source))?;
        for member in members {
            self.add_device(&member);
        }
        Some(())
    }

    fn resolve_device(&mut self, link: &Path) -> Option<()> {
        let device = link.canonicalize().ok()?;
        if !self.devices.insert(device.clone()) {
            return Some(());
        }
        let members = entries(&device.join("slaves"));
        let name = device.file_name()?.to_str()?;
        if device.join("partition").exists() {
            self.add_device(device.parent()?);
        } else if !members.is_empty() {
            for member in members {
                self.add_device(&member);
            }
        } else if let Ok(file) = fs::read_to_string(device.join("loop/backing_file")) {
            self.add_path(Path::new(file.trim_end_matches('\n')));
        } else if !name.starts_with("ram") && !name.starts_with("zram") {
            // The namespaces of an NVMe drive are separate block devices with the same hardware.
            self.devices.insert(device.join("device").canonicalize().ok()?);
            self.has_hardware = true;
        }
        Some(())
    }
}

fn entries(dir: &Path) -> Vec<PathBuf> {
    fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use tempfile::TempDir;

    use super::*;

    /// Lays out block devices as the kernel's `sysfs-block` documentation describes them.
    fn sysfs() -> TempDir {
        let root = tempfile::tempdir().unwrap();
        let link = |from: &str, to: &str| {
            let from = root.path().join(from);
            fs::create_dir_all(from.parent().unwrap()).unwrap();
            fs::create_dir_all(root.path().join(to)).unwrap();
            symlink(root.path().join(to), from).unwrap();
        };
        for (disk, hardware) in [("sda", "a"), ("sdb", "b"), ("sdc", "c"), ("nvme0n1", "nvme0"), ("nvme0n2", "nvme0")] {
            link(&format!("{disk}/device"), hardware);
        }
        for partition in ["sda/sda1", "sda/sda2"] {
            fs::create_dir(root.path().join(partition)).unwrap();
            fs::write(root.path().join(partition).join("partition"), "1\n").unwrap();
        }
        link("md0/slaves/sda2", "sda/sda2");
        link("md0/slaves/sdb", "sdb");
        link("luks/slaves/md0", "md0");
        link("lvm/slaves/luks", "luks");
        link("fs/btrfs/uuid/devices/lvm", "lvm");
        link("fs/btrfs/uuid/devices/sdc", "sdc");
        for dir in ["lvm/dm", "nbd0", "zram0", "loop0/loop"] {
            fs::create_dir_all(root.path().join(dir)).unwrap();
        }
        fs::write(root.path().join("lvm/dm/name"), "vg-data\n").unwrap();
        fs::write(root.path().join("loop0/loop/backing_file"), "/image (deleted)\n").unwrap();
        root
    }

    fn stack<'a>(sysfs: &'a TempDir, device: &str) -> Stack<'a> {
        let mut stack = Stack::new(sysfs.path());
        stack.add_device(&sysfs.path().join(device));
        stack
    }

    #[test]
    fn every_layer_is_resolved() {
        let sysfs = sysfs();
        for (first, second, expected) in [
            ("sda/sda1", "sda/sda2", Placement::DataDisk),
            ("sda/sda1", "sdb", Placement::Elsewhere),
            ("sda/sda1", "lvm", Placement::DataDisk),
            ("sdb", "lvm", Placement::DataDisk),
            ("sdc", "lvm", Placement::Elsewhere),
            ("nvme0n1", "nvme0n2", Placement::DataDisk),
            ("nbd0", "sda", Placement::Unknown),
            ("loop0", "sda", Placement::Unknown),
            ("zram0", "nbd0", Placement::Elsewhere),
        ] {
            assert_eq!(stack(&sysfs, first).compare(&stack(&sysfs, second)), expected, "{first} and {second}");
        }
    }

    #[test]
    fn btrfs_covers_all_its_devices() {
        let sysfs = sysfs();
        let mut btrfs = Stack::new(sysfs.path());
        btrfs.resolve_btrfs(Path::new("/dev/mapper/vg-data")).unwrap();
        assert_eq!(btrfs.compare(&stack(&sysfs, "sdc")), Placement::DataDisk);
        assert_eq!(btrfs.compare(&stack(&sysfs, "nvme0n1")), Placement::Elsewhere);
    }

    #[test]
    fn missing_data_directory_counts_where_it_will_be() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(Placement::of(dir.path(), &dir.path().join("new/data")), Placement::DataDisk);
        assert_eq!(Placement::of(&dir.path().join("missing"), dir.path()), Placement::Unknown);
    }
}
