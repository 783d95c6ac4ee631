//! Tests that restore backups of a freshly bootstrapped cluster, driven by command-line arguments.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use backup_store::BackupName;
use clap::Parser;
use cli::operator_dir::OperatorDir;
use consensus::{IncompleteDirs, check_data_dir};
use key_service::{Barrier, Keyfile, SealedKind};
use server::Config;
use state::{Envelope, Level, Levels, Lineage, RestoreParams, State};
use storage::Head;
use storage::backup::BackupWriter;
use storage::codec::decode_proposal;
use storage::log::LogId;
use tempfile::TempDir;
use types::report::Usage;
use types::{ClusterId, NodeId, Region, Timestamp};

use super::*;
use crate::operator::{Credentials, InitOptions, InitProvider, init};

mod audit_since;
mod histories;

const AT: Timestamp = Timestamp::from_millis(1_798_070_400_000);
/// Version 1, with node 1 as the only voter and member.
const MEMBERSHIP: [u8; 10] = [1, 0x0a, 3, 0x0a, 1, 1, 0x12, 2, 0x08, 1];

#[derive(Parser)]
struct Line {
    #[command(flatten)]
    args: RestoreArgs,
}

/// A lost cluster, of which only a backup and the operator directory remain.
struct LostCluster {
    directory: TempDir,
    operator: OperatorDir,
    cluster: ClusterId,
    backup: PathBuf,
    barrier: Barrier,
    state: State,
    keyfile_protection: Option<String>,
}

impl LostCluster {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let operator = OperatorDir(directory.path().join("operator"));
        let account = "123456789012".parse().unwrap();
        let regions = vec![Region::parse("us-east-1").unwrap()];
        let options =
            InitOptions { account, regions, credentials: Credentials::generate(), provider: InitProvider::Keyfile };
        init(&operator, options).unwrap();
        let keyring = key_service::Keyring::load(&operator.keyring()).unwrap();
        let keyfile = Keyfile::open(operator.keyfile()).unwrap();
        let barrier = keyring.unseal(&[&keyfile]).unwrap().barrier;
        let cluster = barrier.cluster();
        let state = bootstrapped_state(&operator, &barrier);
        let name = BackupName { cluster: BackupName::short(cluster), epoch: 1, index: 1, since: None }.to_string();
        let lost = Self {
            cluster,
            backup: directory.path().join(&name),
            directory,
            operator,
            barrier,
            state,
            keyfile_protection: None,
        };
        lost.write(&name, 1, &lost.state);
        lost
    }

    /// Writes a backup of `state` that was taken `index` seconds after [`AT`].
    fn write(&self, name: &str, index: u64, state: &State) -> PathBuf {
        self.write_at(name, index, index, state)
    }

    fn write_at(&self, name: &str, index: u64, seconds: u64, state: &State) -> PathBuf {
        let keyring = key_service::Keyring::load(&self.operator.keyring()).unwrap();
        let last = LogId { term: 7, leader: NodeId(1), index };
        let head = Head { last, membership_log_id: None, membership: MEMBERSHIP.to_vec() };
        let at = Timestamp::from_millis(AT.as_millis() + seconds * 1_000);
        let writer =
            BackupWriter::begin(&self.barrier, keyring, head, state, None, at, self.keyfile_protection.clone())
                .unwrap();
        fs::write(self.path(name), writer.flatten().collect::<Vec<u8>>()).unwrap();
        self.path(name)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Returns the arguments of a restore into `node` and `data`.
    fn args(&self, backup: &Path, keyfile: &Path, more: &[&str]) -> RestoreArgs {
        let text = |path: &Path| path.to_str().unwrap().to_owned();
        let node = text(&self.path("node"));
        let data = text(&self.path("data"));
        let mut line =
            ["restore", "--host", "127.0.0.1", "--dir", &node, "--data-dir", &data].map(str::to_owned).to_vec();
        line.extend([text(backup), "--keyfile".to_owned(), text(keyfile)]);
        line.extend(more.iter().map(|more| (*more).to_owned()));
        Line::try_parse_from(line).unwrap().args
    }

    /// Returns the log indexes of the chosen and newest backups, and the skipped files.
    async fn used(&self, from: &Path, more: &[&str]) -> Result<(u64, u64, String), String> {
        let args = self.args(from, &self.operator.keyfile(), more);
        let sources = selection::choose(&args).await.map_err(|error| format!("{error:#}"))?;
        let states = Box::pin(decrypt::open(&sources, &args, &Progress::start())).await;
        let states = states.map_err(|error| format!("{error:#}"))?;
        Ok((states.chosen.header.index, states.newest().header.index, states.passed_over.concat()))
    }

    /// Restores into `node` and `data`.
    async fn restore(
        &self,
        backup: &Path,
        keyfile: &Path,
        more: &[&str],
    ) -> anyhow::Result<(RestoredCluster, RestoredNode)> {
        let args = self.args(backup, keyfile, more);
        let sources = selection::choose(&args).await?;
        let states = Box::pin(read_inputs(&sources, &args, SystemClock.now())).await?;
        let state = merged_state(&states)?;
        let (restored, created, _) = Box::pin(restore_node(&args, &sources, &states, state)).await?;
        Ok((restored, created))
    }
}

/// Returns the state immediately after bootstrap.
fn bootstrapped_state(operator: &OperatorDir, barrier: &Barrier) -> State {
    let sealed = fs::read(operator.bootstrap()).unwrap();
    let proposal = decode_proposal(&barrier.open(SealedKind::Bootstrap, b"", &sealed).unwrap()).unwrap();
    let mut state = State::default();
    state.apply(1, Envelope { proposal, stamped: AT }).unwrap();
    state
}

/// Returns the path and contents of every file under a directory.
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
async fn restore_with_keyfile_creates_startable_node() {
    let lost = LostCluster::new();
    let (restored, created) = lost.restore(&lost.backup, &lost.operator.keyfile(), &[]).await.unwrap();
    assert_eq!((restored.cluster, created.node, restored.state.epoch()), (lost.cluster, NodeId(101), 2));
    let config = Config::load(&created.config).unwrap();
    assert_eq!(
        (config.node.id, config.cluster.id, &config.node.data_dir),
        (created.node, lost.cluster, &lost.path("data"))
    );
    check_data_dir(&lost.path("data"), lost.cluster, created.node, Levels::SUPPORTED).unwrap();
    // The operator directory has the client CA's key, so clients need no new CA file.
    let server = fs::read_to_string(lost.path("node/tls/server.pem")).unwrap();
    let clients = fs::read_to_string(lost.operator.client_ca()).unwrap();
    assert!(!restored.has_new_authority && net::pki::is_signed_by(&server, &clients));

    // The directories now belong to a node.
    let before = files(lost.directory.path());
    let rejected = lost.restore(&lost.backup, &lost.operator.keyfile(), &[]).await.err().unwrap().to_string();
    assert!(rejected.contains("is not empty") && files(lost.directory.path()) == before, "{rejected}");
}

#[tokio::test]
async fn unreadable_backup_changes_nothing() {
    let lost = LostCluster::new();
    let cut = lost.path("cut");
    let other = lost.path("other.keyfile");
    let backup = fs::read(&lost.backup).unwrap();
    fs::write(&cut, &backup[..backup.len() - 1]).unwrap();
    Keyfile::create(&other).unwrap();
    let before = files(lost.directory.path());
    let right = lost.operator.keyfile();
    for (backup, keyfile, why) in [
        (&cut, &right, "the backup is truncated"),
        (&lost.backup, &other, "cannot decrypt this backup"),
        (&right, &right, "the file is not a backup"),
    ] {
        let rejected = format!("{:#}", lost.restore(backup, keyfile, &[]).await.err().unwrap());
        assert!(rejected.contains(why), "{rejected}");
        assert!(files(lost.directory.path()) == before && !lost.path("data").exists());
    }
}

#[test]
fn equal_ports_are_rejected_before_anything_is_written() {
    let lost = LostCluster::new();
    let before = files(lost.directory.path());
    for options in [&["--client-port", "7401"][..], &["--peer-port", "7400", "--check"]] {
        let args = lost.args(&lost.backup, &lost.operator.keyfile(), options);
        let error = run(&args, Output::Json).unwrap_err();
        assert!(error.is::<Usage>() && error.to_string().contains("must differ"), "{error:#}");
        assert!(files(lost.directory.path()) == before);
    }
}

#[tokio::test]
async fn interrupted_restore_can_be_rerun() {
    let lost = LostCluster::new();
    let node = lost.path("node");
    let data = lost.path("data");
    let _cut_off = IncompleteDirs::begin(&data, &[&node], |_| false).unwrap();
    fs::write(node.join("conclave.toml"), "half a file").unwrap();
    fs::write(data.join("keyring"), "half a file").unwrap();
    let rejected = Config::load(&node.join("conclave.toml")).err().unwrap().to_string();
    assert!(rejected.contains("run the command again"), "{rejected}");
    let (_, created) = lost.restore(&lost.backup, &lost.operator.keyfile(), &[]).await.unwrap();
    Config::load(&created.config).unwrap();
}

#[tokio::test]
async fn new_cluster_has_new_id_and_no_access_keys() {
    let lost = LostCluster::new();
    let keyfile = lost.operator.keyfile();
    let (restored, _) = lost.restore(&lost.backup, &keyfile, &["--as-new-cluster"]).await.unwrap();
    assert_ne!(restored.cluster, lost.cluster);
    assert!(!restored.state.sealed_keys().any(|(key, _)| matches!(key, state::SealedKey::AccessKey(_))));
    assert!(restored.prior.members().next().is_none() && restored.state.is_paused_after_restore());
}

#[tokio::test]
async fn keyfile_can_stay_in_place() {
    let lost = LostCluster::new();
    let keyfile = lost.operator.keyfile();
    let (_, node) = lost.restore(&lost.backup, &keyfile, &["--no-copy"]).await.unwrap();
    assert!(!lost.path("node/root.keyfile").exists());
    assert!(fs::read_to_string(node.config).unwrap().contains(&format!("keyfile = \"{}\"", keyfile.display())));
}

#[tokio::test]
async fn keyfile_protection_is_kept_or_nothing_is_written() {
    let device = tempfile::tempdir_in("/dev/shm").unwrap();
    let mut lost = LostCluster::new();
    let keyfile = lost.operator.keyfile();
    for from in (1..Level::NEWEST.0).map(Level) {
        let command = state::Command::SetLevel(state::SetLevel { from, to: from.next(), held: false });
        let index = u64::from(from.0);
        let id = types::ProposalId([u8::try_from(index).unwrap(); 16]);
        let proposal = state::Proposal { id, principal: types::Principal::System, decided_at: index, command };
        lost.state.apply(index + 1, Envelope { proposal, stamped: AT }).unwrap();
    }
    for (protection, problem) in [("/mnt/not-mounted", "no such directory"), ("custom", "--no-copy")] {
        lost.keyfile_protection = Some(protection.to_owned());
        let backup = lost.write("protected.backup", 20, &lost.state);
        for options in [&[][..], &["--drill"], &["--as-new-cluster"]] {
            let error = lost.restore(&backup, &keyfile, options).await.map(drop).unwrap_err();
            assert!(format!("{error:#}").contains(problem), "{error:#}");
            assert!(!lost.path("node").exists());
        }
    }

    lost.keyfile_protection = Some(device.path().display().to_string());
    lost.restore(&lost.write("protected.backup", 20, &lost.state), &keyfile, &[]).await.unwrap();
    assert_eq!(fs::read(device.path().join("conclave.keyfile")).unwrap(), fs::read(keyfile).unwrap());
    assert!(!lost.path("node/root.keyfile").exists());
}

#[tokio::test]
async fn clone_has_its_own_keyfile_and_cas() {
    use state::AuthorityRole::{Node, Server};

    let mut lost = LostCluster::new();
    let read = |path: PathBuf| fs::read_to_string(path).unwrap();
    let originals = [(Node, "operator/node-ca.pem"), (Server, "operator/server-ca.pem")];
    for (role, file) in originals {
        let name = state::Authority::key_name(role, 1);
        let key = read(lost.path(file).with_extension("key"));
        let key = lost.barrier.seal(SealedKind::AuthorityKey, name.as_bytes(), key.as_bytes());
        lost.state.reset_authority(role, read(lost.path(file)).into(), key.into());
    }
    let backup = lost.write("with-cas.backup", 2, &lost.state);
    let (clone, _) = lost.restore(&backup, &lost.operator.keyfile(), &["--as-new-cluster"]).await.unwrap();

    let keyfile = Keyfile::open(lost.path("node/root.keyfile")).unwrap();
    let unseals = |keyring: PathBuf| key_service::Keyring::load(&keyring).unwrap().unseal(&[&keyfile]).is_ok();
    assert!(unseals(lost.path("data/keyring")) && !unseals(lost.operator.keyring()));
    for (role, file) in originals {
        let trusted = read(lost.path(file)) + &read(lost.operator.client_ca());
        let own = net::pki::certificates(&clone.state.authority(role).unwrap().certificate).unwrap();
        assert!(own.iter().all(|certificate| !net::pki::is_signed_by(certificate, &trusted)), "{file}");
    }
    let server = net::pki::certificates(&read(lost.path("node/tls/server.pem"))).unwrap();
    assert!(!net::pki::is_signed_by(&server[0], &read(lost.operator.client_ca())));
}

#[tokio::test]
async fn backups_are_ordered_by_header() {
    let lost = LostCluster::new();
    let monday = lost.write("monday.backup", 5, &lost.state);
    let misnamed = lost.write(&lost.backup.to_str().unwrap().replace("-i1.", "-i99."), 3, &lost.state);
    lost.write("newest", 9, &lost.state);
    let directory = lost.directory.path();
    for (from, more, chosen) in [
        (directory, &[][..], 9),
        (directory, &["--at", "2026-12-24T00:00:08Z"], 5),
        (&monday, &[], 5),
        (&misnamed, &[], 3),
        (&lost.backup, &[], 1),
    ] {
        assert_eq!(lost.used(from, more).await, Ok((chosen, 9, String::new())));
    }
    assert!(
        lost.used(directory, &["--at", "2026-12-23T00:00Z"])
            .await
            .unwrap_err()
            .contains("are later than the requested time")
    );
}

#[tokio::test]
async fn unusable_newer_backup_fails_unless_skipped() {
    let lost = LostCluster::new();
    lost.write("second", 5, &lost.state);
    let newest = lost.write("newest.backup", 9, &lost.state);
    let whole = fs::read(&newest).unwrap();
    let mut damaged = whole.clone();
    damaged[whole.len() - 100] ^= 1;
    for content in [Some(&[][..]), Some(&whole[..20]), Some(&whole[..whole.len() - 1]), Some(&damaged), None] {
        fs::remove_file(&newest).unwrap();
        match content {
            Some(content) => fs::write(&newest, content).unwrap(),
            None => std::os::unix::fs::symlink(lost.path("not-mounted"), &newest).unwrap(),
        }
        for (from, chosen) in [(lost.directory.path(), 5), (&lost.backup, 1)] {
            let rejected = lost.used(from, &[]).await.unwrap_err();
            assert!(rejected.contains("newest.backup: ") && rejected.contains("--skip-unreadable"), "{rejected}");
            let (used, newest, passed_over) = lost.used(from, &["--skip-unreadable"]).await.unwrap();
            assert!((used, newest) == (chosen, 5) && passed_over.starts_with("newest.backup: "), "{passed_over}");
        }
    }

    // An intact copy substitutes for the corrupt file.
    fs::remove_file(&newest).unwrap();
    fs::write(&newest, damaged).unwrap();
    fs::write(lost.path("copy"), whole).unwrap();
    assert_eq!(lost.used(lost.directory.path(), &[]).await.unwrap().0, 9);
}

#[tokio::test]
async fn skipped_epoch_keeps_its_number_and_node_ids() {
    let lost = LostCluster::new();
    let name = BackupName { cluster: BackupName::short(lost.cluster), epoch: 2, index: (1 << 40) + 7, since: None };
    fs::write(lost.path(&name.to_string()), "damaged").unwrap();
    let keyfile = lost.operator.keyfile();
    let (restored, created) = lost.restore(&lost.backup, &keyfile, &["--skip-unreadable"]).await.unwrap();
    assert_eq!((created.node, restored.state.epoch()), (NodeId(201), 3));
    assert!(restored.state.last_restore().unwrap().index > name.index);
}

#[tokio::test]
async fn revocations_survive_two_restores() {
    let lost = LostCluster::new();
    let restored = |state: State, lineage, from_index| {
        let lineage = Lineage([lineage; 16]);
        let level = Level::NEWEST;
        let former = Vec::new();
        let found =
            RestoreParams { lineage, at: AT, from_index, last_epoch: 0, last_index: 0, level, former, keyring: None };
        state.start_epoch(found).unwrap()
    };
    let abandoned = lost.write_at("abandoned", 2, 0, &lost.state);
    lost.write("third-epoch", 9, &restored(restored(lost.state.clone(), 2, 1), 3, 5));
    assert_eq!(lost.used(&lost.backup, &[]).await, Ok((1, 9, String::new())));
    let (chosen, newest, passed_over) = lost.used(&abandoned, &[]).await.unwrap();
    assert!((chosen, newest) == (2, 2) && passed_over.contains("descend from a restore"), "{passed_over}");
}

#[tokio::test]
async fn check_fails_like_restore() {
    let lost = LostCluster::new();
    // The backup has no client CA, and there is none next to this keyfile.
    let keyfile = lost.operator.keyfile();
    let lone_keyfile = lost.path("lone/a/b/root.keyfile");
    fs::create_dir_all(lone_keyfile.parent().unwrap()).unwrap();
    fs::copy(&keyfile, &lone_keyfile).unwrap();
    let run = async |keyfile: &Path, more: &[&str]| {
        let args = lost.args(&lost.backup, keyfile, more);
        Box::pin(restore(&args, Output::Text)).await.map_err(|error| format!("{error:#}"))
    };
    let both_fail = async |keyfile: &Path, more: &[&str], cause: &str| {
        let checked = run(keyfile, &[more, &["--check"]].concat()).await;
        assert!(checked.as_ref().is_err_and(|error| error.contains(cause)), "{checked:?}");
        assert_eq!(checked, run(keyfile, more).await);
    };
    both_fail(&lone_keyfile, &[], "--client-ca").await;
    both_fail(&keyfile, &["--region", "not a region"], "--region").await;
    both_fail(&keyfile, &["--client-ca", "/nonexistent.pem"], "nonexistent.pem").await;

    let before = files(lost.directory.path());
    run(&keyfile, &["--check"]).await.unwrap();
    assert!(files(lost.directory.path()) == before && !lost.path("data").exists());
    run(&keyfile, &[]).await.unwrap();
    both_fail(&keyfile, &[], "is not empty").await;
}

#[tokio::test]
async fn uncommitted_tail_of_a_rescued_backup_is_not_taken_for_the_newest() {
    let lost = LostCluster::new();
    let name = |index| BackupName { cluster: BackupName::short(lost.cluster), epoch: 1, index, since: None };
    lost.write_at(&name(9).rescued_from(NodeId(1)), 9, 10, &lost.state);
    assert_eq!(lost.used(lost.directory.path(), &[]).await.unwrap().0, 9);

    // The next leader overwrote the tail, and took this backup a minute later.
    let later = lost.write_at(&name(5).to_string(), 5, 70, &lost.state);
    for from in [lost.directory.path(), &later] {
        let error = lost.used(from, &[]).await.unwrap_err();
        assert!(error.contains("never committed"), "{error}");
    }
}

#[test]
fn revoking_credentials_keeps_only_named_client_cas() {
    let lost = LostCluster::new();
    let own = fs::read_to_string(lost.operator.client_ca()).unwrap();
    let other = crate::operator::RebuiltFiles::generate_client_ca().unwrap().to_pem().0.to_owned();
    let kept = |keyfile: &Path, more: &[&str]| {
        let args = lost.args(&lost.backup, keyfile, &[&["--revoke-credentials"], more].concat());
        let mut state = lost.state.clone();
        let trusted = vec![own.as_str().into(), other.as_str().into()];
        state.set_client_authorities(state::ClientAuthorities { trusted, ..Default::default() });
        let (known, named) = client_cas::candidates(&args, &state)?;
        Revoked::apply(&mut state, &[], known, &named)?;
        assert_eq!(state.client_authorities().refused.len(), 1, "a survivor's file may contain it");
        ClientCas::find(&args, &state).map(|found| found.trusted)
    };
    let lone_keyfile = lost.path("root.keyfile");
    assert_eq!(kept(&lost.operator.keyfile(), &[]).unwrap(), own);
    assert!(kept(&lone_keyfile, &[]).unwrap_err().to_string().contains("--keep-client-ca"));
    let (fingerprint, _) = net::pki::fingerprints_and_subjects(&other).remove(0);
    assert_eq!(kept(&lone_keyfile, &["--keep-client-ca", &fingerprint]).unwrap(), other);
}
