//! Cluster settings and regions.

use std::sync::Arc;

use state::{
    Command, DeleteMode, Level, Outcome, RecordRegions, Refusal, Reseal, Resealed, SealedKey, SealedSetting, SetLevel,
    SetSettings, Setting, SettingKind, State,
};
use types::Region;

use crate::support::node::{Node, namespace, refused};

/// Parses a list in which `home` stands for the region of the test's secrets.
fn regions(names: &str) -> Vec<Region> {
    let parse = |name| if name == "home" { namespace().region } else { Region::parse(name).unwrap() };
    names.split_whitespace().map(parse).collect()
}

fn change(node: &Node, keys: &[&str], names: &str) -> SetSettings {
    let values = keys.iter().map(|key| Setting { key: (*key).into(), value: "x".into() }).collect();
    SetSettings {
        revision: node.state.settings_revision(),
        values,
        secrets: Vec::new(),
        regions: regions(names),
        reductions: Vec::new(),
        hosts: Vec::new(),
    }
}

fn set(node: &mut Node, keys: &[&str], names: &str) -> Outcome {
    node.run(Command::SetSettings(change(node, keys, names)))
}

fn record(node: &mut Node, names: &str) -> Outcome {
    node.run(Command::RecordRegions(RecordRegions { regions: regions(names) }))
}

fn served(state: &State, file: &str) -> Vec<Region> {
    state.served_regions(&Arc::new(regions(file))).to_vec()
}

fn downgrade(node: &mut Node) -> Outcome {
    node.run(Command::SetLevel(SetLevel { from: Level(3), to: Level(2), held: true }))
}

#[test]
fn concurrent_change_conflicts() {
    let mut node = Node::at_newest_level();
    let late = change(&node, &["usage.trial"], "");
    set(&mut node, &["usage.currency"], "").unwrap();
    assert_eq!(node.run(Command::SetSettings(late)), Err(Refusal::Conflict));
}

#[test]
fn only_settings_from_an_operator_block_a_downgrade() {
    let mut node = Node::at_level(Level(3));
    record(&mut node, "a b").unwrap();
    for (keys, names) in [(&["usage.currency"][..], ""), (&[], "a")] {
        set(&mut node, keys, names).unwrap();
        assert!(refused(&downgrade(&mut node)).1.contains("settings"));
    }
    set(&mut node, &[], "").unwrap();
    downgrade(&mut node).unwrap();
    assert_eq!(node.state.settings(), None);
    assert!(refused(&record(&mut node, "a")).1.contains("needs level 3"));
    assert!(refused(&set(&mut node, &["usage.currency"], "")).1.contains("finalize"));
}

#[test]
fn files_extend_recorded_regions_but_not_set_ones() {
    let mut node = Node::at_newest_level();
    assert_eq!(served(&node.state, "c b"), regions("c b"));
    record(&mut node, "a b").unwrap();
    assert_eq!(served(&node.state, "c b"), regions("a b c"));
    set(&mut node, &[], "b a").unwrap();
    record(&mut node, "c").unwrap();
    assert_eq!(served(&node.state, "c"), regions("b a"));
}

#[test]
fn region_with_data_is_never_removed() {
    let mut node = Node::at_newest_level();
    record(&mut node, "home a").unwrap();
    node.create("s", "v", Some("x")).unwrap();
    assert!(refused(&set(&mut node, &["usage.trial"], "a")).1.contains("still holds data"));
    assert_eq!(node.state.settings_revision(), 0);
    record(&mut node, "b").unwrap();
    assert_eq!(served(&node.state, "b"), regions("b home"));
}

#[test]
fn write_planned_before_removal_conflicts() {
    let mut node = Node::at_newest_level();
    let planned_at = node.index;
    set(&mut node, &[], "a").unwrap();
    let mut late = node.proposal(Command::CreateSecret(node.create_command("s", "v", Some("x"))));
    late.decided_at = planned_at;
    assert_eq!(node.apply(late), Err(Refusal::Conflict));
}

#[test]
fn point_in_time_restore_keeps_newest_settings_and_regions_with_data() {
    let mut node = Node::at_newest_level();
    set(&mut node, &["usage.trial"], "home unused").unwrap();
    node.create("s", "v", Some("x")).unwrap();
    let earlier = node.state.clone();
    node.delete("s", DeleteMode::Force).unwrap();
    set(&mut node, &["usage.currency"], "a").unwrap();
    let restored = node.state.with_secrets_of(&earlier).unwrap();
    assert_eq!(served(&restored, "z"), regions("a home"));
    assert_eq!(restored.settings().unwrap().values, node.state.settings().unwrap().values);
}

#[test]
fn secrets_are_resealed_and_never_cloned() {
    let mut node = Node::at_newest_level();
    let keys = ["audit.syslog.address", "notify.smtp.address", "notify.allow_hosts", "oidc.allow_hosts"];
    let key: Arc<str> = "audit.https.url".into();
    let from: Arc<[u8]> = [1].into();
    let to: Arc<[u8]> = [2].into();
    let secrets = vec![SealedSetting { key: key.clone(), sealed: from.clone() }];
    node.run(Command::SetSettings(SetSettings { secrets, ..change(&node, &keys, "a home") })).unwrap();
    let key = SealedKey::Setting(key);
    node.run(Command::Reseal(Reseal { keys: vec![Resealed { key: key.clone(), from, to: to.clone() }] })).unwrap();
    assert!(node.state.sealed_keys().any(|(found, sealed)| found == key && *sealed == to));

    let clone = node.state.clone().into_cloned_cluster(Vec::new(), state::SigningKeys::Keep);
    let settings = clone.settings().unwrap();
    assert_eq!(settings.values.iter().map(|it| &*it.key).collect::<Vec<_>>(), ["oidc.allow_hosts"]);
    assert!(settings.secrets.is_empty());
    assert_eq!(served(&clone, "z"), regions("a home"));
}

#[test]
fn tokens_in_urls_are_redacted() {
    for (url, shown) in [
        ("https://siem.example.com:8088/events", "https://siem.example.com:8088/events"),
        ("https://siem.example.com/events?token=a/b@c", "https://siem.example.com/events?****"),
        ("https://a:b@siem.example.com/v1/0123456789abcdef0123", "https://****@siem.example.com/v1/****"),
    ] {
        assert_eq!(SettingKind::Url.redact(url), shown);
    }
}

#[test]
fn audit_retention_needs_level_4() {
    let mut node = Node::at_level(Level(4));
    let revert = Command::SetLevel(SetLevel { from: Level(4), to: Level(3), held: true });
    set(&mut node, &["usage.currency", "audit.days"], "").unwrap();
    assert!(refused(&node.run(revert.clone())).1.contains("settings"));
    set(&mut node, &["usage.currency"], "").unwrap();
    node.run(revert).unwrap();
    assert!(refused(&set(&mut node, &["audit.days"], "")).1.contains("finalize"));
}

fn set_hosts(node: &mut Node, names: &str) -> Outcome {
    let hosts = names.split_whitespace().map(Into::into).collect();
    node.run(Command::SetSettings(SetSettings { hosts, ..change(node, &[], "") }))
}

#[test]
fn removed_hosts_are_remembered() {
    let mut node = Node::at_newest_level();
    for (names, removed) in [("a b", ""), ("b", "a"), ("", "b a"), ("a", "b")] {
        set_hosts(&mut node, names).unwrap();
        assert_eq!(node.state.shared_hosts().join(" "), names);
        assert_eq!(node.state.removed_hosts().join(" "), removed);
    }
    for number in 0..2 * types::limits::REMOVED_HOSTS {
        set_hosts(&mut node, &format!("host{number}")).unwrap();
    }
    assert_eq!(node.state.removed_hosts().len(), types::limits::REMOVED_HOSTS);
}

#[test]
fn shared_hosts_do_not_block_a_downgrade() {
    let mut node = Node::at_level(Level(5));
    set_hosts(&mut node, "a").unwrap();
    set_hosts(&mut node, "b").unwrap();
    node.run(Command::SetLevel(SetLevel { from: Level(5), to: Level(4), held: true })).unwrap();
    assert!(!node.state.were_hosts_set());
    assert!(refused(&set_hosts(&mut node, "a")).1.contains("finalize"));
}
