//! Golden tests for join tokens.

use std::sync::Arc;

use state::{
    AdvanceJoin, Command, CreateJoin, Join, JoinStage, JoiningMember, Record, RecordKey, RecordKind, RedeemJoin,
    RevokeJoin,
};
use types::NodeId;

use super::{Golden, at, envelope_of};
use crate::codec::{decode_envelope, decode_record, encode_envelope, encode_record};

#[test]
fn joins_match_golden() {
    let golden = Golden::parse(include_str!("../../../../../tests/golden/storage/joins.txt"));
    let node = NodeId(4);
    let replaces = Some(NodeId(3));
    let secret_hash = [7; 32];
    let hosts = vec![Arc::from("node4")];
    let problem = Some(Arc::from("no response"));
    let member = JoiningMember {
        public_key: b"key".to_vec(),
        peer_address: "node4:7401".into(),
        client_address: "node4:7400".into(),
        source: "192.0.2.4".into(),
    };
    let create = CreateJoin {
        node,
        secret_hash,
        hosts: hosts.clone(),
        replaces,
        ttl_seconds: 3_600,
        creator: None,
        standby: false,
    };
    let advance = AdvanceJoin { node, from: JoinStage::Starting, to: JoinStage::CatchingUp, problem: problem.clone() };
    for (name, command) in [
        ("create-join", Command::CreateJoin(create)),
        ("redeem-join", Command::RedeemJoin(RedeemJoin { node, secret_hash, member: member.clone() })),
        ("revoke-join", Command::RevokeJoin(RevokeJoin { node })),
        ("advance-join", Command::AdvanceJoin(advance)),
    ] {
        let envelope = envelope_of(command);
        golden.check(name, &encode_envelope(&envelope));
        assert_eq!(decode_envelope(golden.bytes(name)), Ok(envelope), "{name}");
    }

    let record = Record::Join(Arc::new(Join {
        node,
        secret_hash,
        hosts,
        replaces,
        expires: at(3),
        stage: JoinStage::CatchingUp,
        since: at(3),
        member: Some(member),
        redeemed: Some(at(3)),
        problem,
        creator: None,
        standby: false,
    }));
    golden.check("join", &encode_record(&record));
    let key = RecordKey { kind: RecordKind::Join, id: node.0, part: 0 };
    assert_eq!(decode_record(key, golden.bytes("join")), Ok(record));
}
