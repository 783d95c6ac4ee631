//! CAs and node certificates: updates, and what survives a downgrade.

use std::sync::Arc;

use state::{
    Applied, AuthorityRole, Boots, CertificateNote, ChangeClientAuthority, Command, DataId, DropAuthority, Level,
    NewAuthority, NodeCertificates, NoteCertificates, Outcome, Refusal, RegisterBoot, Reseal, Resealed, SealedKey,
    SetAuthorities, SetLevel,
};
use types::{ErrorCode, NodeId, Timestamp, limits};

use crate::support::node::{Node, refused};

const ROLE: AuthorityRole = AuthorityRole::Node;

/// Returns a node at level 2.
fn node() -> Node {
    let mut node = Node::new();
    node.run(Command::SetLevel(SetLevel { from: Level(1), to: Level(2), held: false })).unwrap();
    node
}

fn downgrade(node: &mut Node) -> Outcome {
    node.run(Command::SetLevel(SetLevel { from: Level(2), to: Level(1), held: false }))
}

fn new(number: u32) -> NewAuthority {
    NewAuthority {
        role: ROLE,
        number,
        certificate: format!("certificate {number}").into(),
        key: Arc::from(format!("key {number}").as_bytes()),
        by_former: (number > 1).then(|| "by the former".into()),
    }
}

fn set(node: &mut Node, authorities: Vec<NewAuthority>) -> Outcome {
    node.run(Command::SetAuthorities(SetAuthorities { authorities }))
}

fn certificates(id: u64) -> NodeCertificates {
    let note = CertificateNote { ends: Timestamp::ZERO, renews: None, authority: 1, path: "node.pem".into() };
    NodeCertificates {
        hosts: Vec::new(),
        node: NodeId(id),
        keys: vec![[7; 32]],
        peer: note.clone(),
        node_authority: "nodes".into(),
        server: note,
        client_authorities: vec!["own".into()],
        clients: Vec::new(),
    }
}

#[test]
fn previous_ca_is_trusted_until_dropped() {
    let mut node = node();
    assert_eq!(set(&mut node, vec![new(2)]), Err(Refusal::Conflict));
    assert_eq!(set(&mut node, vec![new(1)]), Ok(Applied::BootNoted));
    assert_eq!(set(&mut node, vec![new(1)]), Ok(Applied::BootNoted));
    let other = NewAuthority { certificate: "another".into(), ..new(1) };
    assert_eq!(set(&mut node, vec![other]), Err(Refusal::Conflict));
    assert_eq!(set(&mut node, vec![NewAuthority { by_former: None, ..new(2) }]), Err(Refusal::Conflict));
    set(&mut node, vec![new(2)]).unwrap();
    let former = |node: &Node| node.state.authority(ROLE).unwrap().former.as_ref().map(|it| it.certificate.clone());
    assert_eq!(former(&node).as_deref(), Some("certificate 1"));
    assert_eq!(refused(&set(&mut node, vec![new(3)])).0, ErrorCode::InvalidRequest);

    let drop = |node: &mut Node, number| node.run(Command::DropAuthority(DropAuthority { role: ROLE, number }));
    let boots = Boots::new(1, vec![7]).unwrap();
    node.run(Command::RegisterBoot(RegisterBoot { node: NodeId(3), data: DataId([3; 16]), boots })).unwrap();
    assert_eq!(drop(&mut node, 1), Err(Refusal::Conflict));
    assert!(refused(&drop(&mut node, 2)).1.starts_with("Node 3 has no certificate of the new node authority yet"));
    let mut renewed = certificates(3);
    renewed.peer.authority = 2;
    node.run(Command::NoteCertificates(NoteCertificates::new(renewed))).unwrap();
    drop(&mut node, 2).unwrap();
    assert_eq!(former(&node), None);
    set(&mut node, vec![new(3)]).unwrap();
}

#[test]
fn setting_two_cas_is_atomic() {
    let mut node = node();
    let server = |number| NewAuthority { role: AuthorityRole::Server, ..new(number) };
    assert_eq!(set(&mut node, vec![new(1), server(2)]), Err(Refusal::Conflict));
    assert_eq!(set(&mut node, vec![server(1), new(1)]), Err(Refusal::Conflict));
    assert!(node.state.authority(ROLE).is_none());
    set(&mut node, vec![new(1), server(1)]).unwrap();
    assert!(node.state.authority(AuthorityRole::Server).is_some());
}

#[test]
fn ca_key_is_resealed() {
    let mut node = node();
    set(&mut node, vec![new(1)]).unwrap();
    let key = SealedKey::Authority(ROLE);
    let from = node.state.sealed_keys().find(|(found, _)| *found == key).unwrap().1.clone();
    let reseal = |from: Arc<[u8]>, to: &str| {
        let to = Arc::from(to.as_bytes());
        Command::Reseal(Reseal { keys: vec![Resealed { key: key.clone(), from, to }] })
    };
    assert_eq!(reseal(from.clone(), "x").level(), Level(2));
    node.run(reseal(from.clone(), "new")).unwrap();
    node.run(reseal(from, "late")).unwrap();
    assert_eq!(*node.state.authority(ROLE).unwrap().key, *b"new");
}

#[test]
fn downgrade_drops_only_initial_cas_and_reports() {
    let mut node = node();
    set(&mut node, vec![new(1)]).unwrap();
    node.run(Command::NoteCertificates(NoteCertificates::new(certificates(3)))).unwrap();
    downgrade(&mut node).unwrap();
    assert!(node.state.authority(ROLE).is_none() && node.state.certificates_of(NodeId(3)).is_none());

    node.run(Command::SetLevel(SetLevel { from: Level(1), to: Level(2), held: false })).unwrap();
    set(&mut node, vec![new(1)]).unwrap();
    set(&mut node, vec![new(2)]).unwrap();
    assert!(refused(&downgrade(&mut node)).1.contains("while these are there: authority 1"));
}

#[test]
fn removed_client_ca_is_untrusted_everywhere() {
    let mut node = node();
    let change = |node: &mut Node, certificate: &str, trusted| {
        let certificate = certificate.into();
        node.run(Command::ChangeClientAuthority(ChangeClientAuthority { certificate, trusted, forgotten: Vec::new() }))
    };
    let trusted = |node: &Node| node.state.client_authorities().trusted.join(" ");
    change(&mut node, "new", true).unwrap();
    let before = node.state.clone();
    change(&mut node, "own", false).unwrap();
    assert!(!node.state.is_authorization_unchanged(&before), "members are notified immediately");
    assert_eq!(trusted(&node), "new");
    assert_eq!(node.state.client_authorities().refused.join(" "), "own");
    assert!(refused(&downgrade(&mut node)).1.contains("client authorities"));
    change(&mut node, "own", true).unwrap();
    assert_eq!(trusted(&node), "new own");
    for more in 2..limits::CLIENT_CAS {
        change(&mut node, &more.to_string(), true).unwrap();
    }
    assert_eq!(refused(&change(&mut node, "too many", true)).0, ErrorCode::LimitExceeded);
}

#[test]
fn client_cas_are_adopted_once_and_survive_a_downgrade() {
    let mut node = node();
    let set_level = |from, to| Command::SetLevel(SetLevel { from: Level(from), to: Level(to), held: false });
    let adopt = |cas: &str| {
        let adopted_client_cas = cas.split(' ').map(Into::into).collect();
        Command::NoteCertificates(NoteCertificates { certificates: certificates(3), adopted_client_cas })
    };
    for level in 2..6 {
        node.run(adopt("early")).unwrap_err();
        node.run(set_level(level, level + 1)).unwrap();
    }
    node.run(adopt("own other")).unwrap();
    node.run(adopt("late")).unwrap();
    assert_eq!(node.state.client_authorities().adopted.join(" "), "own other");
    node.run(set_level(6, 5)).unwrap();
    let expected = state::ClientAuthorities { trusted: vec!["other".into()], ..Default::default() };
    assert_eq!(*node.state.client_authorities(), expected);
}

#[test]
fn removed_member_certificates_are_dropped() {
    let mut node = node();
    for id in [3, 4] {
        node.run(Command::NoteCertificates(NoteCertificates::new(certificates(id)))).unwrap();
    }
    node.state.retain_certificates(|id| id == NodeId(4));
    assert_eq!(node.state.node_certificates().map(|it| it.node).collect::<Vec<_>>(), [NodeId(4)]);
}

#[test]
fn host_names_exist_only_from_level_4() {
    let mut node = Node::at_level(Level(4));
    let named = NodeCertificates { hosts: vec!["secrets.example.com".into()], ..certificates(3) };
    let report = Command::NoteCertificates(NoteCertificates::new(named));
    node.run(report.clone()).unwrap();
    node.run(Command::SetLevel(SetLevel { from: Level(4), to: Level(3), held: false })).unwrap();
    assert_eq!(**node.state.certificates_of(NodeId(3)).unwrap(), certificates(3));
    node.run(report).unwrap_err();
}
