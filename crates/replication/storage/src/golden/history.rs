//! Golden tests for the change history of secrets.

use std::sync::Arc;

use state::{
    Applied, BeginHistory, Command, Forget, GoneSecret, History, Record, RecordKey, RecordKind, Secret, SecretRecord,
    SecretUid,
};

use super::{Golden, arn, at, bare_secret, envelope_of, name, namespace};
use crate::codec::{decode_envelope, decode_outcome, decode_record, encode_envelope, encode_outcome, encode_record};

const ID: [u8; 16] = *b"golden-history-1";

#[test]
fn change_history_matches_golden() {
    let golden = Golden::parse(include_str!("../../../../../tests/golden/storage/history.txt"));
    for (name, command) in [
        ("begin-history", Command::BeginHistory(BeginHistory { id: ID })),
        ("forget", Command::Forget(Forget { results_through: 300 })),
    ] {
        let envelope = envelope_of(command);
        golden.check(name, &encode_envelope(&envelope));
        assert_eq!(decode_envelope(golden.bytes(name)), Ok(envelope), "{name}");
    }
    let outcome = Ok(Applied::HistoryBegun);
    golden.check("history-begun", &encode_outcome(&outcome));
    assert_eq!(decode_outcome(golden.bytes("history-begun")), Ok(outcome));

    let gone =
        GoneSecret { uid: SecretUid(9), namespace: namespace(), name: name(), arn: arn(), removed: at(3), index: 300 };
    let changed = Secret { changed_at: 300, value_changed_at: 299, ..(*bare_secret().secret).clone() };
    let changed = SecretRecord { secret: Arc::new(changed), versions: Vec::new() };
    let history = History { id: ID, since: 200, forgotten_through: 300 };
    for (name, kind, id, record) in [
        ("history", RecordKind::History, 0, Record::History(Arc::new(history))),
        ("gone-secret", RecordKind::GoneSecret, 9, Record::GoneSecret(Arc::new(gone))),
        ("changed-secret", RecordKind::Secret, 9, Record::Secret(changed)),
    ] {
        golden.check(name, &encode_record(&record));
        assert_eq!(decode_record(RecordKey { kind, id, part: 0 }, golden.bytes(name)), Ok(record), "{name}");
    }
}
