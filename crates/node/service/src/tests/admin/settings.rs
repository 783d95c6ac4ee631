//! Tests of changes to the cluster settings.

use std::sync::OnceLock;

use api::settings::{SettingContentInput, SettingValueInput, UpdateSettingsInput};
use state::{Command, SetSettings, Setting, SettingKey};
use types::{ApiError, ErrorCode};

use crate::admin::settings::{SettingValues, SettingsValidator, UpdateSettings, reductions};
use crate::tests::support::world::{World, bytes, text};

const URL: &str = "audit.https.url";
const TOKEN: (&str, &str) = ("audit.https.authorization_file", "Bearer canary-token");

fn input(settings: &[(&str, &str)]) -> UpdateSettingsInput {
    let is_file = |(key, _): &&(&str, &str)| SettingKey::named(key).is_some_and(|key| key.kind.is_file());
    let contents = settings.iter().filter(is_file);
    let contents = contents.map(|(key, value)| SettingContentInput { key: text(key), setting_content: bytes(value) });
    let values = settings.iter().filter(|setting| !is_file(setting));
    let values = values.map(|(key, value)| SettingValueInput { key: text(key), value: text(value) });
    UpdateSettingsInput { values: Some(values.collect()), contents: Some(contents.collect()), ..Default::default() }
}

async fn set(world: &World, settings: &[(&str, &str)]) -> Result<u64, ApiError> {
    Ok(world.write::<UpdateSettings>(input(settings)).await?.revision)
}

fn stored(world: &World, key: &str) -> Option<String> {
    let values = SettingValues::open(&world.state(), &world.barrier);
    values.get(SettingKey::named(key).unwrap()).unwrap().map(str::to_owned)
}

#[tokio::test]
async fn concurrent_change_is_kept() {
    let world = World::new();
    world.before_next_proposal(|cluster| {
        let values = vec![Setting { key: "usage.trial".into(), value: "none".into() }];
        let other = SetSettings {
            revision: 0,
            values,
            secrets: Vec::new(),
            regions: Vec::new(),
            reductions: Vec::new(),
            hosts: Vec::new(),
        };
        cluster.commit(Command::SetSettings(other)).unwrap();
    });
    assert_eq!(set(&world, &[("usage.currency", "EUR")]).await, Ok(2));
    assert_eq!((stored(&world, "usage.trial"), stored(&world, "usage.currency")), (text("none"), text("EUR")));
    assert_eq!(set(&world, &[("usage.currency", "EUR")]).await, Ok(2), "an unchanged value is not a change");

    let outdated = UpdateSettingsInput { revision: Some(1), ..input(&[("usage.currency", "CHF")]) };
    assert_eq!(world.write::<UpdateSettings>(outdated).await.unwrap_err().code, ErrorCode::InvalidRequest);
}

#[tokio::test]
async fn stored_credential_cannot_be_redirected() {
    let world = World::new();
    set(&world, &[(URL, "https://a.example.com/"), TOKEN]).await.unwrap();
    assert!(!format!("{:?}", world.state().settings()).contains("canary"));
    for redirect in [(URL, "https://b.example.com/"), ("audit.https.ca", "another CA")] {
        assert!(set(&world, &[redirect]).await.unwrap_err().message.contains("another destination"));
        set(&world, &[redirect, TOKEN]).await.unwrap();
    }
    let unset = |key: &str| UpdateSettingsInput { unset: Some(vec![key.to_owned()]), ..Default::default() };
    assert!(world.write::<UpdateSettings>(unset("audit.https.ca")).await.is_err());
    set(&world, &[("usage.currency", "EUR")]).await.unwrap();
    assert_eq!(stored(&world, TOKEN.0), text(TOKEN.1));
    world.write::<UpdateSettings>(unset("audit")).await.unwrap();
    assert_eq!((stored(&world, URL), stored(&world, TOKEN.0)), (None, None));
}

#[tokio::test]
async fn invalid_change_stores_nothing() {
    let world = World::new();
    let validator: SettingsValidator =
        Box::new(|_, section, _| if section == "oidc" { Err("rejected".to_owned()) } else { Ok(()) });
    world.pipeline.extension::<OnceLock<SettingsValidator>>().get_or_init(|| validator);
    let large = "x".repeat(100_000);
    for (settings, reason) in [
        (&[][..], "changes no setting"),
        (&[("node.data_dir", "/")], "not a cluster setting"),
        (&[("usage.trial", "none"), ("usage.trial", "none")], "twice"),
        (&[("usage.trial", " ")], "empty"),
        (&[("notify.ca", large.as_str())], "larger than"),
        (&[("cluster.regions", "[]")], "at least one region"),
        (&[("cluster.regions", "['a', 'a']")], "twice"),
        (&[("cluster.regions", "['Upper']")], "lower-case"),
        (&[("usage.trial", "none"), ("oidc.allow_hosts", "[]")], "rejected"),
    ] {
        let error = set(&world, settings).await.unwrap_err();
        assert!(error.code == ErrorCode::InvalidParameter && error.message.contains(reason), "{error:?}");
    }
    let values = Some(vec![SettingValueInput { key: text(TOKEN.0), value: text("root.keyfile") }]);
    let error = world.write::<UpdateSettings>(UpdateSettingsInput { values, ..Default::default() }).await.unwrap_err();
    assert!(error.message.contains("not a path"), "{error:?}");
    assert_eq!(world.state().settings(), None);
}

#[tokio::test]
async fn shared_hosts_change_only_by_name() {
    let world = World::new();
    let unset = |key: &str| UpdateSettingsInput { unset: Some(vec![key.to_owned()]), ..Default::default() };
    set(&world, &[("cluster.hosts", "['LB.example', 'lb.example', 'fd00:0::1']")]).await.unwrap();
    set(&world, &[("usage.currency", "EUR")]).await.unwrap();
    world.write::<UpdateSettings>(unset("cluster")).await.unwrap();
    assert_eq!(world.state().shared_hosts().join(" "), "lb.example fd00::1");
    world.write::<UpdateSettings>(unset("cluster.hosts")).await.unwrap();
    assert_eq!(stored(&world, "cluster.hosts"), None);
}

#[tokio::test]
async fn removed_region_is_rejected_at_once() {
    let world = World::new();
    set(&world, &[("cluster.regions", "['eu-west-1']")]).await.unwrap();
    assert!(world.create("s", Some("x")).await.unwrap_err().message.contains("[eu-west-1]"));
}

#[tokio::test]
async fn record_names_the_host_of_a_url_but_not_its_token() {
    let world = World::new();
    let url =
        SettingContentInput { key: text(URL), setting_content: bytes("https://u:canary@siem.example/in?t=canary") };
    let mut input = input(&[TOKEN]);
    input.contents.as_mut().unwrap().push(url);
    world.write::<UpdateSettings>(input).await.unwrap();
    let (_, audit::Value::List(contents)) = world
        .trail
        .records()
        .pop()
        .unwrap()
        .record
        .parameters
        .into_iter()
        .find(|(name, _)| name == "contents")
        .unwrap()
    else {
        panic!("the contents are not a list");
    };
    let entry = |fields: &[(&str, &str)]| {
        audit::Value::Map(
            fields.iter().map(|&(name, value)| (name.to_owned(), audit::Value::Text(value.to_owned()))).collect(),
        )
    };
    assert!(
        contents
            == [entry(&[("key", TOKEN.0)]), entry(&[("key", URL), ("value", "https://****@siem.example/in?****")])]
    );
}

const DAYS: &str = "audit.days";

/// Lets time pass, applies the reductions that are due as the leader would, and returns the stored `audit.days`.
fn retention_after(world: &World, days: u64) -> Option<String> {
    world.pass_days(days);
    world.pass_minutes(1);
    let now = world.cluster.lock().next_stamp();
    if let Some(command) = reductions::due_command(&world.state(), &world.barrier, now).unwrap() {
        world.cluster.lock().commit(command).unwrap();
    }
    stored(world, DAYS)
}

#[tokio::test]
async fn lower_retention_waits_seven_days() {
    let world = World::new();
    let revision = set(&world, &[(DAYS, "30"), ("audit.max_bytes", "0x4000_0000")]).await;
    assert_eq!((retention_after(&world, 6), stored(&world, "audit.max_bytes")), (None, None));
    assert_eq!(set(&world, &[(DAYS, "30")]).await, revision, "repeating a request changes nothing");
    set(&world, &[(DAYS, "1")]).await.unwrap();
    assert_eq!((retention_after(&world, 6), stored(&world, "audit.max_bytes")), (None, text("1073741824")));
    set(&world, &[("usage.currency", "EUR")]).await.unwrap();
    assert_eq!(retention_after(&world, 1), text("1"));

    set(&world, &[(DAYS, "2555")]).await.unwrap();
    let unset = UpdateSettingsInput { unset: Some(vec![DAYS.to_owned()]), ..Default::default() };
    world.write::<UpdateSettings>(unset).await.unwrap();
    assert_eq!(retention_after(&world, 6), text("2555"));
    assert_eq!(retention_after(&world, 1), None);
}

#[tokio::test]
async fn reduction_is_cancelled_by_request_and_restore() {
    let world = World::new();
    for days in ["2555", "25", "2555"] {
        set(&world, &[(DAYS, days)]).await.unwrap();
    }
    assert_eq!(retention_after(&world, 8), text("2555"));

    set(&world, &[(DAYS, "25")]).await.unwrap();
    world.cluster.lock().start_epoch();
    assert_eq!(world.state().settings().unwrap().reductions, []);
}

#[tokio::test]
async fn node_limits_survive_a_restore() {
    for (key, value) in [
        ("client.trusted_proxies", "['10.0.0.9']"),
        ("keys.retire_barrier_terms", "true"),
        ("limits.request_burst", "5"),
        ("reads.lease", "true"),
    ] {
        let world = World::new();
        set(&world, &[(key, value)]).await.unwrap();
        world.cluster.lock().start_epoch();
        assert_eq!(stored(&world, key), text(value));
    }
}
