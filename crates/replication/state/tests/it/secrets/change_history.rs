//! The change history that watches resume from.

use state::{Access, Applied, BeginHistory, Command, DeleteMode, Forget, History, TagResource, Touch};
use types::{Tag, limits};

use crate::support::node::Node;

fn begin(node: &mut Node, id: u8) {
    assert_eq!(node.run(Command::BeginHistory(BeginHistory { id: [id; 16] })), Ok(Applied::HistoryBegun));
}

/// Returns `changed_at` and `value_changed_at` of secret `a`.
fn changed(node: &Node) -> (u64, u64) {
    let secret = node.secret("a");
    (secret.changed_at, secret.value_changed_at)
}

fn names_changed(node: &Node, before: &Node) -> Vec<String> {
    let mut names: Vec<_> =
        node.state.secrets_changed_since(&before.state).map(|secret| secret.name.to_string()).collect();
    names.sort_unstable();
    names
}

#[test]
fn history_starts_once_and_omits_earlier_changes() {
    let mut node = Node::new();
    node.create("a", "1", Some("v")).unwrap();
    node.create("b", "1", None).unwrap();
    node.delete("b", DeleteMode::Force).unwrap();
    assert_eq!((changed(&node), node.state.history(), node.state.tombstones_after(0).count()), ((0, 0), None, 0));
    begin(&mut node, 1);
    let history = History { id: [1; 16], since: node.index, forgotten_through: 0 };
    begin(&mut node, 2);
    assert_eq!(node.state.history(), Some(&history));
    assert_eq!(Node::empty().run(Command::BeginHistory(BeginHistory { id: [1; 16] })), Err(state::Refusal::Conflict));
}

#[test]
fn value_changes_are_indexed_separately() {
    let mut node = Node::new();
    begin(&mut node, 1);
    node.create("a", "1", Some("v")).unwrap();
    assert_eq!(changed(&node), (node.index, node.index));
    node.put("a", "2", "w", "AWSPENDING").unwrap();
    assert_eq!(changed(&node), (node.index, node.index));
    let put = node.index;
    let tags = vec![Tag { key: "team".into(), value: "blue".into() }];
    let target = node.secret("a").arn.clone();
    node.run(Command::TagResource(TagResource { target, tags })).unwrap();
    assert_eq!(changed(&node), (node.index, put));

    // A read is not a change.
    let before = node.clone();
    let access = Access { secret: node.secret("a").uid, part: 0 };
    node.run(Command::Touch(Touch { day: node.now.start_of_day(), entries: vec![access] })).unwrap();
    assert!(node.secret("a").last_accessed.is_some());
    assert_eq!((changed(&node), names_changed(&node, &before)), (changed(&before), Vec::new()));

    node.move_stage("a", "AWSCURRENT", "2", "1").unwrap();
    assert_eq!(changed(&node), (node.index, node.index));
    node.delete("a", DeleteMode::Window { days: 7 }).unwrap();
    assert_eq!(changed(&node), (node.index, node.index));
    node.restore("a").unwrap();
    assert_eq!(changed(&node), (node.index, node.index));
    assert_eq!(names_changed(&node, &before), ["a"]);
}

#[test]
fn deleted_secrets_leave_expiring_tombstones() {
    let mut node = Node::at_newest_level();
    begin(&mut node, 1);
    for name in ["a", "b"] {
        node.create(name, "1", Some("v")).unwrap();
    }
    let before = node.clone();
    node.delete("a", DeleteMode::Force).unwrap();
    let first = node.index;
    let gone = |node: &Node, index| -> Vec<String> {
        node.state.tombstones_after(index).map(|gone| gone.name.to_string()).collect()
    };
    assert_eq!((gone(&node, 0), gone(&node, first)), (vec!["a".to_owned()], Vec::new()));
    assert_eq!(node.state.gone(before.secret("a").uid).unwrap().index, first);
    assert_eq!(names_changed(&node, &before), ["a"]);
    node.pass(u64::try_from(limits::SECRET_TOMBSTONE_AGE.as_millis()).unwrap() + 1);
    let idle = node.clone();
    node.delete("b", DeleteMode::Force).unwrap();
    assert_eq!(gone(&node, 0), ["b"]);
    assert_eq!(node.state.history().unwrap().forgotten_through, first);

    // If no other secret is deleted, a system command expires the tombstones.
    let mut node = idle;
    assert!(node.state.needs_gc(0, node.now));
    node.run(Command::Forget(Forget { results_through: 0 })).unwrap();
    assert_eq!((gone(&node, 0), node.state.history().unwrap().forgotten_through), (Vec::new(), first));
    assert!(!node.state.needs_gc(0, node.now));
}
