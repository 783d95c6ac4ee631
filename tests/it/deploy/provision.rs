//! Tests the commands that containers run. Each "container" is a process with its own loopback address and directory.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Stdio};

use rustix::process::Signal;
use tempfile::TempDir;
use testkit::process::signal;
use testkit::{Canary, Program, Provision, WAIT_TIMEOUT, free_ports, until};

const HOSTS: [&str; 3] = ["127.0.0.1", "127.0.0.2", "127.0.0.3"];
const VALUE: &str = "canary-of-the-containers";

struct Site {
    containers: [Option<Child>; 3],
    dir: TempDir,
    binary: PathBuf,
    /// The client port. The next one is the peer port.
    port: u16,
}

impl Drop for Site {
    fn drop(&mut self) {
        (0..HOSTS.len()).for_each(|node| self.stop(node));
    }
}

impl Site {
    fn new() -> Self {
        let binary = Provision::from_environment().unwrap().binary().to_owned();
        Self { containers: [None, None, None], dir: TempDir::new().unwrap(), binary, port: free_ports(2).unwrap() }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn conclave(&self, line: &str) -> Program {
        Program::new(&self.binary, self.dir.path()).in_directory(self.dir.path()).args(line.split_whitespace())
    }

    fn provision(&self, node: usize) -> Program {
        let host = HOSTS[node];
        let peers = HOSTS.join(",");
        let client = self.port;
        let peer = self.port + 1;
        let line = format!(
            "provision --run --host {host} --bind {host} --peer {peers} --client-port {client} --peer-port {peer} \
             --volume volume{node} --cluster-store cluster --operator-store operator --keyfile keyfile \
             --generate-keyfile"
        );
        let keyfile = [("CONCLAVE_KEYS_KEYFILE", self.path(&format!("keyfile{node}")))];
        self.conclave(&line).envs(keyfile).envs([("CONCLAVE_STORAGE_LOG_SEGMENT_BYTES", "4194304")])
    }

    fn spawn(&mut self, node: usize, program: &Program) {
        let log = File::create(self.path(&format!("log{node}"))).unwrap();
        let child = program.command().stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log).spawn();
        self.containers[node] = Some(child.unwrap());
    }

    fn start(&mut self, node: usize) {
        let program = self.provision(node);
        self.spawn(node, &program);
    }

    fn stop(&mut self, node: usize) {
        if let Some(mut child) = self.containers[node].take() {
            signal(child.id(), Signal::TERM);
            child.wait().unwrap();
        }
    }

    fn lose_volume(&mut self, node: usize) {
        self.stop(node);
        fs::remove_dir_all(self.path(&format!("volume{node}"))).unwrap();
    }

    fn log(&self, node: usize) -> String {
        fs::read_to_string(self.path(&format!("log{node}"))).unwrap_or_default()
    }

    #[track_caller]
    fn wait_for_log(&self, node: usize, text: &str) {
        let logged = until(text, WAIT_TIMEOUT, || Ok(self.log(node).contains(text).then_some(())));
        logged.unwrap_or_else(|error| panic!("{error:#}\n{}", self.log(node)));
    }

    /// Starts the first container, which must wait for `reason` and leave its volume empty.
    #[track_caller]
    fn assert_first_waits(&mut self, reason: &str) {
        self.start(0);
        self.wait_for_log(0, reason);
        self.stop(0);
        assert!(!self.path("volume0").exists());
    }

    fn as_root(&self, line: &str) -> Program {
        let endpoints = HOSTS.map(|host| format!("{host}:{}", self.port)).join(",");
        self.conclave(line).envs([
            ("CONCLAVE_ENDPOINTS", endpoints.as_str()),
            ("CONCLAVE_CA", "operator/client-ca.pem"),
            ("CONCLAVE_CERT", "operator/root.pem"),
            ("CONCLAVE_KEY", "operator/root.key"),
        ])
    }

    /// Builds the command of the chart's quorum check, for a release with the first `replicas` hosts.
    fn quorum_check(&self, replicas: usize) -> Program {
        let key = |name: &str| fs::read_to_string(self.path("cluster").join(name)).unwrap_or_default();
        let endpoints: Vec<_> = HOSTS[..replicas].iter().map(|host| format!("{host}:{}", self.port)).collect();
        self.conclave(&format!("cluster upgrade check --if-installed --hosts={}", HOSTS[..replicas].join(","))).envs([
            ("CONCLAVE_ENDPOINTS", endpoints.join(",")),
            ("CONCLAVE_CA", "cluster/client-ca.pem".to_owned()),
            ("AWS_REGION", "us-east-1".to_owned()),
            ("AWS_ACCESS_KEY_ID", key("join-access-key-id")),
            ("AWS_SECRET_ACCESS_KEY", key("join-secret-access-key")),
        ])
    }

    #[track_caller]
    fn wait_for_quorum_check(&self, replicas: usize, code: i32, text: &str) {
        let check = self.quorum_check(replicas);
        let matched = until(text, WAIT_TIMEOUT, || {
            let output = check.run()?;
            Ok((output.code == Some(code) && (output.stdout + &output.stderr).contains(text)).then_some(()))
        });
        matched.unwrap_or_else(|error| panic!("{error}: {:?}", check.run()));
    }

    /// Scans the volumes and logs for the stored value, the keyfile and the credentials in the stores.
    #[track_caller]
    fn assert_no_plaintext(&self) {
        let files = ["keyfile", "cluster/join-secret-access-key", "cluster/backup-secret-access-key"];
        let needles = files.map(|name| (name, fs::read(self.path(name)).unwrap()));
        let canary = Canary::new(needles.into_iter().chain([("value", VALUE.into())])).unwrap();
        let roots = (0..HOSTS.len()).flat_map(|node| [format!("volume{node}"), format!("log{node}")]);
        let scan = canary.scan(roots.map(|name| self.path(&name))).unwrap();
        assert!(scan.bytes > 0 && scan.findings.is_empty(), "{scan:?}");
    }

    /// Waits until the members are three voters that do not include `former`.
    #[track_caller]
    fn voters_without(&self, former: u64) -> BTreeSet<u64> {
        let voters = until("three voters", WAIT_TIMEOUT, || {
            let Ok(status) = self.as_root("cluster status --output json").run()?.json() else { return Ok(None) };
            let nodes = status["nodes"].as_array().unwrap();
            let ids: BTreeSet<u64> = nodes.iter().map(|node| node["id"].as_u64().unwrap()).collect();
            let all_vote = nodes.iter().all(|node| node["role"] == "leader" || node["role"] == "follower");
            Ok((all_vote && ids.len() == 3 && !ids.contains(&former)).then_some(ids))
        });
        voters.unwrap_or_else(|error| panic!("{error:#}\n{}", [0, 1, 2].map(|node| self.log(node)).join("\n")))
    }
}

#[ignore = "cluster"]
#[test]
fn lost_volume_rejoins_and_never_creates_a_second_cluster() {
    let mut site = Site::new();
    site.assert_first_waits("has not confirmed that its volume is empty");
    site.wait_for_quorum_check(3, 0, "no cluster");
    (0..3).for_each(|node| site.start(node));
    assert_eq!(site.voters_without(0), BTreeSet::from([1, 2, 3]));
    site.as_root("secret create db").stdin(VALUE).run().unwrap().success().unwrap();
    let probe = site.conclave(&format!("probe --ca cluster/client-ca.pem 127.0.0.1:{}", site.port));
    probe.run().unwrap().success().unwrap();
    for name in ["volume0/setup", "volume0/config/root.keyfile", "volume1/config/root.keyfile"] {
        assert!(!site.path(name).exists(), "{name}");
    }

    site.wait_for_quorum_check(3, 0, "all voters are serving");
    site.wait_for_quorum_check(1, 1, "would stop");
    site.lose_volume(0);
    site.wait_for_quorum_check(3, 1, "is unreachable");
    site.quorum_check(3).args(["--hosts-only"]).run().unwrap().success().unwrap();
    let shrinking = site.quorum_check(2).args(["--hosts-only"]);
    until("a refused rollback", WAIT_TIMEOUT, || Ok(shrinking.run()?.stderr.contains("would stop").then_some(())))
        .unwrap();
    assert_eq!(probe.run().unwrap().code, Some(1));
    // Each of the three guards suffices: a peer with data, the operator store, and the cluster store.
    for store in ["cluster", "operator"] {
        fs::rename(site.path(store), site.path(&format!("{store}.away"))).unwrap();
    }
    site.assert_first_waits("has not confirmed that its volume is empty");
    fs::rename(site.path("operator.away"), site.path("operator")).unwrap();
    site.assert_first_waits("holds the files of an earlier cluster");
    fs::rename(site.path("cluster.away"), site.path("cluster")).unwrap();
    site.start(0);
    assert_eq!(site.voters_without(1), BTreeSet::from([2, 3, 4]));

    site.stop(0);
    site.as_root("cluster remove-node 4 --yes").run().unwrap().success().unwrap();
    site.start(0);
    assert_eq!(site.voters_without(4), BTreeSet::from([2, 3, 5]));
    assert_eq!(site.as_root("secret get db").run().unwrap().success().unwrap().trim(), VALUE);
    site.assert_no_plaintext();

    let policy = site.as_root("iam get-user-policy --user-name conclave-backup --policy-name conclave-backup");
    let policy = policy.run().unwrap().success().unwrap();
    assert!(policy.contains("secret:conclave/backup/") && !policy.contains("*:secret:"), "{policy}");
    let revoke = "iam delete-user-policy --user-name conclave-join --policy-name conclave-join";
    site.as_root(revoke).run().unwrap().success().unwrap();
    site.lose_volume(0);
    site.assert_first_waits("check the policy of the IAM user conclave-join");
}

#[ignore = "cluster"]
#[test]
fn invalid_input_changes_nothing() {
    let site = Site::new();
    for extra in [["--account-id", "12"], ["--host", "a b"], ["--region", "us-esat-1"]] {
        assert_eq!(site.provision(0).args(extra).run().unwrap().code, Some(2), "{extra:?}");
    }
    fs::write(site.path("keyfile"), "not a key").unwrap();
    let rejected = site.provision(0).run().unwrap();
    assert!(rejected.code == Some(1) && !rejected.stderr.contains("not a key"), "{rejected:?}");
    assert!(!site.path("volume0").exists() && !site.path("cluster").exists());
}

#[ignore = "cluster"]
#[test]
fn exposed_dev_cluster_serves_other_addresses() {
    let mut site = Site::new();
    let port = site.port;
    let dev = site.conclave(&format!("dev --nodes 1 --base-port {port} --expose --host 127.0.0.2 --data-dir dev"));
    site.spawn(0, &dev);
    site.wait_for_log(0, "ready");
    let probe = site.conclave(&format!("probe --ca dev/operator/client-ca.pem 127.0.0.2:{port}"));
    probe.run().unwrap().success().unwrap();

    // The node listens on this address too, but its certificate does not include it.
    let rejected = site.conclave(&format!("probe --ca dev/operator/client-ca.pem 127.0.0.3:{port}")).run().unwrap();
    assert_eq!(rejected.code, Some(1));
    assert!(rejected.stderr.contains("certificate") && !rejected.stderr.contains("sealed"), "{rejected:?}");
}
