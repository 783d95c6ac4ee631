//! Strategies for cluster settings.

use std::sync::Arc;

use proptest::collection::vec;
use proptest::prelude::*;
use state::{
    Command, PendingReduction, Record, RecordKey, RecordKind, RecordRegions, SealedSetting, SetSettings, Setting,
    Settings,
};
use types::{Region, Timestamp};

fn regions() -> impl Strategy<Value = Vec<Region>> {
    vec("[a-z0-9-]{1,20}".prop_map(|name| Region::parse(&name).unwrap()), 0..3)
}

fn hosts() -> impl Strategy<Value = Vec<Arc<str>>> {
    vec("[a-z.]{1,20}".prop_map(Arc::<str>::from), 0..3)
}

fn change() -> impl Strategy<Value = SetSettings> {
    let value =
        ("[a-z.]{1,30}", "\\PC{0,100}").prop_map(|(key, value)| Setting { key: key.into(), value: value.into() });
    let secret = ("[a-z.]{1,30}", vec(any::<u8>(), 1..64))
        .prop_map(|(key, sealed)| SealedSetting { key: key.into(), sealed: sealed.into() });
    let reduction = ("[a-z.]{1,30}", any::<Option<u64>>(), any::<u64>())
        .prop_map(|(key, value, due)| PendingReduction { key: key.into(), value, due: Timestamp::from_millis(due) });
    (any::<u64>(), vec(value, 0..3), vec(secret, 0..3), regions(), vec(reduction, 0..3), hosts()).prop_map(
        |(revision, values, secrets, regions, reductions, hosts)| SetSettings {
            revision,
            values,
            secrets,
            regions,
            reductions,
            hosts,
        },
    )
}

pub(super) fn command() -> impl Strategy<Value = Command> {
    prop_oneof![
        change().prop_map(Command::SetSettings),
        regions().prop_map(|regions| Command::RecordRegions(RecordRegions { regions })),
    ]
}

pub(super) fn records() -> impl Strategy<Value = (RecordKey, Record)> {
    (change(), any::<(bool, u64)>(), hosts()).prop_map(
        |(change, (regions_are_set, regions_narrowed_at), removed_hosts)| {
            let SetSettings { revision, values, secrets, regions, reductions, hosts } = change;
            let regions = Arc::new(regions);
            let settings = Settings {
                revision,
                values,
                secrets,
                regions,
                regions_are_set,
                regions_narrowed_at,
                reductions,
                hosts,
                removed_hosts,
            };
            (RecordKey { kind: RecordKind::Settings, id: 0, part: 0 }, Record::Settings(Arc::new(settings)))
        },
    )
}
