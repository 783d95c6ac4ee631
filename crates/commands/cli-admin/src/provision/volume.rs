//! The layout of a node's volume, and what the volume holds.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use anyhow::Context;
use consensus::{DataDirError, check_data_dir, is_incomplete_dir};
use files::Access;
use key_service::Keyfile;
use state::Levels;
use zeroize::Zeroizing;

use super::ownership::make_private;
use crate::install::args::NodeArgs;
use crate::operator::ConfiguredNode;
use crate::provision::args::ProvisionArgs;

/// The stages of a new cluster's setup directory. Each is entered by an atomic rename.
#[derive(Clone, Copy)]
pub(super) enum Setup {
    /// Nobody has credentials for the cluster yet, so an interrupted setup starts over.
    Incomplete,
    /// The files are ready to be copied to the stores. From here on, the node's data is never deleted.
    Complete,
    /// The stores have the files, and the directory is being deleted.
    Published,
}

pub(super) enum Contents {
    /// No node, or only part of one that has never started.
    Empty,
    /// The first node of a cluster that the stores may not know yet.
    Unpublished,
    /// `restore` or `cluster recover` is running or was interrupted.
    Busy,
    Usable(ConfiguredNode),
    /// A node that must not start again under its ID, and the reason.
    Unusable(ConfiguredNode, &'static str),
}

pub(super) struct Volume {
    pub(super) node: NodeArgs,
    root: PathBuf,
}

impl Volume {
    pub(super) fn new(args: &ProvisionArgs) -> anyhow::Result<Self> {
        Ok(Self { node: args.node()?, root: std::path::absolute(&args.volume)? })
    }

    pub(super) fn setup_dir(&self, stage: Setup) -> PathBuf {
        self.root.join(match stage {
            Setup::Incomplete => "setup.incomplete",
            Setup::Complete => "setup",
            Setup::Published => "setup.published",
        })
    }

    pub(super) fn advance_setup(&self, from: Setup, to: Setup) -> anyhow::Result<()> {
        let from = self.setup_dir(from);
        fs::rename(&from, self.setup_dir(to)).with_context(|| format!("cannot rename {}", from.display()))?;
        self.sync()
    }

    pub(super) fn sync(&self) -> anyhow::Result<()> {
        let synced = File::open(&self.root).and_then(|dir| dir.sync_all());
        synced.with_context(|| format!("cannot sync {}", self.root.display()))
    }

    /// Cleans up after an interrupted setup, and classifies what remains.
    pub(super) fn inspect(&self) -> anyhow::Result<Contents> {
        let NodeArgs { dir, data_dir, .. } = &self.node;
        self.remove_tree(&self.setup_dir(Setup::Published))?;
        let incomplete = self.setup_dir(Setup::Incomplete);
        if incomplete.try_exists()? {
            [dir, data_dir, &incomplete].into_iter().try_for_each(|path| self.remove_tree(path))?;
        }
        if self.setup_dir(Setup::Complete).try_exists()? {
            return Ok(Contents::Unpublished);
        }
        if is_incomplete_dir(dir)? || is_incomplete_dir(data_dir)? {
            return Ok(Contents::Busy);
        }
        if !self.node.config().try_exists()? {
            anyhow::ensure!(
                consensus::level_of_data(data_dir)?.is_none(),
                "{} holds a node's data, but {} is missing. Restore that file, or attach an empty volume",
                data_dir.display(),
                self.node.config().display()
            );
            return Ok(Contents::Empty);
        }
        let node = ConfiguredNode::read(&self.node.config())?;
        let reason = match check_data_dir(data_dir, node.cluster, node.id, Levels::SUPPORTED) {
            Ok(()) if data_dir.join("keyring").try_exists()? => return Ok(Contents::Usable(node)),
            Ok(()) | Err(DataDirError::Lost { .. }) => "the node has lost its data",
            Err(DataDirError::OlderCopy { .. }) => "the volume is a stale copy of the node's data",
            Err(DataDirError::Superseded { .. }) => "the cluster was restored or recovered without this node",
            Err(DataDirError::Incomplete(_) | DataDirError::Recovering(_)) => return Ok(Contents::Busy),
            Err(error) => return Err(error.into()),
        };
        Ok(Contents::Unusable(node, reason))
    }

    /// Takes ownership, and removes the group permissions that Kubernetes adds for `fsGroup`.
    /// A node rejects keys that a group can read.
    pub(super) fn restrict_permissions(&self) -> anyhow::Result<()> {
        for dir in [&self.node.dir, &self.node.data_dir] {
            if dir.try_exists()? {
                make_private(dir, files::ownership::effective_uid())
                    .with_context(|| format!("cannot make {} private", dir.display()))?;
            }
        }
        Ok(())
    }

    /// Removes the copy of `keyfile` that `restore` leaves on the volume.
    pub(super) fn remove_keyfile(&self, keyfile: &Path) -> anyhow::Result<()> {
        let copy = self.node.dir.join("root.keyfile");
        if !copy.try_exists()? || copy.canonicalize()? == keyfile.canonicalize()? {
            return Ok(());
        }
        if *read_secret(&copy)? == *read_secret(keyfile)? { files::remove(&copy) } else { Ok(()) }
    }

    fn remove_tree(&self, path: &Path) -> anyhow::Result<()> {
        if !path.try_exists()? {
            return Ok(());
        }
        fs::remove_dir_all(path).with_context(|| format!("cannot remove {}", path.display()))?;
        self.sync()
    }
}

/// Copies the keyfile to a file that a node accepts. A mounted Secret is a symbolic link to a file that root owns.
pub(super) fn copy_keyfile(args: &ProvisionArgs) -> anyhow::Result<()> {
    files::replace(&args.private_keyfile, Access::Private, &read_secret(&args.keyfile)?)?;
    Keyfile::open(args.private_keyfile.clone()).with_context(|| format!("cannot use {}", args.keyfile.display()))?;
    Ok(())
}

fn read_secret(path: &Path) -> anyhow::Result<Zeroizing<Vec<u8>>> {
    files::read_bytes(path).map(Zeroizing::new)
}
