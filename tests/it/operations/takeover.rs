//! A standby takes over, and the cluster returns to the first site, with only the commands that `recover` prints.

use std::fs;

use regex::Regex;
use testkit::{WAIT_TIMEOUT, until};

use crate::support::health::{findings, succeed};
use crate::support::joined_cluster::{HOST, JoinedCluster};
use crate::support::pod::ServiceAccount;

/// The standby that takes over. Node 1 is the only voter, and the only node that advertises [`HOST`].
const SURVIVOR: u64 = 2;

#[ignore = "cluster, python"]
#[test]
fn destroyed_site_is_rebuilt() {
    let mut sites = Sites::start(JoinedCluster::init(&[], "").0, String::new());
    // One standby is down, and cannot confirm the change.
    let set =
        sites.cluster.conclave(["cluster", "config", "set", "client.trusted_proxies=['10.0.0.9']"]).run().unwrap();
    assert_eq!(set.code, Some(6), "{set:?}");
    let account = ServiceAccount::create(&sites.cluster.conclave(["access"]), "before", &sites.cluster.env());
    let mut pod = account.start_pod("takeover", &sites.cluster.machine(SURVIVOR).client_address());
    assert_eq!(pod.read("before"), "kept");

    let mut machine = sites.cluster.take_machine(1);
    machine.destroy();
    fs::create_dir(machine.dir()).unwrap();
    fs::copy(sites.cluster.keyfile(), machine.dir().join("root.keyfile")).unwrap();
    sites.cluster.put_machine(1, machine);
    sites.take_over_and_return();
    sites.cluster.assert_readable(SURVIVOR, "before", "kept");
    assert_eq!(pod.read("before"), "kept");
    let proxies = sites.cluster.machine(sites.node).data_dir().join("trusted-proxies");
    let proxies = until("the new node to trust the proxy", WAIT_TIMEOUT, || Ok(fs::read_to_string(&proxies).ok()));
    assert_eq!(proxies.unwrap(), "10.0.0.9/32");
}

#[ignore = "cluster"]
#[test]
fn site_with_old_data_returns_with_shares() {
    let (cluster, created) = JoinedCluster::init(&["--provider", "shamir", "--shares", "2", "--threshold", "2"], "");
    let shares = [0, 1].map(|number| format!("{}\n", created["shares"][number].as_str().unwrap()));
    let mut sites = Sites::start(cluster, shares.concat());
    sites.run("conclave iam create-user --user-name kept");
    sites.cluster.create_secret("copied", "kept");
    sites.cluster.assert_readable(SURVIVOR, "copied", "kept");
    sites.cluster.kill(SURVIVOR);
    sites.run("conclave iam delete-user --user-name kept");
    // A search makes the earlier records durable.
    sites.run("conclave audit lookup --event DeleteUser");
    sites.cluster.kill(1);
    sites.take_over_and_return();

    let health = sites.cluster.at(&[sites.node], ["cluster", "health", "--output", "json"]);
    let finding = until("the lost deletion to be reported", WAIT_TIMEOUT, || {
        Ok(findings(&health).into_iter().find(|finding| finding["check"] == "abandoned-changes"))
    });
    let finding = finding.unwrap();
    let lookup = finding["command"].as_str().unwrap().split(' ').skip(1);
    let listed = sites.cluster.at(&[sites.node], lookup).run().unwrap().ignoring_audit_gaps().success().unwrap();
    assert!(listed.contains("DeleteUser"), "{listed}");
    assert!(!listed.contains("CreateUser"), "{listed}");
    assert!(listed.lines().all(|line| line.ends_with("abandoned")), "{listed}");
    let user = sites.cluster.at(&[sites.node], ["iam", "get-user", "--user-name", "kept"]);
    until("the deletion to be repeated", WAIT_TIMEOUT, || Ok((user.run()?.code == Some(4)).then_some(()))).unwrap();
}

#[ignore = "cluster"]
#[test]
fn plan_names_a_newer_backup() {
    let mut sites = Sites::start(JoinedCluster::init(&[], "").0, String::new());
    let backups = sites.cluster.machine(1).dir().join("backups");
    fs::create_dir(&backups).unwrap();
    sites.run(&format!("conclave backup schedule set --every 1h --to {}", backups.display()));
    let show = sites.cluster.conclave(["backup", "schedule", "show", "--output", "json"]);
    until("a backup", WAIT_TIMEOUT, || Ok(show.run()?.json()?["last"].is_object().then_some(()))).unwrap();
    sites.cluster.assert_readable(SURVIVOR, "last", "kept");
    sites.cluster.kill(SURVIVOR);
    sites.cluster.create_secret("missed", "in the backup");
    let created = succeed(sites.cluster.conclave(["backup", "create", "--to"]).args([&backups]));
    let newer = Regex::new(r"conclave-[\w-]+\.backup").unwrap().find(&created).unwrap().as_str();
    sites.cluster.kill(1);

    let config = sites.cluster.machine(SURVIVOR).config();
    let assert_plan_has = |text: &str| {
        let plan = succeed(sites.cluster.program(["cluster", "recover", "--config"]).args([&config]));
        assert!(plan.contains(text) && plan.contains("never rehearse"), "{plan}");
    };
    assert_plan_has("--revoke-credentials does not cover grants and policies");
    assert_plan_has(&format!("newer backup  {newer}"));
    fs::remove_file(backups.join(newer)).unwrap();
    assert_plan_has("backups       none in");
    // An empty mount point proves nothing.
    fs::remove_dir_all(&backups).unwrap();
    fs::create_dir(&backups).unwrap();
    assert_plan_has("could not check");
}

struct Sites {
    cluster: JoinedCluster,
    /// Empty if the cluster has a keyfile.
    shares: String,
    endpoints: String,
    /// The node that is being set up, and its join token.
    node: u64,
    token: String,
}

impl Sites {
    fn start(cluster: JoinedCluster, shares: String) -> Self {
        let endpoints = cluster.machine(1).client_address();
        let mut sites = Self { cluster, shares, endpoints, node: 1, token: String::new() };
        sites.start_unsealed();
        sites.cluster.create_secret("before", "kept");
        for _ in 0..2 {
            sites.run(&format!("conclave cluster join-token create --standby --host localhost --host {HOST}"));
            let machine = sites.cluster.new_machine();
            succeed(match sites.shares.is_empty() {
                true => sites.cluster.join(&machine, &sites.token),
                false => sites.cluster.join_without_keyfile(&machine, &sites.join_input()).args(["--with-shares"]),
            });
            sites.cluster.put_machine(sites.node, machine);
            sites.start_unsealed();
            sites.cluster.wait_for_join(sites.node, "joined");
        }
        // This keeps the other standby from having the newer log.
        sites.cluster.kill(3);
        sites.cluster.create_secret("last", "kept");
        sites.cluster.assert_readable(SURVIVOR, "last", "kept");
        sites
    }

    fn start_unsealed(&mut self) {
        self.cluster.start_node(self.node);
        if !self.shares.is_empty() {
            let address = self.cluster.machine(self.node).client_address();
            self.run(&format!("conclave operator unseal --with-shares --endpoints {address}"));
        }
    }

    fn join_input(&self) -> String {
        format!("{}\n{}", self.token, self.shares)
    }

    fn take_over_and_return(&mut self) {
        self.node = SURVIVOR;
        self.cluster.kill(SURVIVOR);
        let config = self.cluster.machine(SURVIVOR).config();
        let recover = self.cluster.program(["cluster", "recover", "--config"]).args([config]);
        let recover = recover.args((!self.shares.is_empty()).then_some("--with-shares")).stdin(self.shares.clone());
        let plan = recover.clone().args(["--output", "json"]).run().unwrap().json().unwrap();
        let printed = succeed(recover.args(["--apply", plan["code"].as_str().unwrap()]));

        let mut former = [3, 1].into_iter();
        for command in Regex::new(r"(?m)^   \S*[#$] (.*)").unwrap().captures_iter(&printed) {
            match &command[1] {
                line if line.starts_with("conclave join ") => self.join(former.next().unwrap(), line),
                line => self.run(line),
            }
        }
        self.cluster.assert_readable(self.node, "before", "kept");
        let status = self.cluster.at(&[self.node], ["cluster", "status", "--output", "json"]);
        let status = status.run().unwrap().json().unwrap();
        let standbys = status["nodes"].as_array().unwrap().iter().map(|node| node["standby"] == true);
        assert!(standbys.eq([true, true, false]), "{status}");
    }

    /// Runs `join` on the machine of node `former`. Unlike real machines, each has its own paths.
    fn join(&mut self, former: u64, line: &str) {
        let machine = self.cluster.take_machine(former);
        let [from, to] = [self.cluster.machine(SURVIVOR), &machine].map(|it| format!("machine-{}", it.client_port));
        let join = self.cluster.program(line.replace(&from, &to).split(' ').skip(1));
        succeed(join.args(["--bind", HOST]).stdin(self.join_input()));
        self.cluster.put_machine(self.node, machine);
    }

    /// Runs a command until it succeeds, because nothing here waits for an election or a join.
    fn run(&mut self, line: &str) {
        if let Some(endpoints) = line.strip_prefix("export CONCLAVE_ENDPOINTS=") {
            return endpoints.clone_into(&mut self.endpoints);
        }
        if line.starts_with("conclave server ") {
            return self.cluster.start_node(self.node);
        }
        let command = self.cluster.conclave(line.split(' ').skip(1)).args(["--output", "json"]);
        // An operator would answer the question about having only one voter.
        let command = command.args(line.contains(" set-voters ").then_some("--yes"));
        let command = command.envs([("CONCLAVE_ENDPOINTS", &self.endpoints)]).stdin(self.shares.clone());
        let output = until(line, WAIT_TIMEOUT, || Ok(command.run()?.ignoring_audit_gaps().json().ok()));
        let output = output.unwrap_or_else(|error| panic!("{error}: {:?}", command.run()));
        if let Some(token) = output["token"].as_str() {
            self.node = output["id"].as_u64().unwrap();
            token.clone_into(&mut self.token);
        }
    }
}
