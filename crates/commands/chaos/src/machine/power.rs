//! The model of a disk after a power failure.
//!
//! A file keeps whatever was written before its last completed `fsync` or `fdatasync` started. Later writes may be
//! lost, reordered, or torn at sector boundaries. Changes to directories persist in order, and any sync commits the
//! earlier ones, as on a journaling file system. That is more than POSIX promises.

use std::collections::{BTreeMap, HashMap};
use std::path::PathBuf;
use std::time::Duration;

use fastrand::Rng;

use super::journal::{Operation, Record};
use super::{Image, Journal};

const SECTOR_BYTES: usize = 512;

/// Which unsynced data a power failure loses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    Nothing,
    Everything,
    /// Each file loses all sectors from a random one on, in the order in which they were written.
    Tail,
    /// Each file loses one write, although later ones persist.
    OneWrite,
    /// Each sector is lost with a probability of one half.
    Sectors,
}

impl Loss {
    pub fn from_seed(seed: u64) -> Self {
        let losses = [Self::Everything, Self::Everything, Self::Tail, Self::OneWrite, Self::Sectors, Self::Nothing];
        losses[Rng::with_seed(seed).fork().usize(..losses.len())]
    }
}

impl Journal {
    /// Returns the disk after a power failure at `time`, when the operations that completed earlier had taken effect.
    pub fn image_at(&self, time: Duration, loss: Loss, seed: u64) -> Image {
        let mut disk = Disk::default();
        for record in self.records.iter().take_while(|record| record.time < time) {
            disk.add(record);
        }
        let mut random = Rng::with_seed(seed);
        let mut entries = BTreeMap::new();
        for (path, file) in disk.surviving_names(loss, &mut random) {
            entries.insert(path, file.map(|file| disk.files[file].surviving_contents(loss, &mut random)));
        }
        Image(entries)
    }
}

/// An index into [`Disk::files`], or `None` for a directory.
type Entry = Option<usize>;

#[derive(Default)]
struct Disk<'a> {
    files: Vec<File<'a>>,
    /// The current user of each inode number. The file system reuses them.
    inodes: HashMap<u64, Entry>,
    directory_changes: Vec<(&'a Record, Entry)>,
    /// Directory changes up to this time are durable.
    synced: Duration,
}

#[derive(Default)]
struct File<'a> {
    changes: Vec<&'a Record>,
    /// Changes up to this time are durable.
    synced: Duration,
}

impl<'a> Disk<'a> {
    fn add(&mut self, record: &'a Record) {
        let file = self.inodes.get(&record.inode).copied().flatten();
        match record.operation {
            Operation::NoChange => {}
            Operation::Create | Operation::CreateDirectory => {
                let entry = matches!(record.operation, Operation::Create).then_some(self.files.len());
                self.files.extend(entry.map(|_| File::default()));
                self.inodes.insert(record.inode, entry);
                self.directory_changes.push((record, entry));
            }
            Operation::Remove | Operation::Rename { .. } | Operation::Link { .. } => {
                self.directory_changes.push((record, None));
            }
            Operation::Write { .. } | Operation::Truncate { .. } => {
                if let Some(file) = file {
                    self.files[file].changes.push(record);
                }
            }
            Operation::Sync { started } => {
                self.synced = self.synced.max(started);
                if let Some(file) = file {
                    self.files[file].synced = self.files[file].synced.max(started);
                }
            }
        }
    }

    fn surviving_names(&self, loss: Loss, random: &mut Rng) -> BTreeMap<PathBuf, Entry> {
        let changes = &self.directory_changes;
        let durable = changes.partition_point(|(record, _)| record.time <= self.synced);
        let count = match loss {
            Loss::Nothing => changes.len(),
            Loss::Everything => durable,
            Loss::Tail | Loss::OneWrite | Loss::Sectors => random.usize(durable..=changes.len()),
        };
        let mut names = BTreeMap::new();
        for (record, entry) in &changes[..count] {
            change_names(&mut names, record, *entry);
        }
        names
    }
}

fn change_names(names: &mut BTreeMap<PathBuf, Entry>, record: &Record, created: Entry) {
    let added: Vec<(PathBuf, Entry)> = match &record.operation {
        Operation::Remove => Vec::new(),
        Operation::Rename { to } | Operation::Link { to } => {
            let moved = names.iter().filter_map(|(path, entry)| Some((path.strip_prefix(&record.path).ok()?, *entry)));
            moved.map(|(rest, entry)| (to.iter().chain(rest).collect(), entry)).collect()
        }
        _ => vec![(record.path.clone(), created)],
    };
    if matches!(record.operation, Operation::Remove | Operation::Rename { .. }) {
        names.retain(|path, _| !path.starts_with(&record.path));
    }
    names.extend(added);
}

impl File<'_> {
    fn surviving_contents(&self, loss: Loss, random: &mut Rng) -> Vec<u8> {
        let durable = self.changes.partition_point(|record| record.time <= self.synced);
        let victim = random.choice(durable..self.changes.len()).unwrap_or(durable);
        let mut contents = Vec::new();
        for (index, Record { operation, .. }) in self.changes.iter().copied().enumerate() {
            match loss {
                _ if index < durable => apply(&mut contents, operation),
                Loss::Everything => break,
                Loss::OneWrite if index == victim => {}
                Loss::Tail if index == victim => {
                    let sectors = split_into_sectors(operation);
                    sectors[..random.usize(..=sectors.len())].iter().for_each(|sector| apply(&mut contents, sector));
                    break;
                }
                Loss::Sectors => {
                    let sectors = split_into_sectors(operation);
                    sectors.iter().filter(|_| random.bool()).for_each(|sector| apply(&mut contents, sector));
                }
                Loss::Nothing | Loss::OneWrite | Loss::Tail => apply(&mut contents, operation),
            }
        }
        contents
    }
}

/// Splits a change into parts that reach the disk atomically.
fn split_into_sectors(operation: &Operation) -> Vec<Operation> {
    let (mut offset, mut rest) = match operation {
        Operation::Write { offset, data } => (*offset, data.clone()),
        Operation::Truncate { length } => return vec![Operation::Truncate { length: *length }],
        _ => return Vec::new(),
    };
    let mut sectors = Vec::new();
    while !rest.is_empty() {
        let length = rest.len().min(SECTOR_BYTES - offset % SECTOR_BYTES);
        sectors.push(Operation::Write { offset, data: rest.split_to(length) });
        offset += length;
    }
    sectors
}

fn apply(contents: &mut Vec<u8>, operation: &Operation) {
    match operation {
        Operation::Write { offset, data } => {
            grow(contents, offset + data.len());
            contents[*offset..offset + data.len()].copy_from_slice(data);
        }
        Operation::Truncate { length } => {
            grow(contents, *length);
            contents.truncate(*length);
        }
        _ => {}
    }
}

/// Unlike `resize`, this is also fast in an unoptimized build.
fn grow(contents: &mut Vec<u8>, length: usize) {
    let mut zeros = vec![0; length.saturating_sub(contents.len())];
    contents.append(&mut zeros);
}
