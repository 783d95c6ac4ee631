//! When versions were current, and how long they are retained once they are out of use.

use state::{Command, Current, Level, SetLevel};
use types::{ErrorCode, Timestamp, limits};

use crate::support::node::{Node, refused, token};

const DAY_MS: u64 = 86_400_000;

/// Returns a node whose secret has the two-day-old versions 1 (`pinned`), 2 (no label), 3 and 4 (current).
fn node(level: Level) -> Node {
    let mut node = Node::at_level(level);
    node.create("a", "1", Some("v")).unwrap();
    node.move_stage("a", "pinned", "1", "").unwrap();
    for version in ["2", "3", "4"] {
        node.put("a", version, "v", "AWSCURRENT").unwrap();
    }
    node.pass(2 * DAY_MS);
    node
}

/// Writes until the quota stops it, and returns which of the first four versions remain.
fn burst(node: &mut Node) -> Vec<&'static str> {
    let first = node.secret("a").next_part;
    let mut writes = (first..).map(|number| node.put("a", &format!("new{number}x"), "v", "AWSCURRENT"));
    let rejected = writes.by_ref().take(2 * limits::VERSIONS_PER_SECRET).find(Result::is_err).unwrap();
    assert_eq!(refused(&rejected).0, ErrorCode::LimitExceeded);
    ["1", "2", "3", "4"].into_iter().filter(|id| node.secret("a").version(&token(id)).is_some()).collect()
}

fn moves(node: &Node) -> Vec<(u64, Timestamp)> {
    node.secret("a").label_history.as_ref().unwrap().current.iter().map(|event| (event.part, event.at)).collect()
}

#[test]
fn burst_evicts_only_versions_that_were_out_of_use() {
    let mut node = node(Level::NEWEST);
    node.move_stage("a", "pinned", "", "1").unwrap();
    assert_eq!(burst(&mut node), ["1", "3", "4"]);

    node.pass(DAY_MS + 1_000);
    assert_eq!(burst(&mut node), [""; 0]);
}

#[test]
fn level_6_evicts_by_creation_date() {
    let mut node = node(Level(6));
    node.move_stage("a", "pinned", "", "1").unwrap();
    assert_eq!(burst(&mut node), [""; 0]);
    assert_eq!(node.secret("a").label_history, None);
}

#[test]
fn version_is_not_evicted_by_the_write_that_takes_its_label() {
    let mut node = Node::at_newest_level();
    node.create("a", "1", Some("v")).unwrap();
    node.put("a", "2", "v", "AWSCURRENT").unwrap();
    node.pass(2 * DAY_MS);
    for number in 2..limits::VERSIONS_PER_SECRET {
        node.put("a", &format!("new{number}x"), "v", "other").unwrap();
    }

    assert_eq!(refused(&node.put("a", "3", "v", "AWSCURRENT")).0, ErrorCode::LimitExceeded);
}

#[test]
fn history_has_every_move_of_the_current_label() {
    let mut node = Node::at_newest_level();
    node.create("a", "1", Some("v")).unwrap();
    let created = node.secret("a").created;
    node.pass(1_000);
    node.put("a", "2", "v", "AWSPENDING").unwrap();
    node.pass(1_000);
    node.move_stage("a", "AWSCURRENT", "2", "1").unwrap();
    let promoted = node.secret("a").last_changed;
    node.pass(1_000);
    node.move_stage("a", "AWSCURRENT", "1", "2").unwrap();

    assert_eq!(moves(&node), [(0, created), (1, promoted), (0, node.secret("a").last_changed)]);
}

#[test]
fn history_is_bounded_and_still_protects_versions() {
    let mut node = node(Level::NEWEST);
    node.move_stage("a", "AWSCURRENT", "2", "4").unwrap();
    for _ in 0..100 {
        node.move_stage("a", "AWSCURRENT", "1", "2").unwrap();
        node.move_stage("a", "AWSCURRENT", "2", "1").unwrap();
    }

    assert_eq!(moves(&node).len(), 104);
    assert_eq!(burst(&mut node), ["1", "2", "3", "4"]);
}

#[test]
fn revert_to_the_floor_keeps_the_history() {
    let mut node = node(Level::FLOOR.next());
    let before = moves(&node);
    node.run(Command::SetLevel(SetLevel { from: Level::FLOOR.next(), to: Level::FLOOR, held: true })).unwrap();
    assert_eq!(moves(&node), before);
}

#[test]
fn old_revert_drops_the_history() {
    let mut node = node(Level(7));
    node.run(Command::SetLevel(SetLevel { from: Level(7), to: Level(6), held: true })).unwrap();
    assert_eq!(node.secret("a").label_history, None);
}

#[test]
fn older_data_proves_only_the_first_and_the_last_period() {
    let mut node = Node::at_level(Level(6));
    node.create("a", "1", Some("v")).unwrap();
    let mut times = vec![node.secret("a").created];
    for version in ["2", "3"] {
        node.pass(1_000);
        node.put("a", version, "v", "AWSCURRENT").unwrap();
        times.push(node.secret("a").last_changed);
    }

    let known: Vec<_> = times.iter().map(|time| node.secret("a").current_at(*time).unwrap()).collect();
    assert_eq!(known, [Current::Version(0), Current::Unknown, Current::Version(2)]);
    assert_eq!(node.secret("a").current_at(Timestamp::from_millis(times[0].as_millis() - 1)), None);
}
