//! Reads a former node's settings from the files that the join has moved aside, so that a repeated join finds them too.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context;
use files::Access;
use server::InheritedConfig;
use types::ClusterId;
use zeroize::Zeroizing;

use super::machine::{ASIDE_PREFIX, has_prefix};
use crate::install::args::NodeArgs;
use crate::operator::{ConfiguredNode, ExternalKeys};

/// The newest former configuration on this machine.
pub(super) struct FormerSettings<'a> {
    node: &'a NodeArgs,
    /// Oldest first.
    asides: Vec<PathBuf>,
    text: String,
}

impl<'a> FormerSettings<'a> {
    /// Returns `None` if no node of the cluster has used the configuration directory.
    pub(super) fn find(node: &'a NodeArgs, cluster: ClusterId) -> anyhow::Result<Option<Self>> {
        if !node.dir.try_exists()? {
            return Ok(None);
        }
        let mut asides: Vec<PathBuf> =
            fs::read_dir(&node.dir)?.map(|entry| entry.map(|it| it.path())).collect::<Result<_, _>>()?;
        asides.retain(|path| has_prefix(path, ASIDE_PREFIX));
        asides.sort();
        let is_ours = |config: &PathBuf| ConfiguredNode::read(config).is_ok_and(|node| node.cluster == cluster);
        let Some(config) = newest(&asides, Path::new("conclave.toml")).filter(is_ours) else { return Ok(None) };
        Ok(Some(Self { node, asides, text: files::read_text(&config)? }))
    }

    pub(super) fn external_keys(&self) -> anyhow::Result<ExternalKeys> {
        let NodeArgs { dir, data_dir, .. } = self.node;
        ExternalKeys::configured(&self.text, &[dir, &dir.join("tls"), data_dir])
    }

    /// Merges the settings into `generated`, and copies back the files that they refer to.
    pub(super) fn inherit(&self, generated: &str) -> anyhow::Result<InheritedConfig> {
        let dir = &self.node.dir;
        let inherited = InheritedConfig::merge(generated, &self.text)?;
        for path in inherited.paths.iter().filter(|path| !path.exists()) {
            if let Some(moved) = path.strip_prefix(dir).ok().and_then(|name| newest(&self.asides, name)) {
                copy_back(dir, &moved, path).with_context(|| format!("cannot copy {} back", moved.display()))?;
            }
        }
        Ok(inherited)
    }
}

/// Searches every directory, because an interrupted move spreads one node's files over several.
fn newest(asides: &[PathBuf], name: &Path) -> Option<PathBuf> {
    asides.iter().rev().map(|aside| aside.join(name)).find(|path| path.exists())
}

fn copy_back(dir: &Path, moved: &Path, path: &Path) -> anyhow::Result<()> {
    path.parent().map_or(Ok(()), files::private_dir)?;
    // A file elsewhere is only linked: another tool may renew it, and the node's user may not be allowed to read it.
    let target = moved.canonicalize()?;
    if !target.starts_with(dir.canonicalize()?) {
        let direct = fs::read_link(moved).ok().filter(|link| link.is_absolute());
        return Ok(std::os::unix::fs::symlink(direct.unwrap_or(target), path)?);
    }
    files::create(path, Access::Private, &Zeroizing::new(fs::read(moved)?))
}
