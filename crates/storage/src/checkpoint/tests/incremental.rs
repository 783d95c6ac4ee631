//! Tests of incremental checkpoints.

use std::collections::BTreeMap;

use proptest::prelude::*;
use state::{RecordKey, RecordKind};

use super::*;

#[test]
fn wrong_base_state_is_rejected() {
    let mut history = History::new(10);
    let first = history.run(50);
    let fixture = SledFixture::with_checkpoint(&history);
    let (store, _) = fixture.open().unwrap();
    let mut other = History::new(11);
    other.run(100);
    let rejected = store.checkpoint(Some(&other.state), &first, history.head()).unwrap_err();
    assert!(matches!(rejected, StateStoreError::BaseMismatch(_)), "{rejected}");
    drop(store);
    let (store, loaded) = fixture.open().unwrap();
    assert!(loaded.unwrap().state == first);
    // The base also cannot be a state that was never checkpointed, or the base of an earlier checkpoint.
    let (second, third) = (history.run(1), history.run(1));
    store.checkpoint(Some(&first), &second, history.head()).unwrap();
    store.checkpoint(Some(&first), &third, history.head()).unwrap_err();
    let (store, _) = SledFixture::new().open().unwrap();
    store.checkpoint(Some(&first), &third, history.head()).unwrap_err();
}

#[test]
fn newest_of_many_checkpoints_wins() {
    let mut history = History::new(13);
    history.run(200);
    let fixture = SledFixture::with_checkpoint(&history);
    let (store, _) = fixture.open().unwrap();
    for commands in [150, 1, 0, 80, 300, 20] {
        let previous = history.state.clone();
        store.checkpoint(Some(&previous), &history.run(commands), history.head()).unwrap();
    }
    let current = store.current();
    assert_eq!((current.base, current.checkpoint), (1, 7), "a full checkpoint was written in between");
    // Every checkpoint that applied a command contains the counters.
    let counters = RecordKey { kind: RecordKind::Counters, id: 0, part: 0 };
    let packs = packs_of(&store);
    assert_eq!(packs.iter().filter(|pack| pack.first == counters).count(), 6);
    assert!(current.packed > current.records, "nothing was replaced");
    drop(store);
    assert!(fixture.open().unwrap().1.unwrap().state == history.state);
}

#[test]
fn deleted_record_can_reappear() {
    let mut history = History::new(14);
    let empty = history.run(1);
    let full = history.run(60);
    let fixture = SledFixture::new();
    let (store, _) = fixture.open().unwrap();
    store.checkpoint(None, &full, history.head()).unwrap();
    // An incremental checkpoint works between any two states.
    for (previous, next) in [(&full, &empty), (&empty, &full), (&full, &empty)] {
        store.checkpoint(Some(previous), next, history.head()).unwrap();
        assert!(fixture.state_after_restart(&store) == *next);
    }
    store.checkpoint(Some(&empty), &full, history.head()).unwrap();
    drop(store);
    assert!(fixture.open().unwrap().1.unwrap().state == full);
}

#[test]
fn incremental_checkpoint_keeps_existing_packs() {
    let mut history = history();
    let fixture = SledFixture::with_checkpoint(&history);
    let (store, _) = fixture.open().unwrap();
    let is_pack = |(key, _): &(Vec<u8>, Vec<u8>)| key != HEAD;
    let before: BTreeMap<_, _> = store.raw().into_iter().filter(is_pack).collect();
    let previous = history.state.clone();
    store.checkpoint(Some(&previous), &history.run(50), history.head()).unwrap();
    let after: BTreeMap<_, _> = store.raw().into_iter().filter(is_pack).collect();
    assert!(before.iter().all(|(key, value)| after.get(key) == Some(value)), "a pack was changed");
    assert!(
        after.keys().filter(|key| !before.contains_key(*key)).all(|key| PackKey::decode(key).unwrap().checkpoint == 2)
    );
    assert!(after.len() > before.len());
}

#[test]
fn pack_size_is_bounded() {
    let mut history = History::new(15);
    history.run(2_000);
    let fixture = SledFixture::with_checkpoint(&history);
    let (store, _) = fixture.open().unwrap();
    let largest_record = limits::SECRET_VALUE_BYTES + 1_024;
    let sizes: Vec<_> = store.raw().into_iter().map(|(_, value)| value.len()).collect();
    // Allow for the overhead of encryption and keys.
    assert!(sizes.iter().all(|size| *size <= largest_record.max(limits::CHECKPOINT_PACK_BYTES + 16 * 1_024)));
    let large = sizes.iter().filter(|size| **size > limits::SECRET_VALUE_BYTES).count();
    assert!(large > 0 && sizes.len() < 400, "{large} of {} packs", sizes.len());
}

/// Number of commands in each random history, multiplied by `CONCLAVE_TEST_SCALE`.
fn commands_per_history() -> usize {
    1_000 * std::env::var("CONCLAVE_TEST_SCALE").map_or(1, |scale| scale.parse::<usize>().expect("an integer scale"))
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 4, ..ProptestConfig::default() })]

    /// Mixes checkpoints of any size, full checkpoints that are due or requested, and restarts.
    #[test]
    fn store_always_loads_latest_checkpoint(
        seed: u64, steps in proptest::collection::vec((0..100_u32, 0..8_u32), 1..40), spare_entries in 0..4_000_u64,
    ) {
        let mut history = History::new(seed);
        let fixture = SledFixture::new();
        let (mut store, mut loaded) = fixture.open().unwrap();
        let all: u32 = steps.iter().map(|(share, _)| share + 1).sum();
        for (share, turn) in steps {
            store.set_spare_entries(spare_entries);
            history.run(1 + commands_per_history() * usize::try_from(share).unwrap() / usize::try_from(all).unwrap());
            let previous = loaded.as_ref().filter(|_| turn != 0).map(|loaded| &loaded.state);
            store.checkpoint(previous, &history.state, history.head()).unwrap();
            assert_no_stale_packs(&store);
            loaded = Some(LoadedCheckpoint { head: history.head(), state: history.state.clone() });
            if turn == 1 {
                drop(store);
                (store, loaded) = fixture.open().unwrap();
                prop_assert!(loaded.as_ref().unwrap().state == history.state);
            }
        }
        drop(store);
        prop_assert_eq!(fixture.open().unwrap().1, Some(LoadedCheckpoint { head: history.head(), state: history.state }));
    }
}
