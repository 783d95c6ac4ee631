//! Values that come back from a backup.

use std::sync::Arc;

use state::Secret;
use storage::backup::{BackupReader, BackupWriter};
use storage::log::LogId;
use storage::{Head, scratch};
use types::{ErrorCode, NodeId};

use super::world::{START, World, home, token};
use crate::backups::recover::find;
use crate::replicated::Replicated;
use crate::secrets::saved_value;

fn backup(world: &World) -> Vec<u8> {
    let last = LogId { term: 1, leader: NodeId(1), index: world.cluster.lock().next_index() };
    let head = Head { last, membership_log_id: None, membership: Vec::new() };
    let keyring = scratch::keyring(world.barrier.cluster());
    BackupWriter::begin(&world.barrier, keyring, head, &world.state(), None, START).unwrap().flatten().collect()
}

fn open(backup: &[u8]) -> BackupReader<&[u8]> {
    BackupReader::begin(backup).unwrap()
}

fn named(name: &str) -> impl Fn(&Secret) -> bool {
    move |secret| secret.name.as_str() == name
}

#[tokio::test]
async fn a_backup_has_the_current_value_of_its_time() {
    let world = World::new();
    for name in ["a", "db", "z"] {
        world.create(name, Some("one")).await.unwrap();
    }
    world.create("empty", None).await.unwrap();
    world.put("db", &token("second"), "two", &[]).await.unwrap();
    world.put("db", &token("pending"), "not yet", &["AWSPENDING"]).await.unwrap();
    let backup = backup(&world);
    world.put("db", &token("third"), "three", &[]).await.unwrap();
    world.force_delete("z").await.unwrap();

    let waiting = Arc::new(());
    let found = |name| find(open(&backup), &world.barrier, named(name), &Arc::downgrade(&waiting)).unwrap();
    for (name, value) in [("db", "two"), ("a", "one"), ("z", "one")] {
        let (at, secret, current) = found(name);
        assert_eq!(at, START);
        let view = world.door.own_view(&world.caller, world.cluster.local_state(), home());
        let saved = saved_value(&secret.unwrap(), &current.unwrap(), &view).unwrap();
        assert_eq!(saved.plaintext().expose_secret(), value.as_bytes(), "{name}");
    }
    let (_, secret, current) = found("empty");
    assert!(secret.is_some() && current.is_none());
    assert!(found("nothing").1.is_none());
}

#[tokio::test]
async fn a_key_that_is_gone_opens_nothing_of_a_backup() {
    let world = World::new();
    world.create("db", Some("one")).await.unwrap();
    let backup = backup(&world);
    let waiting = Arc::new(());
    let (_, secret, current) = find(open(&backup), &world.barrier, named("db"), &Arc::downgrade(&waiting)).unwrap();
    let other = World::without_bootstrap();
    let view = other.door.own_view(&other.caller, other.cluster.local_state(), home());
    let refused = saved_value(&secret.unwrap(), &current.unwrap(), &view).unwrap_err();
    assert_eq!(refused.code, ErrorCode::DecryptionFailure);

    drop(waiting);
    let nobody = Arc::downgrade(&Arc::new(()));
    assert!(find(open(&backup), &world.barrier, named("db"), &nobody).unwrap().1.is_none());
}
