//! Operator mistakes and damaged files produce clear errors and change nothing.

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::time::SystemTime;

use net::pki::CertificateAuthority;
use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;
use testkit::process::{Program, signal};
use testkit::provision::Provision;
use testkit::{Cluster, ProcessOutput, WAIT_TIMEOUT, free_port, until};

use crate::encryption::seal;
use crate::support::server;
use crate::support::terminal::Terminal;

const OK: Option<i32> = Some(0);
const REFUSED: Option<i32> = Some(1);
const USAGE: Option<i32> = Some(2);

#[ignore = "cluster, contract"]
#[test]
fn add_node_verifies_the_peer_identity() {
    let cluster = Cluster::start(1).unwrap();
    let own = TempDir::new().unwrap();
    let [client, peer] = [free_port().unwrap(), free_port().unwrap()];
    let config = issue(&cluster, 2, &own.path().join("2"), client, peer);
    let peer_addr = format!("127.0.0.1:{peer}");

    // First nothing listens at the address, then a different node does.
    let dead = add(&cluster, 2, &peer_addr, client);
    assert_rejected_without_change(&cluster, &dead, &format!("cannot reach node 2 at {peer_addr}"));
    let first = cluster.node(1).unwrap();
    let other = add(&cluster, 2, &first.peer_addr, client);
    assert_rejected_without_change(&cluster, &other, "cannot reach node 2 at");
    assert!(other.stderr.contains("that address belongs to node 1"), "{}", other.stderr);
    let client_port = add(&cluster, 2, &first.client_addr, client);
    assert_rejected_without_change(&cluster, &client_port, "--peer-addr must be the peer port");

    let _server = Server::start(&cluster, &config);
    until("node 2 to respond to clients", WAIT_TIMEOUT, || {
        let endpoint = [("CONCLAVE_ENDPOINTS", format!("127.0.0.1:{client}"))];
        let output = cluster.conclave(["operator", "seal-status"]).envs(endpoint).run()?;
        Ok(output.stdout.contains("node 2 is not sealed").then_some(()))
    })
    .unwrap();
    for (port, why) in
        [(port(&first.client_addr), "belongs to node 1, not node 2"), (peer, "does not present a server certificate")]
    {
        assert_rejected_without_change(&cluster, &add(&cluster, 2, &peer_addr, port), why);
    }
    let endpoint = [("CONCLAVE_ENDPOINTS", format!("127.0.0.1:{client}"))];
    let alone = cluster.conclave(["cluster", "status"]).envs(endpoint).run().unwrap();
    assert!(alone.code == REFUSED && alone.stderr.contains("node 2 is not in a cluster yet"), "{alone:?}");
    assert_eq!(cluster.conclave(["cluster", "remove-node", "8"]).run().unwrap().code, USAGE);
    // Removing an ID that was never added reports that it was not a member.
    let removed = cluster.conclave(["cluster", "remove-node", "--yes", "8"]).run().unwrap().success().unwrap();
    assert!(removed.starts_with("node 8 was not a member; its ID can no longer be used\n"), "{removed}");

    for _ in 0..2 {
        until("node 2 to be added", WAIT_TIMEOUT, || {
            Ok((add(&cluster, 2, &peer_addr, client).code == OK).then_some(()))
        })
        .unwrap();
    }
    assert_eq!(members(&cluster), 2);
    let elsewhere = add(&cluster, 2, "127.0.0.1:9", client);
    assert!(elsewhere.code == REFUSED && elsewhere.stderr.contains("at another address"), "{elsewhere:?}");
    assert!(elsewhere.stderr.contains(&format!("--peer-addr {peer_addr} ")), "{}", elsewhere.stderr);
}

#[ignore = "cluster, contract"]
#[test]
fn node_id_is_issued_only_once() {
    let cluster = Cluster::start(1).unwrap();
    let own = TempDir::new().unwrap();
    let operator = cluster.dir().join("operator");
    let run = |out: &str, more: &[&str]| {
        let out = own.path().join(out);
        let line = ["operator", "issue-node", "--id", "1", "--host", "127.0.0.1", "--dir"];
        let program = cluster.conclave(line).args([&operator]).args(["--out"]).args([&out]).args(more);
        (program.run().unwrap(), out)
    };
    let (again, out) = run("again", &[]);
    assert_eq!(again.code, USAGE, "{again:?}");
    assert!(again.stderr.contains("has already been issued") && again.stderr.contains("--reissue"), "{}", again.stderr);
    assert!(!out.exists());
    let (reissued, out) = run("reissued", &["--reissue", "--install-dir", "/etc/conclave", "--output", "json"]);
    assert_eq!(reissued.json().unwrap()["tls"], out.join("tls").display().to_string());

    // The operator's keyring dates from initialization. It must not replace the node's newer one.
    assert_eq!(names_in(&out), BTreeSet::from(["tls".to_owned()]));
    cluster.conclave(["secret", "create", "s"]).stdin("value").run().unwrap().success().unwrap();
    for line in [&["operator", "rotate-barrier"][..], &["cluster", "snapshot"]] {
        cluster.conclave(line).run().unwrap().success().unwrap();
    }
    let installed = cluster.dir().join("nodes/1/tls");
    for name in names_in(&out.join("tls")) {
        fs::copy(out.join("tls").join(&name), installed.join(&name)).unwrap();
    }
    cluster.kill_9(&[1]).unwrap();
    cluster.restart(1).unwrap();
    until("the node to serve with its new certificates", WAIT_TIMEOUT, || {
        let got = cluster.conclave(["secret", "get", "s"]).run()?;
        Ok((got.stdout.trim_end() == "value").then_some(()))
    })
    .unwrap();
}

fn names_in(dir: &Path) -> BTreeSet<String> {
    fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
}

#[ignore = "cluster, contract"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_endpoint_unseals_every_node() {
    let cluster = Cluster::start(3).unwrap();
    let ids = cluster.ids().unwrap();
    cluster.conclave(["secret", "create", seal::NAME]).stdin(seal::VALUE).run().unwrap().success().unwrap();
    let first = cluster.node(1).unwrap().client_addr;
    let through_first = |line: &[&str]| cluster.conclave(line).envs([("CONCLAVE_ENDPOINTS", &first)]).run().unwrap();
    through_first(&["operator", "seal", "--yes"]).success().unwrap();
    seal::until_sealed(&cluster, &ids);
    assert_eq!(through_first(&["operator", "seal-status"]).code, OK);
    assert_eq!(through_first(&["operator", "seal-status", "--exit-code"]).code, REFUSED);

    // A node that cannot be unsealed is reported, and the others are unsealed.
    seal::hide_keyfile(&cluster, 3);
    let partly = through_first(&["operator", "unseal"]);
    assert_eq!(partly.code, REFUSED, "{partly:?}");
    assert!(partly.stderr.contains("still sealed: node 3 at 127.0.0.1:"), "{}", partly.stderr);
    assert!(!partly.stderr.contains("node 2"), "{}", partly.stderr);
    until("the status to show the sealed node", WAIT_TIMEOUT, || {
        let status = through_first(&["cluster", "status"]);
        let line =
            status.stdout.lines().find(|line| line.trim_start().starts_with("3 ")).unwrap_or_default().to_owned();
        Ok(line.contains("sealed").then_some(()))
    })
    .unwrap();

    seal::restore_keyfile(&cluster, 3);
    through_first(&["operator", "unseal"]).success().unwrap();
    for id in &ids {
        seal::assert_readable(&cluster, *id).await;
    }
    let output = through_first(&["operator", "seal-status", "--output", "json"]).json().unwrap();
    let output: Vec<u64> =
        output["nodes"].as_array().unwrap().iter().map(|node| node["id"].as_u64().unwrap()).collect();
    assert_eq!(output, ids);

    // A removed node that is still among the configured endpoints does not cause a failure.
    cluster.kill_9(&[3]).unwrap();
    cluster.conclave(["cluster", "remove-node", "--yes", "3"]).run().unwrap().success().unwrap();
    for line in [&["operator", "unseal"][..], &["operator", "seal-status"]] {
        // Retry until the other follower has learned of the removal too.
        until(&format!("{line:?} to succeed"), WAIT_TIMEOUT, || {
            Ok((cluster.conclave(line).run()?.code == OK).then_some(()))
        })
        .unwrap();
    }
    // Nor does it while the other nodes are starting to serve.
    for _ in 0..5 {
        through_first(&["operator", "seal", "--yes"]).success().unwrap();
        seal::until_sealed(&cluster, &ids[..2]);
        cluster.conclave(["operator", "unseal"]).run().unwrap().success().unwrap();
        for id in &ids[..2] {
            seal::assert_readable(&cluster, *id).await;
        }
    }
}

#[ignore = "cluster, contract"]
#[test]
fn status_ignores_a_removed_endpoint() {
    let cluster = Cluster::start(3).unwrap();
    let removed = cluster.node(3).unwrap().client_addr;
    cluster.conclave(["cluster", "remove-node", "--yes", "3"]).run().unwrap().success().unwrap();
    let status = |endpoints: &str| {
        let line = ["cluster", "status", "--output", "json"];
        cluster.conclave(line).envs([("CONCLAVE_ENDPOINTS", endpoints)]).run().unwrap()
    };
    // Query immediately, while the node may not yet know that it was removed.
    let alone = status(&removed);
    assert!(alone.code == REFUSED && alone.stderr.contains("was removed from the cluster"), "{alone:?}");
    let endpoints = format!("{removed},{}", cluster.node(1).unwrap().client_addr);
    until("the other nodes to reach each other", WAIT_TIMEOUT, || {
        let others = status(&endpoints).json()?;
        let of_each =
            |field: &str| others["nodes"].as_array().unwrap().iter().map(|node| node[field].clone()).collect();
        let ids: Vec<Value> = of_each("id");
        let reachable: Vec<Value> = of_each("reachable");
        assert_eq!(ids, [1, 2], "{others}");
        Ok((reachable == [true, true]).then_some(()))
    })
    .unwrap();
}

#[ignore = "cluster, contract"]
#[test]
fn unseal_shares_are_never_echoed() {
    let cluster = Cluster::start_with(1, &[("CONCLAVE_KEYS_PEER_UNSEAL", "false")]).unwrap();
    let add = ["operator", "provider", "add", "shamir", "--shares", "3", "--threshold", "2", "--output", "json"];
    let created = cluster.conclave(add).run().unwrap().json().unwrap();
    let shares: Vec<&str> = created["shares"].as_array().unwrap().iter().map(|share| share.as_str().unwrap()).collect();

    // An interrupted rekey reports which shares are valid.
    let mut given_up = Terminal::start(&cluster.conclave(["operator", "rekey", "--shares", "3", "--threshold", "2"]));
    given_up.wait_for_text("Share 1");
    given_up.interrupt();
    assert_eq!(given_up.wait_for_exit().0, Some(130));
    given_up.wait_for_text("Both sets are valid");

    let unseal = || {
        // Retry, because a node that was just unsealed may not be serving yet.
        until("the node to be sealed", WAIT_TIMEOUT, || {
            Ok((cluster.conclave(["operator", "seal", "--yes"]).run()?.code == OK).then_some(()))
        })
        .unwrap();
        seal::until_sealed(&cluster, &[1]);
        let terminal = Terminal::start(&cluster.conclave(["operator", "unseal", "--with-shares"]));
        terminal.wait_for_text("Share 1");
        assert!(!terminal.echoes());
        terminal
    };

    // Paste the remaining shares while the node is still processing the first.
    let mut terminal = unseal();
    cluster.pause(1).unwrap();
    terminal.type_text(&format!("{}\n", shares[0]));
    terminal.wait_for_text("): \r\n");
    terminal.type_text(&format!("{}\n{}\n", shares[1], shares[2]));
    cluster.resume(1).unwrap();
    let (code, left_to_the_shell) = terminal.wait_for_exit();
    let screen = terminal.screen();
    assert_eq!((code, left_to_the_shell), (OK, 0), "{screen}");
    assert!(!screen.contains("CKS"), "{screen}");
    assert!(screen.contains("Share 2 of 2"), "{screen}");
    assert!(terminal.echoes(), "terminal echo was not restored");

    let mut interrupted = unseal();
    interrupted.interrupt();
    assert_eq!(interrupted.wait_for_exit().0, Some(130));
    assert!(interrupted.echoes(), "terminal echo was not restored");
}

#[ignore = "cluster, contract"]
#[test]
fn rekey_handles_an_interrupt_before_any_prompt() {
    let cluster = Cluster::start(1).unwrap();
    let sizes = ["--shares", "3", "--threshold", "2"];
    cluster.conclave(["operator", "provider", "add", "shamir"]).args(sizes).run().unwrap().success().unwrap();

    // With a pipe as its input, the command waits for the shares without prompting.
    let mut command = cluster.conclave(["operator", "rekey"]).args(sizes).command();
    let mut rekey = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let _open_input = rekey.stdin.take();
    let mut output = BufReader::new(rekey.stdout.take().unwrap()).lines();
    let has_shares = output.any(|line| line.unwrap().contains("Share 3"));
    signal(rekey.id(), Signal::INT);
    assert_eq!((has_shares, rekey.wait().unwrap().code()), (true, Some(130)));
}

#[ignore = "cluster, contract"]
#[test]
fn sealing_the_cluster_requires_confirmation() {
    let cluster = Cluster::start(1).unwrap();
    assert_eq!(cluster.conclave(["operator", "seal"]).stdin("seal\n").run().unwrap().code, USAGE);
    let mut terminal = Terminal::start(&cluster.conclave(["operator", "seal"]));
    terminal.wait_for_text("This seals the whole cluster (nodes: 1)");
    terminal.type_text("no\n");
    assert_eq!(terminal.wait_for_exit().0, REFUSED);
    assert_eq!(seal::seal_statuses(&cluster)[&1]["sealed"], false);
    let mut terminal = Terminal::start(&cluster.conclave(["operator", "seal"]));
    terminal.wait_for_text("Type `seal` to continue");
    terminal.type_text("seal\n");
    assert_eq!(terminal.wait_for_exit().0, OK, "{}", terminal.screen());
    seal::until_sealed(&cluster, &[1]);
}

#[ignore = "cluster, contract"]
#[test]
fn init_and_issue_node_output_works() {
    let own = TempDir::with_prefix("conclave operator ").unwrap();
    let provision = Provision::from_environment().unwrap();
    let program = |line: &[&str]| Program::new(provision.binary(), own.path()).in_directory(own.path()).args(line);
    let [client, peer] = [free_port().unwrap().to_string(), free_port().unwrap().to_string()];
    let init = ["operator", "init", "--dir", "operator", "--account-id", "123456789012", "--region", "eu-west-1"];
    program(&init).run().unwrap().success().unwrap();
    let issue = ["operator", "issue-node", "--dir", "operator", "--id", "1", "--host", "127.0.0.1", "--first"];
    let ports = ["--client-port", &client, "--peer-port", &peer, "--bind", "127.0.0.1", "--out", "node1"];
    program(&[&issue[..], &ports].concat()).run().unwrap().success().unwrap();
    let mut server = program(&["server", "--config", "node1/conclave.toml"]).command();
    let log = fs::File::create(own.path().join("log")).unwrap();
    let _server = Server(server.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log).spawn().unwrap());
    let sourced = Program::new("/bin/sh", own.path()).args(["-c", ". \"$0\"; \"$@\""]);
    let sourced = sourced.args([own.path().join("operator/env"), provision.binary().to_owned()]);
    let sourced = sourced.args(["secret", "list", "--output", "json"]);
    until("the first node to serve", WAIT_TIMEOUT, || Ok((sourced.run()?.code == OK).then_some(()))).unwrap();
}

#[ignore = "cluster, contract"]
#[test]
fn process_list_hides_root_access_key() {
    const SECRET: &str = "canary-of-the-root-access-key";
    let dir = TempDir::new().unwrap();
    let arguments = ["--nodes", "1", "--access-key-id", "test1", "--secret-access-key", SECRET];
    let cluster = Cluster::start_in(dir.path(), &arguments).unwrap();
    assert_eq!(cluster.variable("AWS_SECRET_ACCESS_KEY").unwrap(), SECRET);
    for pid in [cluster.dev_pid(), cluster.node(1).unwrap().pid] {
        let arguments = fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap();
        assert!(arguments.contains("conclave") && !arguments.contains(SECRET), "{arguments}");
    }
}

#[ignore = "cluster, contract"]
#[test]
fn check_and_start_reject_readable_keys() {
    let cluster = Cluster::start(1).unwrap();
    let own = TempDir::new().unwrap();
    let config = issue(&cluster, 2, &own.path().join("2"), free_port().unwrap(), free_port().unwrap());
    let server = |more: &[&str]| cluster.conclave(["server", "--config"]).args([&config]).args(more).run().unwrap();
    assert_eq!(server(&["--check"]).code, OK);
    for key in ["root.keyfile", "tls/node.key", "tls/server.key"] {
        let path = config.with_file_name(key);
        fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).unwrap();
        for rejected in [server(&["--check"]), server(&[])] {
            assert_eq!(rejected.code, REFUSED, "{rejected:?}");
            assert!(rejected.stderr.contains(&format!("chmod 600 {}", path.display())), "{}", rejected.stderr);
        }
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
    }
    fs::remove_file(config.with_file_name("root.keyfile")).unwrap();
    assert_eq!(server(&["--check"]).code, REFUSED);
}

#[ignore = "cluster, contract"]
#[test]
fn sole_voter_that_lost_data_is_salvaged() {
    let mut cluster = Cluster::start(1).unwrap();
    cluster.conclave(["secret", "create", "s"]).stdin("value").run().unwrap().success().unwrap();
    cluster.conclave(["cluster", "snapshot"]).run().unwrap().success().unwrap();
    cluster.conclave(["secret", "create", "lost"]).stdin("value").run().unwrap().success().unwrap();
    let node = cluster.node(1).unwrap();
    assert_eq!(cluster.terminate().unwrap(), OK);
    let log = fs::read_to_string(&node.log).unwrap();
    assert!(!log.contains("ERROR"), "a normal shutdown must not log an error: {log}");
    let config = cluster.dir().join("nodes/1/conclave.toml");
    fs::write(node.log_segments().unwrap().remove(0), []).unwrap();
    for _ in 0..2 {
        let rejected = server::server(&cluster, 1, &[]).run().unwrap();
        assert_eq!(rejected.code, REFUSED, "{rejected:?}");
        for part in [node.data_dir.to_str().unwrap(), "is damaged", "conclave cluster recover"] {
            assert!(rejected.stderr.contains(part), "{part}: {}", rejected.stderr);
        }
    }

    let scratch = TempDir::new().unwrap();
    let rescue = cluster.conclave(["backup", "create", "--output", "json", "--from-data-dir"]).args([&node.data_dir]);
    let rescue = rescue.args(["--keyfile"]).args([config.with_file_name("root.keyfile")]);
    let rescued = rescue.args(["--to"]).args([scratch.path()]).run().unwrap().json().unwrap();
    let recover = || cluster.conclave(["cluster", "recover", "--output", "json", "--config"]).args([&config]);
    let plan = recover().run().unwrap().json().unwrap();
    assert!(plan["damage"].is_string() && plan["damage"] == rescued["damage"], "{plan} {rescued}");
    assert!(plan["may_lose_writes"] == true && plan["secrets"] == 1, "{plan}");
    recover().args(["--apply", plan["code"].as_str().unwrap()]).run().unwrap().success().unwrap();
    let _running = server::Running::start(&server::server(&cluster, 1, &[]), scratch.path());
    until("the salvaged secret", WAIT_TIMEOUT, || {
        Ok((cluster.conclave(["secret", "get", "s"]).run()?.stdout.trim_end() == "value").then_some(()))
    })
    .unwrap();
}

#[ignore = "cluster, contract"]
#[test]
fn dev_reports_exit_of_restarted_node() {
    let cluster = Cluster::start(3).unwrap();
    let deaths = |count: usize| {
        until(&format!("{count} reports"), WAIT_TIMEOUT, || {
            let log = fs::read_to_string(cluster.dir().join("dev.log"))?;
            Ok((log.matches("node 2 has exited").count() == count).then_some(()))
        })
        .unwrap();
    };
    cluster.kill_9(&[2]).unwrap();
    deaths(1);
    // The option works both before and after the subcommand.
    let line = ["dev", "restart-node", "2", "--data-dir"];
    cluster.conclave(line).args([cluster.dir()]).run().unwrap().success().unwrap();
    cluster.kill_9(&[2]).unwrap();
    deaths(2);
}

#[ignore = "cluster, contract"]
#[test]
fn dev_accepts_new_options_after_failed_start() {
    let dir = TempDir::new().unwrap();
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port().to_string();
    assert!(Cluster::start_in(dir.path(), &["--nodes", "1", "--base-port", &port]).is_err());
    assert!(!dir.path().join("env").exists(), "it was never ready");

    let mut cluster = Cluster::start_in(dir.path(), &["--nodes", "1"]).unwrap();
    cluster.conclave(["secret", "create", "s"]).stdin("value").run().unwrap().success().unwrap();
    assert_eq!(cluster.terminate().unwrap(), OK);
    let environment = cluster.environment().clone();

    // Once the cluster has been ready, its settings are fixed. `env` is rewritten each time it becomes ready.
    let other = cluster.conclave(["dev", "--access-key-id", "other1", "--secret-access-key", "x", "--data-dir"]);
    assert_eq!(other.args([dir.path()]).run().unwrap().code, USAGE);
    let id = cluster.variable("AWS_ACCESS_KEY_ID").unwrap();
    let other = cluster.conclave(["dev", "--access-key-id", id, "--secret-access-key", "another", "--data-dir"]);
    let other = other.args([dir.path()]).run().unwrap();
    assert!(other.code == USAGE && other.stderr.contains("--secret-access-key"), "{other:?}");
    fs::remove_file(dir.path().join("env")).unwrap();
    let cluster = Cluster::start_in(dir.path(), &[]).unwrap();
    assert_eq!(&environment, cluster.environment());
    assert_eq!(cluster.conclave(["secret", "get", "s"]).run().unwrap().stdout.trim_end(), "value");
}

#[ignore = "cluster, contract"]
#[test]
fn dev_explains_how_to_resume_a_sealed_cluster() {
    let dir = TempDir::new().unwrap();
    let mut cluster = Cluster::start_in(dir.path(), &["--nodes", "1"]).unwrap();
    cluster.conclave(["operator", "seal", "--yes"]).run().unwrap().success().unwrap();
    assert_eq!(cluster.terminate().unwrap(), OK);

    std::thread::scope(|scope| {
        let resumed = scope.spawn(|| Cluster::start_in(dir.path(), &[]));
        until("dev to ask for an unseal", WAIT_TIMEOUT, || {
            Ok(fs::read_to_string(dir.path().join("dev.log"))?.contains("conclave operator unseal").then_some(()))
        })
        .unwrap();
        cluster.conclave(["operator", "unseal"]).run().unwrap().success().unwrap();
        resumed.join().unwrap().unwrap();
    });
}

#[ignore = "cluster, contract"]
#[test]
fn closed_stdout_is_not_an_error() {
    let cluster = Cluster::start(1).unwrap();
    for line in [
        &["completions", "bash"][..],
        &["cluster", "status"],
        &["cluster", "status", "--output", "json"],
        &["secret", "random-password"],
    ] {
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        let ended = cluster.conclave(line).command().stdout(writer).stderr(Stdio::piped()).output().unwrap();
        assert_eq!((ended.status.code(), ended.stderr.as_slice()), (OK, &b""[..]), "{line:?}");
    }
}

/// A `conclave server` process started directly by a test.
struct Server(Child);

impl Server {
    fn start(cluster: &Cluster, config: &Path) -> Self {
        let log = fs::File::create(config.with_file_name("server.log")).unwrap();
        let mut command = cluster.conclave(["server", "--config"]).args([config]).command();
        Self(command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log).spawn().unwrap())
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        signal(self.0.id(), Signal::KILL);
        let _reaped = self.0.wait();
    }
}

#[ignore = "cluster, contract"]
#[test]
fn foreign_node_error_names_both_cas() {
    let cluster = Cluster::start(1).unwrap();
    let own = TempDir::new().unwrap();
    let operator = cluster.dir().join("operator");
    let import = || cluster.conclave(["cluster", "authority", "import", "node", "--dir"]).args([&operator]).run();
    until("the cluster to have its CA", WAIT_TIMEOUT, || {
        Ok(import()?.stdout.contains("Nothing was changed").then_some(()))
    })
    .unwrap();

    let other = CertificateAuthority::create("other node CA", SystemTime::now()).unwrap();
    fs::write(operator.join("node-ca.pem"), other.to_pem().0).unwrap();
    fs::write(operator.join("node-ca.key"), other.to_pem().1.expose_secret()).unwrap();
    let [client, peer] = [free_port().unwrap(), free_port().unwrap()];
    let _server = Server::start(&cluster, &issue(&cluster, 2, &own.path().join("2"), client, peer));
    let added = until("the new node to respond", WAIT_TIMEOUT, || {
        let added = add(&cluster, 2, &format!("127.0.0.1:{peer}"), client);
        Ok(added.stderr.contains("other node CA").then_some(added))
    });
    for rejected in [added.unwrap(), import().unwrap()] {
        for part in ["other node CA", "conclave node CA", "authority rotate node"] {
            assert_rejected_without_change(&cluster, &rejected, part);
        }
    }
}

#[ignore = "cluster, contract"]
#[test]
fn commands_report_a_missing_quorum() {
    let cluster = Cluster::start(3).unwrap();
    let backups = TempDir::new().unwrap();
    cluster.kill_9(&[2, 3]).unwrap();
    let status = until("the status to fail", WAIT_TIMEOUT, || {
        Ok(Some(cluster.conclave(["cluster", "status"]).run()?).filter(|status| status.code == REFUSED))
    })
    .unwrap();
    assert!(status.stdout.contains("no reply"), "{status:?}");
    let backup = cluster.conclave(["backup", "create", "--to"]).args([backups.path()]).run().unwrap();
    for failed in [status, backup] {
        assert!(failed.code == REFUSED && failed.stderr.contains("quorum"), "{failed:?}");
    }
}

/// Runs `issue-node` and returns the path of the new node's configuration.
fn issue(cluster: &Cluster, id: u64, out: &Path, client: u16, peer: u16) -> PathBuf {
    let numbers = [id.to_string(), client.to_string(), peer.to_string()];
    let [id, client, peer] = numbers.each_ref().map(String::as_str);
    let line = ["operator", "issue-node", "--id", id, "--client-port", client, "--peer-port", peer];
    let program = cluster.conclave(line).args(["--host", "127.0.0.1", "--bind", "127.0.0.1", "--dir"]);
    let program = program.args([cluster.dir().join("operator")]).args(["--out"]).args([out]);
    program.run().unwrap().success().unwrap();
    out.join("conclave.toml")
}

fn add(cluster: &Cluster, id: u64, peer_addr: &str, client_port: u16) -> ProcessOutput {
    let id = id.to_string();
    let client_addr = format!("127.0.0.1:{client_port}");
    let line = ["cluster", "add-node", &id, "--peer-addr", peer_addr, "--client-addr", &client_addr, "--yes"];
    cluster.conclave(line).run().unwrap()
}

fn assert_rejected_without_change(cluster: &Cluster, response: &ProcessOutput, reason: &str) {
    assert_eq!(response.code, REFUSED, "{response:?}");
    assert!(response.stderr.contains(reason) && response.stderr.contains("Nothing was changed"), "{}", response.stderr);
    assert_eq!(members(cluster), 1);
}

fn members(cluster: &Cluster) -> usize {
    let status = cluster.conclave(["cluster", "status", "--output", "json"]).run().unwrap().json().unwrap();
    status["nodes"].as_array().unwrap().len()
}

fn port(address: &str) -> u16 {
    address.rsplit_once(':').unwrap().1.parse().unwrap()
}
