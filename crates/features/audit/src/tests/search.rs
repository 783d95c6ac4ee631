//! Searches find the same records in the log and through the archive's index.

use types::Timestamp;

use super::{TrailFixture, WAIT_TIMEOUT, add, all, found, with};
use crate::fixtures::{account, full, read};
use crate::{
    Actor, ActorKind, Attribute, MemoryTrail, NodeTrail, Page, Record, RecordPosition, Search, Trail, Value,
    caller_name, cloudtrail,
};

/// Returns one record for each kind of caller. A record's time is its position, starting at 1.
fn callers() -> Vec<Record> {
    let text = |text: &str| Some(text.to_owned());
    let mut session = full().actor.session.unwrap();
    let role = session.issuer.as_mut().unwrap();
    role.arn = "arn:aws:iam::000000000042:role/apps/ci".to_owned();
    role.name = "ci".to_owned();
    session.federation.as_mut().unwrap().subject = "id:ann".to_owned();
    let own = |kind, name: &str, arn: &str| Actor { kind, name: text(name), arn: text(arn), ..read(0).actor };
    let assumed = own(ActorKind::AssumedRole, "ann", "arn:aws:sts::000000000042:assumed-role/ci/ann");
    let token = |name: &str, id: &str| Actor {
        id: text(id),
        name: text(name),
        arn: text("idp"),
        ..Actor::new(ActorKind::WebIdentity)
    };
    let callers = [
        (own(ActorKind::User, "ann", "arn:aws:iam::000000000042:user/team/ann"), None),
        (Actor { session: Some(session), ..assumed }, None),
        (own(ActorKind::Root, "root", "arn:aws:iam::000000000042:root"), None),
        (token("id:ann", "issuer/a:one"), None),
        (token("ann", "issuer/a:two"), Some(("sub", "id:ann"))),
        (token("id:ann", "issuer/a:three"), Some(("sub", "id:eve"))),
        (own(ActorKind::User, "root", "arn:aws:iam::000000000042:user/root"), None),
        (Actor { account: Some(account()), id: text("AROA:x"), ..Actor::new(ActorKind::OtherAccount) }, None),
        (Actor::new(ActorKind::Service), None),
        (Actor::new(ActorKind::Service), Some(("usedBy", "arn:aws:lambda:r:1:function:db"))),
        (Actor::new(ActorKind::Unknown), None),
        (Actor { access_key: text("AKIAGUESS"), ..Actor::new(ActorKind::Unknown) }, None),
    ];
    let record = |time, actor, detail: Option<(&str, &str)>| {
        let detail = detail.map(|(key, value)| (key.to_owned(), Value::Text(value.to_owned())));
        Record { actor, details: Vec::from_iter(detail), ..read(time) }
    };
    (1..).zip(callers).map(|(time, (actor, detail))| record(time, actor, detail)).collect()
}

async fn times(trail: &NodeTrail, attribute: Attribute) -> Vec<u64> {
    let search = Search { account: Some(account()), ..with(attribute) };
    found(trail, &search).await.iter().rev().map(|record| record.time.as_millis()).collect()
}

#[tokio::test]
async fn caller_is_found_by_every_form_of_its_name() {
    for is_archived in [false, true] {
        let home = TrailFixture::new();
        let trail = home.open();
        for record in callers() {
            add(&trail, [record]).await;
            // With one record per file, no other record's terms can stand in for a missing one.
            if is_archived {
                trail.settle().await;
            }
        }
        for (caller, expected) in [
            ("arn:aws:iam::000000000042:user/team/ann", &[1_u64][..]),
            ("000000000042:ann", &[1]),
            ("999999999999:ann", &[]),
            ("user/ann", &[1]),
            ("000000000042:role/ci/ann", &[2]),
            ("arn:aws:sts::000000000042:assumed-role/ci/ann", &[2]),
            ("arn:aws:iam::000000000042:role/apps/ci", &[2]),
            ("arn:aws:iam::999999999999:role/apps/ci", &[]),
            ("role/ci", &[2]),
            ("role/", &[]),
            ("arn:aws:iam::000000000042:root", &[3]),
            ("id:ann", &[4, 5]),
        ] {
            assert_eq!(times(&trail, Attribute::Caller(caller.to_owned())).await, expected, "{caller}");
        }
        assert_eq!(times(&trail, Attribute::Subject("id:ann".to_owned())).await, [2, 4, 5]);
        assert_eq!(times(&trail, Attribute::IdentityProvider("idp".to_owned())).await, [2, 4, 5, 6]);
        for located in trail.find(&all()).await.unwrap().records {
            let shown = caller_name(&serde_json::from_str(&cloudtrail(&located)).unwrap());
            let expected = [located.record.time.as_millis()];
            assert_eq!(times(&trail, Attribute::Caller(shown.clone())).await, expected, "{shown}");
        }
    }
}

#[tokio::test]
async fn secret_is_found_however_a_request_named_it() {
    let partial = "arn:aws:secretsmanager:us-east-1:000000000042:secret:prod/db";
    let not_found = |time, given: &str, arn: &str| Record {
        failure: full().failure,
        parameters: vec![("secretId".to_owned(), Value::Text(given.to_owned()))],
        resources: vec![crate::Resource::from_arn(arn.to_owned())],
        ..read(time)
    };
    let stale = format!("{partial}-OldOne");
    let home = TrailFixture::new();
    let trail = home.open();
    for record in [
        read(1),
        not_found(2, partial, partial),
        not_found(3, &stale, &stale),
        not_found(4, "prod/db", &partial.replace("us-east-1", "eu-west-1")),
        not_found(5, "prod/db-backup", &format!("{partial}-backup")),
    ] {
        add(&trail, [record]).await;
        trail.settle().await;
    }
    for (wanted, expected) in [
        ("prod/db", &[1_u64, 2, 3, 4][..]),
        (partial, &[1, 2, 3]),
        (&stale, &[3]),
        (&format!("{partial}-a1B2c3"), &[1]),
    ] {
        assert_eq!(times(&trail, Attribute::Resource(wanted.to_owned())).await, expected, "{wanted}");
    }
}

#[tokio::test]
async fn complete_arn_finds_the_secret_in_all_its_regions() {
    let primary = read(1).resources[0].clone();
    let home = TrailFixture::new();
    let trail = home.open();
    add(&trail, [read(1)]).await;
    trail.settle().await;

    let replica = primary.arn.replace("us-east-1", "eu-west-1");
    assert_ne!(replica, primary.arn);
    assert_eq!(times(&trail, Attribute::Resource(replica.clone())).await, [1]);
    let namesake = replica.replace("a1B2c3", "Other1");
    assert!(times(&trail, Attribute::Resource(namesake)).await.is_empty());
}

#[tokio::test]
async fn later_page_includes_the_block_that_spans_its_cursor() {
    let home = TrailFixture::new();
    let trail = home.open();
    add(&trail, [10, 500, 9_000].map(read)).await;
    trail.settle().await;
    let before = trail.find(&Search { limit: 2, ..all() }).await.unwrap().next;
    assert_eq!(found(&trail, &Search { before, ..all() }).await, [read(10)]);
}

#[tokio::test]
async fn searches_do_not_starve_other_accounts() {
    let home = TrailFixture::new();
    let trail = home.open();
    let greedy = types::AccountId::from_number(7);
    let _slots: Vec<_> = std::iter::from_fn(|| trail.search_slots().try_acquire(greedy, 1).ok()).collect();
    let search = Search { account: Some(account()), ..all() };
    tokio::time::timeout(WAIT_TIMEOUT, trail.find(&search)).await.unwrap().unwrap();
}

#[tokio::test]
async fn search_matches_full_scan() {
    let home = TrailFixture::new();
    let model = MemoryTrail::default();
    let trail = home.open();
    // Timestamps repeat and sometimes go backwards.
    for number in 0..300_u64 {
        let mut record = read(number / 2 * 7 % 150);
        record.actor.name = Some(format!("user-{}", number % 7));
        record.resources[0].name = Some(format!("secret-{}", number % 11));
        if number % 5 == 0 {
            record.action = "kms:Decrypt".to_owned();
            record.region = "eu-central-1".to_owned();
            record.read_only = false;
        }
        model.add(record.clone()).durable().await.unwrap();
        trail.add(record).durable().await.unwrap();
    }
    let text = str::to_owned;
    let time = Timestamp::from_millis;
    let searches = [
        all(),
        with(Attribute::Username(text("user-3"))),
        with(Attribute::Username(text("user"))),
        with(Attribute::ResourceName(text("secret-10"))),
        with(Attribute::ResourceName(text("arn:aws:secretsmanager:us-east-1:000000000042:secret:prod/db-a1B2c3"))),
        with(Attribute::ResourceType(text("AWS::SecretsManager::Secret"))),
        with(Attribute::EventName(text("Decrypt"))),
        with(Attribute::EventSource(text("kms.amazonaws.com"))),
        with(Attribute::EventSource(text("kms"))),
        with(Attribute::ReadOnly(false)),
        with(Attribute::AccessKeyId(text("AKIAEXAMPLE"))),
        with(Attribute::AccessKeyId(text("AKIAOTHER"))),
        Search { region: Some(text("eu-central-1")), from: time(20), until: time(80), ..all() },
        Search { account: types::AccountId::from_number(43), ..all() },
    ];
    for search in &searches {
        let expected = found(&model, search).await;
        assert_eq!(found(&trail, search).await, expected, "{search:?}");
        let mut paged = Vec::new();
        let mut page = Search { limit: 7, ..search.clone() };
        loop {
            let Page { records, next, .. } = trail.find(&page).await.unwrap();
            assert!(records.len() <= 7);
            paged.extend(records.into_iter().map(|located| located.record));
            page.before = next;
            if next.is_none() {
                break;
            }
        }
        assert_eq!(paged, expected, "{search:?}");
    }
    assert!(found(&model, &searches[1]).await.len() > 40, "the searches find something");
}

#[tokio::test]
async fn event_is_found_by_id() {
    let home = TrailFixture::new();
    let trail = home.open();
    add(&trail, (0..200).map(read)).await;
    let page = trail.find(&Search { limit: 60, ..all() }).await.unwrap();
    let wanted = &page.records[50];
    let located = trail.find(&with(Attribute::EventId(wanted.event_id.clone()))).await.unwrap();
    assert_eq!(located, Page { records: vec![wanted.clone()], ..Page::default() });
    let RecordPosition { node, sequence, .. } = wanted.position;
    assert_eq!((node, sequence), (3, trail.head().unwrap().sequence - 50));
    assert!(found(&trail, &with(Attribute::EventId("1".to_owned()))).await.is_empty());
}
