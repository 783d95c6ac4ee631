//! Golden tests for cluster epochs and resuming after a restore.

use std::sync::Arc;

use state::{Ancestor, Command, FormerMember, LastRestore, Lineage, Record, RecordKey, RecordKind, Resume};
use types::NodeId;

use super::{Golden, at, envelope_of};
use crate::codec::{decode_envelope, decode_record, encode_envelope, encode_record};

const FIRST: Lineage = Lineage(*b"golden-lineage-1");
const SECOND: Lineage = Lineage(*b"golden-lineage-2");
const INDEXES_PER_EPOCH: u64 = 1 << 40;

#[test]
fn epoch_records_match_golden() {
    let golden = Golden::parse(include_str!("../../../../../tests/golden/storage/founding.txt"));
    let envelope = envelope_of(Command::Resume(Resume { epoch: 2 }));
    golden.check("resume", &encode_envelope(&envelope));
    assert_eq!(decode_envelope(golden.bytes("resume")), Ok(envelope));

    let former = |node, peer_address: &str| FormerMember { node: NodeId(node), peer_address: peer_address.into() };
    let held = LastRestore {
        epoch: 2,
        lineage: FIRST,
        index: INDEXES_PER_EPOCH,
        parent: None,
        parent_index: 300,
        at: at(3),
        held: true,
        former: vec![former(1, "node1.example.com:7400"), former(2, "node2.example.com:7400")],
        ancestors: Vec::new(),
        drill: false,
        recovered: false,
        known_backups: Vec::new(),
    };
    let again = LastRestore {
        epoch: 3,
        lineage: SECOND,
        index: 2 * INDEXES_PER_EPOCH,
        parent: Some(FIRST),
        parent_index: INDEXES_PER_EPOCH + 7,
        at: at(3),
        held: false,
        former: Vec::new(),
        ancestors: Vec::new(),
        drill: false,
        recovered: false,
        known_backups: Vec::new(),
    };
    let ancestors = vec![Ancestor { lineage: Some(FIRST), index: 7 }, Ancestor { lineage: None, index: 3 }];
    let with_ancestors = LastRestore { ancestors, ..again.clone() };
    let drill = LastRestore { drill: true, ..again.clone() };
    let recovered = LastRestore { recovered: true, ..again.clone() };
    let key = RecordKey { kind: RecordKind::LastRestore, id: 0, part: 0 };
    for (name, restore) in [
        ("founding-held", held),
        ("founding-of-a-founded-one", again),
        ("founding-with-ancestors", with_ancestors),
        ("founding-drill", drill),
        ("founding-recovered", recovered),
    ] {
        let record = Record::LastRestore(Arc::new(restore));
        golden.check(name, &encode_record(&record));
        assert_eq!(decode_record(key, golden.bytes(name)), Ok(record), "{name}");
    }
}
