//! Reads a former node's settings from the files that the join has moved aside, so that a repeated join finds them too.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context;
use cli::operator::ConfiguredNode;
use files::Access;
use server::InheritedConfig;
use types::ClusterId;
use zeroize::Zeroizing;

use super::machine::{ASIDE_PREFIX, has_prefix};

/// Merges the newest former configuration in `dir` into `generated`, and copies back the files that it refers to.
/// Returns `None` if no node of the cluster has used `dir`.
pub(super) fn inherit(dir: &Path, cluster: ClusterId, generated: &str) -> anyhow::Result<Option<InheritedConfig>> {
    let mut asides: Vec<PathBuf> =
        fs::read_dir(dir)?.map(|entry| entry.map(|it| it.path())).collect::<Result<_, _>>()?;
    asides.retain(|path| has_prefix(path, ASIDE_PREFIX));
    asides.sort();
    // An interrupted move spreads one node's files over several directories.
    let newest = |name: &Path| asides.iter().rev().map(|aside| aside.join(name)).find(|path| path.exists());
    let is_ours = |config: &PathBuf| ConfiguredNode::read(config).is_ok_and(|node| node.cluster == cluster);
    let Some(former) = newest(Path::new("conclave.toml")).filter(is_ours) else { return Ok(None) };
    let inherited = InheritedConfig::merge(generated, &files::read_text(&former)?)?;
    for path in inherited.paths.iter().filter(|path| !path.exists()) {
        if let Some(moved) = path.strip_prefix(dir).ok().and_then(newest) {
            copy_back(dir, &moved, path).with_context(|| format!("cannot copy {} back", moved.display()))?;
        }
    }
    Ok(Some(inherited))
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
