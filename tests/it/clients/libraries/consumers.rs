//! Every client that follows a secret tells the cluster which version it has applied.

use std::fs;

use serde_json::Value;
use testkit::{Cluster, WAIT_TIMEOUT, until};

use super::driver::{Environment, Libraries, each};
use crate::clients::run::{Background, conclave, shell, write};
use crate::support::agent::Agent;

const SECRET: &str = "db";

#[ignore = "cluster, python, go"]
#[test]
fn followers_become_current_once_they_have_applied_a_version() {
    let cluster = Cluster::start(1).unwrap();
    write(&cluster, "secret create db", "one");
    // An access key shows that the user agent does not break signatures.
    let names = ["CONCLAVE_ENDPOINTS", "CONCLAVE_CA", "AWS_REGION", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"];
    let environment: Environment = names.map(|name| (name, cluster.variable(name).unwrap().to_owned())).into();
    let libraries = Libraries::install(&cluster);
    let mut drivers = libraries.start("access key", &environment);
    each(&mut drivers, |driver| drop(driver.value("cache", SECRET)));
    let [template, path, broken] = ["template", "rendered", "broken"].map(|name| cluster.dir().join(name));
    fs::write(&template, "{{ secret('db') }}").unwrap();
    let file =
        format!("[[file]]\ntemplate = {template:?}\npath = {path:?}\non_change = ['test', '!', '-e', {broken:?}]");
    let agent = Agent::start(cluster.program(cluster.provision().binary()), &file);
    let supervise = |action| {
        let program = shell(&cluster, &format!("--env V=db --on-change {action}"), "trap '' HUP; exec sleep 600");
        Background::start(&cluster, action, &program)
    };
    let _restarted = supervise("restart");
    let signalled = supervise("HUP");
    let signalled = signalled.child.id();
    wait_for_states(&cluster, &[]);

    // SIGHUP does not change a program's environment.
    fs::write(&broken, "").unwrap();
    write(&cluster, "secret put db", "two");
    wait_for_states(&cluster, &[(agent.pid(), "old"), (signalled, "old")]);
    fs::remove_file(&broken).unwrap();
    wait_for_states(&cluster, &[(signalled, "old")]);

    agent.wait_for_value(SECRET, "two");
    write(&cluster, "secret put db", "three");
    wait_for_states(&cluster, &[(agent.pid(), "unknown"), (signalled, "old")]);
}

/// Waits until the six followers are listed, and all are current except for these processes.
fn wait_for_states(cluster: &Cluster, exceptions: &[(u32, &str)]) {
    let is_expected = |consumer: &Value| {
        let exception = exceptions.iter().find(|(pid, _)| consumer["pid"] == *pid);
        consumer["source"] == "watch" && consumer["state"] == exception.map_or("current", |(_, state)| state)
    };
    let mut report = Value::Null;
    let waited = until("the consumers' states", WAIT_TIMEOUT, || {
        // The report of a node that has just started is incomplete, so the exit code does not matter.
        report = serde_json::from_str(&conclave(cluster, "secret consumers db --output json").run()?.stdout)?;
        let consumers = report["consumers"].as_array().unwrap();
        Ok((consumers.len() == 6 && consumers.iter().all(is_expected)).then_some(()))
    });
    assert!(waited.is_ok(), "{waited:?}: expected {exceptions:?} in {report:#}");
}
