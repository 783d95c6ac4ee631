use state::{Command, KeyChange, KeyVersion, RewrapDataKeys, RotationKind, SecretUid};

use crate::records::rebuilt;
use crate::support::kms::{grant, grant_id, key, rotate, terms};
use crate::support::node::Node;

#[test]
fn bootstrap_changes_access_but_secret_writes_do_not() {
    let empty = Node::empty();
    assert!(empty.state.is_authorization_unchanged(&empty.state.clone()));
    let mut node = Node::new();
    assert!(!node.state.is_authorization_unchanged(&empty.state));

    let before = node.state.clone();
    node.create("a", "1", Some("v")).unwrap();
    node.put("a", "2", "w", "AWSCURRENT").unwrap();
    assert_ne!(node.state, before);
    assert!(node.state.is_authorization_unchanged(&before));
}

/// A reloaded state cannot know whether access changed, so it assumes that it did.
#[test]
fn reloaded_state_counts_as_access_change() {
    let node = Node::new();
    let loaded = rebuilt(node.state.records()).unwrap();
    assert_eq!(loaded, node.state);
    assert!(!loaded.is_authorization_unchanged(&node.state));
}

#[test]
fn key_changes_affect_access_but_rewraps_do_not() {
    let mut node = Node::new();
    let id = node.create_key(1);
    let reader = terms(None, "a", None);
    let changes: [&dyn Fn(&mut Node); 8] = [
        &|node| assert_eq!(node.create_key(2), key(2)),
        &|node| assert!(node.change_key(id, KeyChange::Disable).is_ok()),
        &|node| assert!(node.change_key(id, KeyChange::Enable).is_ok()),
        &|node| assert!(node.change_key(id, grant(1, &reader)).is_ok()),
        &|node| assert!(node.change_key(id, KeyChange::Revoke(grant_id(1))).is_ok()),
        &|node| assert!(node.create_alias("a", id).is_ok()),
        &|node| assert!(node.delete_alias("a").is_ok()),
        &|node| assert!(node.change_key(id, rotate(2, RotationKind::OnDemand)).is_ok()),
    ];
    for change in changes {
        let before = node.state.clone();
        change(&mut node);
        assert!(!node.state.is_authorization_unchanged(&before));
    }
    let before = node.state.clone();
    let to = KeyVersion { key: id, material: 2 };
    let cursor = SecretUid(0);
    let next = Some(SecretUid(5));
    let step = RewrapDataKeys { to, cursor, next, secrets: 1, failed: 0, rewraps: Vec::new() };
    node.run(Command::RewrapDataKeys(step)).unwrap();
    node.change_key(id, KeyChange::Enable).unwrap();
    assert!(node.change_key(id, KeyChange::CancelDeletion).is_err());
    assert!(node.delete_alias("a").is_err());
    assert!(node.state.is_authorization_unchanged(&before));
}
