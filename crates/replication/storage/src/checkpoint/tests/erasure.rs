//! A checkpoint erases the data of the previous one, and the store reports what its files may still hold.

use super::*;

#[test]
fn checkpoint_erases_old_data_from_every_copy() {
    for level in LEVELS {
        let mut history = history_at(level);
        let fixture = SledFixture::with_checkpoint(&history);
        let (_, old) = fixture.entries().pop_last().unwrap();
        let old = &old[old.len() - 32..];
        let (store, _) = fixture.open().unwrap();
        store.keep_second_copy(true).unwrap();
        assert!(holds(&fixture.path().join("sled-mirror"), old));
        store.checkpoint(&history.run(5), history.head()).unwrap();
        assert!(!holds(&fixture.path(), old), "the old ciphertext is still present");
        drop(store);
        assert_eq!(fixture.open().unwrap().0.retained_data(), RetainedData { oldest_term: 1, from: history.index });
    }
}

#[test]
fn oldest_term_is_tracked_across_all_writes() {
    let directory = directory();
    let keyfile = key_service::Keyfile::create(directory.path().join("keyfile")).unwrap();
    let now = types::Timestamp::from_millis(1);
    let (mut keyring, unsealed) = key_service::Keyring::create(ClusterId([1; 16]), &[&keyfile], now).unwrap();
    let fixture = SledFixture { directory, barrier: Arc::new(unsealed.barrier) };
    let mut history = History::new(4);
    let (store, _) = fixture.open().unwrap();
    assert_eq!(store.retained_data().oldest_term, 1, "its head is sealed");
    store.checkpoint(&history.run(100), history.head()).unwrap();

    fixture.barrier.adopt(&keyring.add_term(&unsealed.root, now).unwrap());
    drop(store);
    let (store, _) = fixture.open().unwrap();
    assert_eq!(store.retained_data().oldest_term, 1);
    store.checkpoint(&history.state, history.head()).unwrap();
    assert_eq!(store.retained_data().oldest_term, 2);

    fixture.barrier.adopt(&keyring.add_term(&unsealed.root, now).unwrap());
    store.checkpoint(&history.run(10), history.head()).unwrap();
    assert_eq!(store.retained_data().oldest_term, 3, "a checkpoint does not depend on earlier ones");
    drop(store);
    // The store must open without the terms that it reported as unused.
    fixture.barrier.retire_before(3);
    let (store, loaded) = fixture.open().unwrap();
    assert!(loaded.unwrap().state == history.state);
    assert_eq!(store.retained_data().oldest_term, 3);
}
