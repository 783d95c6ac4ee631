//! Every kind of credential is rotated under load from all libraries, while leaders are killed. No request fails, and no
//! credential is retired while an instance holds it.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, SystemTime};

use client::Client;
use serde_json::Value;
use testkit::databases::{MASTER, MASTER_PASSWORD, RedisServer, UserFile};
use testkit::{Cluster, DatabaseKind, DatabaseServer, Program, scaled, until};
use tokio::runtime::Runtime;

use super::driver::{Driver, Environment, Libraries};
use crate::clients::run::{Background, conclave, write};
use crate::rotation::rotators::RETRIES;

/// After a restart, the report of the consumers is incomplete for a minute.
const ROUND_TIMEOUT: Duration = Duration::from_mins(4);
/// The pause between an instance's requests to all targets.
const THINK_TIME: Duration = Duration::from_millis(50);
/// A vendor whose valid keys are the files in `keys`.
const SCRIPT: &str = r#"
input=$(cat)
field() { printf %s "$input" | sed "s/.*\"$1\":\"\([^\"]*\)\".*/\1/"; }
case $1 in
  create) echo "key-$(field version_id)" ;;
  set) touch "keys/$(field pending)" ;;
  test) test -e "keys/$(field pending)" ;;
  retire) rm -f "keys/$(field previous)" ;;
esac
"#;

/// A secret, and the options of its rotation.
struct Target {
    name: &'static str,
    options: &'static str,
    /// False if the target has one password, so that an application must retry.
    retires: bool,
}

const TARGETS: [Target; 5] = [
    Target { name: "app/single", options: "--rotator postgres", retires: false },
    Target { name: "app/alternating", options: "--rotator postgres --retire-after 1h", retires: true },
    Target { name: "app/mariadb", options: "--rotator mysql --retire-after 1h", retires: true },
    Target { name: "app/redis", options: "--rotator redis", retires: true },
    Target { name: "app/vendor", options: "--rotator vendor", retires: true },
];

struct Servers {
    runtime: Runtime,
    postgres: DatabaseServer,
    mariadb: DatabaseServer,
    redis: [RedisServer; 2],
    keys: PathBuf,
}

/// What the instances have logged.
#[derive(Default)]
struct Log {
    /// When any instance last held each value.
    held: BTreeMap<String, SystemTime>,
    requests: usize,
    failures: Vec<String>,
}

#[ignore = "cluster, python, go, postgres, mariadb, redis, slow, on-change=rotation"]
#[test]
fn rotations_and_leader_kills_fail_no_request() {
    let cluster = Cluster::start_with(3, &[RETRIES]).unwrap();
    let servers = Servers::start(&cluster);
    let worker = identity(&cluster, "worker", "app/vendor --write");
    write(&cluster, "rotator create vendor --worker worker --timeout 10", "");
    fs::write(cluster.dir().join("rotate.sh"), SCRIPT).unwrap();
    let serve = Program::new(cluster.provision().binary(), cluster.dir()).in_directory(cluster.dir());
    let serve = serve.envs(&worker).envs([("PATH", "/usr/bin:/bin")]);
    let _worker = Background::start(&cluster, "worker", &serve.args("rotator serve vendor -- sh rotate.sh".split(' ')));
    let libraries = Libraries::install(&cluster);
    let mut drivers = libraries.start("shop", &identity(&cluster, "shop", "app/"));
    for driver in &mut drivers {
        for target in &TARGETS {
            driver.value("cache", target.name);
        }
    }

    let log = Mutex::new(Log::default());
    let is_over = AtomicBool::new(false);
    let retired = thread::scope(|scope| {
        for driver in &mut drivers {
            scope.spawn(|| make_requests(driver, &servers, &log, &is_over));
        }
        let rounds = || (0..scaled(2)).flat_map(|round| rotate_all(&cluster, &servers, round)).collect::<Vec<_>>();
        let retired = scope.spawn(rounds).join();
        is_over.store(true, Ordering::Relaxed);
        retired.unwrap()
    });

    let log = log.into_inner().unwrap();
    println!("{} requests, {} failed; {} credentials retired", log.requests, log.failures.len(), retired.len());
    assert_eq!(log.failures, [""; 0]);
    for (target, value, at) in retired {
        assert!(log.held[&value] < at, "{target}: an instance held a credential after its retirement");
    }
}

/// Rotates every secret and waits for the retirements. Returns each retired value with its target and time.
fn rotate_all(cluster: &Cluster, servers: &Servers, round: usize) -> Vec<(&'static str, String, SystemTime)> {
    let _context = servers.runtime.enter();
    // The test's own reads must not count as those of a consumer.
    let client = cluster.client().unwrap().for_rotation();
    let read = |target: &Target| {
        let secret = servers.runtime.block_on(client.get_secret_value(target.name)).unwrap();
        String::from_utf8(secret.value.expose_bytes().to_vec()).unwrap()
    };
    let before = TARGETS.each_ref().map(read);
    let leader = servers.runtime.block_on(cluster.leader(None)).unwrap();
    // Each kill comes after another number of rotations have started, and so at other steps.
    let kill_after = (round % 5 == 1).then_some(round / 5 % TARGETS.len());
    for (position, target) in TARGETS.iter().enumerate() {
        write(cluster, &format!("secret rotate {} {}", target.name, target.options), "");
        if kill_after == Some(position) {
            cluster.kill_9(&[leader]).unwrap();
        }
    }
    for target in &TARGETS {
        wait_for(&client, servers, target, |report| {
            let (_, result) = report.progress?.ended?;
            assert_eq!(result, "succeeded", "{} in round {round}", target.name);
            Some(())
        });
    }
    if kill_after.is_some() {
        cluster.restart(leader).unwrap();
    }

    let mut retired = Vec::new();
    for (target, value) in TARGETS.iter().zip(before).filter(|(target, _)| target.retires) {
        let (reason, at) = wait_for(&client, servers, target, |report| {
            let retirement = report.retirement?;
            retirement.reason.zip(retirement.retired_at)
        });
        assert_eq!(reason, "consumers", "{} in round {round}", target.name);
        assert!(!servers.accepts(target.name, &value), "{} accepts a retired credential", target.name);
        retired.push((target.name, value, at));
    }
    retired
}

fn wait_for<T>(
    client: &Client,
    servers: &Servers,
    target: &Target,
    find: impl Fn(client::RotationReport) -> Option<T>,
) -> T {
    let describe = || servers.runtime.block_on(client.describe_rotation(target.name));
    let found = until(target.name, ROUND_TIMEOUT, || Ok(describe().ok().and_then(&find)));
    found.unwrap_or_else(|error| panic!("{error}: {:#?}", describe()))
}

/// Logs in with a new connection for each request, as the manual describes. Only a single user needs the retry.
fn make_requests(driver: &mut Driver, servers: &Servers, log: &Mutex<Log>, is_over: &AtomicBool) {
    while !is_over.load(Ordering::Relaxed) {
        for target in &TARGETS {
            let held = driver.call("current", target.name);
            let now = SystemTime::now();
            let is_accepted =
                |value: &Result<String, _>| value.as_ref().is_ok_and(|it| servers.accepts(target.name, it));
            let succeeded = is_accepted(&held) || !target.retires && is_accepted(&driver.call("refresh", target.name));

            let mut log = log.lock().unwrap();
            log.requests += 1;
            if !succeeded {
                log.failures.push(format!("{} at {} ({now:?}): {:?}", driver.name, target.name, held.as_ref().err()));
            }
            if let Ok(value) = held {
                let last = log.held.entry(value).or_insert(now);
                *last = now.max(*last);
            }
        }
        thread::sleep(THINK_TIME);
    }
}

impl Servers {
    /// Starts the targets, and creates their secrets and rotators.
    fn start(cluster: &Cluster) -> Self {
        let runtime = Runtime::new().unwrap();
        let (postgres, mariadb, redis) = runtime.block_on(async {
            let postgres = DatabaseServer::start(DatabaseKind::Postgres).await.unwrap();
            let mariadb = DatabaseServer::start(DatabaseKind::MariaDb).await.unwrap();
            for (server, user) in [(&postgres, "single"), (&postgres, "app"), (&mariadb, "app")] {
                server.create_user(user, "first").await.unwrap();
            }
            let primary = RedisServer::start(UserFile::Acl).await.unwrap();
            let replica = primary.start_replica(UserFile::Acl).await.unwrap();
            (postgres, mariadb, [primary, replica])
        });

        write(cluster, "secret create app/single", &postgres.secret("single", "first").to_string());
        let redis_login = redis[0].secret(RedisServer::USER, RedisServer::PASSWORD);
        for (name, engine, ca, mut login, master) in [
            (
                "alternating",
                "postgres",
                postgres.ca(),
                postgres.secret("app", "first"),
                postgres.secret(MASTER, MASTER_PASSWORD),
            ),
            ("mariadb", "mysql", mariadb.ca(), mariadb.secret("app", "first"), mariadb.secret(MASTER, MASTER_PASSWORD)),
            ("redis", "redis", redis[0].ca(), redis_login, redis[0].secret(MASTER, MASTER_PASSWORD)),
        ] {
            let created =
                conclave(cluster, &format!("secret create admin/{name} --output json")).stdin(master.to_string());
            login["masterarn"] = created.run().unwrap().json().unwrap()["ARN"].take();
            write(cluster, &format!("secret create app/{name}"), &login.to_string());
            let ca_file = cluster.dir().join(format!("{name}.pem"));
            fs::write(&ca_file, ca).unwrap();
            let tls = if engine == "redis" {
                "--tls-mode disable".to_owned()
            } else {
                format!("--rotator-ca {}", ca_file.display())
            };
            let master = login["masterarn"].as_str().unwrap();
            write(cluster, &format!("rotator create {engine} --builtin {engine} --master-secret {master} {tls}"), "");
        }
        let keys = cluster.dir().join("keys");
        fs::create_dir(&keys).unwrap();
        fs::write(keys.join("key-first"), "").unwrap();
        write(cluster, "secret create app/vendor", "key-first");
        Self { runtime, postgres, mariadb, redis, keys }
    }

    fn accepts(&self, target: &str, value: &str) -> bool {
        let login = || serde_json::from_str::<Value>(value).unwrap();
        match target {
            "app/vendor" => self.keys.join(value).exists(),
            "app/redis" => self.redis.iter().all(|server| server.accepts_login(&login()).unwrap()),
            "app/mariadb" => self.runtime.block_on(self.mariadb.accepts_login(&login())).unwrap(),
            _ => self.runtime.block_on(self.postgres.accepts_login(&login())).unwrap(),
        }
    }
}

/// Creates a service with one grant, and returns its variables.
fn identity(cluster: &Cluster, name: &str, grant: &str) -> Environment {
    let login = cluster.dir().join(name);
    write(cluster, &format!("access add-service {name} --out {}", login.display()), "");
    write(cluster, &format!("access grant {grant} --to {name}"), "");
    let file = fs::read_to_string(login.join("env")).unwrap();
    let variables: BTreeMap<_, _> = file.lines().filter_map(|line| line.split_once('=')).collect();
    let names = ["CONCLAVE_ENDPOINTS", "CONCLAVE_CA", "AWS_REGION", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"];
    names.map(|name| (name, variables[name].to_owned())).into()
}
