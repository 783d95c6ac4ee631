//! Counting stored bytes, and the quotas on them.

use state::{
    Command, DeleteMode, DeleteSecret, IdentityChange, Level, Owner, PolicyRef, PutResourcePolicy, Quota, Record,
    SetQuota, StorageQuotas, StoredBytes,
};
use types::{ErrorCode, IdentityKind};

use crate::records::rebuilt;
use crate::support::iam::{command, document, id, new_policy, new_user, policy_name};
use crate::support::node::{HOUR_MS, Node, account};

const DENY: &str = r#"{"Statement":{"Effect":"Deny","Action":"*","Resource":"*"}}"#;
const FULL: [StorageQuotas; 2] =
    [StorageQuotas { cluster: 1, per_account: u64::MAX }, StorageQuotas { cluster: u64::MAX, per_account: 1 }];

/// Stands in for the codec. Managed policies are large, so that a few of them use up the reserve.
fn encoded_len(record: &Record) -> usize {
    if matches!(record, Record::ManagedPolicy(_)) { 100_000 } else { 100 }
}

fn count(node: &Node) -> StoredBytes {
    StoredBytes::default().advance(&node.state, encoded_len)
}

fn fits(node: &Node, command: Command, quotas: StorageQuotas) -> bool {
    let (bytes, proposal) = (count(node), node.proposal(command));
    let is_clear = bytes.clearly_fits(&proposal, 0, quotas);
    let Err(error) = bytes.check(node.appended(proposal), quotas, encoded_len) else { return true };
    assert_eq!((error.code, is_clear), (ErrorCode::LimitExceeded, false));
    false
}

#[test]
fn incremental_count_equals_count_after_reload() {
    let mut node = Node::new();
    node.run(Command::SetQuota(SetQuota { quota: Quota::VersionsPerSecret, value: 10 })).unwrap();
    let mut bytes = count(&node);
    let mut usage = |node: &Node| {
        bytes = bytes.advance(&node.state, encoded_len);
        assert_eq!(bytes, StoredBytes::default().advance(&rebuilt(node.records.clone()).unwrap(), encoded_len));
        bytes.of_account(account())
    };
    let empty = usage(&node);
    let user = node.create_user("ann");
    node.create_access_key(Owner::User(user), "AKIAANN").unwrap();
    let with_user = usage(&node);
    assert!(with_user > empty);
    node.create("a", "0", Some("v")).unwrap();
    let policy = r#"{"Statement":{"Effect":"Deny","Principal":"*","Action":"*","Resource":"*"}}"#.into();
    node.run(Command::PutResourcePolicy(PutResourcePolicy { target: node.secret("a").arn.clone(), policy })).unwrap();
    for version in 1..25 {
        node.pass(25 * HOUR_MS);
        node.put("a", &version.to_string(), "v", "AWSCURRENT").unwrap();
        assert!(usage(&node) > with_user);
    }
    node.delete("a", DeleteMode::Force).unwrap();
    assert_eq!(usage(&node), with_user);
}

#[test]
fn full_quota_rejects_only_growth() {
    let mut node = Node::at_newest_level();
    node.create("a", "1", Some("v")).unwrap();
    let (user, policy) = (node.create_user("ann"), PolicyRef::Customer(node.create_policy("p", "kms:*")));
    let inline = |document| command(IdentityChange::PutInlinePolicy { of: user, name: policy_name("p"), document });
    let target = node.secret("a").arn.clone();
    for (command, expected) in [
        (Command::CreateSecret(node.create_command("b", "1", None)), false),
        (Command::PutSecretValue(node.put_command("a", "2", "w", "AWSCURRENT")), false),
        (command(IdentityChange::CreateUser(new_user(id(IdentityKind::User, 999), "bob"))), false),
        (inline(document("kms:*")), false),
        // A retry of a write that has succeeded.
        (Command::PutSecretValue(node.put_command("a", "1", "v", "AWSCURRENT")), true),
        (Command::DeleteSecret(DeleteSecret { target, mode: DeleteMode::Window { days: 7 } }), true),
        (inline(DENY.into()), true),
        (command(IdentityChange::AttachPolicy { to: user, policy }), true),
    ] {
        assert_eq!(FULL.map(|quotas| fits(&node, command.clone(), quotas)), [expected; 2], "{command}");
    }
}

#[test]
fn reserve_for_deny_policies_is_bounded() {
    let mut node = Node::at_newest_level();
    for number in 0..6 {
        let mut policy = new_policy(id(IdentityKind::Policy, 100 + number), &format!("p{number}"), "*");
        policy.document = DENY.into();
        let create = command(IdentityChange::CreatePolicy(policy));
        assert_eq!(FULL.map(|quotas| fits(&node, create.clone(), quotas)), [number < 5; 2]);
        node.run(create).unwrap();
    }
}

#[test]
fn only_explicit_quota_blocks_downgrade() {
    let set = |value| Command::SetQuota(SetQuota { quota: Quota::StoredBytes, value });
    assert!(Node::at_level(Level(3)).run(set(5)).is_err());
    let mut node = Node::at_level(Level(4));
    for (value, effective) in [(5, 5), (0, 9)] {
        node.run(set(value)).unwrap();
        assert_eq!(node.state.storage_quotas(9), StorageQuotas { cluster: effective, per_account: effective });
        assert_eq!(node.state.check_downgrade(Level(3), node.now).is_ok(), value == 0);
    }
}
