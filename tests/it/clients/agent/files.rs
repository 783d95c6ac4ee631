//! The agent renders files, reports failed updates, starts without a cluster, and rejects an invalid configuration.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use rustix::process::Signal;
use testkit::process::signal;
use testkit::{Cluster, WAIT_TIMEOUT, until};

use super::{as_root, create, put};
use crate::support::agent::Agent;

fn wait_for_content(path: &Path, expected: &str) {
    let has_content = || Ok(fs::read_to_string(path).is_ok_and(|text| text == expected).then_some(()));
    until(&format!("{} to be {expected:?}", path.display()), WAIT_TIMEOUT, has_content).unwrap();
}

#[ignore = "cluster"]
#[test]
fn files_follow_changes_after_a_start_without_the_cluster() {
    let cluster = Cluster::start(1).unwrap();
    let dir = tempfile::tempdir().unwrap();
    create(&cluster, "app/db", r#"{"password": "one"}"#);
    create(&cluster, "app/api", "key");
    create(&cluster, "apple", "other");
    let [template, path, updates] = ["template", "app.conf", "updates"].map(|name| dir.path().join(name));
    fs::write(&template, "{{ secret('app/db').password }}\n").unwrap();
    let command = format!("cat {} >> {}", path.display(), updates.display());
    let file = format!("[[file]]\ntemplate = {template:?}\npath = {path:?}\nmode = '0400'\non_change = {command:?}");
    cluster.kill_9(&[1]).unwrap();
    let mut agent = Agent::start(as_root(&cluster), &format!("prefetch = ['app/', 'missing']\n{file}"));
    assert_eq!(agent.command("status").run().unwrap().code, Some(1));

    cluster.restart(1).unwrap();
    agent.wait_until_ready();
    assert_eq!(agent.command("status").run().unwrap().success().unwrap(), "ready\n");
    assert_eq!((fs::read_to_string(&path).unwrap().as_str(), agent.metric("cache_entries")), ("one\n", 2));
    assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o400);
    wait_for_content(&updates, "one\n");
    put(&cluster, "app/db", r#"{"password": "two"}"#);
    wait_for_content(&updates, "one\ntwo\n");

    let limits = fs::read_to_string(format!("/proc/{}/limits", agent.pid())).unwrap();
    let core = limits.lines().find_map(|line| line.strip_prefix("Max core file size")).unwrap();
    assert_eq!(core.split_whitespace().collect::<Vec<_>>(), ["0", "0", "bytes"]);
    assert_eq!(agent.terminate(), Some(0));

    fs::write(&template, "{{ secret(").unwrap();
    let config = dir.path().join("agent.toml");
    for settings in [file.as_str(), "max_stale = 60", "web_identity_token_file = 'missing'"] {
        fs::write(&config, format!("listen = '127.0.0.1:0'\ntoken_file = 'token'\n{settings}")).unwrap();
        let rejected = cluster.conclave(["agent", "--config"]).args([&config]).run().unwrap();
        assert!(rejected.code == Some(2) && !dir.path().join("token").exists(), "{rejected:?}");
    }
}

#[ignore = "cluster"]
#[test]
fn change_reaches_the_service_or_shows_in_the_status() {
    let cluster = Cluster::start(1).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name);
    let pair = |number: u32| format!(r#"{{"cert": {number}, "key": {number}}}"#);
    create(&cluster, "tls", &pair(1));
    fs::create_dir(path("out")).unwrap();
    let script = "cd \"$0\" && test ! -e busy && echo $(cat out/cert out/key) >> loaded";
    let settings = ["cert", "key"].map(|name| {
        let template = path(name);
        let output = path("out").join(name);
        fs::write(&template, format!("{{{{ secret('tls').{name} }}}}\n")).unwrap();
        format!(
            "[[file]]\ntemplate = {template:?}\npath = {output:?}\non_change = ['sh', '-c', {script:?}, {:?}]\n",
            dir.path()
        )
    });
    let start = || Agent::start(as_root(&cluster), &settings.concat());
    let wait_for_status = |agent: &Agent, warning: &str| {
        let has_warning = || Ok(agent.command("status").run()?.stderr.contains(warning).then_some(()));
        until(warning, WAIT_TIMEOUT, has_warning).unwrap();
        assert_eq!(agent.metric("failing_files"), 1);
    };
    let mut agent = start();
    wait_for_content(&path("loaded"), "1 1\n");

    fs::write(path("busy"), "").unwrap();
    put(&cluster, "tls", &pair(2));
    wait_for_status(&agent, "`[[file]]` 1 has not been reloaded");
    assert_eq!(agent.terminate(), Some(0));
    fs::remove_file(path("busy")).unwrap();
    let agent = start();
    wait_for_content(&path("loaded"), "1 1\n2 2\n");

    let wait_until_delivered = || {
        let is_delivered =
            || Ok((fs::read_dir(path("out"))?.count() == 2 && agent.metric("failing_files") == 0).then_some(()));
        until("the markers and the warnings to disappear", WAIT_TIMEOUT, is_delivered).unwrap();
    };
    wait_until_delivered();
    fs::rename(path("out"), path("removed")).unwrap();
    wait_for_status(&agent, "cannot write `[[file]]` 1: No such file");
    fs::create_dir(path("out")).unwrap();
    wait_for_content(&path("loaded"), "1 1\n2 2\n2 2\n");
    wait_until_delivered();

    fs::write(path("key"), "{{ secret(").unwrap();
    signal(agent.pid(), Signal::HUP);
    wait_for_status(&agent, "cannot read the new template of `[[file]]` 2");
    fs::write(path("key"), "key={{ secret('tls').key }}").unwrap();
    signal(agent.pid(), Signal::HUP);
    wait_for_content(&path("loaded"), "1 1\n2 2\n2 2\n2 key=2\n");
    wait_until_delivered();
}
