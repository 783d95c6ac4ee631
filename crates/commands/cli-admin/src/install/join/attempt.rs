//! The file that lets an interrupted join be repeated. It holds the node's new private key, to which the redeemed token
//! is bound, and is deleted once the node has been written.

use std::path::{Path, PathBuf};

use anyhow::Context;
use files::Access;
use net::LeafKey;
use service::JoinToken;
use types::{ClusterId, NodeId};
use zeroize::Zeroizing;

const FILE: &str = "join.key";
/// Format name and version, at the start of the first line. The key follows in PEM.
const FORMAT: &str = "conclave join 1";
/// Ends the first line once the former node's files are out of the way.
const CLEARED: &str = " cleared";

/// One machine's attempt to join with one token.
pub(super) struct Attempt {
    pub(super) key: LeafKey,
    /// Whether an earlier run saved the key, and so may have redeemed the token.
    pub(super) is_resumed: bool,
    /// Whether any node files in the directories were written by this attempt.
    pub(super) has_cleared: bool,
    path: PathBuf,
    header: String,
}

impl Attempt {
    /// Loads the saved attempt for this token, or generates a key for a new one. Writes nothing.
    pub(super) fn resume_or_begin(dir: &Path, token: &JoinToken) -> anyhow::Result<Self> {
        let path = dir.join(FILE);
        let header = header(token.cluster, token.node);
        let text = Zeroizing::new(if path.try_exists()? { files::read_text(&path)? } else { String::new() });
        let saved = text.split_once('\n').filter(|(line, _)| line.strip_suffix(CLEARED).unwrap_or(line) == header);
        let key = match saved {
            Some((_, pem)) => LeafKey::from_pem(pem).with_context(|| format!("cannot read {}", path.display()))?,
            None => LeafKey::generate()?,
        };
        let has_cleared = saved.is_some_and(|(line, _)| line.ends_with(CLEARED));
        Ok(Self { key, is_resumed: saved.is_some(), has_cleared, path, header })
    }

    /// Returns whether `dir` still holds the attempt that wrote this node.
    pub(super) fn is_saved_for(dir: &Path, cluster: ClusterId, node: NodeId) -> anyhow::Result<bool> {
        let path = dir.join(FILE);
        Ok(path.try_exists()?
            && Zeroizing::new(files::read_text(&path)?).starts_with(&(header(cluster, node) + CLEARED)))
    }

    pub(super) fn save(&self) -> anyhow::Result<()> {
        let cleared = if self.has_cleared { CLEARED } else { "" };
        let text = Zeroizing::new([&self.header, cleared, "\n", self.key.to_pem().expose_secret()].concat());
        files::replace(&self.path, Access::Private, text.as_bytes())
    }

    pub(super) fn mark_cleared(&mut self) -> anyhow::Result<()> {
        self.has_cleared = true;
        self.save()
    }

    /// Deletes the file in `dir`, and any temporary copy of it.
    pub(super) fn remove(dir: &Path) -> anyhow::Result<()> {
        files::remove_leftovers(dir);
        let path = dir.join(FILE);
        if path.try_exists()? { files::remove(&path) } else { Ok(()) }
    }
}

fn header(cluster: ClusterId, node: NodeId) -> String {
    format!("{FORMAT} cluster {cluster} node {node}")
}
