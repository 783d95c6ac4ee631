//! A command does not wait once for each secret, and shows its progress only on a terminal.

use std::fs;

use serde_json::Value;
use testkit::process::ProcessOutput;
use testkit::{Cluster, Program};

use super::rollback::{past_moment, rfc_3339};
use super::run::{conclave, write};
use crate::support::agent::Agent;
use crate::support::gate::{Gate, LOG_REQUESTS, requests};
use crate::support::terminal::Terminal;

/// Stores `value` in the secrets `FOLDER/S0`, `FOLDER/S1` and so on, and returns the command's output.
fn store(cluster: &Cluster, folder: &str, count: usize, value: &str) -> String {
    let values: Value = (0..count).map(|number| (format!("S{number}"), value)).collect();
    let import = conclave(cluster, &format!("import json - --each --to {folder}/ --on-conflict update"));
    import.stdin(values.to_string()).run().unwrap().success().unwrap()
}

/// Runs a command that must send `count` requests for an action before it gets the first response to one.
async fn run_concurrent(cluster: &Cluster, program: Program, action: &str, count: usize) -> ProcessOutput {
    let before = requests(cluster, action).unwrap();
    let gate = Gate::start(cluster).unwrap();
    let program = program.envs(gate.variables());
    let mut command = tokio::task::spawn_blocking(move || program.run().unwrap());
    tokio::select! {
        result = gate.wait_for_concurrent(action, before, count) => result.unwrap(),
        output = &mut command => panic!("the command ended without {count} concurrent requests: {output:?}"),
    }
    gate.open();
    command.await.unwrap()
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn templates_read_their_secrets_together() {
    let cluster = Cluster::start_with(1, &[LOG_REQUESTS]).unwrap();
    store(&cluster, "shop", 64, "v");
    let listed: String = (0..64).map(|number| format!("{{{{ secret('shop/S{number}') }}}}")).collect();
    let looped = "{% for n in range(64) %}{{ secret('shop/S' ~ n) or secret('unused') }}{% endfor %}";

    for template in [listed.as_str(), looped] {
        fs::write(cluster.dir().join("template"), template).unwrap();
        let before = requests(&cluster, "GetSecretValue").unwrap();
        let output = run_concurrent(&cluster, conclave(&cluster, "render template"), "GetSecretValue", 64).await;
        assert_eq!(output.stdout, "v".repeat(64), "{output:?}");
        assert_eq!(requests(&cluster, "GetSecretValue").unwrap() - before, 64);
    }

    // Files that share a command are rendered as a group.
    let mut settings = String::new();
    for number in 0..8 {
        let [template, path] = ["in", "out"].map(|name| cluster.dir().join(format!("{name}{number}")));
        fs::write(&template, format!("{{{{ secret('shop/S{number}') }}}}{{{{ secret('shop/S9') }}}}")).unwrap();
        settings += &format!("[[file]]\ntemplate = {template:?}\npath = {path:?}\non_change = 'true'\n");
    }
    let before = requests(&cluster, "GetSecretValue").unwrap();
    let gate = Gate::start(&cluster).unwrap();
    let agent = Agent::start(cluster.program(cluster.provision().binary()).envs(gate.variables()), &settings);
    gate.wait_for_concurrent("GetSecretValue", before, 9).await.unwrap();
    gate.open();
    agent.wait_until_ready();
    assert_eq!(fs::read_to_string(cluster.dir().join("out7")).unwrap(), "vv");
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn folder_commands_ask_for_permissions_in_batches() {
    let cluster = Cluster::start_with(1, &[LOG_REQUESTS]).unwrap();
    store(&cluster, "dev", 150, "old");
    store(&cluster, "prod", 150, "old");
    let moment = rfc_3339(past_moment());
    let import = store(&cluster, "prod", 150, "new");
    let undo = import.lines().find_map(|line| line.strip_prefix("To undo: conclave ")).unwrap();

    for (line, action, expected) in [
        ("secret diff dev/ prod/".to_owned(), "GetSecretValue", "S149"),
        (format!("secret rollback prod/ --at {moment} --dry-run"), "ListSecretVersionIds", "prod/S149"),
        (format!("{undo} --dry-run"), "DescribeSecret", "prod/S149"),
    ] {
        let before = requests(&cluster, "ExplainOwnAccess").unwrap();
        let output = run_concurrent(&cluster, conclave(&cluster, &line), action, 64).await;
        assert_eq!(output.stderr, "");
        assert!(output.success().unwrap().contains(expected), "{action}");
        let questions = requests(&cluster, "ExplainOwnAccess").unwrap() - before;
        assert!((1..=4).contains(&questions), "{questions} questions before {action}");
    }

    let before = requests(&cluster, "GetSecretValue").unwrap();
    let gate = Gate::start(&cluster).unwrap();
    let mut terminal = Terminal::start(&conclave(&cluster, "secret diff dev/ prod/").envs(gate.variables()));
    gate.wait_for_concurrent("GetSecretValue", before, 1).await.unwrap();
    terminal.wait_for_text("Comparing");
    gate.open();
    assert_eq!(terminal.wait_for_exit().0, Some(0));
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removal_searches_concurrently() {
    let cluster = Cluster::start_with(1, &[LOG_REQUESTS]).unwrap();
    store(&cluster, "shop", 250, "v");
    write(&cluster, "iam create-group team", "");
    for number in 0..8 {
        write(&cluster, &format!("iam create-user member{number}"), "");
        write(&cluster, &format!("iam add-user-to-group member{number} team"), "");
    }
    write(&cluster, "access grant shop/ --to member0", "");
    let key = conclave(&cluster, "iam create-access-key --user-name member0").run().unwrap().json().unwrap();
    let field = |name: &str| key["AccessKey"][name].as_str().unwrap();
    let member = [
        ("CONCLAVE_CERT", ""),
        ("CONCLAVE_KEY", ""),
        ("AWS_ACCESS_KEY_ID", field("AccessKeyId")),
        ("AWS_SECRET_ACCESS_KEY", field("SecretAccessKey")),
    ];
    conclave(&cluster, "run --path shop/ -- true").envs(member).run().unwrap().success().unwrap();

    let remove = |name| conclave(&cluster, &format!("access remove {name} --yes --output json"));
    run_concurrent(&cluster, remove("team"), "LookupEvents", 8).await.success().unwrap();
    let report = remove("member0").run().unwrap().json().unwrap();
    assert_eq!(report["secrets_to_change"].as_array().unwrap().len(), 250);
}
