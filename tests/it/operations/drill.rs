//! A drill beside live production changes nothing outside itself, and the real restore that follows is complete.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use serde_json::Value;
use testkit::databases::{MASTER, MASTER_PASSWORD};
use testkit::webhook::Webhook;
use testkit::{DatabaseKind, DatabaseServer, Program, SignedClient, WAIT_TIMEOUT, free_port, until};

use crate::limits::connections::post_form;
use crate::support::joined_cluster::{HOST, JoinedCluster};

const PRODUCTION: [u64; 3] = [1, 2, 3];
/// The fixture's keys for the restored machines.
const DRILL: u64 = 101;
const RESTORED: u64 = 1_000;
const WRITE_INTERVAL: Duration = Duration::from_millis(250);
/// A secret's name and a message that exist only in the drill.
const DRILL_MARKER: &str = "only-in-the-drill";
const FIRST_PASSWORD: &str = "the first";

#[ignore = "cluster, postgres, slow"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn drill_leaves_production_and_the_next_restore_intact() {
    let mut site = Site::start().await;
    let (stop, writer) = site.start_writer();
    let outside = |site: &Site| (contents(&site.cluster.safe()), site.statements());
    let before = outside(&site);
    let backups_before = contents(&site.backups);

    let console = site.start_drill();
    site.assert_drill_is_labelled(console).await;
    site.attempt_outside_effects().await;
    let joined = site.join_drill();
    for id in PRODUCTION {
        site.cluster.kill(id);
    }
    site.cluster.start_node(DRILL);
    site.json(joined, "secret list");
    for id in PRODUCTION {
        site.cluster.start_node(id);
    }
    for id in PRODUCTION {
        site.json(id, "secret list");
    }
    site.recover_drill(joined);

    drop(stop);
    let mut written = writer.join().unwrap();
    assert!(!written.is_empty());
    assert!(outside(&site) == before, "the operator directory or the database has changed");
    assert!(contents(&site.backups) == backups_before, "the backup destination has changed");
    site.create(1, "after-the-drill", "v");
    written.insert("after-the-drill".to_owned());
    site.wait_for_delivery("/sink", "after-the-drill");
    site.json(1, &format!("backup create --to {}", site.backups.display()));
    // The second rotation replaces the password that the backup has.
    (0..2).for_each(|_| site.rotate("app"));
    for id in PRODUCTION {
        site.cluster.kill(id);
    }

    site.restore_production(&written).await;
    site.resume_production().await;
    assert!(!site.has_delivered("/", DRILL_MARKER));
}

/// Production, and the systems that it uses.
struct Site {
    cluster: JoinedCluster,
    database: DatabaseServer,
    receiver: Webhook,
    backups: PathBuf,
    topic: String,
}

impl Site {
    async fn start() -> Self {
        let receiver = Webhook::start().await.unwrap();
        let (mut cluster, _) = JoinedCluster::init(&[], "");
        let ca = receiver.ca_file().display().to_string();
        cluster.server_env.extend([
            ("CONCLAVE_NOTIFY_ALLOW_NETWORKS", "['127.0.0.1/32']".to_owned()),
            ("CONCLAVE_NOTIFY_ALLOW_LOOPBACK", "true".to_owned()),
            ("CONCLAVE_NOTIFY_CA", ca.clone()),
        ]);
        cluster.start_node(1);
        (1..PRODUCTION.len()).for_each(|_| _ = cluster.add_node());
        let backups = cluster.path().join("backups");
        fs::create_dir(&backups).unwrap();
        let database = DatabaseServer::start(DatabaseKind::Postgres).await.unwrap();
        let mut site = Self { cluster, database, receiver, backups, topic: String::new() };
        site.json(1, &format!("cluster config set audit.https.url={} audit.https.ca={ca}", site.receiver.url("/sink")));
        site.topic = site.signed(1).subscribe("pager", &site.receiver.url("/pager"), &[]).await.unwrap();
        site.set_up_rotation().await;
        site.json(1, &format!("backup schedule set --every 12h --to {}", site.backups.display()));
        wait("the first backup", || site.json(1, "backup schedule show")["last"].is_object());
        site
    }

    /// Creates three rotated secrets. The value of `forged` is then replaced by one that names another user.
    async fn set_up_rotation(&self) {
        self.create(1, "master", &self.database.secret(MASTER, MASTER_PASSWORD).to_string());
        let master = self.json(1, "secret describe master")["ARN"].as_str().unwrap().to_owned();
        let allowed = format!("--allow-cidr 127.0.0.1/32 --allow-user app_* --master-secret {master}");
        let ca = self.cluster.path().join("database-ca.pem");
        fs::write(&ca, self.database.ca()).unwrap();
        self.json(1, &format!("rotator create pg --builtin postgres {allowed} --rotator-ca {}", ca.display()));
        let value = |user: &str, password: &str| {
            let mut value = self.database.secret(user, password);
            value["masterarn"] = master.as_str().into();
            value.to_string()
        };
        for (secret, user) in [("app", "app_shop"), ("forged", "app_guest"), ("full", "app_full")] {
            self.database.create_user(user, FIRST_PASSWORD).await.unwrap();
            self.create(1, secret, &value(user, FIRST_PASSWORD));
            self.rotate(secret);
        }
        self.database.create_user("app_other", FIRST_PASSWORD).await.unwrap();
        succeed(&self.at(1, "secret put forged --force").stdin(value("app_other", "a guess")));
    }

    /// Writes to production until the sender is dropped. The thread returns the names of the acknowledged secrets.
    fn start_writer(&self) -> (mpsc::Sender<()>, JoinHandle<BTreeSet<String>>) {
        let (stop, stopped) = mpsc::channel();
        let create = self.cluster.at(&PRODUCTION, ["secret", "create"]).stdin("v");
        let writer = thread::spawn(move || {
            let is_running = |_: &u32| stopped.recv_timeout(WRITE_INTERVAL) == Err(mpsc::RecvTimeoutError::Timeout);
            let names = (0..u32::MAX).take_while(is_running).map(|number| format!("load/{number}"));
            names.filter(|name| create.clone().args([name]).run().unwrap().code == Some(0)).collect()
        });
        (stop, writer)
    }

    /// Starts and resumes the drill, and returns its console's address.
    fn start_drill(&mut self) -> SocketAddr {
        let console = SocketAddr::from((Ipv4Addr::LOCALHOST, free_port().unwrap()));
        let env = self.cluster.server_env.clone();
        let settings =
            [("CONCLAVE_CONSOLE_LISTEN", console.to_string()), ("CONCLAVE_CONSOLE_PLAIN_HTTP", "true".to_owned())];
        self.cluster.server_env.extend(settings);
        assert!(self.restore(DRILL, &["--drill"]).contains("permanently disabled"));
        self.cluster.server_env = env;
        assert_eq!(self.json(DRILL, "cluster resume --yes")["tried"], 0);
        console
    }

    async fn assert_drill_is_labelled(&self, console: SocketAddr) {
        assert_eq!(self.json(1, "cluster status")["drill"], false);
        for command in ["cluster status", "cluster health"] {
            let output = self.at(DRILL, command).run().unwrap();
            assert!(output.stdout.contains("restore drill"), "{output:?}");
        }
        let env = self.cluster.env();
        let secret = env["AWS_SECRET_ACCESS_KEY"].replace('+', "%2B");
        let form = format!("do=key&id={}&secret={secret}", env["AWS_ACCESS_KEY_ID"]);
        let response = post_form(console, "/sign-in", "", &form).await;
        let cookie = response.split_once("set-cookie: ").unwrap().1.split(';').next().unwrap();
        let page = post_form(console, "/me", cookie, "").await;
        assert!(page.contains("restore drill"), "{page}");
    }

    async fn attempt_outside_effects(&self) {
        self.create(DRILL, DRILL_MARKER, "v");
        self.publish(DRILL, DRILL_MARKER).await;
        self.json(DRILL, &format!("backup schedule set --yes --every 1m --keep 1h --to {}", self.backups.display()));
        self.json(DRILL, "cluster remove-node 2 --yes");
        let backup = super::backup::files(&self.backups, "backup").unwrap().remove(0);
        let rewrap = format!("backup rewrap {}", backup.display());
        for command in ["secret rotate app", "rotator test pg app", "cluster authority rotate node", &rewrap] {
            let output = self.at(DRILL, command).run().unwrap();
            assert!(output.code == Some(1) && output.stderr.contains("restore drill"), "{command}: {output:?}");
        }
    }

    /// Adds a node that has a file sink in its own configuration. The file would appear in the backup destination.
    fn join_drill(&mut self) -> u64 {
        let created = self.json(DRILL, &format!("cluster join-token create --host {HOST}"));
        let token = (created["id"].as_u64().unwrap(), created["token"].as_str().unwrap().to_owned());
        let sink = format!("{{ path = '{}' }}", self.backups.join("audit.json").display());
        self.cluster.server_env.insert("CONCLAVE_AUDIT_FILE", sink);
        self.cluster.join_and_start(self.cluster.new_machine(), &token);
        self.cluster.server_env.remove("CONCLAVE_AUDIT_FILE");
        wait("the join", || self.json(DRILL, "cluster join-token list")["tokens"][0]["status"] == "joined");
        token.0
    }

    fn recover_drill(&mut self, survivor: u64) {
        for id in [DRILL, survivor] {
            self.cluster.kill(id);
        }
        let recover = format!("cluster recover --config {}", self.cluster.machine(survivor).config().display());
        let plan = self.json(survivor, &recover);
        self.json(survivor, &format!("{recover} --apply {}", plan["code"].as_str().unwrap()));
        self.cluster.start_node(survivor);
        assert_eq!(self.json(survivor, "cluster resume --yes")["drill"], true);
        self.json(survivor, &format!("secret get {DRILL_MARKER}"));
    }

    async fn restore_production(&mut self, written: &BTreeSet<String>) {
        let before = contents(&self.backups);
        assert!(self.restore(RESTORED, &[]).contains("deferred      backups"));
        self.create(RESTORED, "while-paused", "v");
        self.publish(RESTORED, "while-paused").await;
        let listed = self.json(RESTORED, "secret list").to_string();
        assert!(written.iter().all(|name| listed.contains(&format!("\"{name}\""))) && !listed.contains(DRILL_MARKER));
        assert!(self.at(RESTORED, "cluster health").run().unwrap().stdout.contains("backups, audit sink deliveries"));
        assert!(!self.can_log_in("app").await);
        assert!(!self.has_delivered("/", "while-paused") && contents(&self.backups) == before);
    }

    async fn resume_production(&self) {
        let backups = || super::backup::files(&self.backups, "backup").unwrap().len();
        let before = backups();
        let versions = || self.json(RESTORED, "secret describe full")["VersionIdsToStages"].clone();
        let correct = versions();
        self.database.query("ALTER ROLE app_full_clone CONNECTION LIMIT 0").await.unwrap();
        let resumed = self.at(RESTORED, "cluster resume --yes").run().unwrap();
        let errors = &resumed.stderr;
        assert!(
            resumed.code == Some(1) && errors.contains("secret:forged-") && !errors.contains("secret:app-"),
            "{resumed:?}"
        );
        assert!(
            errors.contains("cannot log in with the current password") && errors.contains("set the user's password"),
            "{errors}"
        );
        assert!(self.can_log_in("app").await && !self.can_log_in("forged").await);
        for path in ["/sink", "/pager"] {
            self.wait_for_delivery(path, "while-paused");
        }
        wait("the deferred backup", || backups() > before);

        self.database.set_password("app_other", "a guess").await.unwrap();
        let resumed = self.at(RESTORED, "cluster resume").run().unwrap();
        let untested = resumed.stderr.split_once("are untested").map(|(_, list)| list);
        assert!(resumed.code == Some(1) && untested.is_some_and(|list| list.contains("secret:full-")), "{resumed:?}");
        self.database.query("ALTER ROLE app_full_clone CONNECTION LIMIT -1").await.unwrap();
        succeed(&self.at(RESTORED, "cluster resume"));
        assert!(correct.is_object() && versions() == correct, "a correct password was rotated");
    }

    /// Restores to a new machine and starts its node. Returns the command's output.
    fn restore(&mut self, id: u64, options: &[&str]) -> String {
        let machine = self.cluster.new_machine();
        let restore = self.cluster.program(["restore", "--host", HOST, "--keyfile"]);
        let output =
            succeed(&restore.args([&self.cluster.keyfile(), &self.backups]).args(machine.options()).args(options));
        self.cluster.put_machine(id, machine);
        self.cluster.start_node(id);
        self.json(id, "secret list");
        output
    }

    fn at(&self, id: u64, line: &str) -> Program {
        self.cluster.at(&[id], line.split_whitespace())
    }

    /// Runs a command until it succeeds.
    fn json(&self, id: u64, line: &str) -> Value {
        let command = self.at(id, line).args(["--output", "json"]);
        let mut last = String::new();
        let printed = until(line, WAIT_TIMEOUT, || {
            let output = command.run()?;
            last.clone_from(&output.stderr);
            Ok(output.json().ok())
        });
        printed.unwrap_or_else(|error| panic!("{error}: {last}"))
    }

    fn create(&self, id: u64, name: &str, value: &str) {
        let create = self.at(id, &format!("secret create {name} --client-request-token {:032}", 0)).stdin(value);
        wait("a secret to be created", || create.run().unwrap().code == Some(0));
    }

    fn rotate(&self, secret: &str) {
        let client_token = uuid::Uuid::new_v4();
        self.json(1, &format!("secret rotate {secret} --rotator pg --client-request-token {client_token}"));
        wait("the rotation", || self.json(1, &format!("secret rotation {secret}")).to_string().contains("succeeded"));
    }

    fn signed(&self, id: u64) -> SignedClient {
        let env = self.cluster.env();
        let address = self.cluster.machine(id).client_address();
        let ca = fs::read_to_string(&env["CONCLAVE_CA"]).unwrap();
        SignedClient::new(&address, &ca, &env["AWS_ACCESS_KEY_ID"], &env["AWS_SECRET_ACCESS_KEY"], &env["AWS_REGION"])
            .unwrap()
    }

    async fn publish(&self, id: u64, message: &str) {
        let parameters = [("TopicArn", self.topic.as_str()), ("Message", message)];
        self.signed(id).sns("Publish", &parameters).await.unwrap().success().unwrap();
    }

    fn has_delivered(&self, path: &str, text: &str) -> bool {
        self.receiver.received(path).iter().any(|request| request.body.contains(text))
    }

    fn wait_for_delivery(&self, path: &str, text: &str) {
        wait(&format!("{text} at {path}"), || self.has_delivered(path, text));
    }

    async fn can_log_in(&self, secret: &str) -> bool {
        let value = succeed(&self.at(RESTORED, &format!("secret get {secret}")));
        self.database.accepts_login(&serde_json::from_str(&value).unwrap()).await.unwrap()
    }

    /// Counts the statements that the database has run.
    fn statements(&self) -> usize {
        let count = self.database.log().unwrap().matches("statement: ").count();
        assert!(count > 0, "the database does not log statements");
        count
    }
}

#[track_caller]
fn succeed(program: &Program) -> String {
    program.run().unwrap().success().unwrap()
}

#[track_caller]
fn wait(what: &str, condition: impl Fn() -> bool) {
    until(what, WAIT_TIMEOUT, || Ok(condition().then_some(()))).unwrap();
}

/// Reads every file under `path`.
fn contents(path: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    if !path.is_dir() {
        return [(path.to_owned(), fs::read(path).unwrap())].into();
    }
    fs::read_dir(path).unwrap().flat_map(|entry| contents(&entry.unwrap().path())).collect()
}
