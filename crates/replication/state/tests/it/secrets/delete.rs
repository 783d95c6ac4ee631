use state::{Applied, DeleteMode, Deletion};
use types::Timestamp;

use crate::support::node::{HOUR_MS, Node, namespace};

fn deletion_date(outcome: &state::Outcome) -> Timestamp {
    match outcome {
        Ok(Applied::Deleted { deletion_date, .. }) => *deletion_date,
        other => panic!("not a deletion: {other:?}"),
    }
}

#[test]
fn secret_remains_until_recovery_window_ends() {
    let mut node = Node::new();
    node.create("a", "1", Some("v")).unwrap();
    node.pass(HOUR_MS);
    let date = deletion_date(&node.delete("a", DeleteMode::Window { days: 30 }));
    let secret = node.secret("a");
    assert_eq!(date, node.now.plus_days(30));
    assert_eq!(secret.deletion, Some(Deletion { requested: node.now, due: date }));
    assert_eq!(secret.last_changed, node.now);
    assert_eq!(node.stages("a", "1"), "AWSCURRENT");
    node.pass(31 * 24 * HOUR_MS);
    node.create("b", "1", None).unwrap();
    assert!(node.secret("a").is_scheduled_for_deletion());
}

#[test]
fn second_delete_replaces_recovery_window() {
    let mut node = Node::new();
    node.create("a", "1", Some("v")).unwrap();
    node.delete("a", DeleteMode::Window { days: 7 }).unwrap();
    node.pass(HOUR_MS);
    let date = deletion_date(&node.delete("a", DeleteMode::Window { days: 12 }));
    assert_eq!(date, node.now.plus_days(12));
    assert_eq!(node.secret("a").deletion, Some(Deletion { requested: node.now, due: date }));
}

#[test]
fn force_delete_frees_name_immediately() {
    let mut node = Node::new();
    for scheduled in [false, true] {
        node.create("a", "1", Some("v")).unwrap();
        let old = node.secret("a").clone();
        if scheduled {
            node.delete("a", DeleteMode::Window { days: 7 }).unwrap();
        }
        node.pass(1);
        assert_eq!(deletion_date(&node.delete("a", DeleteMode::Force)), node.now);
        assert_eq!(node.state.secret_count(), 0);
        assert_eq!(node.state.namespace(&namespace()), None);
        assert_eq!(node.state.secret_by_arn(&old.arn), None);
        node.create("a", "1", Some("other")).unwrap();
        let new = node.secret("a");
        assert!(new.uid > old.uid);
        assert_ne!(new.arn, old.arn);
        node.delete("a", DeleteMode::Force).unwrap();
    }
}
