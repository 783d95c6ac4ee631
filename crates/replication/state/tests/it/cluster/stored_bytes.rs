//! Counting stored bytes, and the quotas on them.

use state::{
    AccountChange, BeginHistory, ChangeAccount, ChangeIdentity, Command, DeleteMode, DeleteSecret, IdentityChange,
    Level, NewAccount, Owner, PolicyRef, Proposal, PutResourcePolicy, Quota, Record, ReserveUsage, SetDefaultQuota,
    SetLevel, SetQuota, StorageQuotas, StoredBytes,
};
use types::{AccountId, ErrorCode, IdentityKind, Principal, limits};

use crate::records::rebuilt;
use crate::support::iam::{command, document, id, key, new_policy, new_user, policy_name};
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
    let bytes = count(node);
    let proposal = node.proposal(command);
    let is_clear = bytes.clearly_fits(&proposal, 0, quotas);
    let Err(error) = bytes.check(node.appended(proposal), quotas, &ReserveUsage::default(), encoded_len) else {
        return true;
    };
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
    let user = node.create_user("ann");
    let policy = PolicyRef::Customer(node.create_policy("p", "kms:*"));
    let inline = |document| command(IdentityChange::PutInlinePolicy { of: user, name: policy_name("p"), document });
    let target = node.secret("a").arn.clone();
    for (command, expected) in [
        (Command::CreateSecret(node.create_command("b", "1", None)), false),
        (Command::PutSecretValue(node.put_command("a", "2", "w", "AWSCURRENT")), false),
        (command(IdentityChange::CreateUser(new_user(id(IdentityKind::User, 999), "bob"))), false),
        (inline(document("kms:*")), false),
        // A retry of a write that has succeeded.
        (Command::PutSecretValue(node.put_command("a", "1", "v", "AWSCURRENT")), true),
        (
            Command::DeleteSecret(DeleteSecret {
                target,
                mode: DeleteMode::Window { days: 7 },
                expected_current: None,
            }),
            true,
        ),
        (inline(DENY.into()), true),
        (command(IdentityChange::AttachPolicy { to: user, policy }), true),
    ] {
        assert_eq!(FULL.map(|quotas| fits(&node, command.clone(), quotas)), [expected; 2], "{command}");
    }
}

/// Checks commands against successive counts, as a node does.
#[derive(Default)]
struct Meter {
    bytes: StoredBytes,
    reserves: ReserveUsage,
}

impl Meter {
    /// Creates Deny policies in an account until one is rejected, and returns how many fit.
    fn fill(&mut self, node: &mut Node, account: AccountId, quotas: StorageQuotas) -> usize {
        for created in 0..50 {
            self.count(node, quotas);
            let create = deny(node, account);
            let envelope = node.appended(create.clone());
            if self.bytes.check(envelope, quotas, &self.reserves, encoded_len).is_err() {
                return created;
            }
            node.apply(create).unwrap();
        }
        panic!("the reserve is not bounded");
    }

    fn count(&mut self, node: &Node, quotas: StorageQuotas) {
        let bytes = self.bytes.advance(&node.state, encoded_len);
        self.reserves = self.reserves.advance(&self.bytes, &bytes, quotas);
        self.bytes = bytes;
    }
}

fn create_tenant(node: &mut Node) -> AccountId {
    let account = "210987654321".parse().unwrap();
    let change = AccountChange::Create(NewAccount {
        name: "tenant".into(),
        access_key_id: key("AKIATENANT"),
        access_key_secret: b"sealed"[..].into(),
        root_certificate_uri: "conclave://cluster/tenant".into(),
    });
    node.run(Command::ChangeAccount(ChangeAccount { account, change })).unwrap();
    account
}

fn deny(node: &Node, account: AccountId) -> Proposal {
    let mut policy = new_policy(id(IdentityKind::Policy, 100 + node.index), &format!("p{}", node.index), "*");
    policy.document = DENY.into();
    let command = Command::ChangeIdentity(ChangeIdentity { account, change: IdentityChange::CreatePolicy(policy) });
    Proposal { principal: Principal::Root(account), ..node.proposal(command) }
}

#[test]
fn each_account_has_its_own_bounded_reserve() {
    for quotas in FULL {
        let mut node = Node::at_newest_level();
        let mut meter = Meter::default();
        let tenant = create_tenant(&mut node);
        for owner in [account(), tenant].repeat(6) {
            node.apply(deny(&node, owner)).unwrap();
        }
        for owner in [tenant, account()] {
            assert_eq!([(); 2].map(|()| meter.fill(&mut node, owner, quotas)), [5, 0]);
        }
        // Falling below the quota replenishes the reserve.
        meter.count(&node, StorageQuotas { cluster: u64::MAX, per_account: u64::MAX });
        assert_eq!(meter.fill(&mut node, tenant, quotas), 5);
    }
}

#[test]
fn only_the_cluster_starts_a_rotation_above_the_quota() {
    let mut node = Node::new();
    node.create("a", "0", Some("v")).unwrap();
    let target = node.secret("a").arn.clone();
    let token = crate::support::node::token("1");
    let rotate = state::RotateSecret {
        target,
        token,
        function: None,
        rules: None,
        immediately: true,
        retire_after_seconds: None,
    };
    let of_user = node.proposal(Command::RotateSecret(rotate));
    let of_cluster = Proposal { principal: Principal::System, ..of_user.clone() };
    let fits = [of_user, of_cluster].map(|it| count(&node).clearly_fits(&it, 0, StorageQuotas::default()));
    assert_eq!(fits, [false, true]);
}

#[test]
fn tombstones_do_not_count() {
    let mut node = Node::at_newest_level();
    node.run(Command::BeginHistory(BeginHistory { id: [1; 16] })).unwrap();
    let before = count(&node).total();
    node.create("a", "1", Some("v")).unwrap();
    let uid = node.secret("a").uid;
    node.delete("a", DeleteMode::Force).unwrap();
    assert!(node.state.gone(uid).is_some());
    assert_eq!(count(&node).total(), before);
}

#[test]
fn default_quota_follows_a_majority() {
    let [small, large, huge] = [1 << 30, 4 << 30, 16 << 30].map(Some);
    let fitting = |memory: Option<u64>| memory.map(limits::storable_bytes);
    for (current, voters, expected) in [
        (None, &[small][..], small),
        (None, &[small, large], small),
        (None, &[small, large, huge], large),
        (None, &[small, None, huge], huge),
        (None, &[None], large),
        (small, &[small, large, large], large),
        (large, &[large, small, large], large),
        (large, &[large, small, small], small),
        (large, &[small, small, huge, huge, huge], huge),
        // A voter whose memory is unknown changes nothing, in either direction.
        (large, &[large, small, None], large),
        (small, &[large, small, None], small),
        (huge, &[], huge),
    ] {
        let next = StoredBytes::default().default_quota(fitting(current), voters);
        assert_eq!(Some(next), fitting(expected), "{current:?} {voters:?}");
    }
}

#[test]
fn default_quota_leaves_room_above_the_usage_but_never_follows_it_up() {
    let mut node = Node::at_newest_level();
    node.create_policy("p", "*");
    let bytes = count(&node);
    let tiny = [Some(16)];
    let lowered = bytes.default_quota(Some(1 << 30), &tiny);
    assert_eq!((lowered, bytes.default_quota(None, &tiny)), (bytes.total() * 5 / 4, lowered));
    node.create_policy("q", "*");
    assert_eq!(count(&node).default_quota(Some(lowered), &tiny), lowered);
}

#[test]
fn stored_default_yields_to_an_operator_and_to_a_downgrade() {
    let default = Command::SetDefaultQuota(SetDefaultQuota { stored_bytes: 7 });
    assert!(Node::at_level(Level(4)).run(default.clone()).is_err());
    let mut node = Node::at_level(Level(5));
    node.run(default).unwrap();
    for (value, effective) in [(5, 5), (0, 7)] {
        node.run(Command::SetQuota(SetQuota { quota: Quota::StoredBytes, value })).unwrap();
        assert_eq!(node.state.storage_quotas(9).cluster, effective);
    }
    node.run(Command::SetLevel(SetLevel { from: Level(5), to: Level(4), held: true })).unwrap();
    assert_eq!(node.state.storage_quotas(9).cluster, 9);
}

#[test]
fn only_explicit_quota_blocks_downgrade() {
    let set = |value| Command::SetQuota(SetQuota { quota: Quota::StoredBytes, value });
    assert!(Node::at_level(Level(3)).run(set(5)).is_err());
    let mut node = Node::at_level(Level(4));
    for (value, effective) in [(5, 5), (0, 9)] {
        node.run(set(value)).unwrap();
        assert_eq!(node.state.storage_quotas(9), StorageQuotas { cluster: effective, per_account: effective });
        assert_eq!(node.state.records_above(Level(3)).is_empty(), value == 0);
    }
}
