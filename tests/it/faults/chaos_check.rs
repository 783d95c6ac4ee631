//! `conclave chaos check`, and the HTML report in Chromium.

use std::fs;
use std::path::Path;
use std::time::Duration;

use chaos::history::Simulation;
use chaos::report::{Fault, Guarantee, LeaderChange, Report};
use serde_json::Value;
use testkit::provision::source_root;
use testkit::{Program, Provision, tool};

const WRITE: &str = r#"{"process": 3, "type": "invoke", "f": "write", "key": "a", "value": "4", "time": 1200}
{"process": 3, "type": "ok", "f": "write", "key": "a", "value": "4", "time": 1900}
"#;
const STALE_READ: &str = r#"{"process": "<img src=x>", "type": "invoke", "f": "read", "key": "a", "value": null, "time": 2000}
{"process": "<img src=x>", "type": "ok", "f": "read", "key": "a", "value": null, "time": 2100}
"#;

/// Saves `history` in `dir`, and checks it with the report in the same directory.
fn check(dir: &Path, history: &str, output: &str) -> std::process::Output {
    fs::write(dir.join("history.jsonl"), history).unwrap();
    let conclave = Program::new(Provision::from_environment().unwrap().binary(), dir).in_directory(dir);
    conclave.args(["chaos", "check", "history.jsonl", "--report", ".", "--output", output]).command().output().unwrap()
}

#[ignore = "cluster"]
#[test]
fn exit_code_is_the_verdict() {
    let dir = tempfile::tempdir().unwrap();
    for (history, code, first_line, verdict) in [
        (WRITE.to_owned(), 0, "linearizable", "held"),
        (format!("{WRITE}{STALE_READ}"), 1, "not linearizable", "violated"),
        (String::new(), 6, "inconclusive", "inconclusive"),
    ] {
        let text = check(dir.path(), &history, "text");
        assert_eq!(text.status.code(), Some(code));
        assert_eq!(String::from_utf8(text.stdout).unwrap().lines().next(), Some(first_line));
        let json = check(dir.path(), &history, "json");
        assert_eq!(json.status.code(), Some(code));
        assert_eq!(serde_json::from_slice::<Value>(&json.stdout).unwrap()["verdict"], verdict);
        assert_eq!(fs::read_to_string(dir.path().join("history.jsonl")).unwrap(), history, "the input was rewritten");
    }
    let malformed = check(dir.path(), &format!("{WRITE}{{"), "text");
    assert_eq!(malformed.status.code(), Some(2));
    assert!(String::from_utf8(malformed.stderr).unwrap().contains("history.jsonl: line 3: "));
}

#[ignore = "cluster, node, chromium, on-change=chaos-report"]
#[test]
fn reports_render_offline_without_console_errors() {
    let [passing, failing] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let history = Simulation { operations: 5_000, clients: 8, keys: 4, values: None, unknown_percent: 2 }.run(1);
    let start = Duration::from_secs(2);
    let end = Duration::from_secs(4);
    let report = Report {
        guarantees: vec![Guarantee::linearizability(&history)],
        faults: vec![Fault { kind: "kill".into(), description: "kill node 1".into(), start, end, ..Fault::default() }],
        leaders: vec![LeaderChange { at: start, leader: None }, LeaderChange { at: end, leader: Some(2) }],
        ..Report::default()
    };
    report.write(passing.path(), &history).unwrap();
    check(failing.path(), &format!("{WRITE}{STALE_READ}"), "text");

    let provision = Provision::from_environment().unwrap();
    let node = provision.node().unwrap();
    let browser = Program::new(node, passing.path())
        .envs([("NODE_PATH", node.with_file_name("node_modules")), ("CHROMIUM", tool("chromium").unwrap())])
        .args([source_root().join("tests/clients/javascript/chaos_report.cjs")])
        .args([passing.path().join("report.html"), failing.path().join("report.html")]);
    // A browser run can exceed the timeout of `run`.
    let done = browser.command().output().unwrap();
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    let [passing, failing]: [String; 2] = serde_json::from_slice(&done.stdout).unwrap();
    for expected in ["All guarantees held", "Throughput", "node 2", "kill node 1"] {
        assert!(passing.contains(expected), "{expected}: {passing}");
    }
    for expected in ["not linearizable", "Shortest failing history", "read → null", "stale read", "<img src=x>"] {
        assert!(failing.contains(expected), "{expected}: {failing}");
    }
}
