//! This build loads all data stored by released builds, and can restore that data from backups.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use client::{CreateSecret, PutSecretValue, SecretValue};
use serde::Deserialize;
use serde_json::Value;
use state::Level;
use testkit::ports::{Claim, claim};
use testkit::provision::source_root;
use testkit::{Cluster, Program, WAIT_TIMEOUT, until_async};

use crate::operations::restore::backup;
use crate::support::health::Health;
use crate::support::python::script;
use crate::support::restored_node::Restored;

/// The placeholder for the directory path in an archive's text files.
const DIRECTORY: &str = "@DIR@";

#[ignore = "cluster, python"]
#[tokio::test]
async fn release_0_1_data_loads_intact() {
    check_release_data(&Release::new("07e8c15")).await;
}

#[ignore = "cluster, python"]
#[tokio::test]
async fn release_0_2_data_loads_intact() {
    check_release_data(&Release::new("02a9ccf")).await;
}

#[ignore = "cluster, python"]
#[tokio::test]
async fn release_0_3_data_loads_intact() {
    check_release_data(&Release::new("a267556")).await;
}

#[ignore = "cluster, python"]
#[tokio::test]
async fn release_0_4_data_loads_intact() {
    check_release_data(&Release::new("9b80ecf")).await;
}

#[ignore = "cluster, python, openssl, very-slow"]
#[tokio::test]
async fn release_0_5_data_loads_intact() {
    check_release_data(&Release::new("514b62e")).await;
}

#[ignore = "cluster, python, openssl, very-slow"]
#[tokio::test]
async fn release_0_6_data_loads_intact() {
    check_release_data(&Release::new("7ddce19")).await;
}

#[ignore = "cluster, python, openssl"]
#[tokio::test]
async fn release_0_7_data_loads_intact() {
    check_release_data(&Release::new("5becae6")).await;
}

/// Release 0.7.0 reverted this cluster from version 7 to 6, which discarded the label histories. Nodes 1 and 2 have a
/// checkpoint from after the revert. Node 3 was killed during it, and must replay the entry to the same result.
#[ignore = "cluster, python"]
#[tokio::test]
async fn interrupted_revert_of_release_0_7_replays_unchanged() {
    /// The second of the secret's three values was current at this time.
    const BEFORE_THE_REVERT: &str = "2027-01-05T16:06:42Z";
    let temporary = tempfile::tempdir().unwrap();
    unpack(&Release::new("5becae6").directory.join("interrupted-revert.tar.xz"), temporary.path()).unwrap();
    let _ports = claim_ports(temporary.path());

    let cluster = Cluster::start_in(temporary.path(), &[]).unwrap();
    cluster.common_digest().await.unwrap();
    let client = cluster.client().unwrap();
    let status = client.upgrade_status().await.unwrap();
    assert_eq!((status.level, status.held), (Level::FLOOR.0, true));
    assert_eq!(client.get_secret_value("prod/db").await.unwrap().value.expose_str(), Some("three"));

    let rollback = ["secret", "rollback", "prod/db", "--at", BEFORE_THE_REVERT, "--dry-run", "--output", "json"];
    let plan = cluster.conclave(rollback).run().unwrap();
    assert_eq!(plan.code, Some(6), "{plan:?}");
    assert_eq!(serde_json::from_str::<Value>(&plan.stdout).unwrap()["Secrets"][0]["Action"], "unknown");
}

/// A directory under `golden/released`. It holds a `conclave dev` cluster as written by the build of one commit.
struct Release {
    directory: PathBuf,
    /// The cluster version of the data. `expected.json` has a section for each one above the first.
    level: u32,
}

impl Release {
    fn new(commit: &str) -> Self {
        let directory = source_root().join("tests/golden/released").join(commit);
        let expected: Value = serde_json::from_slice(&fs::read(directory.join("expected.json")).unwrap()).unwrap();
        let level = (2..=Level::NEWEST.0).rfind(|level| expected.get(format!("level{level}")).is_some());
        Self { directory, level: level.unwrap_or(Level::FIRST.0) }
    }

    /// Checks that the cluster, or a node restored from it, serves everything in `expected.json`.
    fn verify(&self, cluster: &Cluster, restored: Option<&Restored<'_>>) {
        let expected = self.directory.join("expected.json").display().to_string();
        let python = |name| cluster.python(&[&script(name), &expected]).unwrap();
        let nodes: Value = serde_json::from_slice(&fs::read(cluster.dir().join("nodes.json")).unwrap()).unwrap();
        let console = restored.is_none().then(|| nodes[0]["console_addr"].as_str().unwrap());
        let level_2 = (self.level >= 2).then(|| python("read_released_level2.py").args(console));
        let level_3 = (self.level >= 3).then(|| {
            python("read_released_level3.py").args([cluster.provision().binary()]).args(restored.map(|_| "--restored"))
        });
        let level_4 = (self.level >= 4).then(|| python("read_released_level4.py").args([cluster.provision().binary()]));
        let level_5 = (self.level >= 5).then(|| python("read_released_level5.py").args([cluster.provision().binary()]));
        let level_6 = (self.level >= 6).then(|| python("read_released_level6.py").args([cluster.provision().binary()]));
        let level_7 = (self.level >= 7).then(|| python("read_released_level7.py").args([cluster.provision().binary()]));
        let programs = [level_2, level_3, level_4, level_5, level_6, level_7, Some(python("read_released.py"))];
        for program in programs.into_iter().flatten() {
            let program = match restored {
                Some(node) => node.redirect(program),
                None => program,
            };
            program.run().unwrap().success().unwrap();
        }
    }
}

async fn check_release_data(release: &Release) {
    let temporary = tempfile::tempdir().unwrap();
    unpack(&release.directory.join("dev-cluster.tar.xz"), temporary.path()).unwrap();
    let _ports = claim_ports(temporary.path());
    let mut cluster = Cluster::start_in(temporary.path(), &[]).unwrap();
    assert_eq!(cluster.client().unwrap().upgrade_status().await.unwrap().level, Level::FLOOR.0.max(release.level));
    release.verify(&cluster, None);

    // The cluster accepts writes, and loses nothing in a checkpoint and a restart.
    let client = cluster.client().unwrap();
    client.create_secret(CreateSecret::new("new").value(SecretValue::string("1"))).await.unwrap();
    client.put_secret_value(PutSecretValue::new("new", SecretValue::string("2"))).await.unwrap();
    client.cluster_checkpoint().await.unwrap();
    assert_eq!(cluster.terminate().unwrap(), Some(0));
    drop(cluster);
    cluster = Cluster::start_in(temporary.path(), &[]).unwrap();
    release.verify(&cluster, None);
    let new = cluster.client().unwrap().get_secret_value("new").await.unwrap();
    assert_eq!(new.value.expose_str(), Some("2"));
    cluster.common_digest().await.unwrap();

    // Every backup restores all data: the ones taken before and after finalizing, and the ones that the release itself
    // wrote.
    let [before, after, released] = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let keyfile = Restored::new(&cluster).keyfile();
    let mut backups = vec![(backup(&cluster, before.path()), keyfile.clone())];
    cluster.conclave(["cluster", "upgrade", "finalize"]).run().unwrap().success().unwrap();
    assert_eq!(cluster.client().unwrap().upgrade_status().await.unwrap().level, Level::NEWEST.0);
    release.verify(&cluster, None);
    backups.push((backup(&cluster, after.path()), keyfile));
    if release.level >= 2 {
        cluster.conclave(["audit", "verify"]).run().unwrap().success().unwrap();
        unpack(&release.directory.join("backups.tar.xz"), released.path()).unwrap();
        backups.push((released.path().to_owned(), released.path().join("root.keyfile")));
    }
    cluster.conclave(["cluster", "upgrade", "revert"]).run().unwrap().success().unwrap();
    release.verify(&cluster, None);
    if release.level == 5 {
        switch_read_only_access(&cluster);
    }
    assert_eq!(cluster.terminate().unwrap(), Some(0));

    check_without_third_node(release, &cluster).await;
    for (backup, keyfile) in backups {
        let mut node = Restored::new(&cluster);
        node.restore(&backup, &keyfile).run().unwrap().success().unwrap();
        node.start();
        release.verify(&cluster, Some(&node));
    }
}

/// Starts only two nodes of the stopped `cluster`, on a new copy of the release's data, and then the third.
async fn check_without_third_node(release: &Release, cluster: &Cluster) {
    let original = tempfile::tempdir().unwrap();
    unpack(&release.directory.join("dev-cluster.tar.xz"), original.path()).unwrap();
    for node in cluster.nodes().unwrap() {
        fs::remove_dir_all(&node.data_dir).unwrap();
        fs::rename(original.path().join(format!("nodes/{}/data", node.id)), &node.data_dir).unwrap();
    }

    cluster.restart_all(&[1, 2]).unwrap();
    for id in [1, 2] {
        let is_ready = async || Ok(cluster.get(id, "/readyz").await.ok().filter(|(status, _)| status.is_success()));
        until_async("the node to be ready", WAIT_TIMEOUT, is_ready).await.unwrap();
    }
    release.verify(cluster, None);
    let secret = CreateSecret::new("new").value(SecretValue::string("1"));
    cluster.client().unwrap().create_secret(secret).await.unwrap();

    cluster.restart(3).unwrap();
    cluster.common_digest().await.unwrap();
    cluster.kill_9(&[1, 2, 3]).unwrap();
}

fn switch_read_only_access(cluster: &Cluster) {
    let finding = Health::of(cluster).expect("read-only-access", "is used by user/");
    finding.printed("read_only_access", "conclave cluster config unset iam.legacy_read_only_access").run();
    finding.clears();
}

/// Claims the ports of an unpacked cluster. They are part of its data, and a concurrent test may have drawn one of them.
fn claim_ports(directory: &Path) -> Claim {
    #[derive(Deserialize)]
    struct Options {
        ports: Vec<Ports>,
    }

    #[derive(Deserialize)]
    struct Ports {
        client: u16,
        peer: u16,
    }

    let options: Options = serde_json::from_slice(&fs::read(directory.join("dev.json")).unwrap()).unwrap();
    let ports: Vec<u16> = options.ports.iter().flat_map(|node| [node.client, node.peer]).collect();
    claim(&ports).unwrap()
}

/// Unpacks an archive to `directory`, and substitutes that path in its text files.
fn unpack(archive: &Path, directory: &Path) -> Result<()> {
    let home = tempfile::tempdir()?;
    let unpack = "import sys, tarfile; tarfile.open(sys.argv[1], 'r:xz').extractall(sys.argv[2])";
    let python = testkit::provision::Provision::from_environment()?.python()?.to_owned();
    Program::new(python, home.path()).args(["-c", unpack]).args([archive, directory]).run()?.success()?;
    substitute_directory(directory, &directory.display().to_string())
}

fn substitute_directory(dir: &Path, name: &str) -> Result<()> {
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        if path.is_dir() {
            substitute_directory(&path, name)?;
            continue;
        }
        let is_text = path.extension().is_some_and(|extension| extension == "toml" || extension == "json")
            || path.file_name().is_some_and(|file| file == "env");
        if is_text {
            let text = fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))?;
            fs::write(&path, text.replace(DIRECTORY, name))?;
        }
    }
    Ok(())
}
