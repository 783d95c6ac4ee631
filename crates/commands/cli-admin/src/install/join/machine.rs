//! The directories of a joining node, which may still hold a former node.
//!
//! A former node's files are never deleted. They are moved to `aside-TIME` in each directory, where the new node finds
//! the old audit trail and merges it. The files that identify the former node are moved last, so an interrupted move can
//! be repeated. Other files in the configuration directory, such as a mail server's CA, stay in place.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use anyhow::Context;
use consensus::{DataDirError, check_data_dir, ensure_not_in_use, is_incomplete_dir};
use proto::raft::v1 as pb;
use state::Levels;
use types::{ClusterId, NodeId};

use crate::install::args::NodeArgs;
use crate::install::directories::{Owner, check_node_dir, is_example};
use crate::operator::{ConfiguredNode, NODE_FILES};

pub(crate) const ASIDE_PREFIX: &str = "aside-";
/// The file that identifies the owner of a data directory.
const DATA_MARKER: &str = "node";
/// The prefix of the only files in a data directory whose node has never started.
const KEYRING: &str = "keyring";

/// The state of the directories before the join.
pub(super) struct Machine<'a> {
    node: &'a NodeArgs,
    /// The node that the existing configuration file describes.
    configured: Option<ConfiguredNode>,
    /// The node that owns the data directory.
    data_owner: Option<NodeId>,
    /// The operator's keyfile and PIN file, which must stay where they are.
    secrets: Vec<PathBuf>,
}

impl<'a> Machine<'a> {
    /// Fails unless the directories are unused or belong to a node of `cluster`. Changes nothing.
    pub(super) fn inspect<'p>(
        node: &'a NodeArgs,
        cluster: ClusterId,
        secrets: impl Iterator<Item = &'p Path>,
    ) -> anyhow::Result<Self> {
        for dir in [&node.dir, &node.data_dir] {
            check_node_dir(dir)?;
            if is_incomplete_dir(dir)? {
                return Err(DataDirError::Incomplete(dir.clone()).into());
            }
        }
        let config = node.config();
        let configured =
            (config.try_exists()? && !is_example(&config)).then(|| ConfiguredNode::read(&config)).transpose()?;
        if let Some(other) = configured.as_ref().filter(|configured| configured.cluster != cluster) {
            return Err(other_cluster(&node.dir, other.cluster));
        }
        let is_configured =
            configured.as_ref().is_some_and(|configured| is_same_path(&configured.data_dir, &node.data_dir));
        // No node has ID 0, so the check names the owner.
        let data_owner = match check_data_dir(&node.data_dir, cluster, NodeId(0), Levels::SUPPORTED) {
            Err(DataDirError::Foreign { cluster: other, .. }) if other != cluster => {
                return Err(other_cluster(&node.data_dir, other));
            }
            Err(DataDirError::Foreign { found, .. }) => Some(found),
            Ok(()) if is_configured => configured.as_ref().map(|it| it.id),
            // The data is only moved aside, so its owner need not be known.
            Err(DataDirError::Damaged { .. }) => Some(configured.as_ref().map_or(NodeId(0), |it| it.id)),
            Ok(()) => None,
            Err(error) => return Err(error.into()),
        };
        let secrets = secrets.filter_map(|path| path.canonicalize().ok()).collect();
        let machine = Self { node, configured, data_owner, secrets };
        if data_owner.is_none() && !machine.data_files()?.iter().all(|path| has_prefix(path, KEYRING)) {
            anyhow::bail!(
                "{} is not empty and is not a node's data directory: move its contents elsewhere. Nothing was changed",
                node.data_dir.display()
            );
        }
        Ok(machine)
    }

    pub(super) fn configured_id(&self) -> Option<NodeId> {
        self.configured.as_ref().map(|configured| configured.id)
    }

    /// Returns whether a server is using the data directory.
    pub(super) fn is_running(&self) -> bool {
        matches!(ensure_not_in_use(&self.node.data_dir), Err(DataDirError::InUse { .. }))
    }

    /// Fails if a server is using the data directory or the configuration.
    pub(super) fn ensure_stopped(&self) -> anyhow::Result<()> {
        let configured = self.configured.as_ref().map(|configured| &configured.data_dir);
        match configured.into_iter().chain([&self.node.data_dir]).try_for_each(|dir| ensure_not_in_use(dir)) {
            Err(error @ DataDirError::InUse { .. }) => anyhow::bail!(
                "{error}. If that node has been removed or is being replaced, stop it with `systemctl stop conclave`. \
                 Nothing was changed"
            ),
            checked => Ok(checked?),
        }
    }

    /// Fails if the directories belong to any node. A drill has production's cluster ID, and both assign the same node
    /// IDs, so neither ID shows whose node it is.
    pub(super) fn ensure_unused_for_drill(&self) -> anyhow::Result<()> {
        let Some(id) = self.configured_id().or(self.data_owner) else { return Ok(()) };
        anyhow::bail!(
            "the token is from a restore drill, and this machine has node {id}, which may belong to production. Nothing \
             was changed. To join production, point CONCLAVE_ENDPOINTS at it and create a new token. To join the drill, \
             use empty directories on a spare machine"
        )
    }

    /// Fails if the directories belong to a member, unless the token replaces that member.
    pub(super) fn ensure_no_member(&self, offer: &pb::JoinOffer) -> anyhow::Result<()> {
        for (dir, id) in [(&self.node.dir, self.configured_id()), (&self.node.data_dir, self.data_owner)] {
            if let Some(id) = id.filter(|id| offer.members.contains(&id.0) && offer.replaces != Some(id.0)) {
                anyhow::bail!(
                    "{} belongs to node {id}, which is a member of the cluster. To take its place, use a token from \
                     `conclave cluster replace-node {id}`. Nothing was changed",
                    dir.display()
                );
            }
        }
        Ok(())
    }

    /// Creates a directory for the node's user. Returns `false` if it already exists.
    #[expect(clippy::unused_self, reason = "directories may be changed only after they have been inspected")]
    pub(super) fn create_dir(&self, dir: &Path) -> anyhow::Result<bool> {
        let missing: Vec<&Path> = dir.ancestors().take_while(|path| !path.exists()).collect();
        let owner = Owner::of(dir);
        files::private_dir(dir)?;
        for created in &missing {
            owner.take(created)?;
            created.parent().map_or(Ok(()), sync)?;
        }
        Ok(!missing.is_empty())
    }

    /// Deletes what an interrupted run of the same join has written. Does nothing if a node has been set up since.
    pub(super) fn remove_partial_files(&self) -> anyhow::Result<()> {
        if self.configured.is_some() || self.data_owner.is_some() {
            return Ok(());
        }
        for path in self.data_files()?.into_iter().chain(self.config_files()) {
            let removed = if path.is_dir() { fs::remove_dir_all(&path) } else { fs::remove_file(&path) };
            removed.with_context(|| format!("cannot remove {}", path.display()))?;
        }
        Ok(())
    }

    /// Moves the former node's files out of the way, and returns the directories that now hold them.
    pub(super) fn set_former_node_aside(&self) -> anyhow::Result<Vec<PathBuf>> {
        self.ensure_stopped()?;
        if is_example(&self.node.config()) {
            files::remove(&self.node.config())?;
        }
        let name = format!("{ASIDE_PREFIX}{}", jiff::Timestamp::now().strftime("%Y%m%dT%H%M%S%.3fZ"));
        let mut asides = Vec::new();
        for (dir, paths) in [(&self.node.data_dir, self.data_files()?), (&self.node.dir, self.config_files())] {
            if !paths.is_empty() {
                let aside = dir.join(&name);
                self.create_dir(&aside)?;
                paths.iter().try_for_each(|path| move_into(path, &aside))?;
                sync(dir)?;
                asides.push(aside);
            }
        }
        Ok(asides)
    }

    /// Gives the new node's files to the user that owns its directories.
    pub(super) fn set_ownership(&self) -> anyhow::Result<()> {
        let NodeArgs { dir, data_dir, .. } = self.node;
        let config = NODE_FILES.iter().map(|name| dir.join(name)).filter(|path| path.exists());
        config.into_iter().try_for_each(|path| Owner::of(dir).take_recursively(&path))?;
        let keyring = self.data_files()?.into_iter().filter(|path| has_prefix(path, KEYRING));
        keyring.into_iter().try_for_each(|path| Owner::of(data_dir).take(&path))
    }

    /// Lists the data directory without earlier set-aside data. The marker comes last.
    fn data_files(&self) -> anyhow::Result<Vec<PathBuf>> {
        let dir = &self.node.data_dir;
        let paths = match fs::read_dir(dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries.and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect()),
        };
        let mut paths: Vec<PathBuf> = paths.with_context(|| format!("cannot list {}", dir.display()))?;
        paths.retain(|path| {
            !has_prefix(path, ASIDE_PREFIX) && !path.ends_with("lost+found") && !self.holds_secret(path)
        });
        paths.sort_by_key(|path| path.ends_with(DATA_MARKER));
        Ok(paths)
    }

    /// Lists a node's files in the configuration directory. The configuration file comes last.
    fn config_files(&self) -> Vec<PathBuf> {
        let paths = NODE_FILES.iter().map(|name| self.node.dir.join(name));
        paths.filter(|path| fs::symlink_metadata(path).is_ok() && !self.holds_secret(path)).collect()
    }

    fn holds_secret(&self, path: &Path) -> bool {
        path.canonicalize().is_ok_and(|path| self.secrets.iter().any(|secret| secret.starts_with(&path)))
    }
}

fn other_cluster(dir: &Path, cluster: ClusterId) -> anyhow::Error {
    anyhow::anyhow!(
        "{} belongs to a node of another cluster ({cluster}). Move its contents away, or choose other directories with \
         --dir and --data-dir. Nothing was changed",
        dir.display()
    )
}

fn is_same_path(one: &Path, other: &Path) -> bool {
    one == other || one.canonicalize().is_ok_and(|one| other.canonicalize().is_ok_and(|other| one == other))
}

pub(super) fn has_prefix(path: &Path, prefix: &str) -> bool {
    path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(prefix))
}

fn move_into(path: &Path, dir: &Path) -> anyhow::Result<()> {
    let target = dir.join(path.file_name().unwrap_or_default());
    fs::rename(path, target).with_context(|| format!("cannot move {} to {}", path.display(), dir.display()))?;
    sync(dir)
}

fn sync(dir: &Path) -> anyhow::Result<()> {
    File::open(dir).and_then(|dir| dir.sync_all()).with_context(|| format!("cannot sync {}", dir.display()))
}
