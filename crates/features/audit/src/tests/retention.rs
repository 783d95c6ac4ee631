//! Tests that a full trail evicts only the records of whoever fills it, and reports the eviction.

use types::AccountId;

use super::*;
use crate::fixtures::account;
use crate::{Actor, ActorKind, Failure, Head, Page};

const CAPACITY: u64 = 256 << 10;
const ROUNDS: u64 = 8;
/// Number of flood records per round. All rounds together add up to three times the capacity.
const FLOOD: u64 = 100;

fn home() -> TrailFixture {
    TrailFixture { archive_bytes: CAPACITY, ..TrailFixture::new() }
}

fn tenant() -> Option<AccountId> {
    AccountId::from_number(7)
}

/// Returns a record that takes about 1 KiB after compression.
fn noisy(time: u64) -> Record {
    let noise: [u8; 1_024] = key_service::random();
    let user_agent = noise.iter().map(|byte| char::from(b' ' + byte % 94)).collect();
    Record { user_agent: Some(user_agent), ..read(time) }
}

fn by_tenant(time: u64) -> Record {
    let mut record = Record { account: tenant(), ..noisy(time) };
    record.actor.account = tenant();
    record
}

fn failed(record: Record, code: &str) -> Record {
    Record { failure: Some(Failure { code: code.to_owned(), message: String::new(), reason: None }), ..record }
}

/// Writes one victim record in each round of a flood, and returns the victim's records, newest first.
async fn flood(trail: &NodeTrail, victim: fn(u64) -> Record, flooding: fn(u64) -> Record) -> Vec<Record> {
    let mut retained = Vec::new();
    for round in 0..ROUNDS {
        let start = round * (FLOOD + 1);
        let mut record = victim(start);
        record.actor.name = Some("victim".to_owned());
        retained.insert(0, record.clone());
        add(trail, [record].into_iter().chain((start + 1..=start + FLOOD).map(flooding))).await;
        trail.settle().await;
    }
    retained
}

fn of_victim() -> Search {
    with(Attribute::Username("victim".to_owned()))
}

#[tokio::test]
async fn floods_evict_only_their_own_records() {
    let floods: [fn(u64) -> Record; 6] = [
        by_tenant,
        |time| failed(by_tenant(time), "AccessDenied"),
        // The remaining floods are recorded in the victim's own trail.
        |time| failed(Record { actor: Actor::new(ActorKind::Unknown), ..noisy(time) }, "InvalidSignatureException"),
        |time| {
            failed(Record { action: "signin:ConsoleLogin".to_owned(), ..noisy(time) }, "UnrecognizedClientException")
        },
        |time| failed(Record { actor: Actor::new(ActorKind::WebIdentity), ..noisy(time) }, "AccessDenied"),
        |time| Record { account: Some(account()), ..by_tenant(time) },
    ];
    for (number, flooding) in floods.into_iter().enumerate() {
        let home = home();
        let retained = flood(&home.open(), read, flooding).await;
        let trail = home.open();
        assert_eq!(found(&trail, &of_victim()).await, retained, "flood {number}");
        let oldest = Search { until: Timestamp::from_millis(FLOOD), ..all() };
        assert_eq!(found(&trail, &oldest).await.len(), 1, "flood {number} lost its oldest records");
        assert_eq!(fs::read_dir(home.audit().join("retained")).unwrap().count(), 1, "small files are merged");
    }
}

/// Returns a record of a pod in the victim's account. Each has a session of its own.
fn by_pod(time: u64, role: u64) -> Record {
    let mut record = noisy(time);
    record.actor = Actor { kind: ActorKind::AssumedRole, id: Some(format!("AROA{role}:pod-{time}")), ..record.actor };
    record
}

#[tokio::test]
async fn flood_spares_the_other_principals_of_its_account() {
    let floods: [fn(u64) -> Record; 3] = [
        |time| by_pod(time, 0),
        |time| by_pod(time, time % 10),
        |time| {
            let id = Some(format!("issuer:audience:pod-{time}"));
            let actor = Actor { id, arn: Some("provider".to_owned()), ..Actor::new(ActorKind::WebIdentity) };
            Record { actor, ..noisy(time) }
        },
    ];
    for (number, flooding) in floods.into_iter().enumerate() {
        let home = home();
        let retained = flood(&home.open(), read, flooding).await;
        let trail = home.open();

        assert_eq!(found(&trail, &of_victim()).await, retained, "flood {number}");
        let gaps = trail.gaps(Some(account()), Timestamp::ZERO..=Timestamp::from_millis(FLOOD)).await.unwrap();
        assert_eq!(gaps[0].cause, crate::GapCause::Eviction, "flood {number}");
        assert!(only_chain(&trail, &[]).fault.unwrap().what.starts_with(crate::KNOWN_GAP), "flood {number}");
    }
}

#[tokio::test]
async fn tenant_cannot_erase_cross_account_access() {
    let home = home();
    let trail = home.open();
    let retained = flood(&trail, |time| Record { account: Some(account()), ..by_tenant(time) }, by_tenant).await;
    assert_eq!(found(&trail, &of_victim()).await, retained);
}

#[tokio::test]
async fn retained_records_keep_ids_and_order() {
    let home = home();
    let trail = home.open();
    add(&trail, [read(0)]).await;
    let first = trail.find(&all()).await.unwrap().records.remove(0);
    let retained = flood(&trail, read, by_tenant).await;
    let by_id = trail.find(&with(Attribute::EventId(first.event_id.clone()))).await.unwrap();
    assert_eq!(by_id.records, [first]);
    let mut search = Search { limit: 3, ..of_victim() };
    let mut paged = Vec::new();
    loop {
        let Page { records, next, .. } = trail.find(&search).await.unwrap();
        paged.extend(records.into_iter().map(|located| located.record));
        search.before = next;
        if next.is_none() {
            break;
        }
    }
    assert_eq!(paged, retained);
}

#[tokio::test]
async fn retained_records_of_largest_owner_are_evicted() {
    let home = home();
    let trail = home.open();
    flood(&trail, read, by_tenant).await;
    for round in 10..14 {
        add(&trail, (round * FLOOD..(round + 1) * FLOOD).map(noisy)).await;
        trail.settle().await;
    }
    assert!(found(&trail, &Search { until: Timestamp::ZERO, ..all() }).await.is_empty());
    let reads = Search { account: tenant(), ..with(Attribute::EventName("GetSecretValue".to_owned())) };
    assert!(!found(&trail, &reads).await.is_empty(), "the tenant keeps its share");
}

#[tokio::test]
async fn eviction_is_reported_until_expiry() {
    let mut home = home();
    let trail = home.open();
    // Write an intact file before the flood, so that the eviction leaves a gap in the chain.
    add(&trail, [read(0)]).await;
    trail.settle().await;
    assert_eq!((trail.metrics().evicted, only_chain(&trail, &[]).fault), (0, None));
    flood(&trail, read, by_tenant).await;
    let evicted = trail.metrics().evicted;
    let head = trail.head().unwrap();
    assert!(evicted >= FLOOD);
    let events = found(&trail, &with(Attribute::EventName("AuditEviction".to_owned()))).await;
    assert!(!events.is_empty() && events.iter().all(|event| event.account == tenant()), "{events:?}");
    drop(trail);

    let trail = home.open();
    assert_eq!((trail.metrics().evicted, trail.head()), (evicted, Some(head)));
    let chain = only_chain(&trail, &[]);
    assert_eq!(chain.last, head.sequence);
    assert!(chain.fault.unwrap().what.contains(&format!("{evicted} records")));
    let forged = Anchor { node: home.node, head: Head { hash: [1; 32], ..head }, time: Timestamp::ZERO };
    assert!(
        only_chain(&trail, &[forged]).fault.unwrap().what.contains("does not match its anchor"),
        "tampering is still detected"
    );
    drop(trail);

    home.now = || Timestamp::from_millis(1_000_000).plus_days(91);
    home.archive_bytes = 0;
    let trail = home.open();
    trail.settle().await;
    trail.settle().await;
    assert_eq!((trail.metrics().evicted, only_chain(&trail, &[]).fault), (0, None));
    assert!(found(&trail, &all()).await.is_empty());
}

#[tokio::test]
async fn damaged_eviction_list_fails_verification() {
    let home = home();
    flood(&home.open(), read, by_tenant).await;
    fs::write(home.audit().join("evictions"), b"conclev1 damaged").unwrap();
    let faults = home.open().verify(&[]).unwrap().into_iter().filter_map(|chain| chain.fault);
    assert_eq!(faults.filter(|fault| fault.what.contains("list of evicted records is damaged")).count(), 1);
}

#[tokio::test]
async fn retained_data_outlives_its_barrier_term() {
    let home = home();
    let trail = home.open();
    let retained = flood(&trail, read, by_tenant).await;
    let evicted = trail.metrics().evicted;
    home.cluster.adopt(&home.cluster.with_new_term());
    home.cluster.retire_before(trail.rewrap_keys().unwrap());
    drop(trail);
    let trail = home.open();
    assert_eq!((found(&trail, &of_victim()).await, trail.metrics().evicted), (retained, evicted));
}

#[tokio::test]
async fn retained_records_are_restored() {
    let home = home();
    let trail = home.open();
    let retained = flood(&trail, read, by_tenant).await;
    let restored = backup::restore(&home, &backup::back_up(&home, &trail).await, &[]);
    assert_eq!(found(&restored.open(), &of_victim()).await, retained);
}

#[tokio::test]
async fn eviction_never_reuses_sequence_numbers() {
    let home = home();
    let trail = home.open();
    add(&trail, [read(0)]).await;
    trail.settle().await;
    add(&trail, (1..4 * FLOOD).map(by_tenant)).await;
    let last = trail.head().unwrap().sequence;
    trail.settle().await;
    drop(trail);
    assert!(home.open().head().unwrap().sequence > last);
}

#[tokio::test]
async fn eviction_is_a_gap_only_where_records_were_lost() {
    let home = home();
    flood(&home.open(), read, by_tenant).await;
    let trail = home.open();
    let other = home.of_peer();
    let joined = other.open();
    copy(&trail, &joined).await;
    joined.adopt_evictions(&trail.copy_status()).unwrap();
    let gaps = async |trail: &NodeTrail, account, from| {
        trail.gaps(account, Timestamp::from_millis(from)..=Timestamp::from_millis(u64::MAX)).await.unwrap().len()
    };
    assert_eq!(gaps(&trail, tenant(), 0).await, 1);
    assert_eq!(gaps(&trail, Some(account()), 0).await, 0);
    assert_eq!(gaps(&joined, Some(account()), 0).await, 1, "retained records are not copied");
    for trail in [&trail, &joined] {
        let faults = Vec::from_iter(trail.verify(&[]).unwrap().into_iter().filter_map(|chain| chain.fault));
        assert!(faults.len() == 1 && faults[0].what.starts_with(crate::KNOWN_GAP), "{faults:?}");
    }
}

#[tokio::test]
async fn declaration_outlives_its_eviction() {
    let home = home();
    let trail = home.open();
    let event = Record::new(Timestamp::ZERO, crate::Kind::Service, String::new());
    let template = Record { account: tenant(), actor: by_tenant(0).actor, ..event };
    add(
        &trail,
        crate::MissingRange::records(&[crate::MissingRange { node: NodeId(1), first: 1, last: None }], &template),
    )
    .await;
    flood(&trail, read, by_tenant).await;
    assert!(found(&trail, &with(Attribute::EventName("AuditGap".to_owned()))).await.is_empty());
    let gaps = trail.gaps(Some(account()), Timestamp::ZERO..=Timestamp::ZERO).await.unwrap();
    assert_eq!(gaps[0].cause, crate::GapCause::Restore);
}
