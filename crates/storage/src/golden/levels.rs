//! Golden tests for cluster levels.

use std::sync::Arc;

use state::{Bootstrap, Command, Level, Quota, Record, RecordKey, RecordKind, RepairTime, SetLevel, SetQuota, Upgrade};
use types::Timestamp;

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

#[test]
fn level_4_commands_match_golden() {
    let golden = Golden::parse(include_str!("../../../../tests/golden/storage/level-4-commands.txt"));
    let set = |quota| Command::SetQuota(SetQuota { quota, value: 300 });
    for (name, command) in [
        ("set-stored-bytes", set(Quota::StoredBytes)),
        ("set-stored-bytes-per-account", set(Quota::StoredBytesPerAccount)),
        ("repair-time", Command::RepairTime(RepairTime { agreed: Timestamp::from_millis(300) })),
    ] {
        let envelope = envelope_of(command);
        golden.check(name, &encode_envelope(&envelope));
        assert_eq!(decode_envelope(golden.bytes(name)), Ok(envelope), "{name}");
    }
}
