//! Golden tests for cluster settings.

use std::sync::Arc;

use state::{Command, Record, RecordKey, RecordKind, RecordRegions, SealedSetting, SetSettings, Setting, Settings};
use types::Region;

use super::{Golden, envelope_of};
use crate::codec::{decode_envelope, decode_record, encode_envelope, encode_record};

#[test]
fn settings_match_golden() {
    let golden = Golden::parse(include_str!("../../../../../tests/golden/storage/settings.txt"));
    let values = vec![Setting { key: "usage.currency".into(), value: "EUR".into() }];
    let secrets = vec![SealedSetting { key: "notify.signing_key_file".into(), sealed: b"sealed"[..].into() }];
    let regions = ["eu-central-1", "us-east-1"].map(|name| Region::parse(name).unwrap()).to_vec();
    let set = SetSettings {
        revision: 6,
        values: values.clone(),
        secrets: secrets.clone(),
        regions: regions.clone(),
        reductions: Vec::new(),
        hosts: Vec::new(),
    };
    for (name, command) in [
        ("set-settings", Command::SetSettings(set)),
        ("record-regions", Command::RecordRegions(RecordRegions { regions: regions.clone() })),
    ] {
        let envelope = envelope_of(command);
        golden.check(name, &encode_envelope(&envelope));
        assert_eq!(decode_envelope(golden.bytes(name)), Ok(envelope), "{name}");
    }

    let regions = Arc::new(regions);
    let settings = Settings {
        revision: 7,
        values,
        secrets,
        regions,
        regions_are_set: true,
        regions_narrowed_at: 99,
        ..Settings::default()
    };
    let key = RecordKey { kind: RecordKind::Settings, id: 0, part: 0 };
    let record = Record::Settings(Arc::new(settings));
    golden.check("settings", &encode_record(&record));
    assert_eq!(decode_record(key, golden.bytes("settings")), Ok(record));
}
