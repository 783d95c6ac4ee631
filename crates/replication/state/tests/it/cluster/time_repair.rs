//! Moving log time back to the present.

use state::{
    Command, DeleteMode, EndSession, NotePassword, Outcome, Password, PutLoginProfile, Quota, Refusal, RepairTime,
    SetQuota,
};
use types::{Timestamp, limits};

use crate::support::iam::key;
use crate::support::node::{HOUR_MS, Node, START, account};

const PRESENT: Timestamp = START.plus_days(1);
const FUTURE: Timestamp = START.plus_days(3_650);

/// Applies one command under a wrong clock.
fn jump(node: &mut Node) {
    node.now = FUTURE;
    node.create("during", "0", Some("v")).unwrap();
    node.now = PRESENT;
}

fn repair(node: &mut Node) -> Outcome {
    node.run(Command::RepairTime(RepairTime { agreed: PRESENT }))
}

#[test]
fn recovery_windows_keep_their_length() {
    let mut node = Node::at_newest_level();
    node.create("before", "1", None).unwrap();
    node.delete("before", DeleteMode::Window { days: 30 }).unwrap();
    jump(&mut node);
    node.delete("during", DeleteMode::Window { days: 7 }).unwrap();
    node.create_role("role");
    node.create_policy("policy", "kms:*");
    repair(&mut node).unwrap();
    let dates = |name: &str| (node.secret(name).created, node.secret(name).deletion.unwrap().due);
    assert_eq!(dates("before"), (START, START.plus_days(30)));
    assert_eq!(dates("during"), (PRESENT, PRESENT.plus_days(7)));
    assert_eq!(node.state.time(), PRESENT);
}

#[test]
fn versions_age_again() {
    let mut node = Node::at_newest_level();
    node.run(Command::SetQuota(SetQuota { quota: Quota::VersionsPerSecret, value: 10 })).unwrap();
    jump(&mut node);
    for version in 1..10 {
        node.put("during", &version.to_string(), "v", "AWSCURRENT").unwrap();
    }
    repair(&mut node).unwrap();
    assert!(node.put("during", "10", "v", "AWSCURRENT").is_err());
    node.pass(25 * HOUR_MS);
    node.put("during", "10", "v", "AWSCURRENT").unwrap();
}

#[test]
fn lockout_ends_and_revocation_stays() {
    let mut node = Node::at_newest_level();
    jump(&mut node);
    let user = node.create_user("ann");
    let password = Some(Password { hash: b"hash".as_slice().into(), must_change: false });
    let profile = PutLoginProfile { user, user_changed_at: node.index, decided_on: 0, password };
    node.run(Command::PutLoginProfile(profile)).unwrap();
    let decided_on = node.index;
    let attempt = |is_right| Command::NotePassword(NotePassword { user: Some(user), decided_on, is_right });
    for _ in 0..limits::MFA_FAILURES_BEFORE_LOCKOUT {
        node.run(attempt(false)).unwrap();
    }
    assert!(node.run(attempt(true)).is_err());
    let end = EndSession {
        account: account(),
        id: key("ASIAANN"),
        until: FUTURE,
        not_after: PRESENT,
        holder: None,
        role: None,
    };
    node.run(Command::EndSession(end)).unwrap();
    repair(&mut node).unwrap();
    node.run(attempt(true)).unwrap();
    assert!(node.state.is_session_revoked(&key("ASIAANN")));
}

#[test]
fn leader_must_agree_with_quorum() {
    let mut node = Node::at_newest_level();
    jump(&mut node);
    node.now = START;
    assert_eq!((repair(&mut node), node.state.time()), (Err(Refusal::Conflict), FUTURE));
}
