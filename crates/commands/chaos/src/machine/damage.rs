//! Damage to one file of a data directory.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fmt, fs};

use anyhow::{Context, Result};
use fastrand::Rng;

use super::{file_kind, image};

const BLOCK_BYTES: usize = 4_096;
/// The directories that a node repairs from its peers.
const REDUNDANT_DIRS: [&str; 3] = ["log", "state", "audit"];
/// The prefixes of the directories that a node has set aside and no longer reads.
const UNUSED_PREFIXES: [&str; 2] = ["aside-", "damaged"];

/// Damage that has been done to a file.
#[derive(Clone)]
pub struct Damage {
    /// Relative to the data directory.
    pub path: PathBuf,
    action: String,
    original: Vec<u8>,
}

impl Damage {
    /// Damages a file of any kind, or of the `only` one.
    pub(super) fn inflict(root: &Path, only: Option<&str>, seed: u64) -> Result<Self> {
        let mut random = Rng::with_seed(seed);
        let path = choose_file(root, only, &mut random)?;
        let file = root.join(&path);
        let original = fs::read(&file).with_context(|| format!("cannot read {}", file.display()))?;
        // Segments are preallocated, so most of their data is near the start.
        let range = (original.len() >> random.u32(..10)).max(BLOCK_BYTES).min(original.len());
        let mut contents = original.clone();
        let offset = random.usize(..range);
        let action = match random.u8(..4) {
            0 => {
                contents[offset] ^= 1_u8 << random.u8(..8);
                format!("flipped a bit at byte {offset} of")
            }
            1 => {
                let start = offset - offset % BLOCK_BYTES;
                contents[start..original.len().min(start + BLOCK_BYTES)].fill(0);
                format!("zeroed the block at byte {start} of")
            }
            2 => {
                contents.truncate(offset);
                format!("kept only {offset} bytes of")
            }
            _ => {
                files::remove(&file)?;
                return Ok(Self { path, action: "deleted".to_owned(), original });
            }
        };
        image::write_private(&file, &contents)?;
        Ok(Self { path, action, original })
    }

    /// Returns whether a node that has peers must repair the damage by itself.
    pub(crate) fn is_repairable(&self) -> bool {
        REDUNDANT_DIRS.iter().any(|dir| self.path.starts_with(dir))
    }

    pub(crate) fn undo(&self, root: &Path) -> Result<()> {
        let file = root.join(&self.path);
        files::private_dir(file.parent().unwrap_or(root))?;
        image::write_private(&file, &self.original)
    }
}

/// Chooses a file that is not empty. Every kind of file is equally likely.
fn choose_file(root: &Path, only: Option<&str>, random: &mut Rng) -> Result<PathBuf> {
    let mut kinds = BTreeMap::<String, Vec<PathBuf>>::new();
    for (path, metadata) in image::list(root)? {
        let kind = file_kind(&path);
        let is_unused = kind.split('/').any(|name| UNUSED_PREFIXES.iter().any(|prefix| name.starts_with(prefix)));
        if metadata.is_file() && metadata.len() > 0 && !is_unused && only.is_none_or(|only| only == kind) {
            kinds.entry(kind).or_default().push(path);
        }
    }
    let paths = random.choice(kinds.into_values()).unwrap_or_default();
    random.choice(paths).with_context(|| format!("{} has no file to damage", root.display()))
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.action, self.path.display())
    }
}

impl fmt::Debug for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Damage({self})")
    }
}
