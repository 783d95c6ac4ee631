//! Changes after a fork are marked as abandoned, and no other record is.

use super::gaps::{run_rounds, three_homes};
use super::*;
use crate::backup::RESTORE_ACTION;
use crate::{AbandonedSurvey, Kind, Value};

fn change(time: u64, action: &str, index: u64) -> Record {
    Record { action: action.to_owned(), read_only: false, applied_index: Some(index), ..read(time) }
}

fn fork(action: &str, details: &[(&str, Value)]) -> Record {
    let details = details.iter().map(|(name, value)| ((*name).to_owned(), value.clone())).collect();
    Record { details, ..Record::new(Timestamp::from_millis(9_000), Kind::Service, action.to_owned()) }
}

fn recovery() -> Record {
    let former = Value::List(vec![Value::Integer(1), Value::Integer(2)]);
    fork("conclave:RecoverCluster", &[("lastLogIndex", Value::Integer(10)), ("formerNodes", former)])
}

fn restore(newest_backup: &str) -> Record {
    let text = |text: &str| Value::Text(text.to_owned());
    let chosen = ("backupTime", text("1970-01-01T00:00:01Z"));
    fork(RESTORE_ACTION, &[("backupIndex", Value::Integer(10)), chosen, ("credentialsTime", text(newest_backup))])
}

/// Node 2 forks from node 1 at index 10. Returns the times of the abandoned records, and the number that health reports.
async fn abandoned(fork: Record, is_given_up: bool) -> (Vec<u64>, Option<u64>) {
    let homes = three_homes();
    let [old, new, _] = homes.each_ref().map(TrailFixture::open);
    let records = [
        change(1_000, "iam:PutUserPolicy", 10),
        change(2_000, "iam:DeleteUserPolicy", 11),
        change(3_000, "secretsmanager:PutSecretValue", 12),
        change(4_000, "kms:DisableKey", 13),
        Record { applied_index: Some(13), ..read(5_000) },
    ];
    add(&old, records).await;
    add(&new, [fork, change(9_500, "iam:CreateUser", 12)]).await;
    copy(&old, &new).await;
    let members = if is_given_up { vec![&old, &new] } else { vec![&new] };
    run_rounds(&new, &members).await;

    let mut survey = AbandonedSurvey::default();
    survey.advance(&new).unwrap();
    new.gaps(None, Timestamp::ZERO..=Timestamp::ZERO).await.unwrap();
    let marked = found(&new, &with(Attribute::Abandoned)).await;
    let mut times: Vec<_> = marked.iter().map(|record| record.time.as_millis()).collect();
    times.sort_unstable();
    (times, survey.found().map(|found| found.count))
}

#[tokio::test]
async fn changes_after_a_fork_are_abandoned() {
    for fork in [recovery(), restore("1970-01-01T00:00:01Z")] {
        assert_eq!(abandoned(fork, false).await, (vec![2_000, 3_000, 4_000], Some(2)));
    }
}

#[tokio::test]
async fn revocations_that_a_restore_kept_are_not_abandoned() {
    assert_eq!(abandoned(restore("1970-01-01T00:00:03Z"), false).await, (vec![4_000], Some(1)));
}

#[tokio::test]
async fn fork_that_was_given_up_abandons_nothing() {
    assert_eq!(abandoned(recovery(), true).await, (Vec::new(), None));
}
