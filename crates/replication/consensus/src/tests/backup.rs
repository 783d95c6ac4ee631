use std::sync::atomic::Ordering;

use futures_util::TryStreamExt;
use state::RecordKind;
use storage::backup::{BackupHeader, BackupReader, CheckedBackup};
use types::limits;

use super::harness::{Cluster, LIMIT, soon};
use crate::{BackupBase, Series};

/// Requests a backup from a node and verifies it.
async fn backup(cluster: &Cluster, id: u64) -> CheckedBackup {
    let backup = cluster.node(id).backup(Series::default(), soon()).await.unwrap();
    let secrets = backup.secrets();
    let chunks: Vec<_> = backup.into_chunks().try_collect().await.unwrap();
    let checked = BackupReader::begin(&chunks.concat()[..]).unwrap().check(&cluster.barrier).unwrap();
    assert_eq!(checked.content.count(RecordKind::Secret), secrets);
    checked
}

/// Returns the nodes that have created backups since the last call.
fn backup_sources(cluster: &Cluster) -> Vec<u64> {
    let created = cluster.custody.iter().filter(|(_, custody)| custody.backups.swap(0, Ordering::Relaxed) > 0);
    created.map(|(id, _)| *id).collect()
}

#[tokio::test]
async fn backup_is_complete_and_offloaded_from_leader() {
    let cluster = Cluster::start().await;
    let (leader, followers) = cluster.leader_and_followers().await;
    for (count, target) in (1..).zip([followers[0], followers[1], leader]) {
        let receipt = cluster.write(leader, &format!("secret-{count}")).await;
        let checked = backup(&cluster, target).await;
        assert_eq!(checked.content.count(RecordKind::Secret), count);
        assert!(checked.content.head.last.index >= receipt.index);
        let mut sources = backup_sources(&cluster);
        // A leader that has briefly lost contact with its followers creates the backup itself.
        while target == leader && sources == [leader] {
            backup(&cluster, leader).await;
            sources = backup_sources(&cluster);
        }
        assert!(sources == [target] || target == leader && sources.len() == 1, "{sources:?} for {target}");
    }

    // Use up the followers' backup slots.
    let all = u32::try_from(limits::CONCURRENT_BACKUPS).unwrap();
    let mut busy = Vec::new();
    for follower in followers {
        busy.push(cluster.node(follower).inner.backups.permits.clone().acquire_many_owned(all).await.unwrap());
    }
    backup(&cluster, leader).await;
    assert_eq!(backup_sources(&cluster), [leader]);
}

/// Takes the next backup in a series and returns its header and the node that created it.
async fn next_of(cluster: &Cluster, id: u64, since: Option<BackupBase>) -> (BackupHeader, BackupBase) {
    let backup = cluster.node(id).backup(Series { since, remember: LIMIT }, soon()).await.unwrap();
    let node = backup.source_node();
    let chunks: Vec<_> = backup.into_chunks().try_collect().await.unwrap();
    let header = BackupReader::begin(&chunks[0][..]).unwrap().header().clone();
    let index = header.index;
    (header, BackupBase { node, index })
}

#[tokio::test]
async fn incremental_backups_come_from_base_node() {
    let cluster = Cluster::start().await;
    let (leader, followers) = cluster.leader_and_followers().await;
    let (header, full) = next_of(&cluster, followers[0], None).await;
    assert_eq!(header.since, None);
    for name in ["one", "two"] {
        cluster.write(leader, name).await;
        // A manual backup does not end the series.
        backup(&cluster, followers[0]).await;
        assert_eq!(next_of(&cluster, followers[0], Some(full)).await.0.since, Some(full.index));
    }
    assert_eq!(next_of(&cluster, followers[1], Some(full)).await.0.since, None);
}
