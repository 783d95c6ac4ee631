//! Tests of LastAccessedDate.

use types::{ErrorCode, Timestamp, limits};

use crate::secrets::messages::{ListSecretVersionIdsInput, ListSecretsInput};
use crate::secrets::{ListSecretVersionIds, ListSecrets};
use crate::tests::support::world::{World, day, text, token};

impl World {
    fn proposals(&self) -> usize {
        self.cluster.lock().proposals
    }

    /// Counts the secrets that have a date in the state, without flushing the queue.
    fn dated_secrets(&self) -> usize {
        let state = self.state();
        let (_, index) = state.namespaces().next().unwrap();
        index.by_creation.iter().filter(|uid| state.secret(**uid).unwrap().last_accessed.is_some()).count()
    }

    async fn date(&self, id: &str) -> Option<Timestamp> {
        self.describe(id).await.unwrap().last_accessed_date
    }

    /// Returns the LastAccessedDate of each version of `s`.
    async fn version_dates(&self) -> Vec<Option<Timestamp>> {
        let input = ListSecretVersionIdsInput {
            secret_id: text("s"),
            include_deprecated: Some(true),
            ..ListSecretVersionIdsInput::default()
        };
        let listed = self.read::<ListSecretVersionIds>(input).await.unwrap();
        listed.versions.iter().map(|version| version.last_accessed_date).collect()
    }
}

/// Creates `s` with the versions `v1` and `v2`, in that order.
async fn two_versions() -> World {
    let world = World::new();
    world.create_with("s", &token("v1"), Some("one")).await.unwrap();
    world.put("s", &token("v2"), "two", &[]).await.unwrap();
    world
}

#[tokio::test]
async fn only_first_daily_read_is_recorded() {
    let world = two_versions().await;
    let changed = world.describe("s").await.unwrap().last_changed_date;
    assert_eq!((world.date("s").await, world.version_dates().await), (None, vec![None, None]));
    let before = world.proposals();
    for today in [0, 1, 7] {
        for _ in 0..3 {
            world.get("s").await.unwrap();
        }
        assert_eq!(
            (world.date("s").await, world.version_dates().await),
            (Some(day(today)), vec![None, Some(day(today))])
        );
        world.pass_days(if today == 0 { 1 } else { 6 });
    }
    assert_eq!(world.proposals() - before, 3);
    assert_eq!(world.describe("s").await.unwrap().last_changed_date, changed);
}

#[tokio::test]
async fn each_version_has_its_own_date() {
    let world = two_versions().await;
    world.get_version("s", Some(&token("v1")), None).await.unwrap();
    assert_eq!((world.date("s").await, world.version_dates().await), (Some(day(0)), vec![Some(day(0)), None]));
    world.pass_days(1);
    world.get_version("s", None, Some("AWSCURRENT")).await.unwrap();
    assert_eq!((world.date("s").await, world.version_dates().await), (Some(day(1)), vec![Some(day(0)), Some(day(1))]));
}

#[tokio::test]
async fn only_successful_value_reads_count() {
    let world = two_versions().await;
    world.get_version("s", Some(&token("v3")), None).await.unwrap_err();
    world.get_version("s", None, Some("AWSPENDING")).await.unwrap_err();
    world.describe("s").await.unwrap();
    world.read::<ListSecrets>(ListSecretsInput::default()).await.unwrap();
    world.delete("s", None).await.unwrap();
    world.get("s").await.unwrap_err();
    assert_eq!((world.date("s").await, world.version_dates().await), (None, vec![None, None]));
}

#[tokio::test(start_paused = true)]
async fn first_reads_do_not_wait_and_are_proposed_periodically() {
    let world = two_versions().await;
    world.pipeline.access_dates.propose_periodically(&world.pipeline.supervisor.isolated());
    let before = world.proposals();
    world.get("s").await.unwrap();
    world.get_version("s", Some(&token("v1")), None).await.unwrap();
    assert_eq!((world.proposals() - before, world.dated_secrets()), (0, 0));
    tokio::time::sleep(3 * limits::TOUCH_INTERVAL).await;
    assert_eq!((world.proposals() - before, world.dated_secrets()), (1, 1));
}

#[tokio::test]
async fn queued_reads_keep_their_own_day() {
    let world = two_versions().await;
    world.get_version("s", Some(&token("v1")), None).await.unwrap();
    world.pass_days(1);
    world.get("s").await.unwrap();
    assert_eq!(world.version_dates().await, [Some(day(0)), Some(day(1))]);
}

#[tokio::test(start_paused = true)]
async fn requests_succeed_if_date_update_hangs() {
    let world = two_versions().await;
    let held = world.cluster.hold_proposals().await;
    world.get("s").await.unwrap();
    assert_eq!(world.date("s").await, None);
    // This read is queued behind the batch in flight.
    world.get_version("s", Some(&token("v1")), None).await.unwrap();
    drop(held);
    assert_eq!(world.version_dates().await, [Some(day(0)); 2]);
}

#[tokio::test]
async fn failed_date_update_is_not_retried() {
    let world = two_versions().await;
    world.before_next_proposal(|replication| replication.lose_quorum());
    world.get("s").await.unwrap();
    let before = world.proposals();
    for _ in 0..2 {
        assert_eq!(world.describe("s").await.unwrap_err().code, ErrorCode::ServiceUnavailable);
    }
    assert_eq!(world.proposals() - before, 1);
}

#[tokio::test(start_paused = true)]
async fn many_reads_share_bounded_commands() {
    let world = World::new();
    let names: Vec<String> = (0..limits::TOUCHES_PER_COMMAND + 3).map(|number| format!("s{number}")).collect();
    for name in &names {
        world.create(name, Some("v")).await.unwrap();
    }
    let before = world.proposals();
    for name in &names {
        world.get(name).await.unwrap();
    }
    world.pipeline.access_dates.flush().await;
    assert_eq!((world.proposals() - before, world.dated_secrets()), (2, names.len()));
}

#[tokio::test]
async fn fast_clock_records_no_future_date() {
    let world = two_versions().await;
    world.pass_days_locally(400);
    for _ in 0..2 {
        world.get("s").await.unwrap();
        assert_eq!(world.date("s").await, Some(day(0)));
    }
}

#[tokio::test]
async fn secrets_sort_by_last_accessed_date() {
    let world = World::new();
    for name in ["a", "b", "c", "d"] {
        world.create(name, Some("v")).await.unwrap();
    }
    for name in ["c", "a", "d"] {
        world.get(name).await.unwrap();
        world.pass_days(1);
    }
    for (order, expected) in [("asc", ["b", "c", "a", "d"]), ("desc", ["d", "a", "c", "b"])] {
        let mut names = Vec::new();
        let mut next_token = None;
        loop {
            let input = ListSecretsInput {
                max_results: Some(1),
                next_token,
                sort_by: text("last-accessed-date"),
                sort_order: text(order),
                ..ListSecretsInput::default()
            };
            let page = world.read::<ListSecrets>(input).await.unwrap();
            names.extend(page.secrets.iter().map(|secret| secret.name.to_string()));
            next_token = page.next_token;
            if next_token.is_none() {
                break;
            }
        }
        assert_eq!(names, expected, "{order}");
    }
}
