//! Produces each kind of gap in a running cluster. The secret `early` is read once, during the gap.

use std::collections::BTreeMap;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use audit::{GapCause, Kind, NodeTrail, Record, Trail, TrailOptions};
use key_service::{Keyfile, Keyring};
use serde_json::Value;
use storage::space::Reserve;
use testkit::{Program, WAIT_TIMEOUT, free_port, until};
use types::{NodeId, Timestamp};

use super::readers::Period;
use crate::support::health::succeed;
use crate::support::joined_cluster::{HOST, JoinedCluster, Machine, token_of};

const STANDBY: u64 = 2;
const RESTORED: u64 = 101;

pub(super) struct Site {
    pub(super) cause: GapCause,
    pub(super) cluster: JoinedCluster,
    /// The node that the readers ask.
    node: u64,
    consoles: BTreeMap<u64, SocketAddr>,
}

impl Site {
    pub(super) fn with_gap(cause: GapCause) -> Self {
        let mut site = Self { cause, cluster: JoinedCluster::init(&[], "").0, node: 1, consoles: BTreeMap::new() };
        site.serve_from(1);
        site.create_subjects(Period::Overlapping.subject());
        match cause {
            GapCause::Restore => site.restore(),
            GapCause::Recovery => site.take_over(),
            GapCause::Unreachable => site.lose_standby(),
            GapCause::Removal => {
                site.add_standby(site.cluster.new_machine());
                site.read_and_kill(STANDBY);
                site.json("cluster remove-node 2 --yes");
            }
            GapCause::FailedMerge => {
                site.take_over();
                fs::remove_file(site.cluster.machine(1).data_dir().join("keyring")).unwrap();
                site.rejoin(1);
            }
            GapCause::Eviction => site.evict(),
            GapCause::Uncopied => {
                site.restore();
                site.delete("audit/archive");
            }
            GapCause::Damage => site.delete("audit/log"),
        }
        site
    }

    /// Brings back the disk that has the missing records. Returns false if there is none.
    pub(super) fn supply_records(&mut self) -> bool {
        match self.cause {
            GapCause::Restore | GapCause::Recovery | GapCause::Uncopied => self.rejoin(1),
            GapCause::Removal => self.rejoin(STANDBY),
            GapCause::Unreachable => self.start(STANDBY),
            GapCause::FailedMerge | GapCause::Eviction | GapCause::Damage => return false,
        }
        true
    }

    pub(super) fn command(&self, line: &str) -> Program {
        self.cluster.at(&[self.node], line.split(' '))
    }

    /// Repeats a command until it succeeds.
    pub(super) fn json(&self, line: &str) -> Value {
        let command = self.command(line).args(["--output", "json"]);
        let printed = until(line, WAIT_TIMEOUT, || Ok(command.run()?.ignoring_audit_gaps().json().ok()));
        printed.unwrap_or_else(|error| panic!("{:?}: {error}: {:?}", self.cause, command.run()))
    }

    pub(super) fn console(&self) -> SocketAddr {
        self.consoles[&self.node]
    }

    pub(super) fn create_subjects(&self, name: &str) {
        self.json(&format!("iam create-user {name}"));
        succeed(self.command(&format!("secret create {name}")).stdin("value"));
    }

    fn start(&mut self, id: u64) {
        let console = SocketAddr::from((Ipv4Addr::LOCALHOST, free_port().unwrap()));
        self.consoles.insert(id, console);
        self.cluster.server_env.insert("CONCLAVE_CONSOLE_LISTEN", console.to_string());
        self.cluster.server_env.insert("CONCLAVE_CONSOLE_PLAIN_HTTP", "true".to_owned());
        self.cluster.start_node(id);
    }

    fn serve_from(&mut self, id: u64) {
        self.start(id);
        self.node = id;
        self.json("secret list");
    }

    fn add_standby(&mut self, machine: Machine) {
        let token = self.json(&format!("cluster join-token create --standby --host {HOST}"));
        let (id, token) = token_of(&token);
        succeed(self.cluster.join(&machine, &token));
        self.cluster.put_machine(id, machine);
        self.start(id);
        self.cluster.wait_for_join(id, "joined");
        // Each node must know the other's chain before one of them is lost.
        let has_both = |node: &Value| {
            [id, self.node].iter().all(|it| node["chains"].to_string().contains(&format!("\"node\":{it}")))
        };
        let is_copied = || {
            Ok(self.json("audit verify --allow-known-gaps")["nodes"]
                .as_array()
                .unwrap()
                .iter()
                .all(has_both)
                .then_some(()))
        };
        until("the trail to be copied", WAIT_TIMEOUT, is_copied).unwrap();
    }

    fn rejoin(&mut self, former: u64) {
        let machine = self.cluster.take_machine(former);
        self.add_standby(machine);
    }

    fn read_and_kill(&mut self, id: u64) {
        succeed(self.cluster.at(&[id], ["secret", "get", "early"]));
        // A search waits until the node's records are durable.
        self.cluster.at(&[id], ["audit", "lookup"]).run().unwrap().ignoring_audit_gaps().success().unwrap();
        self.cluster.kill(id);
    }

    /// The last record is copied first, because its anchor would turn a possible loss into a certain one.
    fn lose_standby(&mut self) {
        self.add_standby(self.cluster.new_machine());
        succeed(self.cluster.at(&[STANDBY], ["secret", "get", "early"]));
        let is_copied = || Ok(self.json("secret access early")["readers"].get(0).cloned());
        until("the read to be copied", WAIT_TIMEOUT, is_copied).unwrap();
        self.cluster.kill(STANDBY);
    }

    /// The old site's trail ends up under a barrier key that the standby never receives.
    fn take_over(&mut self) {
        self.add_standby(self.cluster.new_machine());
        self.cluster.kill(STANDBY);
        let keys = self.cluster.machine(1).data_dir().join("audit/terms");
        let before = fs::read(&keys).unwrap();
        assert_eq!(self.command("operator rotate-barrier").run().unwrap().code, Some(6));
        until("the trail's keys to be rewrapped", WAIT_TIMEOUT, || Ok((fs::read(&keys)? != before).then_some(())))
            .unwrap();
        self.read_and_kill(1);
        let config = self.cluster.machine(STANDBY).config();
        let recover = self.cluster.program(["cluster", "recover", "--output", "json", "--config"]).args([config]);
        let plan = recover.run().unwrap().json().unwrap();
        succeed(recover.args(["--apply", plan["code"].as_str().unwrap()]));
        self.serve_from(STANDBY);
    }

    fn restore(&mut self) {
        let backups = self.cluster.path().join("backups");
        fs::create_dir(&backups).unwrap();
        self.json(&format!("backup schedule set --every 1h --to {}", backups.display()));
        until("a backup", WAIT_TIMEOUT, || Ok((!self.json("backup schedule show")["last"].is_null()).then_some(())))
            .unwrap();
        self.read_and_kill(1);
        let machine = self.cluster.new_machine();
        let restore = self.cluster.program(["restore", "--host", HOST, "--keyfile"]);
        succeed(restore.args([self.cluster.keyfile(), backups]).args(machine.options()));
        self.cluster.put_machine(RESTORED, machine);
        self.serve_from(RESTORED);
    }

    fn delete(&mut self, directory: &str) {
        self.cluster.kill(self.node);
        fs::remove_dir_all(self.cluster.machine(self.node).data_dir().join(directory)).unwrap();
        self.serve_from(self.node);
    }

    /// A node's smallest trail takes minutes to fill, so this runs its trail with no capacity at all.
    fn evict(&mut self) {
        self.read_and_kill(1);
        let data = self.cluster.machine(1).data_dir();
        let keyfile = Keyfile::open(self.cluster.keyfile()).unwrap();
        let barrier = Keyring::load(&data.join("keyring")).unwrap().unseal(&[&keyfile]).unwrap().barrier;
        let now = || Timestamp::from_millis(jiff::Timestamp::now().as_millisecond().unsigned_abs());
        let options = TrailOptions {
            segment_bytes: 4 << 20,
            log_bytes: 0,
            archive_bytes: 0,
            days: 90,
            region: "us-east-1".to_owned(),
            now,
            retention_now: None,
            supervisor: tasks::Supervisor::default(),
            reserve: Reserve::default(),
        };
        let trail = NodeTrail::open(data.join("audit"), NodeId(1), Arc::new(barrier), options).unwrap();
        let last = trail.head().unwrap().sequence;
        let is_evicted = || {
            let filler = Record::new(now(), Kind::Service, "conclave:AuditTrailFull".to_owned());
            trail.take_unfinished().into_iter().chain([filler]).for_each(|record| drop(trail.add(record)));
            let oldest = trail.records_after(NodeId(1), 0)?.first().map(|record| record.position.sequence);
            Ok((oldest > Some(last)).then_some(()))
        };
        until("an eviction", WAIT_TIMEOUT, is_evicted).unwrap();
        drop(trail);
        self.serve_from(1);
    }
}
