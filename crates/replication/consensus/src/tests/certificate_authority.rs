//! Tests of the certificate authorities in the replicated state.

use std::time::{Duration, SystemTime};

use net::pki::{CertificateAuthority, is_signed_by};
use state::{Authority, AuthorityRole, Command, Envelope, NewAuthority, SetAuthorities, State};
use storage::{Barrier, SealedKind};
use types::{NodeId, Timestamp};

use super::harness::{CLUSTER, bootstrap, proposal};
use crate::{AuthorityError, OpenedAuthority, trusted_authorities};

fn apply(state: &mut State, index: u64, command: Command) {
    let stamped = Timestamp::from_millis(1);
    state.apply(index, Envelope { proposal: proposal(index, command), stamped }).unwrap();
}

#[test]
fn certificates_verify_under_current_and_previous_ca() {
    let barrier = Barrier::ephemeral(CLUSTER);
    let now = SystemTime::now();
    let mut state = State::default();
    apply(&mut state, 1, Command::Bootstrap(bootstrap()));
    let role = AuthorityRole::Node;
    assert!(matches!(OpenedAuthority::open(&state, &barrier, role), Err(AuthorityError::None(_))));

    let created = [1, 2].map(|number| CertificateAuthority::create(&format!("nodes {number}"), now).unwrap());
    for (number, authority) in (1..).zip(&created) {
        let key = authority.to_pem().1.expose_secret().as_bytes();
        let key = barrier.seal(SealedKind::AuthorityKey, Authority::key_name(role, number).as_bytes(), key);
        let by_former = (number == 2).then(|| created[0].certify(authority, now).unwrap().into());
        let certificate = authority.to_pem().0.into();
        let new = NewAuthority { role, number, certificate, key: key.into(), by_former };
        apply(&mut state, 1 + u64::from(number), Command::SetAuthorities(SetAuthorities { authorities: vec![new] }));

        let opened = OpenedAuthority::open(&state, &barrier, role).unwrap();
        assert_eq!(opened.number(), number);
        let issued = opened.issue_node(CLUSTER, NodeId(7), &[], Duration::from_secs(60), now).unwrap();
        assert!(is_signed_by(&issued.certificate, authority.to_pem().0));
        net::tls::peer_server_config(created[0].to_pem().0, &issued.certificate, &issued.key, CLUSTER).unwrap();
        assert_eq!(net::pki::certificates(&issued.certificate).unwrap().len(), usize::try_from(number).unwrap());
    }
    assert_eq!(trusted_authorities(&state, role), [created[1].to_pem().0, created[0].to_pem().0].concat());
}
