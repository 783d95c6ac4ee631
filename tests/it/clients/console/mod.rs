//! Tests the web console in Chromium, and the commands that share its operations. The browser scripts are in
//! `clients/javascript/console`.

mod browser_home;
mod browser_iam;
mod browser_operations;
mod browser_secret;
mod browser_secrets;
mod browser_setup;
mod browser_sso;

use std::path::{Path, PathBuf};

use client::{CreateSecret, PutSecretValue, SecretValue, UpdateSecret};
use serde_json::{Value, json};
use testkit::provision::source_root;
use testkit::settings::scale;
use testkit::{Canary, Cluster, scaled, tool};
use tokio::task::JoinSet;
use types::ErrorCode;

/// A marker embedded in values and passwords.
const CANARY: &str = "canary-of-the-console";
/// The number of secrets in the long list.
const MANY: usize = 1_020;
/// Every Nth random principal has its access compared with `policy explain`. The stride is divided by the test scale.
const SAMPLE_STRIDE: usize = 3;

/// Screenshots check nothing and are slow, so they are saved only if `CONCLAVE_TEST_SCREENSHOTS` is set.
fn screenshot_directory() -> Option<PathBuf> {
    std::env::var_os("CONCLAVE_TEST_SCREENSHOTS")?;
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("console");
    std::fs::create_dir_all(&directory).unwrap();
    Some(directory)
}

/// Runs a browser script, then scans the nodes' data and logs for the canary.
fn in_browser(mut cluster: Cluster, script: &str, arguments: &[&str]) -> Value {
    let chromium = tool("chromium").unwrap();
    let script = source_root().join("tests/clients/javascript/console").join(script).display().to_string();
    let provision = cluster.provision();
    let variables = [
        ("CONCLAVE_BIN", provision.binary()),
        ("PYTHON", provision.python().unwrap()),
        ("CHROMIUM", Path::new(&chromium)),
        ("CLUSTER_DIR", cluster.dir()),
        ("CANARY", Path::new(CANARY)),
    ];
    let program = cluster
        .javascript(&[&script])
        .unwrap()
        .args(arguments)
        .envs(variables)
        .envs(screenshot_directory().map(|directory| ("SCREENS", directory)));
    // A browser run can exceed the timeout of `run`.
    let done = program.command().output().unwrap();
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    let scan =
        Canary::new([("value", CANARY), ("name", "MyTestSecret")]).unwrap().scan([cluster.dir().to_owned()]).unwrap();
    assert!(scan.findings.is_empty(), "{:?}", scan.findings);
    cluster.terminate().unwrap();
    let metrics = serde_json::from_slice(&done.stdout).unwrap();
    println!("{metrics}");
    metrics
}

#[ignore = "cluster, python, node, chromium, heavy, retry, on-change=console"]
#[test]
fn browser_wizard_supports_mouse_keyboard_and_noscript() {
    in_browser(Cluster::start(1).unwrap(), "wizard.cjs", &[]);
}

#[ignore = "cluster, python, node, chromium, heavy, retry, on-change=console"]
#[test]
fn browser_hides_values_and_detects_edit_conflicts() {
    in_browser(Cluster::start(1).unwrap(), "values.cjs", &[]);
}

#[ignore = "cluster, python, node, chromium, heavy, retry"]
#[test]
fn browser_blocks_xss_and_cross_site_requests() {
    assert_eq!(in_browser(Cluster::start(1).unwrap(), "guards.cjs", &[])["texts"], 50);
}

#[ignore = "cluster, python, node, chromium, heavy, retry, on-change=console"]
#[test]
fn browser_lists_readers_and_shares_sessions() {
    let every = SAMPLE_STRIDE.div_ceil(scale().into());
    in_browser(Cluster::start(3).unwrap(), "access.cjs", &[&every.to_string()]);
}

#[ignore = "cluster, python, node, chromium, heavy, retry, on-change=console"]
#[test]
fn browser_pages_are_accessible() {
    in_browser(Cluster::start(1).unwrap(), "pages.cjs", &[]);
}

#[ignore = "cluster, python, node, chromium, heavy, retry, on-change=console"]
#[test]
fn browser_pages_through_many_secrets() {
    let count = scaled(MANY);
    let cluster = Cluster::start(1).unwrap();
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let client = cluster.client().unwrap();
        let mut writers = JoinSet::new();
        for first in 0..32 {
            let client = client.clone();
            writers.spawn(async move {
                for n in (first..count).step_by(32) {
                    let owner = if n == count / 2 { "zebra" } else { "billing" };
                    let secret = CreateSecret::new(format!("team-{}/service-{n}/db", n % 12)).secret_string("x");
                    let secret = secret.description(format!("Database of {owner}")).tag("team", format!("t{}", n % 12));
                    client.create_secret(secret).await.unwrap();
                }
            });
        }
        writers.join_all().await;
    });
    in_browser(cluster, "many.cjs", &[&count.to_string()]);
}

#[ignore = "cluster"]
#[test]
fn only_one_conditional_write_wins() {
    let cluster = Cluster::start(3).unwrap();
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let client = cluster.client().unwrap();
        client.create_secret(CreateSecret::new("raced").secret_string("first")).await.unwrap();
        let first = client.get_secret_value("raced").await.unwrap().version_id;
        let mut writers = JoinSet::new();
        for writer in 0..12 {
            let client = cluster.client_at(1 + writer % 3).unwrap();
            let first = first.clone();
            writers.spawn(async move {
                let value = SecretValue::string(writer.to_string());
                let stored = if writer % 2 == 0 {
                    client
                        .put_secret_value(PutSecretValue::new("raced", value).expected_current_version_id(first))
                        .await
                        .map(drop)
                } else {
                    client
                        .update_secret(UpdateSecret::new("raced").value(value).expected_current_version_id(first))
                        .await
                        .map(drop)
                };
                stored
                    .map(|()| writer.to_string())
                    .map_err(|error| assert_eq!(error.code(), Some(ErrorCode::PreconditionNotMet)))
            });
        }
        let stored: Vec<String> = writers.join_all().await.into_iter().flatten().collect();
        let current = client.get_secret_value("raced").await.unwrap();
        assert_eq!(stored, [current.value.expose_str().unwrap()]);
    });
    let history = cluster.conclave(["secret", "history", "raced", "--output", "json"]).run().unwrap().json().unwrap();
    assert_eq!(history["Versions"].as_array().unwrap().len(), 2);
}

#[ignore = "cluster, python"]
#[test]
fn versions_list_diff_and_roll_back() {
    let cluster = Cluster::start(1).unwrap();
    let run = |line: &str| cluster.conclave(line.split(' ')).run().unwrap();
    let write =
        |line: &str, value: &str| cluster.conclave(line.split(' ')).stdin(value).run().unwrap().success().unwrap();
    write("secret create prod/db", r#"{"user":"app","password":"one"}"#);
    write("secret put prod/db", r#"{"user":"app","password":"two","port":5432}"#);
    write("secret create stage/db", r#"{"user":"app","password":"one"}"#);
    // Version authors survive a restart from a checkpoint.
    run("cluster snapshot").success().unwrap();
    cluster.kill_9(&[1]).unwrap();
    cluster.restart(1).unwrap();

    let words = |text: String| {
        text.lines().map(|line| line.split_whitespace().map(str::to_owned).collect()).collect::<Vec<Vec<_>>>()
    };
    let history = words(run("secret history prod/db").success().unwrap());
    let shown: Vec<_> = history.iter().map(|line| [&line[0], &line[2], &line[3]]).collect();
    assert_eq!(json!(shown), json!([["2", "root", "AWSCURRENT"], ["1", "root", "AWSPREVIOUS"]]));
    assert_eq!(
        words(run("secret diff prod/db 1 2").success().unwrap()),
        [["~", "password", "changed"], ["+", "port", "added"]]
    );
    assert_eq!(
        words(run("secret diff prod/db --reveal").success().unwrap())[0],
        ["~", "password", "\"one\"", "->", "\"two\""]
    );
    assert!(!run("secret diff prod/db --output json").success().unwrap().contains("two"));
    assert_eq!(run("secret diff stage/db prod/db --exit-code").code, Some(3));
    assert!(run("secret rollback prod/db --to 3").stderr.contains("prod/db has no version 3"));
    run("secret rollback prod/db --to 1").success().unwrap();
    assert_eq!(run("secret diff stage/db prod/db --exit-code").success().unwrap(), "");

    run("rotator create pg --builtin postgres --allow-host db.invalid --allow-user app").success().unwrap();
    let rotator = "--rotation-lambda-arn arn:aws:lambda:us-east-1:123456789012:function:pg";
    let rotate = format!(
        "secretsmanager rotate-secret --secret-id prod/db {rotator} --rotation-rules AutomaticallyAfterDays=30 --no-rotate-immediately"
    );
    cluster.aws(&rotate.split(' ').collect::<Vec<_>>()).unwrap().run().unwrap().success().unwrap();
    let rejected = run("secret rollback prod/db --to 2");
    assert!(
        rejected.stderr.contains("prod/db has rotation enabled, and the database uses the password from version 1"),
        "{}",
        rejected.stderr
    );
    run("secret rollback prod/db --to 2 --label-only").success().unwrap();
    assert_eq!(run("secret get prod/db --field password").success().unwrap().trim(), "two");
}
