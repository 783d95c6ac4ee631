//! `peers.json`: the peer information that a sealed node needs, since it can decrypt neither its state nor a barrier
//! key term.
//!
//! The file is plaintext and holds nothing secret:
//! * the members, so that the node can ask them for the key terms and list them for operators;
//! * the public keys of the key terms, which authenticate members and terms;
//! * the CAs and pinned keys that verify peer certificates;
//! * the cluster epoch, which the node reports to returning nodes of earlier epochs.
//!
//! A wrong address is harmless, because peers are authenticated by certificate.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use consensus::{KnownPeers, NextEpoch, PeerTrust, Replica};
use files::Access;
use serde::{Deserialize, Serialize};
use state::State;
use storage::repairs::{self, Component};
use types::NodeId;

/// How often to check for changes to the members and the key terms.
const SYNC_INTERVAL: Duration = Duration::from_secs(2);
/// The size limit of the file. A larger file is ignored.
const MAX_BYTES: u64 = 1 << 20;

#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct PeersFile {
    members: BTreeMap<u64, String>,
    /// The members' client addresses. Missing from older files.
    #[serde(default)]
    clients: BTreeMap<u64, String>,
    terms: BTreeMap<u32, String>,
    /// The node CAs in PEM, and each node's pinned keys. Missing from older files.
    #[serde(default)]
    node_ca: String,
    #[serde(default)]
    pins: BTreeMap<u64, Vec<String>>,
    /// The number and the start time of the cluster epoch. Missing from older files.
    #[serde(default)]
    epoch: (u64, u64),
}

impl PeersFile {
    fn parse(text: &str) -> serde_json::Result<Self> {
        // The original format contained only the addresses.
        let addresses = || serde_json::from_str(text).map(|members| Self { members, ..Self::default() });
        serde_json::from_str(text).or_else(|_| addresses())
    }
}

impl From<&KnownPeers> for PeersFile {
    fn from(known: &KnownPeers) -> Self {
        let by_number = |addresses: &BTreeMap<NodeId, String>| {
            addresses.iter().map(|(id, address)| (id.0, address.clone())).collect()
        };
        Self {
            members: by_number(&known.members),
            clients: by_number(&known.clients),
            terms: known.terms.iter().map(|(term, key)| (*term, key.to_string())).collect(),
            epoch: NextEpoch::to_parts(known.epoch),
            node_ca: known.trust.authorities.clone(),
            pins: known.trust.pins.iter().map(|(id, keys)| (id.0, keys.iter().map(hex::encode).collect())).collect(),
        }
    }
}

impl From<PeersFile> for KnownPeers {
    fn from(PeersFile { members, clients, terms, node_ca, pins, epoch }: PeersFile) -> Self {
        let by_id = |addresses: BTreeMap<u64, String>| {
            addresses.into_iter().map(|(id, address)| (NodeId(id), address)).collect()
        };
        let key = |text: &String| hex::decode(text).ok()?.try_into().ok();
        let pins = pins.into_iter().map(|(id, keys)| (NodeId(id), keys.iter().filter_map(key).collect())).collect();
        Self {
            members: by_id(members),
            clients: by_id(clients),
            terms: terms.into_iter().filter_map(|(term, key)| Some((term, key.parse().ok()?))).collect(),
            trust: PeerTrust { authorities: node_ca, pins },
            epoch: NextEpoch::from_parts(epoch.0, epoch.1),
        }
    }
}

pub(crate) fn path(data_dir: &Path) -> PathBuf {
    data_dir.join("peers.json")
}

/// Returns the last known peers, with the `dial` overrides applied. The result is empty if the file is missing or
/// invalid.
pub(crate) fn read(data_dir: &Path, dial: &BTreeMap<NodeId, String>) -> KnownPeers {
    let path = path(data_dir);
    let is_small = std::fs::metadata(&path).is_ok_and(|metadata| metadata.len() <= MAX_BYTES);
    let text = if is_small { std::fs::read_to_string(&path).unwrap_or_default() } else { String::new() };
    let mut known = KnownPeers::from(PeersFile::parse(&text).unwrap_or_default());
    for (id, address) in dial {
        known.members.entry(*id).and_modify(|known| known.clone_from(address));
    }
    known
}

/// Keeps the file in sync with the membership, the keyring and the certificates. Never returns.
pub(crate) async fn sync_periodically(replica: Replica, data_dir: PathBuf) {
    let mut written = KnownPeers::default();
    loop {
        let replica = replica.clone();
        let data_dir = data_dir.clone();
        let sync = move || {
            let is_intact = written.members.is_empty() || read(&data_dir, &BTreeMap::new()) == written;
            let known = write_if_changed(&replica, &data_dir, if is_intact { written } else { KnownPeers::default() });
            if !is_intact && !known.members.is_empty() {
                repairs::record(Component::Metadata, "rewrote the damaged peers.json");
            }
            known
        };
        written = tasks::blocking(sync).await.unwrap_or_default();
        tokio::time::sleep(SYNC_INTERVAL).await;
    }
}

/// Writes the file if the peers differ from `written`. Returns what the file now contains.
pub(crate) fn write_if_changed(replica: &Replica, data_dir: &Path, written: KnownPeers) -> KnownPeers {
    let known = replica.known_peers(&written);
    if known.members.is_empty() || known == written {
        return written;
    }
    match write(data_dir, &known) {
        Ok(()) => known,
        Err(error) => {
            tracing::warn!(error = format!("{error:#}"), "cannot write the peers file");
            written
        }
    }
}

/// Records that `node` is the first node of the epoch in `state`, so that it reports that epoch even if it starts sealed.
pub fn record_epoch(data_dir: &Path, node: NodeId, state: &State) -> anyhow::Result<()> {
    let mut known = read(data_dir, &BTreeMap::new());
    known.members.retain(|id, _| *id == node);
    known.clients.retain(|id, _| *id == node);
    write(data_dir, &KnownPeers { epoch: NextEpoch::of(state), ..known })
}

fn write(data_dir: &Path, known: &KnownPeers) -> anyhow::Result<()> {
    files::replace(&path(data_dir), Access::Private, &serde_json::to_vec(&PeersFile::from(known))?)
}

/// Removes the file when a new node replaces the previous one.
pub(crate) fn remove(data_dir: &Path) -> anyhow::Result<()> {
    let path = path(data_dir);
    if path.exists() { files::remove(&path) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_formats_parse_and_corrupt_file_is_empty() {
        let dir = tempfile::tempdir().unwrap();
        let read = |text: &str| {
            std::fs::write(path(dir.path()), text).unwrap();
            read(
                dir.path(),
                &BTreeMap::from([(NodeId(2), "elsewhere:1".to_owned()), (NodeId(9), "nobody:1".to_owned())]),
            )
        };
        let members = BTreeMap::from([(NodeId(1), "a:1".to_owned()), (NodeId(2), "elsewhere:1".to_owned())]);
        let addresses = read(r#"{"1":"a:1","2":"b:1"}"#);
        assert_eq!(addresses, KnownPeers { members: members.clone(), ..KnownPeers::default() });
        let key = "ab".repeat(32);
        let rest = format!(r#""members":{{"1":"a:1","2":"b:1"}},"terms":{{"3":"{key}"}}"#);
        let terms = BTreeMap::from([(3, key.parse().unwrap())]);
        let mut expected = KnownPeers { members, terms, ..KnownPeers::default() };
        assert_eq!(read(&format!("{{{rest}}}")), expected);
        expected.clients = BTreeMap::from([(NodeId(1), "a:2".to_owned())]);
        assert_eq!(read(&format!(r#"{{{rest},"clients":{{"1":"a:2"}}}}"#)), expected);
        let pins = BTreeMap::from([(NodeId(2), vec![[0xab; 32], [7; 32]])]);
        expected.trust = PeerTrust { authorities: "PEM".to_owned(), pins };
        expected.epoch = NextEpoch::from_parts(2, 7);
        assert_eq!(read(&serde_json::to_string(&PeersFile::from(&expected)).unwrap()), expected);
        assert_eq!(read("{\"1\":"), KnownPeers::default());
    }
}
