//! A declared gap covers exactly what no member holds, and closes when its records arrive.

use std::collections::BTreeSet;

use super::*;
use crate::fixtures::account;
use crate::{GapCause, KNOWN_GAP, Kind, Value};

/// The fixture's clock.
const NOW: u64 = 1_000_000;

/// Runs enough replication rounds to settle a departure.
pub(super) async fn run_rounds(trail: &NodeTrail, members: &[&NodeTrail]) {
    let members: BTreeSet<_> = members.iter().map(|member| member.node()).collect();
    for _ in 0..5 {
        let round = trail.begin_copy_round(members.clone());
        trail.review_former_members(account()).await.unwrap();
        trail.finish_copy_round(round, &members, members.clone());
    }
}

async fn causes(trail: &NodeTrail, from: u64, until: u64) -> Vec<GapCause> {
    let period = Timestamp::from_millis(from)..=Timestamp::from_millis(until);
    trail.gaps(Some(account()), period).await.unwrap().iter().map(|gap| gap.cause).collect()
}

/// Returns whether each fault is a known gap.
fn faults(trail: &NodeTrail, anchors: &[Anchor]) -> Vec<bool> {
    let faults = trail.verify(anchors).unwrap().into_iter().filter_map(|chain| chain.fault);
    faults.map(|fault| fault.what.starts_with(KNOWN_GAP)).collect()
}

pub(super) fn three_homes() -> [TrailFixture; 3] {
    let first = TrailFixture::new();
    [1, 2, 3].map(|id| TrailFixture { node: NodeId(id), ..first.of_peer() })
}

#[tokio::test]
async fn search_polls_the_peers_before_it_reports_no_gaps() {
    let homes = three_homes();
    let [searched, peer, _] = homes.each_ref().map(TrailFixture::open);
    let members = BTreeSet::from([searched.node(), peer.node()]);
    add(&peer, [read(100)]).await;
    copy(&peer, &searched).await;
    run_rounds(&searched, &[&searched, &peer]).await;
    let mut requests = searched.round_requests();
    let mut run_requested_round = async |responsive: BTreeSet<NodeId>| {
        requests.changed().await.unwrap();
        searched.finish_copy_round(searched.begin_copy_round(members.clone()), &responsive, responsive.clone());
    };

    let (found, ()) = tokio::join!(causes(&searched, 0, u64::MAX), run_requested_round([peer.node()].into()));
    assert_eq!(found, []);

    assert_eq!(causes(&searched, 0, NOW / 2).await, [], "an earlier round covers this period");
    assert_eq!(causes(&searched, 0, u64::MAX).await, [GapCause::Unreachable], "the round did not finish");

    let search = causes(&searched, 0, u64::MAX);
    searched.finish_copy_round(searched.begin_copy_round(members.clone()), &BTreeSet::new(), BTreeSet::new());
    assert_eq!(search.await, [GapCause::Unreachable], "a silent peer has one gap");
}

#[tokio::test]
async fn removal_leaves_a_gap_until_the_end_arrives() {
    let homes = three_homes();
    let [survivor, joined, lost] = homes.each_ref().map(TrailFixture::open);
    add(&lost, [read(100)]).await;
    copy(&lost, &survivor).await;
    run_rounds(&survivor, &[&survivor, &lost]).await;
    add(&lost, [read(NOW - 1)]).await;
    let anchors = [anchor(&lost)];
    run_rounds(&survivor, &[&survivor]).await;
    survivor.settle().await;
    copy(&survivor, &joined).await;
    for trail in [&survivor, &joined] {
        assert_eq!(causes(trail, NOW - 1, NOW - 1).await, [GapCause::Removal]);
        assert_eq!(causes(trail, 0, NOW / 2).await, [], "the node was polled later");
        assert_eq!(causes(trail, NOW + 1, u64::MAX).await, []);
        assert_eq!(faults(trail, &anchors), [true]);
    }

    let last = anchors[0].head.sequence;
    copy(&lost, &survivor).await;
    survivor.declare_end(lost.node(), last - 1, account()).await.unwrap();
    assert_eq!(faults(&survivor, &anchors), [true], "an outdated disk proves nothing");
    survivor.declare_end(lost.node(), last, account()).await.unwrap();
    copy(&survivor, &joined).await;
    for trail in [&survivor, &joined] {
        assert_eq!(causes(trail, 0, u64::MAX).await, []);
        assert!(faults(trail, &anchors).is_empty());
    }
}

#[tokio::test]
async fn gap_cannot_cover_what_a_peer_holds() {
    let homes = three_homes();
    let [hiding, holder, lost] = homes.each_ref().map(TrailFixture::open);
    add(&lost, [read(100)]).await;
    copy(&lost, &hiding).await;
    add(&lost, [read(200)]).await;
    copy(&lost, &holder).await;
    run_rounds(&hiding, &[&hiding, &holder, &lost]).await;
    run_rounds(&hiding, &[&hiding, &holder]).await;
    copy(&hiding, &holder).await;
    run_rounds(&holder, &[&hiding, &holder]).await;
    assert_eq!(found(&holder, &with(Attribute::EventName("AuditGap".to_owned()))).await.len(), 2);

    let without_lost = holder.parcels_after(&[(lost.node(), u64::MAX)].into()).unwrap();
    hiding.import_parcels(&without_lost).unwrap().durable().await.unwrap();
    assert_eq!(faults(&hiding, &[]), [false]);
    copy(&holder, &hiding).await;
    assert_eq!(faults(&hiding, &[]), [true]);

    run_rounds(&hiding, &[&hiding, &holder, &lost]).await;
    assert_eq!(causes(&hiding, 0, u64::MAX).await, [], "no declaration applies to a member");
}

#[tokio::test]
async fn recovery_of_the_previous_release_is_a_gap_until_it_expires() {
    let [mut home, other, _] = three_homes();
    let lost = other.open();
    let survivor = home.open();
    add(&lost, [read(100)]).await;
    copy(&lost, &survivor).await;
    // Node 9 belonged to an earlier epoch, and its records have expired.
    let details = vec![("formerNodes".to_owned(), Value::List(vec![Value::Integer(2), Value::Integer(9)]))];
    let recovery = Record::new(Timestamp::from_millis(500), Kind::Service, "conclave:RecoverCluster".to_owned());
    add(&survivor, [Record { details, ..recovery }]).await;
    run_rounds(&survivor, &[&survivor]).await;
    assert_eq!(causes(&survivor, 300, 300).await, [GapCause::Recovery]);
    assert_eq!(causes(&survivor, 0, 99).await, []);
    assert_eq!(causes(&survivor, 501, u64::MAX).await, []);
    assert_eq!(faults(&survivor, &[anchor(&lost)]), [true]);

    drop(survivor);
    home.now = || Timestamp::from_millis(600).plus_days(90);
    assert_eq!(causes(&home.open(), 0, u64::MAX).await, []);
}

#[tokio::test]
async fn no_changed_byte_of_an_archive_hides_a_record() {
    let home = TrailFixture::new();
    let trail = home.open();
    add(&trail, [read(100)]).await;
    trail.settle().await;
    let path = home.audit().join("archive/0000000001.trail");
    let original = fs::read(&path).unwrap();
    let table = usize::from_le_bytes(*original[original.len() - 24..].first_chunk().unwrap());
    let mut is_found = false;
    for offset in 8..table {
        let mut changed = original.clone();
        changed[offset] ^= 1;
        fs::write(&path, changed).unwrap();
        let page = trail.find(&with(Attribute::Username("ann".to_owned()))).await.unwrap();
        assert_eq!(page.records.len() + page.skipped.len(), 1, "byte {offset}");
        assert_eq!(faults(&trail, &[]), [false], "byte {offset}");
        is_found = page.skipped.is_empty();
    }
    assert!(is_found, "damage to the index loses nothing");
    trail.scrub().await;
    assert!(faults(&trail, &[]).is_empty());
}
