//! Tests that backup and restore preserve records, and that verification distinguishes known gaps from missing records.

use std::collections::BTreeSet;

use super::*;
use crate::backup::{Chunk, Export, Inventory, Position, RestoredTrail, Series};
use crate::{Failure, Head, KNOWN_GAP, Kind, MissingRange};

const RESTORED: NodeId = NodeId(101);

/// Copies a trail, and returns the chunks that a restore reads.
pub(super) async fn back_up(home: &TrailFixture, trail: &NodeTrail) -> Vec<Chunk> {
    let mut export = Export::new(trail.export().await.unwrap(), Series::new(&home.cluster));
    let mut files = Vec::new();
    while let Some(file) = export.next_segment().unwrap() {
        files.push(file);
        export.segment_stored();
    }
    let (series, faults) = export.finish();
    assert!(faults.is_empty(), "{faults:?}");
    let position = Position { epoch: 1, lineage: [7; 16], index: 1, at: (home.now)() };
    let (name, manifest) = series.manifest(&home.cluster, &position);
    let series = Series::open(&home.cluster, name, &manifest.bytes).unwrap();
    let segments =
        series.segments().zip(files).map(|(segment, file)| series.open_segment(&segment, &file.bytes).unwrap());
    segments.chain([series.tail().clone()]).collect()
}

/// Restores a cluster whose only member was the node in the `lost` fixture.
pub(super) fn restore(lost: &TrailFixture, chunks: &[Chunk], anchors: &[Anchor]) -> TrailFixture {
    let home = TrailFixture { node: RESTORED, ..lost.of_peer() };
    let mut inventory = Inventory::default();
    let mut trail = RestoredTrail::create(&home.audit(), home.node, Arc::clone(&home.cluster)).unwrap();
    for chunk in chunks {
        inventory.add(chunk, Some(&mut trail)).unwrap();
    }
    let template = Record::new((home.now)(), Kind::Service, String::new());
    trail.finish(&MissingRange::records(&inventory.missing(anchors, [lost.node]), &template), (home.now)()).unwrap();
    home
}

/// Returns, for each fault, the node, the first affected record, and whether the fault is a known gap.
fn faults(trail: &NodeTrail, anchors: &[Anchor]) -> Vec<(NodeId, u64, bool)> {
    trail.begin_copy_round(BTreeSet::from([trail.node()]));
    let chains = trail.verify(anchors).unwrap().into_iter();
    let fault =
        |chain: TrailChain| chain.fault.map(|fault| (chain.node, fault.sequence, fault.what.starts_with(KNOWN_GAP)));
    chains.filter_map(fault).collect()
}

fn reads() -> Search {
    with(Attribute::EventName("GetSecretValue".to_owned()))
}

#[tokio::test]
async fn restore_reports_exactly_the_gap_on_every_node() {
    let home = TrailFixture::new();
    let trail = home.open();
    // The archive block exceeds the maximum parcel size.
    let large = |time| Record { user_agent: Some("x".repeat(2_000)), ..read(time) };
    add(&trail, (0..700).map(large)).await;
    trail.settle().await;
    add(&trail, (700..710).map(read)).await;
    let expected = trail.find(&reads()).await.unwrap();
    let backed_up = anchor(&trail);
    let chunks = back_up(&home, &trail).await;
    add(&trail, [read(710)]).await;
    let anchors = [backed_up, anchor(&trail)];

    let restored = restore(&home, &chunks, &anchors);
    let joining = TrailFixture { node: NodeId(102), ..home.of_peer() };
    let restored = restored.open();
    let joining = joining.open();
    assert_eq!(faults(&joining, &anchors), [(home.node, 1, false)], "anchors without records");
    copy(&restored, &joining).await;
    for node in [&restored, &joining] {
        assert_eq!(node.find(&reads()).await.unwrap(), expected);
        assert_eq!(faults(node, &anchors), [(home.node, backed_up.head.sequence + 1, true)]);
    }
    let forged = Anchor { head: Head { hash: [1; 32], ..backed_up.head }, ..backed_up };
    assert!(matches!(faults(&restored, &[forged])[..], [(_, _, false)]), "a gap does not excuse tampering");

    // The lost node's disk is recovered.
    drop(trail);
    let parcels = joining.open_former(&home.audit(), None).unwrap().parcels_after(&joining.last_sequences()).unwrap();
    joining.import_parcels(&parcels).unwrap().durable().await.unwrap();
    assert_eq!(found(&joining, &reads()).await[0], read(710));
    assert_eq!(faults(&joining, &anchors), [(home.node, backed_up.head.sequence + 2, true)]);
}

#[tokio::test]
async fn overlapping_chunks_are_imported_once() {
    let home = TrailFixture::new();
    let trail = home.open();
    let mut chunks = Vec::new();
    for times in [0..5, 5..5, 5..9] {
        add(&trail, times.map(read)).await;
        chunks.extend(back_up(&home, &trail).await);
    }
    let anchors = [anchor(&trail)];
    let restored = restore(&home, &chunks, &anchors);
    let restored = restored.open();
    assert_eq!(found(&restored, &reads()).await, found(&trail, &reads()).await);
    assert_eq!(faults(&restored, &anchors), [(home.node, anchors[0].head.sequence + 1, true)]);
}

#[tokio::test]
async fn recovery_records_gaps_of_higher_node_ids() {
    let home = TrailFixture::new();
    let lost = TrailFixture { node: NodeId(home.node.0 + 5), ..home.of_peer() };
    let survivor = home.open();
    let lost_trail = lost.open();
    add(&lost_trail, [read(0)]).await;
    let anchors = [Anchor { node: lost.node, ..anchor(&lost_trail) }];
    let ranges = [MissingRange { node: lost.node, first: 1, last: None }];
    for (reason, is_known) in [("restore", false), ("recovery", true)] {
        let details = vec![("reason".to_owned(), crate::Value::Text(reason.to_owned()))];
        let template = Record { details, ..Record::new((home.now)(), Kind::Service, String::new()) };
        add(&survivor, MissingRange::records(&ranges, &template)).await;
        assert_eq!(faults(&survivor, &anchors), [(lost.node, 1, is_known)]);
    }
}

#[tokio::test]
async fn restore_without_audit_data_records_total_loss() {
    let home = TrailFixture::new();
    let trail = home.open();
    add(&trail, [read(0)]).await;
    let anchors = [anchor(&trail)];
    let restored = restore(&home, &[], &anchors);
    let restored = restored.open();
    assert_eq!(faults(&restored, &anchors), [(home.node, 1, true)]);
    // `--audit-since` leaves the same gap if all of a node's records are older.
    let fault = restored.verify(&anchors).unwrap().into_iter().find_map(|chain| chain.fault).unwrap();
    assert!(fault.what.contains("all records are lost or only in a backup"), "{fault:?}");
}

#[tokio::test]
async fn lost_oldest_archive_file_fails_verification() {
    let mut home = TrailFixture::new();
    let trail = home.open();
    add(&trail, (0..10).map(read)).await;
    let anchors = [anchor(&trail)];
    trail.settle().await;
    add(&trail, (10..20).map(read)).await;
    drop(trail);
    let oldest = home.audit().join("archive/0000000001.trail");
    fs::write(&oldest, "damaged").unwrap();
    assert_eq!(faults(&home.open(), &[]), [(home.node, 0, false)]);
    fs::remove_file(oldest).unwrap();
    assert_eq!(faults(&home.open(), &anchors), [(home.node, anchors[0].head.sequence, false)]);
    home.now = || Timestamp::from_millis(1_000_000).plus_days(91);
    assert_eq!(faults(&home.open(), &anchors), [], "expired records are not reported as missing");
}

#[tokio::test]
async fn archive_search_accepts_client_error_names() {
    let home = TrailFixture::new();
    let trail = home.open();
    let failed = |time, action: &str, code: &str| {
        let failure = Some(Failure { code: code.to_owned(), message: String::new(), reason: None });
        Record { action: action.to_owned(), failure, ..read(time) }
    };
    let records = [
        failed(1, "sns:Publish", "AccessDenied"),
        failed(2, "cloudwatch:GetDashboard", "NotFoundException"),
        failed(3, "kms:Decrypt", "NotFoundException"),
    ];
    add(&trail, records.clone()).await;
    trail.settle().await;
    let error = |name: &str| Attribute::ErrorCode(Some(name.to_owned()));
    for (attribute, expected) in [
        (error("AccessDeniedException"), 0),
        (error("AuthorizationError"), 0),
        (error("ResourceNotFound"), 1),
        (Attribute::EventSource("monitoring.amazonaws.com".to_owned()), 1),
    ] {
        assert_eq!(found(&trail, &with(attribute.clone())).await, records[expected..=expected], "{attribute:?}");
    }
}
