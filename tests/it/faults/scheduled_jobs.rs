//! Every job that is due at a date runs after a suspension, a shutdown and a clock step. Only deletions are delayed.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use serde_json::Value;
use testkit::{Cluster, Machine, Program, WAIT_TIMEOUT, Webhook, until};

const DAY: u64 = 86_400;
const NODES: [u64; 3] = [1, 2, 3];
/// A jump settles in a minute, and the cluster's metrics are sampled once a minute.
const JOB_TIMEOUT: Duration = Duration::from_mins(4);

#[derive(Clone, Copy, Debug)]
enum Event {
    Suspension,
    Weekend,
    ClockStep,
}

/// Each event ends at noon on the given day. A key's shortest rotation period is 90 days.
const EVENTS: [(Event, u64); 3] = [(Event::Suspension, 91), (Event::Weekend, 94), (Event::ClockStep, 96)];

enum Schedule {
    /// Due at a date. The function counts the job's runs, of which each event must cause at least one.
    Dated(fn(&Site) -> usize),
    /// Deletes by age, which the manual says is delayed. The function returns whether the data still exists.
    Deletion(fn(&Site) -> bool),
    /// Driven by a monotonic timer or by requests, so no date can delay it.
    Undated,
}

use Schedule::{Dated, Deletion, Undated};

/// Every background task of a node, as its source names it.
const JOBS: &[(&str, Schedule)] = &[
    ("engine::TASK", Dated(Site::rotations)),
    ("key maintenance", Dated(Site::key_rotations)),
    ("barrier key rotation", Dated(|site| site.count_in_logs("started a new barrier key term"))),
    ("backup scheduler", Dated(|site| site.count_in_logs("scheduled backup stored"))),
    ("certificate renewal", Dated(|site| site.count_in_logs("certificate renewed"))),
    // An alarm on overdue rotations is delivered only if all three follow the date.
    ("cluster metrics", Dated(Site::notifications)),
    ("alarm_evaluation::TASK", Dated(Site::notifications)),
    ("delivery::TASK", Dated(Site::notifications)),
    ("purge", Deletion(|site| site.run("secret describe deleted").contains("deleted"))),
    ("backup scheduler", Deletion(|site| site.first_backup.iter().all(|file| Path::new(file).exists()))),
    ("audit-keeper", Deletion(|site| site.run("audit lookup --resource due-0").contains("RotationStarted"))),
    ("retention reduction", Deletion(|site| site.run("cluster config get --output json").contains("new_limit"))),
    ("access dates", Undated),
    ("address update", Undated),
    ("audit anchoring", Undated),
    ("audit replication", Undated),
    ("audit sink release", Undated),
    ("audit summaries", Undated),
    ("audit trail monitor", Undated),
    ("audit-sink", Undated),
    ("backup destination probe", Undated),
    ("barrier key usage", Undated),
    ("catch-up detection", Undated),
    ("certificate expiry", Undated),
    ("change feed", Undated),
    ("checkpoint", Undated),
    ("client CA replication", Undated),
    ("client trust", Undated),
    ("clock record", Undated),
    ("cluster settings", Undated),
    ("cluster upgrade", Undated),
    ("cluster version floor", Undated),
    ("connection balancing", Undated),
    ("connection shedding", Undated),
    ("disk monitor", Undated),
    ("space monitor", Undated),
    ("election", Undated),
    ("ended watches", Undated),
    ("epoch check", Undated),
    ("eviction check", Undated),
    ("fencing", Undated),
    // Follows the growth of the log. Only the expiry of tombstones has a date, and nothing waits for it.
    ("garbage collection", Undated),
    ("gRPC health", Undated),
    ("health metrics", Undated),
    ("health report", Undated),
    ("lost revocations", Undated),
    ("identity provider keys", Undated),
    ("join", Undated),
    ("key cache eviction", Undated),
    ("keyring scrub", Undated),
    ("latency monitor", Undated),
    ("load metrics", Undated),
    ("log end record", Undated),
    ("membership events", Undated),
    ("memory release", Undated),
    ("peer list", Undated),
    ("peer trust", Undated),
    ("quorum monitor", Undated),
    ("Raft event log", Undated),
    ("re-election", Undated),
    ("read queue", Undated),
    ("read round", Undated),
    ("readiness probe", Undated),
    ("refill", Undated),
    ("region list", Undated),
    ("request counting", Undated),
    ("retirement", Undated),
    ("rollback detection", Undated),
    ("root certificate list", Undated),
    ("scrub", Undated),
    ("shared host names", Undated),
    ("standby lag", Undated),
    ("startup check", Undated),
    ("state digest", Undated),
    ("storage count", Undated),
    // The console's listener.
    ("TASK", Undated),
    ("time repair", Undated),
    ("unfence audit", Undated),
    ("write queue", Undated),
    ("write round", Undated),
];

#[test]
fn every_background_task_has_a_row() {
    let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("../crates");
    let mut spawned = BTreeSet::new();
    for name in ["features/audit", "replication/consensus", "node/server", "node/service"] {
        find_tasks(&crates.join(name).join("src"), &mut spawned);
    }
    let listed: BTreeSet<String> = JOBS.iter().map(|(name, _)| (*name).to_owned()).collect();
    let differing: Vec<_> = spawned.symmetric_difference(&listed).collect();
    assert!(differing.is_empty(), "add or remove the rows of {differing:?}");
}

/// Collects the first argument of every call that starts a supervised task.
fn find_tasks(path: &Path, names: &mut BTreeSet<String>) {
    if path.file_stem().is_some_and(|name| name == "tests") {
        return;
    }
    if path.is_dir() {
        return fs::read_dir(path).unwrap().for_each(|entry| find_tasks(&entry.unwrap().path(), names));
    }
    let source = fs::read_to_string(path).unwrap_or_default();
    for method in [".spawn(", ".spawn_loop(", ".spawn_thread(", ".every("] {
        for call in source.split(method).skip(1) {
            let argument = call.split([',', '(', ')']).next().unwrap().trim();
            if argument.starts_with('"') || argument.ends_with(char::is_uppercase) {
                names.insert(argument.trim_matches('"').to_owned());
            }
        }
    }
}

#[ignore = "cluster, very-slow"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn jobs_run_after_suspension_shutdown_and_clock_step() {
    let site = Site::start(Webhook::start().await.unwrap());
    for (number, (event, day)) in EVENTS.into_iter().enumerate() {
        site.schedule_jobs(number);
        let before: Vec<_> = JOBS.iter().map(|(_, job)| if let Dated(runs) = job { runs(&site) } else { 0 }).collect();
        site.go_through(event, day);
        for ((name, job), before) in JOBS.iter().zip(before) {
            match job {
                Dated(runs) => {
                    let has_run = || Ok((runs(&site) > before).then_some(()));
                    until(&format!("{name} to run after the {event:?}"), JOB_TIMEOUT, has_run).unwrap();
                }
                Deletion(is_kept) => assert!(is_kept(&site), "{name} deleted data after the {event:?}"),
                Undated => {}
            }
        }
        let health = site.command("cluster health").run().unwrap();
        assert!(health.stdout.contains("is overdue") && health.success().is_err(), "after the {event:?}");
        site.run(&format!("secret delete due-{number} --force-delete-without-recovery --yes"));
    }
}

fn json(text: &str) -> Value {
    serde_json::from_str(text).unwrap()
}

struct Site {
    cluster: Cluster,
    /// Receives the calls of the rotator, and the alarms.
    webhook: Webhook,
    /// The machine of the command line, whose clock must follow those of the nodes.
    operator: Machine,
    operator_env: Vec<(&'static str, OsString)>,
    first_day: u64,
    keys: Vec<String>,
    first_backup: Vec<OsString>,
}

impl Site {
    fn start(webhook: Webhook) -> Self {
        let ca = webhook.ca_file().display().to_string();
        let settings = [
            ("CONCLAVE_KEYS_BARRIER_TERM_DAYS", "1"),
            // Otherwise the age of the barrier key is checked only every ten minutes.
            ("CONCLAVE_KEYS_RETIRE_BARRIER_TERMS", "true"),
            ("CONCLAVE_TLS_CERTIFICATE_LIFETIME_S", "86400"),
            ("CONCLAVE_AUDIT_DAYS", "1"),
            ("CONCLAVE_NOTIFY_ALLOW_NETWORKS", "['127.0.0.1/32']"),
            ("CONCLAVE_NOTIFY_ALLOW_LOOPBACK", "true"),
            ("CONCLAVE_NOTIFY_CA", &ca),
        ];
        let cluster = Cluster::start_with_faults_and(NODES.len(), &settings).unwrap();
        let operator = Machine::of(&cluster.dir().join("operator-machine"));
        let operator_env = operator.boot(false).unwrap();
        let first_day = UNIX_EPOCH.elapsed().unwrap().as_secs() / DAY;
        let mut site = Self { cluster, webhook, operator, operator_env, first_day, keys: vec![], first_backup: vec![] };

        site.run(&format!("rotator create function --lambda-url {} --rotator-ca {ca}", site.webhook.url("/rotator")));
        site.run(&format!("alarm subscribe operators {}", site.webhook.url("/alarms")));
        site.run("cluster config set audit.max_bytes=1073741824");
        site.run("secret create deleted");
        site.run("secret delete deleted --recovery-window-in-days 7");
        for (number, (_, day)) in EVENTS.iter().enumerate() {
            let key = site.command("key create --output json").run().unwrap().json().unwrap();
            site.keys.push(key["KeyMetadata"]["KeyId"].as_str().unwrap().to_owned());
            site.run(&format!("key enable-rotation {} --rotation-period-in-days {}", site.keys[number], day - 1));
        }
        let backups = site.cluster.dir().join("backups");
        fs::create_dir(&backups).unwrap();
        site.run(&format!("backup schedule set --to {} --every 12h --keep 7d", backups.display()));
        let is_stored = || Ok((site.count_in_logs("scheduled backup stored") > 0).then_some(()));
        until("the first backup", WAIT_TIMEOUT, is_stored).unwrap();
        let files = fs::read_dir(backups).unwrap().map(|entry| entry.unwrap().path());
        site.first_backup = files.filter(|path| path.is_file()).map(OsString::from).collect();
        assert!(!site.first_backup.is_empty());
        site
    }

    /// Creates one secret whose window is open after the next event, and one whose window has passed by then.
    fn schedule_jobs(&self, number: usize) {
        for (name, hours) in [(format!("due-{number}"), 24), (format!("missed-{number}"), 1)] {
            self.run(&format!("secret create {name}"));
            self.run(&format!(
                "secret rotate {name} --rotator function --automatically-after-days 1 --duration {hours}h \
                 --no-rotate-immediately --wait"
            ));
        }
        // The function never finishes a rotation, so both secrets become overdue.
        self.run(&format!(
            "alarm put overdue-{number} --metric RotationOverdue --statistic Maximum --period 10 --threshold {} \
             --topic operators",
            number + 2
        ));
    }

    fn go_through(&self, event: Event, day: u64) {
        match event {
            Event::Suspension => NODES.iter().for_each(|id| self.cluster.suspend(*id).unwrap()),
            Event::Weekend => self.cluster.kill_9(&NODES).unwrap(),
            Event::ClockStep => {}
        }
        let offset = (self.first_day + day) * DAY + DAY / 2 - UNIX_EPOCH.elapsed().unwrap().as_secs();
        for machine in NODES.map(|id| self.cluster.machine(id)).iter().chain([&self.operator]) {
            machine.set_clock_offset(offset.cast_signed()).unwrap();
        }
        std::thread::scope(|scope| {
            for id in NODES {
                scope.spawn(move || match event {
                    Event::Suspension => self.cluster.resume(id).unwrap(),
                    Event::Weekend => {
                        let restart = self.cluster.restart_command(id).envs(self.operator_env.clone());
                        restart.run().unwrap().success().unwrap();
                    }
                    Event::ClockStep => {}
                });
            }
        });
    }

    fn command(&self, line: &str) -> Program {
        self.cluster.conclave(line.split(' ')).envs(self.operator_env.clone()).stdin("value")
    }

    fn run(&self, line: &str) -> String {
        until(line, WAIT_TIMEOUT, || Ok(self.command(line).run()?.ignoring_audit_gaps().success().ok())).unwrap()
    }

    fn count_in_logs(&self, message: &str) -> usize {
        let logs = self.cluster.nodes().unwrap().into_iter().map(|node| fs::read_to_string(node.log).unwrap());
        logs.map(|log| log.matches(message).count()).sum()
    }

    /// Counts the secrets whose rotation has begun.
    fn rotations(&self) -> usize {
        let calls = self.webhook.received("/rotator").into_iter().map(|call| json(&call.body));
        let begun = calls.filter(|call| call["Step"] == "createSecret").map(|call| call["SecretId"].to_string());
        begun.collect::<BTreeSet<_>>().len()
    }

    fn key_rotations(&self) -> usize {
        self.keys.iter().map(|key| self.run(&format!("key rotations {key}")).matches("AUTOMATIC").count()).sum()
    }

    fn notifications(&self) -> usize {
        let messages = self.webhook.received("/alarms").into_iter().map(|message| json(&message.body));
        messages.filter(|message| message["Type"] == "Notification").count()
    }
}
