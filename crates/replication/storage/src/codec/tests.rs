use std::collections::BTreeSet;

use bytes::Bytes;
use proptest::prelude::*;
use prost::Message;
use state::{RecordKey, RecordKind};

use super::*;
use crate::golden;
use crate::schema as pb;

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    #[test]
    fn envelope_round_trips(envelope in arbitrary::envelope()) {
        prop_assert_eq!(decode_envelope(&encode_envelope(&envelope)), Ok(envelope));
    }

    #[test]
    fn proposal_round_trips(proposal in arbitrary::proposal()) {
        prop_assert_eq!(decode_proposal(&encode_proposal(&proposal)), Ok(proposal));
    }

    #[test]
    fn outcome_round_trips(outcome in arbitrary::outcome()) {
        prop_assert_eq!(decode_outcome(&encode_outcome(&outcome)), Ok(outcome));
    }

    #[test]
    fn record_round_trips((key, record) in arbitrary::record()) {
        prop_assert_eq!(decode_record(key, &encode_record(&record)), Ok(record));
    }

    #[test]
    fn checkpoint_head_round_trips(head in arbitrary::checkpoint_head()) {
        prop_assert_eq!(decode_head(encode_head(&head).into()), Ok(head));
    }

    #[test]
    fn pack_round_trips(
        record in arbitrary::record(), numbers in prop::collection::btree_set(any::<(u64, u64)>(), 1..20),
        is_there in prop::collection::vec(any::<bool>(), 1..20),
    ) {
        let mut pack = begin_pack();
        let keys: BTreeSet<_> = numbers.iter().map(|(id, part)| RecordKey { kind: record.0.kind, id: *id, part: *part }).collect();
        let expected: Vec<_> = keys.into_iter().zip(is_there.into_iter().cycle()).collect();
        for (key, is_there) in &expected {
            push_entry(&mut pack, *key, is_there.then(|| encode_record(&record.1)));
        }
        let entries = decode_pack(record.0.kind, pack.into()).unwrap();
        prop_assert_eq!(entries.iter().map(|entry| (entry.key, entry.record.is_some())).collect::<Vec<_>>(), expected);
        for entry in entries {
            let fits = record.1.matches_key(entry.key);
            match (entry.record.is_some(), entry.decode()) {
                (false, Ok(None)) => {}
                (true, Ok(decoded)) => prop_assert_eq!(decoded, Some(record.1.clone())),
                (true, Err(error)) => prop_assert!(!fits, "{error}"),
                (false, other) => prop_assert!(false, "{other:?}"),
            }
        }
    }

    #[test]
    fn record_decodes_only_under_its_key((key, record) in arbitrary::record(), other in arbitrary::record_key()) {
        // A version record does not store its secret's ID. Instead, the encryption barrier binds the record to its
        // secret.
        let fits = other == key || (other == RecordKey { id: other.id, ..key } && key.kind == RecordKind::Version);
        let decoded = decode_record(other, &encode_record(&record));
        prop_assert_eq!(decoded.is_ok(), fits, "{:?}", decoded);
    }

    #[test]
    fn arbitrary_bytes_do_not_panic(bytes: Vec<u8>, key in arbitrary::record_key()) {
        let _ = decode_envelope(&bytes);
        let _ = decode_proposal(&bytes);
        let _ = decode_outcome(&bytes);
        let _ = decode_record(key, &bytes);
        let _ = decode_head(bytes.clone().into());
        let _ = decode_pack(key.kind, bytes.into());
    }

    #[test]
    fn mutated_record_is_rejected_or_fully_decoded(
        (key, record) in arbitrary::record(), at: prop::sample::Index, byte: u8,
    ) {
        let mut bytes = encode_record(&record);
        *at.get_mut(&mut bytes) = byte;
        if let Ok(decoded) = decode_record(key, &bytes) {
            prop_assert_eq!(encode_record(&decoded).len(), bytes.len());
        }
    }
}

fn counters() -> RecordKey {
    RecordKey { kind: RecordKind::Counters, id: 0, part: 0 }
}

#[test]
fn unknown_format_is_reported() {
    let record = pb::Record { format: 2, kind: None };
    assert_eq!(decode_record(counters(), &record.encode_to_vec()), Err(DecodeError::UnknownFormat(2)));
    assert_eq!(decode_record(counters(), &[]), Err(DecodeError::NoFormat));
    assert_eq!(decode_outcome(&[0x12, 0]), Err(DecodeError::NoFormat));
}

#[test]
fn unknown_fields_are_rejected_at_any_depth() {
    let mut bytes = encode_envelope(&golden::envelope());
    // Field 100 as a varint.
    let unknown = [0xa0, 0x06, 1];
    bytes.extend_from_slice(&unknown);
    assert_eq!(decode_envelope(&bytes), Err(DecodeError::UnknownFields));

    // `Record.counters` with a nested field 100.
    let nested = [&[0x08, 1, 0x12, 3][..], &unknown].concat();
    assert_eq!(decode_record(counters(), &nested), Err(DecodeError::UnknownFields));
}

#[test]
fn duplicate_oneof_is_rejected() {
    let first = pb::Record { format: FORMAT, kind: Some(pb::record::Kind::Counters(pb::Counters::default())) };
    let second = pb::Record { format: 0, kind: Some(pb::record::Kind::Binding(pb::Binding::default())) };
    let both = [first.encode_to_vec(), second.encode_to_vec()].concat();
    assert_eq!(decode_record(counters(), &both), Err(DecodeError::UnknownFields));
}

#[test]
fn missing_required_fields_are_reported() {
    let encode = |envelope: pb::Envelope| envelope.encode_to_vec();
    let valid: pb::Envelope = decode_versioned(encode_envelope(&golden::envelope()).into()).unwrap();
    let cases = [
        (pb::Envelope { principal: None, ..valid.clone() }, DecodeError::Missing("Envelope.principal")),
        (pb::Envelope { command: None, ..valid.clone() }, DecodeError::Missing("Envelope.command")),
        (
            pb::Envelope { proposal: Bytes::from_static(b"short"), ..valid },
            DecodeError::Length { field: "Envelope.proposal", expected: 16, actual: 5 },
        ),
    ];
    for (envelope, error) in cases {
        assert_eq!(decode_envelope(&encode(envelope)), Err(error));
    }
}

#[test]
fn empty_or_unsorted_pack_is_rejected() {
    let pack = |ids: &[u64]| {
        let mut pack = begin_pack();
        for id in ids.iter() {
            push_entry(&mut pack, RecordKey { id: *id, ..counters() }, None);
        }
        decode_pack(RecordKind::Counters, pack.into())
    };
    assert_eq!(pack(&[1, 3]).map(|entries| entries.len()), Ok(2));
    assert_eq!(pack(&[]), Err(DecodeError::Missing("Pack.entries")));
    for wrong in [[3, 1], [3, 3]] {
        assert_eq!(pack(&wrong), Err(DecodeError::Invalid("Pack.entries")));
    }
}

#[test]
fn inconsistent_head_is_rejected() {
    let head = golden::checkpoint_head();
    for wrong in [
        CheckpointHead { base: head.checkpoint + 1, ..head.clone() },
        CheckpointHead { checkpoint: 0, base: 0, ..head.clone() },
        CheckpointHead { head: None, ..head.clone() },
        CheckpointHead { packed: head.records - 1, ..head.clone() },
    ] {
        assert!(decode_head(encode_head(&wrong).into()).is_err(), "{wrong:?}");
    }
    assert_eq!(decode_head(encode_head(&head).into()), Ok(head));
}

#[test]
fn record_kind_numbers_round_trip() {
    for number in 0..=u8::MAX {
        assert_eq!(RecordKind::of_number(number).map_or(number, |kind| kind as u8), number);
    }
    assert_eq!((1..=16).filter_map(RecordKind::of_number).count(), 16);
}
