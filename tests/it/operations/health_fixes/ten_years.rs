//! Runs a cluster past the lifetime of every certificate and CA. The operator does only what `cluster health` says, and
//! a service watches and reads a secret throughout. `faults/scheduled_jobs.rs` covers the rotation of keys.

use std::ffi::OsString;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Child;
use std::time::{Duration, UNIX_EPOCH};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value, json};
use testkit::{Cluster, Machine, Program, WAIT_TIMEOUT, until};

use super::{reload, until_accepted};
use crate::support::health::{Health, succeed};

const DAY: u64 = 86_400;
const NODES: [u64; 3] = [1, 2, 3];
/// The age at which a credential that lasts a year has 30 days left.
const RENEWAL_DAYS: u64 = 335;
const CA_DAYS: u64 = 3_650;
const URI: &str = "spiffe://corp/billing";
const PROVIDER: &str = "arn:aws:iam::123456789012:oidc-provider/127.0.0.1";
/// The checks that concern a lifetime.
const CHECKS: [&str; 5] = ["certificate", "root-certificate", "client-certificate", "review-credential", "next-start"];

#[ignore = "cluster, slow"]
#[test]
fn everything_renews_itself_or_warns_in_time() {
    let mut site = Site::start();
    for year in 1..=9 {
        site.advance_to(year * RENEWAL_DAYS);
        site.renew_yearly_credentials();
    }
    site.advance_to(CA_DAYS - 365);
    site.replace_cas();
    site.advance_to(CA_DAYS - 365 + RENEWAL_DAYS);
    site.renew_yearly_credentials();

    site.advance_to(CA_DAYS + 50);
    for id in NODES {
        site.cluster.kill_9(&[id]).unwrap();
        site.run(&format!("server --check --config nodes/{id}/conclave.toml"));
        succeed(site.cluster.restart_command(id).envs(site.operator_env.clone()));
        site.assert_service_reads();
    }
    site.until_nothing_expires();
}

/// A `secret watch` process, which keeps one connection open.
struct Watcher(Child);

impl Drop for Watcher {
    fn drop(&mut self) {
        _ = self.0.kill();
        _ = self.0.wait();
    }
}

struct Site {
    watcher: Option<Watcher>,
    cluster: Cluster,
    /// The machine of the command line and the service, whose clock follows those of the nodes.
    operator: Machine,
    operator_env: Vec<(&'static str, OsString)>,
    day: u64,
}

impl Site {
    fn start() -> Self {
        let cluster = Cluster::start_with_faults(NODES.len()).unwrap();
        let operator = Machine::of(&cluster.dir().join("operator-machine"));
        let operator_env = operator.boot(false).unwrap();
        let mut site = Self { watcher: None, cluster, operator, operator_env, day: 0 };
        site.run("secret create token --expires 100d");
        site.run("iam create-user billing");
        site.run("iam attach-user-policy billing --policy-arn arn:aws:iam::aws:policy/SecretsManagerReadWrite");
        site.run(&format!("iam bind-certificate {URI} --user-name billing"));
        site.run("iam oidc-provider create --url https://127.0.0.1 --client-id sts.amazonaws.com");
        site.issue_yearly_credentials();
        site.wait_for("automatic renewal", || site.run("cluster certificates").matches("automatically").count() == 6);
        site
    }

    /// The node and server certificates expire during most steps, and must renew themselves.
    fn advance_to(&mut self, day: u64) {
        self.day = day;
        for machine in NODES.map(|id| self.cluster.machine(id)).iter().chain([&self.operator]) {
            machine.set_clock_offset((day * DAY).cast_signed()).unwrap();
        }
        // The service makes no new connection yet, so only its open one can cause a warning.
        self.assert_watcher_follows();
    }

    fn renew_yearly_credentials(&mut self) {
        let health = self.health();
        let root = health.expect("root-certificate", "expires");
        let is_reported = || health.findings().iter().any(|finding| finding["check"] == "client-certificate");
        self.wait_for("the service's warning", is_reported);
        let client = health.expect("client-certificate", "will expire");
        let review = health.expect("review-credential", "expires");
        let list = client.printed("certificates", "conclave cluster certificates").program();
        self.wait_for("the service to be listed", || list.run().unwrap().stdout.contains(URI));

        root.printed("certificates", "conclave operator renew-root --dir OPERATOR_DIR")
            .with("OPERATOR_DIR", "operator")
            .run();
        client
            .printed("certificates", "conclave operator issue-client --dir OPERATOR_DIR --uri URI --out renewed")
            .with("OPERATOR_DIR", "operator")
            .with("URI", URI)
            .run();
        self.redeploy_service();
        self.write_review_token();
        let store = review
            .printed("expiry", "conclave iam oidc-provider review-tokens ARN --api-server {} --credential-file FILE");
        until_accepted(&store.with("ARN", PROVIDER).with("FILE", "review.token").program());

        self.until_nothing_expires();
        root.clears();
        client.clears();
        review.clears();
    }

    fn replace_cas(&mut self) {
        let [node, server, client] =
            ["the node CA", "the server CA", "the client CA"].map(|name| self.health().expect("certificate", name));
        let rotate_client_ca = client.printed("certificates", "conclave cluster client-ca rotate").program();
        let is_refused = || rotate_client_ca.run().unwrap().stderr.contains("rotate server");
        self.wait_for("a refusal while the client CA vouches for the nodes", is_refused);
        until_accepted(&node.printed("certificates", "conclave cluster authority rotate node").program());
        self.assert_service_reads();

        let rotate = server.printed("certificates", "conclave cluster authority rotate server").program();
        until_accepted(&rotate);
        fs::copy(self.path("operator/ca.pem"), self.path("service/ca.pem")).unwrap();
        self.restart_watcher();
        until_accepted(&rotate.args(["--drop"]));
        self.assert_service_reads();

        let rotated: Value =
            serde_json::from_str(&until_accepted(&rotate_client_ca.args(["--output", "json"]))).unwrap();
        self.assert_service_reads();
        self.issue_yearly_credentials();
        let unfinished = self.health().expect("client-ca", "the previous one is still trusted");
        until_accepted(&unfinished.printed("client_cas", "conclave cluster client-ca list").program());
        until_accepted(&self.command("cluster client-ca remove").args(rotated["former_file"].as_str()));
        unfinished.clears();
        self.assert_service_reads();

        self.until_nothing_expires();
        node.clears();
        server.clears();
        client.clears();
    }

    fn issue_yearly_credentials(&mut self) {
        self.run("operator renew-root");
        self.run(&format!("operator issue-client --dir operator --uri {URI} --out renewed"));
        self.redeploy_service();
        self.write_review_token();
        // No token is ever presented, so nothing connects to the API server.
        self.run(&format!(
            "iam oidc-provider review-tokens {PROVIDER} --api-server https://127.0.0.1 --credential-file review.token"
        ));
    }

    fn write_review_token(&self) {
        let claims = json!({ "exp": UNIX_EPOCH.elapsed().unwrap().as_secs() + (self.day + 365) * DAY });
        fs::write(self.path("review.token"), format!("e30.{}.c2ln", URL_SAFE_NO_PAD.encode(claims.to_string())))
            .unwrap();
    }

    fn install_renewed(&self, directory: &str) {
        fs::create_dir_all(self.path(directory)).unwrap();
        for file in fs::read_dir(self.path("renewed")).unwrap().map(Result::unwrap) {
            fs::rename(file.path(), self.path(directory).join(file.file_name())).unwrap();
        }
    }

    fn redeploy_service(&mut self) {
        self.install_renewed("service");
        self.restart_watcher();
    }

    /// Stops the old process once the new one has connected, which may be to another node.
    fn restart_watcher(&mut self) {
        assert_eq!(until_accepted(&self.as_service("secret get token")).trim(), "value");
        let log = self.path("watch.log");
        _ = fs::remove_file(&log);
        let mut watch = self.as_service("secret watch token").command();
        let new = Watcher(watch.stdout(File::create(log).unwrap()).spawn().unwrap());
        self.assert_watcher_follows();
        self.watcher = Some(new);
    }

    fn assert_service_reads(&self) {
        assert_eq!(until_accepted(&self.as_service("secret get token")).trim(), "value");
        self.assert_watcher_follows();
    }

    fn assert_watcher_follows(&self) {
        let put: Value = serde_json::from_str(&self.run("secret put token --output json")).unwrap();
        let version = put["VersionId"].as_str().unwrap();
        let has_seen = || Ok(fs::read_to_string(self.path("watch.log"))?.contains(version).then_some(()));
        until(&format!("the watcher to see a change on day {}", self.day), WAIT_TIMEOUT, has_seen).unwrap();
    }

    fn until_nothing_expires(&self) {
        let mut findings = Vec::new();
        let cleared = until("the warnings to clear", WAIT_TIMEOUT, || {
            self.hurry_nodes();
            findings = self.health().findings();
            findings.retain(|finding| CHECKS.iter().any(|check| finding["check"] == *check));
            // For a minute after a jump, a node's certificates also cover the old time, and so look almost used up.
            findings.retain(|finding| !finding["message"].as_str().unwrap().ends_with("its renewal is overdue"));
            Ok(findings.is_empty().then_some(()))
        });
        assert!(cleared.is_ok(), "day {}: {findings:#?}", self.day);
    }

    fn wait_for(&self, what: &str, condition: impl Fn() -> bool) {
        let poll = || {
            self.hurry_nodes();
            Ok(condition().then_some(()))
        };
        until(&format!("{what} on day {}", self.day), WAIT_TIMEOUT, poll).unwrap();
    }

    /// Saves the ten seconds until each node's next certificate check.
    fn hurry_nodes(&self) {
        for id in NODES {
            reload(&self.cluster, id);
        }
        // Limits the rate of polls, each of which starts a process.
        std::thread::sleep(Duration::from_millis(400));
    }

    fn path(&self, name: &str) -> PathBuf {
        self.cluster.dir().join(name)
    }

    fn health(&self) -> Health {
        Health(Health::of(&self.cluster).0.envs(self.operator_env.clone()))
    }

    fn command(&self, line: &str) -> Program {
        self.health().0.args(line.split(' ')).stdin("value")
    }

    fn as_service(&self, line: &str) -> Program {
        self.command(line).envs([
            ("CONCLAVE_CA", "service/ca.pem"),
            ("CONCLAVE_CERT", "service/client.pem"),
            ("CONCLAVE_KEY", "service/client.key"),
        ])
    }

    fn run(&self, line: &str) -> String {
        until_accepted(&self.command(line))
    }
}
