//! Golden tests for cluster levels.

use std::sync::Arc;

use state::{Bootstrap, Command, Level, Record, RecordKey, RecordKind, SetLevel, Upgrade};

use super::{Golden, commands, envelope_of};
use crate::codec::{decode_envelope, decode_record, encode_envelope, encode_record};

#[test]
fn levels_match_golden() {
    let golden = Golden::parse(include_str!("../../../../tests/golden/storage/levels.txt"));
    let Some((_, Command::Bootstrap(first))) = commands().into_iter().next() else { panic!("no bootstrap") };
    let set = |from, to, held| Command::SetLevel(SetLevel { from: Level(from), to: Level(to), held });
    for (name, command) in [
        ("bootstrap-at-level-2", Command::Bootstrap(Bootstrap { level: Level(2), ..first })),
        ("raise-to-level-2", set(1, 2, false)),
        ("hold-level-2", set(2, 2, true)),
        ("fall-to-level-1", set(2, 1, false)),
    ] {
        let envelope = envelope_of(command);
        golden.check(name, &encode_envelope(&envelope));
        assert_eq!(decode_envelope(golden.bytes(name)), Ok(envelope), "{name}");
    }

    let key = RecordKey { kind: RecordKind::Upgrade, id: 0, part: 0 };
    for (name, level, held) in [("level-2", 2, false), ("level-3-held", 3, true)] {
        let record = Record::Upgrade(Arc::new(Upgrade { level: Level(level), held }));
        golden.check(name, &encode_record(&record));
        assert_eq!(decode_record(key, golden.bytes(name)), Ok(record), "{name}");
    }
}
