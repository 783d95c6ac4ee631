use std::sync::Arc;

use state::{Applied, CertificateName, Command, Proposal, Record, Refusal, State};
use types::{AccessKeyId, ErrorCode, Principal};

use crate::records::edited;
use crate::support::node::{DEFAULT_KEY, Node, account, bootstrap_command, refused};

#[test]
fn bootstrap_creates_root_and_default_key() {
    let node = Node::new();
    let cluster = node.state.cluster().unwrap();
    assert_eq!((cluster.account, cluster.default_key), (account(), DEFAULT_KEY));
    let key = node.state.access_key(&AccessKeyId::parse("AKIAROOT").unwrap()).unwrap();
    let uri = CertificateName::Uri("conclave://cluster/root".into());
    let binding = node.state.binding(&uri).unwrap();
    let root = Some(Principal::Root(account()));
    assert_eq!((node.state.principal_of_key(key), key.active), (root.clone(), true));
    assert_eq!((node.state.principal_of_binding(binding), binding.pinned_ca), (root, None));
    let encryption_key = node.state.encryption_key(&DEFAULT_KEY).unwrap();
    assert_eq!((encryption_key.material.len(), encryption_key.changed_at), (1, 1));
}

#[test]
fn second_bootstrap_is_rejected() {
    let mut node = Node::new();
    let before = node.state.cluster().cloned();
    let second = Proposal { principal: Principal::System, ..node.proposal(Command::Bootstrap(bootstrap_command())) };
    assert_eq!(refused(&node.apply(second)).0, ErrorCode::InvalidRequest);
    assert_eq!(node.state.cluster().cloned(), before);
}

#[test]
fn bootstrap_retry_is_idempotent() {
    let mut node = Node::empty();
    let proposal = Proposal { principal: Principal::System, ..node.proposal(Command::Bootstrap(bootstrap_command())) };
    assert_eq!(node.apply(proposal.clone()), Ok(Applied::Bootstrapped));
    assert_eq!(node.apply(proposal), Ok(Applied::Bootstrapped));
}

#[test]
fn writes_before_bootstrap_conflict() {
    let mut node = Node::empty();
    assert_eq!(node.create("a", "1", Some("v")), Err(Refusal::Conflict));
    assert_eq!(node.create("a", "2", None), Err(Refusal::Conflict));
    assert_eq!(node.state.secret_count(), 0);
}

#[test]
fn command_from_unknown_account_conflicts() {
    let mut node = Node::new();
    let create = Command::CreateSecret(node.create_command("a", "1", None));
    let outsider = Principal::Root("999999999999".parse().unwrap());
    let proposal = Proposal { principal: outsider, ..node.proposal(create) };
    assert_eq!(node.apply(proposal), Err(Refusal::Conflict));
}

#[test]
fn decision_older_than_key_conflicts() {
    let mut node = Node::new();
    for value in [Some("v"), None] {
        let create = Command::CreateSecret(node.create_command("a", "1", value));
        let proposal = Proposal { decided_at: 0, ..node.proposal(create) };
        assert_eq!(node.apply(proposal), Err(Refusal::Conflict));
    }
    assert_eq!(node.state.secret_count(), 0);
}

#[test]
fn key_or_credential_change_invalidates_decisions() {
    let mut node = Node::new();
    node.create("a", "1", Some("v")).unwrap();
    let decided_at = node.index;
    let changed_at = decided_at + 1;
    let changes: [fn(&mut Record, u64); 2] = [
        |record, at| {
            if let Record::Cluster(cluster) = record {
                Arc::make_mut(cluster).root_changed_at = at
            }
        },
        |record, at| {
            if let Record::EncryptionKey(key) = record {
                Arc::make_mut(key).narrowed_at = at
            }
        },
    ];
    node.index = changed_at;
    for change in changes {
        let mut node = Node { state: edited(&node.state, |_, r| change(r, changed_at)).unwrap(), ..node.clone() };
        let put = Command::PutSecretValue(node.put_command("a", "2", "v", "AWSCURRENT"));
        let early = Proposal { decided_at, ..node.proposal(put.clone()) };
        assert_eq!(node.apply(early), Err(Refusal::Conflict));
        node.run(put).unwrap();
    }
}

#[test]
fn value_under_unknown_key_conflicts() {
    let mut node = Node::new();
    let mut create = node.create_command("a", "1", Some("v"));
    create.value.as_mut().unwrap().key.0[0] ^= 1;
    assert_eq!(node.run(Command::CreateSecret(create)), Err(Refusal::Conflict));
}

#[test]
#[should_panic(expected = "log index 1 is not greater than the last applied index 1")]
fn non_increasing_log_index_panics() {
    let mut node = Node::new();
    let proposal = node.proposal(Command::Bootstrap(bootstrap_command()));
    let _ = node.state.apply(1, node.appended(proposal));
}

#[test]
fn empty_state_satisfies_invariants() {
    assert_eq!(State::default().invariants(), Ok(()));
}
