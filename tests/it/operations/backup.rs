//! A backup contains every write acknowledged before the backup started, and reveals nothing without the keyfile. A
//! file that has its final name is always complete, whichever process is killed during the backup.

use std::fs::{self, File};
use std::io::BufReader;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use anyhow::Result;
use key_service::{Keyfile, RootKeyProvider};
use serde_json::{Value, json};
use state::State;
use storage::backup::BackupReader;
use tempfile::TempDir;
use testkit::s3_server::{BUCKET, PROFILE};
use testkit::{Canary, Cluster, Program, StoreServer, WAIT_TIMEOUT, requests, scaled, until};
use tokio::task::JoinSet;
use types::SecretArn;
use uuid::Uuid;

use crate::docs::follow;
use crate::support::bulk;
use crate::support::proxy::Proxy;

/// The number of times to kill the command. A node is killed the same number of times.
const KILLS: u32 = 3;
/// Numbers of large secrets: enough to slow down a backup, and enough to force a multipart upload.
const LARGE: usize = 100;
const LARGE_FOR_PARTS: usize = 350;
/// Markers embedded in all names (and thus ARNs) and in all values.
const NAME: &str = "canary-of-all-names";
const VALUE: &str = "canary-of-all-values";
/// The manual page whose steps the test runs, and the file name that those steps use.
const GUIDE: &str = "deploy/docs/operations/backups.md";
const EXAMPLE_BACKUP_NAME: &str = "conclave-7f0c1c9e-e1-i48211907.backup";
const WRITE_TIMEOUT: Duration = Duration::from_secs(15);
/// The delay after a failed write.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Background clients, one per node, that create secrets and record which ones were acknowledged.
struct Writers {
    acknowledged: Arc<Mutex<Vec<SecretArn>>>,
    /// Aborted on drop.
    _clients: JoinSet<()>,
}

impl Writers {
    fn start(cluster: &Cluster) -> Result<Self> {
        let acknowledged = Arc::<Mutex<Vec<SecretArn>>>::default();
        let mut clients = JoinSet::<()>::new();
        for id in cluster.ids()? {
            let mut node = cluster.secrets(id)?;
            let acknowledged = acknowledged.clone();
            clients.spawn(async move {
                loop {
                    let token = Uuid::new_v4().to_string();
                    let request =
                        requests::create_secret(&format!("{NAME}/{token}"), &token, &format!("{VALUE}{token}"));
                    match tokio::time::timeout(WRITE_TIMEOUT, node.create_secret(request)).await {
                        Ok(Ok(response)) => {
                            acknowledged.lock().unwrap().push(SecretArn::from_stored(&response.get_ref().arn));
                        }
                        _ => tokio::time::sleep(RETRY_DELAY).await,
                    }
                }
            });
        }
        Ok(Self { acknowledged, _clients: clients })
    }

    /// Waits until more than `last` secrets are acknowledged, and returns them all.
    fn acknowledged(&self, last: usize) -> Result<Vec<SecretArn>> {
        until("acknowledged writes", WAIT_TIMEOUT, || {
            let acknowledged = self.acknowledged.lock().unwrap();
            Ok((acknowledged.len() > last).then(|| acknowledged.clone()))
        })
    }
}

fn keyfile(cluster: &Cluster) -> PathBuf {
    cluster.dir().join("nodes/1/root.keyfile")
}

fn create(cluster: &Cluster, destination: &Path) -> Program {
    cluster.conclave(["backup", "create", "--output", "json", "--to"]).args([destination])
}

/// Decrypts the state in a backup using only the keyfile.
fn state_in(backup: &Path, keyfile: &Path) -> Result<State> {
    let backup = BackupReader::begin(BufReader::new(File::open(backup)?))?;
    let keyfile = Keyfile::open(keyfile)?;
    let barrier = Arc::new(backup.header().keyring.unseal(&[&keyfile as &dyn RootKeyProvider])?.barrier);
    Ok(backup.load_state(&barrier)?.state)
}

/// Lists the files in `directory` with the given extension.
pub(crate) fn files(directory: &Path, end: &str) -> Result<Vec<PathBuf>> {
    let files = fs::read_dir(directory)?.map(|entry| Ok(entry?.path())).collect::<Result<Vec<_>>>()?;
    Ok(files.into_iter().filter(|path| path.extension().is_some_and(|extension| extension == end)).collect())
}

/// Checks every file that has its final name, as an operator would.
fn check_all(cluster: &Cluster, destination: &Path) -> Result<usize> {
    let backups = files(destination, "backup")?;
    for backup in &backups {
        let check = cluster.conclave(["backup", "check", "--keyfile"]).args([&keyfile(cluster), backup]);
        let output = check.run()?.success()?;
        assert!(output.contains("digest verified"), "{output}");
    }
    Ok(backups.len())
}

/// Starts a backup, then kills the command or the `victim` node after a delay.
async fn interrupt_backup(cluster: &Cluster, destination: &Path, victim: Option<u64>, after: Duration) -> Result<()> {
    let mut command = create(cluster, destination).command();
    let mut command = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
    // This sleep sets the time of the crash; it is not for synchronization.
    tokio::time::sleep(after).await;
    match victim {
        Some(id) => {
            cluster.kill_9(&[id])?;
            cluster.restart(id)?;
        }
        None => command.kill()?,
    }
    until("the backup to finish", WAIT_TIMEOUT, || Ok(command.try_wait()?))?;
    Ok(())
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backups_are_complete_despite_crashes() {
    let kills = scaled(KILLS);
    let cluster = Cluster::start(3).unwrap();
    let destination = TempDir::new().unwrap();
    bulk::write(&cluster, LARGE, None).await.unwrap();
    let writers = Writers::start(&cluster).unwrap();

    let mut last = 0;
    let mut took = Duration::ZERO;
    let ids = cluster.ids().unwrap();
    for round in 0..=kills {
        let acknowledged = writers.acknowledged(last).unwrap();
        last = acknowledged.len();
        let began = Instant::now();
        let created = create(&cluster, destination.path()).run().unwrap().json().unwrap();
        took = took.max(began.elapsed());
        let backup = destination.path().join(created["name"].as_str().unwrap());
        let state = state_in(&backup, &keyfile(&cluster)).unwrap();
        let missing = acknowledged.iter().filter(|arn| state.secret_by_arn(arn).is_none()).count();
        assert_eq!(missing, 0, "of {last}, in {created}");
        assert_eq!(created["secrets"], state.secret_count());
        // No partial files remain from earlier interrupted backups.
        assert!(files(destination.path(), "part").unwrap().is_empty());

        if round < kills {
            interrupt_backup(&cluster, destination.path(), None, took.mul_f64(fastrand::f64())).await.unwrap();
            interrupt_backup(
                &cluster,
                destination.path(),
                fastrand::choice(ids.iter().copied()),
                took.mul_f64(fastrand::f64()),
            )
            .await
            .unwrap();
            cluster.settled().await.unwrap();
            assert!(check_all(&cluster, destination.path()).unwrap() > usize::try_from(round).unwrap());
        }
    }

    let digits = fs::read(keyfile(&cluster)).unwrap().trim_ascii().to_vec();
    let key = hex::decode(&digits).unwrap();
    let needles =
        [("name", NAME.into()), ("value", VALUE.into()), ("ARN", "arn:aws:secretsmanager".into()), ("digits", digits)];
    let scan = Canary::new(needles.into_iter().chain([("key", key)])).unwrap().scan([destination.path()]).unwrap();
    assert!(scan.bytes > (LARGE * bulk::VALUE_BYTES) as u64 && scan.findings.is_empty(), "{scan:?}");
}

/// Waits for a scheduled backup to succeed, or to fail if `has_failed` is set.
fn wait_for_scheduled_backup(cluster: &Cluster, has_failed: bool) -> Result<Value> {
    until("a scheduled backup", WAIT_TIMEOUT, || {
        let output = cluster.conclave(["backup", "schedule", "show", "--output", "json"]).run()?.json()?;
        let member = if has_failed { "failure" } else { "last" };
        Ok((!output[member].is_null()).then_some(output))
    })
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn schedule_writes_backups_to_a_directory() {
    let cluster = Cluster::start(3).unwrap();
    let destination = TempDir::new().unwrap();
    cluster.conclave(["secret", "create", "payroll"]).stdin("value").run().unwrap().success().unwrap();
    let set = ["backup", "schedule", "set", "--every", "1h", "--keep", "1d", "--to"];
    cluster.conclave(set).args([destination.path()]).run().unwrap().success().unwrap();
    let output = wait_for_scheduled_backup(&cluster, false).unwrap();
    assert_eq!((&output["last"]["secrets"], &output["overdue"]), (&json!(1), &json!(false)), "{output}");
    assert_eq!(check_all(&cluster, destination.path()).unwrap(), 1);
    let listed = cluster.conclave(["backup", "list", "--output", "json"]).run().unwrap().json().unwrap();
    assert_eq!(listed["backups"][0]["name"], output["last"]["name"]);
    let status = cluster.conclave(["cluster", "status"]).run().unwrap().success().unwrap();
    assert!(status.contains("backups: "), "{status}");

    // Follow the manual. The keyfile decrypts the backup with both the old and the new keyring.
    let elsewhere = TempDir::new().unwrap();
    let directory = elsewhere.path().display().to_string();
    let keyfile = keyfile(&cluster).display().to_string();
    let path = format!("{}:/usr/bin:/bin", cluster.provision().binary().parent().unwrap().display());
    let bash = || cluster.program("/bin/bash").in_directory(cluster.dir()).envs([("PATH", &path)]);
    let adapt = |command: &str| {
        let shown = [("/mnt/backup", &*directory), (EXAMPLE_BACKUP_NAME, "*.backup"), ("root.keyfile", &*keyfile)];
        shown.into_iter().fold(command.to_owned(), |text, (shown, real)| text.replace(shown, real))
    };
    follow(GUIDE, &["Create a backup", "Verify a backup"], bash(), adapt);
    cluster.conclave(["operator", "rotate-root"]).run().unwrap().success().unwrap();
    follow(GUIDE, &["Verify a backup", "Backups and key changes"], bash(), adapt);
    assert_eq!(check_all(&cluster, elsewhere.path()).unwrap(), 1);
}

#[ignore = "cluster, seaweedfs, retry"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stores_receive_manual_and_scheduled_backups() {
    let cluster = Cluster::start(3).unwrap();
    let store = StoreServer::start().await.unwrap();
    bulk::write(&cluster, LARGE_FOR_PARTS, None).await.unwrap();
    let destination = format!("s3://{BUCKET}/prod");
    let with_store = |arguments: &[&str]| {
        let command = cluster.conclave(arguments).args(["--s3-profile", PROFILE, "--output", "json"]);
        command.envs([("AWS_CONFIG_FILE", store.aws_config())]).run().unwrap().json().unwrap()
    };
    let created = with_store(&["backup", "create", "--to", &destination]);
    let name = created["name"].as_str().unwrap();
    let keyfile = keyfile(&cluster).display().to_string();
    let checked = with_store(&["backup", "check", &format!("{destination}/{name}"), "--keyfile", &keyfile]);
    assert_eq!((&checked["bytes"], &checked["secrets"]), (&created["bytes"], &json!(LARGE_FOR_PARTS)));
    assert_eq!(with_store(&["backup", "list", &destination])["backups"][0]["name"], name);

    let endpoint = store.endpoint();
    let ca = store.ca_file().display().to_string();
    let set = || {
        let times =
            ["backup", "schedule", "set", "--every", "1h", "--credentials-secret", "ops/s3", "--to", &destination];
        let set = cluster.conclave(times).args(["--endpoint-url", &endpoint, "--s3-ca", &ca]);
        set.run().unwrap().success().unwrap();
    };
    let wrong = json!({ "access_key_id": "AKIAOFNOBODY", "secret_access_key": "wrong" }).to_string();
    cluster.conclave(["secret", "create", "ops/s3"]).stdin(wrong).run().unwrap().success().unwrap();
    set();
    let output = wait_for_scheduled_backup(&cluster, true).unwrap();
    assert!(output["last"].is_null(), "{output}");
    cluster.conclave(["secret", "put", "ops/s3"]).stdin(store.credentials()).run().unwrap().success().unwrap();
    set();
    let output = wait_for_scheduled_backup(&cluster, false).unwrap();
    assert_eq!(output["failure"], Value::Null, "{output}");
    let listed = cluster.conclave(["backup", "list", "--output", "json"]).run().unwrap().json().unwrap();
    let names = listed["backups"].as_array().unwrap().iter().map(|backup| &backup["name"]);
    assert_eq!(names.collect::<Vec<_>>(), [&created["name"], &output["last"]["name"]]);

    // Commands accept the schedule's options.
    let list = cluster.conclave(["backup", "list", &destination, "--credentials-secret", "ops/s3"]);
    assert!(list.args(["--endpoint-url", &endpoint, "--s3-ca", &ca]).run().unwrap().success().unwrap().contains(name));

    let unmounted = cluster.dir().join("unmounted");
    let refused = cluster.conclave(["backup", "create", "--to"]).args([&unmounted]).run().unwrap();
    assert!(refused.stderr.contains("mkdir -p") && !unmounted.exists(), "{refused:?}");
}

#[ignore = "cluster, seaweedfs, on-change=backup-store"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn proxied_versioned_bucket_lists_deleted_backups() {
    let store = StoreServer::start().await.unwrap();
    store.enable_versioning().await.unwrap();
    let proxy = Proxy::start().unwrap();
    let cluster = Cluster::start_with(1, &[("HTTPS_PROXY", proxy.url())]).unwrap();
    let json =
        |arguments: &[&str]| cluster.conclave(arguments).args(["--output", "json"]).run().unwrap().json().unwrap();
    cluster.conclave(["secret", "create", "ops/s3"]).stdin(store.credentials()).run().unwrap().success().unwrap();
    let key = json(&["key", "create"]);
    let destination = format!("s3://{BUCKET}/prod");
    let endpoint = store.endpoint();
    let ca = store.ca_file().display().to_string();
    let set = ["backup", "schedule", "set", "--every", "1h", "--credentials-secret", "ops/s3", "--to", &destination];
    json(&[&set[..], &["--endpoint-url", &endpoint, "--s3-ca", &ca, "--s3-addressing-style", "virtual"]].concat());
    let shown = wait_for_scheduled_backup(&cluster, false).unwrap();
    assert_eq!(shown["schedule"]["addressing_style"], "virtual");
    assert_ne!(proxy.targets().len(), 0);

    let name = shown["last"]["name"].as_str().unwrap();
    store.delete(&format!("prod/{name}")).await.unwrap();
    assert_eq!(json(&["backup", "list"])["backups"][0]["name"], name);
    let status = json(&["key", "shred-status", key["KeyMetadata"]["KeyId"].as_str().unwrap()]);
    assert_eq!(status["backups"], "1 of the scheduled backups may contain it");

    let before = proxy.targets().len();
    let check = cluster.conclave(["backup", "check", &format!("{destination}/{name}"), "--s3-profile", PROFILE]);
    let check = check.envs([("AWS_CONFIG_FILE", store.aws_config())]).envs([("HTTPS_PROXY", proxy.url())]);
    check.run().unwrap().success().unwrap();
    assert!(proxy.targets().len() > before);

    // A recovery plan lists the bucket with the credentials in the stopped node's state.
    cluster.kill_9(&[1]).unwrap();
    let config = cluster.node(1).unwrap().data_dir.with_file_name("conclave.toml");
    let plan = cluster.conclave(["cluster", "recover", "--output", "json", "--config"]).args([config]);
    let plan = plan.envs([("HTTPS_PROXY", proxy.url())]).run().unwrap();
    assert!(plan.stdout.contains("none_newer"), "{plan:?}");
}
