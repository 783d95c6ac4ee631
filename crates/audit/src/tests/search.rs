//! Searches by caller find the same records in the log and through the archive's index.

use super::{TrailFixture, add, all, found, with};
use crate::fixtures::{account, full, read};
use crate::{Actor, ActorKind, Attribute, NodeTrail, Record, Search, Trail, Value, caller_name, cloudtrail};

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
async fn later_page_includes_the_block_that_spans_its_cursor() {
    let home = TrailFixture::new();
    let trail = home.open();
    add(&trail, [10, 500, 9_000].map(read)).await;
    trail.settle().await;
    let before = trail.find(&Search { limit: 2, ..all() }).await.unwrap().next;
    assert_eq!(found(&trail, &Search { before, ..all() }).await, [read(10)]);
}
