//! The limits on signed-out sessions and deleted identities.

use state::{
    Command, Counters, DeletedIdentity, EndSession, EndedSession, IdentityChange, Level, Record, RecordKey, RecordKind,
    StateBuilder,
};
use types::{IdentityKind, Timestamp, limits};

use crate::support::iam::{id, key};
use crate::support::node::{Node, account};

/// Adds `count` records, which is much faster than applying as many commands.
fn load(node: &mut Node, kind: RecordKind, count: usize, record: impl Fn(u64) -> Record) {
    let mut records = Vec::new();
    let mut builder = StateBuilder::default();
    for (key, known) in node.state.records() {
        if let Record::Counters(counters) = known {
            let next_uid = counters.next_uid + count as u64;
            records.extend((counters.next_uid..next_uid).map(|id| (RecordKey { kind, id, part: 0 }, record(id))));
            records.push((key, Record::Counters(Counters { next_uid, ..counters })));
        } else {
            records.push((key, known));
        }
    }
    records.sort_by_key(|(key, _)| *key);
    for (key, record) in records {
        builder.push(key, record).unwrap();
    }
    node.state = builder.finish().unwrap();
}

/// Returns a node on which distinct subjects have used up the share of role 1.
fn with_full_role() -> Node {
    let mut node = Node::at_newest_level();
    let until = node.now;
    let role = Some(id(IdentityKind::Role, 1));
    load(&mut node, RecordKind::EndedSession, limits::REVOKED_SESSIONS_PER_ROLE, |uid| {
        let holder = Some(id(IdentityKind::User, uid));
        Record::EndedSession(
            EndedSession { uid, account: account(), id: key(&format!("ASIA{uid}")), until, holder, role }.into(),
        )
    });
    node
}

fn fits(node: &mut Node, role: u64, not_after: Timestamp) -> bool {
    let role = Some(id(IdentityKind::Role, role));
    let end = EndSession { account: account(), id: key("ASIANEW"), until: node.now, not_after, holder: None, role };
    node.run(Command::EndSession(end)).is_ok()
}

#[test]
fn one_role_cannot_fill_the_sign_out_list() {
    let mut node = with_full_role();
    let now = node.now;
    assert!(!fits(&mut node, 1, now));
    assert!(fits(&mut node, 2, now));
}

#[test]
fn expired_sign_outs_are_retained_but_not_counted_after_a_suspension() {
    let mut node = with_full_role();
    let before = node.now;
    node.now = before.plus_days(30);
    assert!(fits(&mut node, 1, before));
    assert!(node.state.is_session_revoked(&key("ASIA100")));
}

#[test]
fn forgetting_a_deleted_identity_revokes_its_descendants() {
    let mut node = Node::at_level(Level(7));
    let [first, last] = ["first", "last"].map(|name| node.create_user(name));
    let since = node.index;
    node.change_identity(IdentityChange::DeleteUser(first)).unwrap();
    load(&mut node, RecordKind::DeletedIdentity, limits::DELETED_IDENTITIES_PER_ACCOUNT - 1, |uid| {
        let id = Some(id(IdentityKind::Role, uid));
        Record::DeletedIdentity(
            DeletedIdentity { uid, account: account(), id, name: "job".into(), sessions_revoked_at: 0 }.into(),
        )
    });
    assert!(node.state.is_ancestor_unrevoked(account(), first, since));
    node.change_identity(IdentityChange::DeleteUser(last)).unwrap();
    assert_eq!([first, last].map(|user| node.state.is_ancestor_unrevoked(account(), user, since)), [false, true]);
}
