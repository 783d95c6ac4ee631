//! A restore from a backup of a cluster that has just begun, as the command line asks for it.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use backups::BackupName;
use clap::Parser;
use cli::operator::{Credentials, InitOptions, InitProvider, OperatorDir, init};
use consensus::{HalfMade, check_data_dir};
use key_service::{Barrier, Keyfile, SealedKind};
use state::{Envelope, Levels, State};
use storage::Head;
use storage::backup::BackupWriter;
use storage::codec::decode_proposal;
use storage::log::LogId;
use tempfile::TempDir;
use types::{ClusterId, NodeId, Region, Timestamp};

use super::*;
use crate::config::Config;

const AT: Timestamp = Timestamp::from_millis(1_798_070_400_000);
/// Version 1, with node 1 as the only voter and member.
const MEMBERSHIP: [u8; 10] = [1, 0x0a, 3, 0x0a, 1, 1, 0x12, 2, 0x08, 1];

#[derive(Parser)]
struct Line {
    #[command(flatten)]
    args: RestoreArgs,
}

/// A cluster of which a backup and the operator's directory are left.
struct Lost {
    place: TempDir,
    operator: OperatorDir,
    cluster: ClusterId,
    backup: PathBuf,
}

impl Lost {
    fn new() -> Self {
        let place = tempfile::tempdir().unwrap();
        let operator = OperatorDir(place.path().join("operator"));
        let (account, regions) = ("123456789012".parse().unwrap(), vec![Region::parse("us-east-1").unwrap()]);
        let options =
            InitOptions { account, regions, credentials: Credentials::draw(), provider: InitProvider::Keyfile };
        init(&operator, options).unwrap();
        let keyring = key_service::Keyring::load(&operator.keyring()).unwrap();
        let keyfile = Keyfile::open(operator.keyfile()).unwrap();
        let barrier = keyring.unseal(&[&keyfile]).unwrap().barrier;
        let last = LogId { term: 7, leader: NodeId(1), index: 1 };
        let head = Head { last, membership_log_id: None, membership: MEMBERSHIP.to_vec() };
        let writer = BackupWriter::begin(&barrier, keyring, head, &started(&operator, &barrier), None, AT).unwrap();
        let backup = place.path().join(BackupName::of(writer.header()).to_string());
        fs::write(&backup, writer.flatten().collect::<Vec<u8>>()).unwrap();
        Self { cluster: barrier.cluster(), place, operator, backup }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.place.path().join(name)
    }

    /// Restores into `node` and `data`.
    async fn restore(&self, backup: &Path, keyfile: &Path, more: &[&str]) -> anyhow::Result<(Beginning, Made)> {
        let text = |path: &Path| path.to_str().unwrap().to_owned();
        let (node, data) = (text(&self.path("node")), text(&self.path("data")));
        let mut line =
            ["restore", "--host", "127.0.0.1", "--dir", &node, "--data-dir", &data].map(str::to_owned).to_vec();
        line.extend([text(backup), "--keyfile".to_owned(), text(keyfile)]);
        line.extend(more.iter().map(|more| (*more).to_owned()));
        let args = Line::try_parse_from(line)?.args;
        let sources = sources::choose(&args).await?;
        let states = opened::open(&sources, &args).await?;
        let state = one_of(&states)?;
        let (beginning, made, _) = Box::pin(make(&args, &sources, &states, state)).await?;
        Ok((beginning, made))
    }
}

/// The state that the first node begins with.
fn started(operator: &OperatorDir, barrier: &Barrier) -> State {
    let sealed = fs::read(operator.bootstrap()).unwrap();
    let proposal = decode_proposal(&barrier.open(SealedKind::Bootstrap, b"", &sealed).unwrap()).unwrap();
    let mut state = State::default();
    state.apply(1, Envelope { proposal, stamped: AT }).unwrap();
    state
}

/// Every file under a directory with its content.
fn files(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(directory).into_iter().flatten() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(files(&path))
        } else {
            _ = found.insert(path.clone(), fs::read(&path).unwrap())
        }
    }
    found
}

#[tokio::test]
async fn a_backup_and_a_keyfile_make_a_node_that_can_start() {
    let lost = Lost::new();
    let (beginning, made) = lost.restore(&lost.backup, &lost.operator.keyfile(), &[]).await.unwrap();
    assert_eq!((beginning.cluster, made.node, beginning.state.epoch()), (lost.cluster, NodeId(101), 2));
    let config = Config::load(&made.config).unwrap();
    assert_eq!(
        (config.node.id, config.cluster.id, &config.node.data_dir),
        (made.node, lost.cluster, &lost.path("data"))
    );
    check_data_dir(&lost.path("data"), lost.cluster, made.node, Levels::KNOWN).unwrap();
    // The operator's directory has the key of the clients' authority, so that they need no other file.
    let server = fs::read_to_string(lost.path("node/tls/server.pem")).unwrap();
    let clients = fs::read_to_string(lost.operator.client_ca()).unwrap();
    assert!(!beginning.has_new_authority && net::pki::is_signed_by(&server, &clients));

    // The directories belong to a node now.
    let before = files(lost.place.path());
    let refused = lost.restore(&lost.backup, &lost.operator.keyfile(), &[]).await.err().unwrap().to_string();
    assert!(refused.contains("is not empty") && files(lost.place.path()) == before, "{refused}");
}

#[tokio::test]
async fn whatever_does_not_open_changes_nothing() {
    let lost = Lost::new();
    let (cut, other) = (lost.path("cut"), lost.path("other.keyfile"));
    let backup = fs::read(&lost.backup).unwrap();
    fs::write(&cut, &backup[..backup.len() - 1]).unwrap();
    Keyfile::create(&other).unwrap();
    let before = files(lost.place.path());
    let right = lost.operator.keyfile();
    for (backup, keyfile, why) in [
        (&cut, &right, "cut short"),
        (&lost.backup, &other, "does not open this backup"),
        (&right, &right, "this is no backup"),
    ] {
        let refused = format!("{:#}", lost.restore(backup, keyfile, &[]).await.err().unwrap());
        assert!(refused.contains(why), "{refused}");
        assert!(files(lost.place.path()) == before && !lost.path("data").exists());
    }
}

#[tokio::test]
async fn the_same_command_goes_on_after_a_cut() {
    let lost = Lost::new();
    let (node, data) = (lost.path("node"), lost.path("data"));
    let _cut_off = HalfMade::begin(&data, &[&node], |_| false).unwrap();
    fs::write(node.join("conclave.toml"), "half a file").unwrap();
    fs::write(data.join("keyring"), "half a file").unwrap();
    let refused = Config::load(&node.join("conclave.toml")).err().unwrap().to_string();
    assert!(refused.contains("give the command again"), "{refused}");
    let (_, made) = lost.restore(&lost.backup, &lost.operator.keyfile(), &[]).await.unwrap();
    Config::load(&made.config).unwrap();
}

#[tokio::test]
async fn a_copy_is_another_cluster_whose_access_keys_are_inactive() {
    let lost = Lost::new();
    let keyfile = lost.operator.keyfile();
    let (beginning, _) = lost.restore(&lost.backup, &keyfile, &["--as-new-cluster"]).await.unwrap();
    assert_ne!(beginning.cluster, lost.cluster);
    assert_eq!(beginning.state.active_access_keys(), 0);
    assert!(beginning.remains.members().next().is_none() && beginning.state.is_held());
}
