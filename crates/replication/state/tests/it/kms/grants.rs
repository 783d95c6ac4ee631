//! Key grants: creation, listing and revocation. Grants are immutable.

use std::collections::BTreeMap;
use std::sync::Arc;

use state::{
    Applied, Command, GrantConstraints, GrantOperation, GrantSettings, GrantUse, KeyChange, KeyRefusal, Quota, Refusal,
    SetQuota,
};
use types::{KeyId, Principal, Steps, limits};

use crate::support::kms::{grant, grant_id, refused_by_key, terms};
use crate::support::node::{Node, account, namespace};

#[test]
fn grants_are_listed_in_creation_order() {
    let mut node = Node::new();
    let [one, other] = [1, 2].map(|number| node.create_key(number));
    let [plain, owned] = [terms(None, "a", None), terms(None, "a", Some("owner"))];
    for (number, (key, terms)) in (0..).zip([(one, &plain), (other, &owned), (one, &owned), (one, &plain)]) {
        // Grant IDs are random, so their order differs from creation order.
        let outcome = node.change_key(key, grant(9 - number, terms));
        assert_eq!(outcome, Ok(Applied::Granted { key, grant: grant_id(9 - number) }));
    }
    let of = |after| node.state.grants_of(&one, after).map(|grant| (grant.uid, grant.id)).collect::<Vec<_>>();
    let all = of(None);
    assert_eq!(all.iter().map(|(_, id)| *id).collect::<Vec<_>>(), [9, 7, 6].map(grant_id));
    assert_eq!(of(Some(all[0].0)), all[1..]);
    assert_eq!((node.state.grant_count(&one), node.state.grant_count(&other)), (3, 1));
    let retirable =
        |who, after| node.state.retirable_grants(&namespace(), who, after).map(|grant| grant.id).collect::<Vec<_>>();
    assert_eq!(retirable("owner", None), [8, 7].map(grant_id));
    assert_eq!(retirable("owner", node.state.grant(&other, &grant_id(8)).map(|grant| grant.uid)), [grant_id(7)]);
    assert_eq!((retirable("own", None), retirable("owner2", None)), (vec![], vec![]));
    let created = node.state.grant(&one, &grant_id(9)).unwrap();
    assert_eq!((&created.issuer, created.created, &created.terms), (&Principal::Root(account()), node.now, &plain));
}

#[test]
fn named_grant_is_idempotent() {
    let mut node = Node::new();
    let [one, other] = [1, 2].map(|number| node.create_key(number));
    let named = terms(Some("n"), "a", None);
    node.change_key(one, grant(1, &named)).unwrap();
    assert_eq!(node.change_key(one, grant(2, &named)), Ok(Applied::Granted { key: one, grant: grant_id(1) }));
    assert_eq!(node.state.grant_count(&one), 1);
    // A grant with different terms, without a name or on a different key is a separate grant.
    node.change_key(one, grant(3, &terms(Some("n"), "b", None))).unwrap();
    node.change_key(one, grant(4, &terms(None, "a", None))).unwrap();
    node.change_key(one, grant(5, &terms(None, "a", None))).unwrap();
    node.change_key(other, grant(1, &named)).unwrap();
    assert_eq!((node.state.grant_count(&one), node.state.grant_count(&other)), (4, 1));
    assert_eq!(
        node.change_key(one, grant(5, &terms(None, "c", None))),
        Err(Refusal::Conflict),
        "the ID is already in use"
    );
    node.change_key(one, KeyChange::Revoke(grant_id(1))).unwrap();
    assert_eq!(node.change_key(one, grant(6, &named)), Ok(Applied::Granted { key: one, grant: grant_id(6) }));
}

#[test]
fn only_grant_revocation_changes_the_key() {
    let mut node = Node::new();
    let id = node.create_key(1);
    let created = node.key(id).changed_at;
    node.change_key(id, grant(1, &terms(None, "a", None))).unwrap();
    node.change_key(id, grant(2, &terms(None, "a", Some("a")))).unwrap();
    assert_eq!(node.key(id).changed_at, created);
    node.change_key(id, KeyChange::Revoke(grant_id(1))).unwrap();
    assert_eq!(node.key(id).changed_at, node.index);
    node.change_key(id, KeyChange::Retire(grant_id(2))).unwrap();
    assert_eq!((node.key(id).changed_at, node.state.grant_count(&id)), (node.index, 0));
    assert_eq!(node.state.retirable_grants(&namespace(), "a", None).count(), 0);
    for change in [KeyChange::Revoke(grant_id(1)), KeyChange::Retire(grant_id(2))] {
        assert_eq!(node.change_key(id, change), Err(Refusal::Conflict));
    }
}

#[test]
fn grant_quota_is_enforced() {
    // The default matches AWS and would take too long to reach.
    assert_eq!(Quota::GrantsPerKey.default_value(), 50_000);
    let last = 2_000;
    let mut node = Node::new();
    node.run(Command::SetQuota(SetQuota { quota: Quota::GrantsPerKey, value: 2_000 })).unwrap();
    let id = node.create_key(1);
    let plain = terms(None, "a", Some("owner"));
    for number in 0..last {
        // Skip the per-command invariant checks, which scan the whole state.
        let proposal = node.proposal(Command::ChangeKey(state::ChangeKey { key: id, change: grant(number, &plain) }));
        node.index += 1;
        node.state.apply(node.index, node.appended(proposal)).unwrap();
    }
    assert_eq!(refused_by_key(&node.change_key(id, grant(last, &plain))), KeyRefusal::GrantQuota);
    node.change_key(id, KeyChange::Revoke(grant_id(0))).unwrap();
    node.change_key(id, grant(last, &plain)).unwrap();

    let before = node.state.clone();
    node.change_key(id, KeyChange::Revoke(grant_id(7))).unwrap();
    let changes = node.state.changes_since(&before).count();
    assert!(changes <= 4, "counters, the key, the grant and a result, and not {changes}");
}

/// Parses pairs written as `a=1 b=2`.
fn pairs<T: From<&'static str> + Ord>(text: &'static str) -> BTreeMap<T, T> {
    let pair = |pair: &'static str| pair.split_once('=').map(|(key, value)| (key.into(), value.into()));
    text.split(' ').filter_map(pair).collect()
}

fn constrained(grantee: &str, operations: &[GrantOperation], constraints: GrantConstraints) -> Arc<GrantSettings> {
    Arc::new(GrantSettings { operations: operations.to_vec(), constraints, ..(*terms(None, grantee, None)).clone() })
}

fn finds(node: &Node, key: KeyId, grantee: &str, wanted: &GrantUse<'_>, after: Option<u64>) -> bool {
    node.state.permitting_grant(&key, grantee, wanted, after, &Steps::new(limits::DECISION_STEPS)).is_some()
}

#[test]
fn grant_lookup_matches_exactly_the_permitted_uses() {
    use GrantOperation::{CreateGrant, Decrypt, DescribeKey, Encrypt, RetireGrant};
    let texts = ["", "a=1", "a=1 b=2", "b=2", "a=2", "a=1 b=2 c=3", "b=2 c=3"];
    let subset = |text| GrantConstraints { subset: Some(pairs(text)), equals: None };
    let equals = |text| GrantConstraints { subset: None, equals: Some(pairs(text)) };
    let both = |part, whole| GrantConstraints { subset: Some(pairs(part)), equals: Some(pairs(whole)) };
    let mut constraints: Vec<_> = texts.into_iter().flat_map(|text| [subset(text), equals(text)]).collect();
    constraints.extend([GrantConstraints::default(), both("a=1", "a=1 b=2"), both("a=2", "a=1 b=2"), both("", "")]);
    let permitted =
        [&[Decrypt][..], &[Encrypt, DescribeKey], &[Decrypt, CreateGrant], &[Encrypt, CreateGrant, RetireGrant]];

    let mut node = Node::new();
    let all = node.create_key(200);
    let mut created = Vec::new();
    let mut number = 0;
    for operations in permitted {
        for constraints in &constraints {
            let alone = node.create_key(u8::try_from(number + 10).unwrap());
            let terms = constrained("anna", operations, constraints.clone());
            for key in [alone, all] {
                node.change_key(key, grant(number, &terms)).unwrap();
            }
            created.push((alone, terms));
            number += 1;
        }
    }

    let contexts: Vec<BTreeMap<String, String>> = texts.into_iter().map(pairs).collect();
    let uses = [Decrypt, Encrypt, DescribeKey, RetireGrant].into_iter().flat_map(|operation| {
        let with = contexts.iter().map(Some).chain([None]);
        with.map(move |context| GrantUse { operation, context, granting: None })
    });
    let givings =
        created.iter().map(|(_, terms)| GrantUse { operation: CreateGrant, context: None, granting: Some(terms) });
    for wanted in uses.chain(givings) {
        for (key, terms) in &created {
            assert_eq!(finds(&node, *key, "anna", &wanted, None), wanted.is_permitted_by(terms), "{wanted:?}");
            assert!(!finds(&node, *key, "another", &wanted, None));
        }
        // The same holds with all grants on one key, and when only newer grants count.
        for after in [0, 100, 140, 200, 300].map(Some) {
            let mut younger = node.state.grants_of(&all, after);
            let expected = younger.any(|grant| wanted.is_permitted_by(&grant.terms));
            assert_eq!(finds(&node, all, "anna", &wanted, after), expected, "{wanted:?} after {after:?}");
        }
    }
    node.state.grants_of(&all, None).map(|grant| grant.id).collect::<Vec<_>>().into_iter().for_each(|id| {
        node.change_key(all, KeyChange::Revoke(id)).unwrap();
    });
    assert!(!finds(&node, all, "anna", &GrantUse { operation: Decrypt, context: None, granting: None }, None));
}

/// Returns the number of steps that a lookup takes when one principal has `count` grants, each with a different
/// encryption context.
fn steps_among(count: u32) -> u64 {
    let mut node = Node::new();
    let key = node.create_key(1);
    for number in 0..count {
        let pair = |key: &str, value: String| (Arc::from(key), Arc::from(value));
        let of_one = [pair("application", "web".into()), pair("tenant", number.to_string())].into();
        let constraints = match number % 2 {
            0 => GrantConstraints { subset: Some(of_one), equals: None },
            _ => GrantConstraints { subset: None, equals: Some(of_one) },
        };
        let terms = constrained("anna", &[GrantOperation::Decrypt], constraints);
        // Skip the per-command invariant checks, which scan the whole state.
        let proposal = node.proposal(Command::ChangeKey(state::ChangeKey { key, change: grant(number, &terms) }));
        node.index += 1;
        node.state.apply(node.index, node.appended(proposal)).unwrap();
    }
    let mut max = 0;
    for (tenant, is_there) in [(count - 2, true), (count - 1, true), (count, false)] {
        let context = pairs::<String>("application=web colour=blue zone=1");
        let context: BTreeMap<_, _> = match tenant % 2 == 0 {
            true => context.into_iter().chain([("tenant".to_owned(), tenant.to_string())]).collect(),
            false => [("application".to_owned(), "web".to_owned()), ("tenant".to_owned(), tenant.to_string())].into(),
        };
        let steps = Steps::new(limits::DECISION_STEPS);
        let wanted = GrantUse { operation: GrantOperation::Decrypt, context: Some(&context), granting: None };
        assert_eq!(node.state.permitting_grant(&key, "anna", &wanted, None, &steps).is_some(), is_there);
        max = max.max(limits::DECISION_STEPS - steps.left());
    }
    max
}

#[test]
fn lookup_cost_is_independent_of_grant_count() {
    assert_eq!(steps_among(2_000), steps_among(200));
}
