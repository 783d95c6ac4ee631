use std::sync::Arc;

use state::{Applied, CertificateName, Command, Proposal, Record, Refusal, State};
use types::{AccessKeyId, ErrorCode, Principal};

use crate::records::edited;
use crate::support::node::{DEFAULT_KEY, Node, account, bootstrap_command, refused};

#[test]
fn bootstrap_makes_the_root_principal_and_the_default_key() {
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
fn a_cluster_is_bootstrapped_once() {
    let mut node = Node::new();
    let before = node.state.cluster().cloned();
    let second = Proposal { principal: Principal::System, ..node.proposal(Command::Bootstrap(bootstrap_command())) };
    assert_eq!(refused(&node.apply(second)).0, ErrorCode::InvalidRequest);
    assert_eq!(node.state.cluster().cloned(), before);
}

#[test]
fn a_repeated_bootstrap_proposal_answers_as_the_first_did() {
    let mut node = Node::empty();
    let proposal = Proposal { principal: Principal::System, ..node.proposal(Command::Bootstrap(bootstrap_command())) };
    assert_eq!(node.apply(proposal.clone()), Ok(Applied::Bootstrapped));
    assert_eq!(node.apply(proposal), Ok(Applied::Bootstrapped));
}

#[test]
fn nothing_is_written_before_the_bootstrap() {
    let mut node = Node::empty();
    assert_eq!(node.create("a", "1", Some("v")), Err(Refusal::Conflict));
    assert_eq!(node.create("a", "2", None), Err(Refusal::Conflict));
    assert_eq!(node.state.secret_count(), 0);
}

#[test]
fn a_command_of_another_account_is_decided_again() {
    let mut node = Node::new();
    let create = Command::CreateSecret(node.create_command("a", "1", None));
    let stranger = Principal::Root("999999999999".parse().unwrap());
    let proposal = Proposal { principal: stranger, ..node.proposal(create) };
    assert_eq!(node.apply(proposal), Err(Refusal::Conflict));
}

#[test]
fn a_decision_older_than_the_key_is_decided_again() {
    let mut node = Node::new();
    for value in [Some("v"), None] {
        let create = Command::CreateSecret(node.create_command("a", "1", value));
        let proposal = Proposal { decided_at: 0, ..node.proposal(create) };
        assert_eq!(node.apply(proposal), Err(Refusal::Conflict));
    }
    assert_eq!(node.state.secret_count(), 0);
}

#[test]
fn a_change_of_the_key_or_of_a_credential_outdates_earlier_decisions() {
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
fn a_value_under_an_unknown_key_is_decided_again() {
    let mut node = Node::new();
    let mut create = node.create_command("a", "1", Some("v"));
    create.value.as_mut().unwrap().key.0[0] ^= 1;
    assert_eq!(node.run(Command::CreateSecret(create)), Err(Refusal::Conflict));
}

#[test]
#[should_panic(expected = "log index 1 comes after 1")]
fn a_log_index_that_does_not_increase_stops_the_node() {
    let mut node = Node::new();
    let proposal = node.proposal(Command::Bootstrap(bootstrap_command()));
    let _ = node.state.apply(1, node.appended(proposal));
}

#[test]
fn an_empty_state_keeps_its_invariants() {
    assert_eq!(State::default().invariants(), Ok(()));
}
