//! Tests that a misbehaving rotator process costs only one attempt of a step.

use std::time::Duration;

use rotation::Step;
use rotators::{ChildCommand, Config, Database, Kind, RotatorAllowlist};
use serde_json::json;
use tokio::task::JoinSet;

use crate::mock_store::Secret;

async fn failure_from_script(script: &str, timeout: Duration) -> String {
    let reach =
        RotatorAllowlist { hosts: vec!["db".to_owned()], users: vec!["*".to_owned()], ..RotatorAllowlist::default() };
    let kind = Kind::BuiltIn { database: Database::Postgres, reach, tls_mode: None };
    let config = Config { kind, ca: None, timeout, at_once: 1 };
    let helper = ChildCommand { program: "/bin/sh".into(), arguments: vec!["-c".into(), script.into()] };
    let value = json!({"engine": "postgres", "host": "db", "username": "app", "password": "hunter2"});
    let secret = Secret::new(value.clone(), json!(null));
    let rotator = rotators::rotator(&config, Some(&helper)).unwrap();
    let failure = secret.rotation(2).step(&*rotator, Step::TestSecret).await.unwrap_err().message;
    assert_eq!(secret.current(), (1, value));
    failure
}

#[tokio::test]
async fn crashed_hung_or_garbled_child_fails_step() {
    let long = Duration::from_secs(60);
    let mut trials = JoinSet::new();
    for (script, timeout, expected) in [
        ("exit 3", long, "crashed (exit status: 3"),
        ("kill -9 $$", long, "crashed (signal: 9"),
        ("exec sleep 1000", Duration::from_secs(1), "timed out after 1s"),
        ("printf '\\001\\000\\000\\000\\377'; exec sleep 1000", long, "no valid response"),
        ("printf '\\377\\377\\377\\377'; exec sleep 1000", long, "no valid response: a frame of 4294967295 bytes"),
    ] {
        trials.spawn(async move {
            let failure = failure_from_script(script, timeout).await;
            assert!(failure.contains(expected), "{script}: {failure}");
        });
    }
    trials.join_all().await;
}

#[tokio::test]
async fn missing_binary_fails_step() {
    let reach =
        RotatorAllowlist { hosts: vec!["db".to_owned()], users: vec!["*".to_owned()], ..RotatorAllowlist::default() };
    let kind = Kind::BuiltIn { database: Database::Postgres, reach, tls_mode: None };
    let config = Config { kind, ca: None, timeout: Duration::from_secs(60), at_once: 1 };
    let helper = ChildCommand { program: "/nowhere".into(), arguments: Vec::new() };
    let rotator = rotators::rotator(&config, Some(&helper)).unwrap();
    let secret = Secret::new(json!({}), json!(null));
    let failure = secret.rotation(2).step(&*rotator, Step::TestSecret).await.unwrap_err().message;
    assert!(failure.contains("cannot start"), "{failure}");
}
