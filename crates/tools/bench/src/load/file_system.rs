//! Describes the file system that holds the clusters' files, which affects how much each sync writes.

use std::fs;
use std::os::unix::fs::MetadataExt;

use rustix::fs::{major, minor};

/// Returns a description such as `ext4 without a journal`.
pub(crate) fn describe() -> String {
    find().unwrap_or_else(|| "an unknown file system".to_owned())
}

fn find() -> Option<String> {
    let device = fs::metadata(std::env::temp_dir()).ok()?.dev();
    let device = format!("{}:{}", major(device), minor(device));
    let mounts = fs::read_to_string("/proc/self/mountinfo").ok()?;
    let mount = mounts.lines().find(|line| line.split(' ').nth(2) == Some(&device))?;
    let kind = mount.split_once(" - ")?.1.split(' ').next()?;
    let journal = match kind {
        "ext4" => match has_ext4_journal(&device) {
            Some(true) => " with a journal",
            Some(false) => " without a journal",
            None => ", which may have no journal",
        },
        "xfs" | "ext3" => " with a journal",
        _ => "",
    };
    Some(format!("{kind}{journal}"))
}

fn has_ext4_journal(device: &str) -> Option<bool> {
    let path = fs::read_link(format!("/sys/dev/block/{device}")).ok()?;
    let task = fs::read_to_string(format!("/sys/fs/ext4/{}/journal_task", path.file_name()?.to_str()?)).ok()?;
    Some(task.trim() != "<none>")
}
