//! Each kind of evidence about a consumer, and the state that it leads to.

use std::time::Duration;

use types::{ErrorCode, limits};

use super::site::{Site, instance, root};
use crate::rotation::consumers::ListSecretConsumers;
use crate::rotation::messages::ListSecretConsumersInput;
use crate::secrets::messages::WatchSecretsInput;
use crate::secrets::watch::Watch;
use crate::tests::support::world::{text, token};

const NOBODY: [&str; 0] = [];

async fn put_second(site: &Site) {
    site.world().put("a", &token("second"), "second-key", &[]).await.unwrap();
    site.pass(1).await;
}

#[tokio::test(start_paused = true)]
async fn latest_report_of_a_watch_decides() {
    let site = Site::new().await;
    let moving = site.follow(1, Some("first")).await;
    let _staying = site.follow(2, Some("first")).await;
    let _silent = site.follow(3, None).await;
    assert_eq!(site.consumers().await, ["pod:3:r unknown", "pod:1:r current", "pod:2:r current"]);

    put_second(&site).await;
    let _resumed = site.follow(1, Some("second")).await;
    drop(moving);

    assert_eq!(site.consumers().await, ["pod:2:r old", "pod:3:r unknown", "pod:1:r current"]);
    site.pass(12).await;
    assert_eq!(site.consumers().await, ["pod:2:r old", "pod:3:r unknown", "pod:1:r current"]);
    assert_eq!(site.report().await.gaps, []);
}

#[tokio::test(start_paused = true)]
async fn closed_watch_is_dropped_and_timed_out_watch_stays_for_a_day() {
    let site = Site::new().await;
    drop(site.follow(1, Some("first")).await);
    site.follow(2, Some("first")).await.time_out();
    site.follow(3, Some("first")).await.time_out();
    site.pass(1).await;
    assert_eq!(site.consumers().await, ["pod:2:r unknown", "pod:3:r unknown", "pod:1:r current"]);

    site.pass(12).await;
    let returned = site.follow(3, Some("first")).await;
    assert_eq!(site.consumers().await, ["pod:2:r unknown", "pod:3:r current"]);

    drop(returned);
    site.pass(13).await;
    assert_eq!(site.consumers().await, ["pod:2:r unknown"]);

    tokio::time::advance(Duration::from_hours(24)).await;
    site.pass(2).await;
    assert_eq!(site.consumers().await, NOBODY);
}

#[tokio::test(start_paused = true)]
async fn reads_count_by_instance_or_else_by_address() {
    let site = Site::new().await;
    for user_agent in [&instance(1), &instance(2), "boto3", &format!("{} rotating", instance(3))] {
        site.read(user_agent).await;
    }
    assert_eq!(site.consumers().await, ["pod:1:r current", "pod:2:r current", "- current"]);

    put_second(&site).await;
    site.read(&instance(1)).await;
    site.read("boto3").await;

    assert_eq!(site.consumers().await, ["pod:2:r unknown", "- unknown", "pod:1:r current"]);
}

#[tokio::test(start_paused = true)]
async fn watch_does_not_speak_for_a_plain_read_of_its_instance() {
    let site = Site::new().await;
    site.read(&instance(1)).await;
    site.read(&format!("{} watching", instance(2))).await;
    put_second(&site).await;

    let _followers = [site.follow(1, Some("second")).await, site.follow(2, Some("second")).await];

    assert_eq!(site.consumers().await, ["pod:1:r unknown", "pod:2:r current"]);
}

#[tokio::test(start_paused = true)]
async fn restart_does_not_hide_an_instance_that_has_not_returned() {
    let mut site = Site::new().await;
    for pid in [1, 2, 3] {
        site.read(&format!("{} watching", instance(pid))).await;
    }
    drop(site.follow(1, Some("first")).await);
    let _paused = site.follow(2, Some("first")).await;
    put_second(&site).await;
    site.pass(15).await;

    site.restart();
    let _reconnected = site.follow(3, Some("second")).await;
    assert_eq!(site.report().await.gaps[0].cause, "restarted");
    site.pass(60).await;

    assert_eq!(site.report().await.gaps, []);
    assert_eq!(site.consumers().await, ["pod:2:r unknown", "pod:3:r current"]);
}

#[tokio::test(start_paused = true)]
async fn refused_watch_makes_the_report_incomplete() {
    let site = Site::new().await;
    let watch = |name: &str| {
        let input = WatchSecretsInput { secret_ids: vec![name.to_owned()], ..WatchSecretsInput::default() };
        Watch::begin(site.node.clone(), root(None), input)
    };
    let mut others = Vec::new();
    for _ in 0..limits::WATCHES_PER_PRINCIPAL {
        others.push(watch("other").await.unwrap());
    }
    assert_eq!(site.report().await.gaps, []);

    assert_eq!(watch("a").await.err().map(|error| error.code), Some(ErrorCode::Throttling));

    assert_eq!(site.report().await.gaps[0].cause, "too-many");
    drop(others);
    site.pass(62).await;
    assert_eq!(site.report().await.gaps, []);
}

#[tokio::test(start_paused = true)]
async fn watcher_that_may_not_read_is_no_consumer() {
    let site = Site::new().await;
    site.people.allow("secretsmanager:DescribeSecret", "*");

    let _follower = site.follow_as(site.people.ann.with_fresh_deadline(), Some("invented")).await;

    assert_eq!(site.consumers().await, NOBODY);
}

#[tokio::test(start_paused = true)]
async fn consumers_are_shown_to_writers_and_auditors() {
    let site = Site::new().await;
    for (actions, expected) in [
        (r#"["secretsmanager:DescribeSecret","secretsmanager:GetSecretValue"]"#, Err(ErrorCode::AccessDenied)),
        (r#"["secretsmanager:PutSecretValue","cloudtrail:LookupEvents"]"#, Err(ErrorCode::AccessDenied)),
        (r#"["secretsmanager:DescribeSecret","secretsmanager:PutSecretValue"]"#, Ok(())),
        (r#"["secretsmanager:DescribeSecret","cloudtrail:LookupEvents"]"#, Ok(())),
    ] {
        site.people.allow_all(&format!(r#"{{"Effect":"Allow","Action":{actions},"Resource":"*"}}"#));

        let input = ListSecretConsumersInput { secret_id: text("a"), start_time: None };
        let result = site.people.read::<ListSecretConsumers>(input).await;

        assert_eq!(result.map(drop).map_err(|error| error.code), expected, "{actions}");
    }
}

#[tokio::test(start_paused = true)]
async fn open_watch_counts_as_a_read_every_day() {
    let site = Site::new().await;
    let _follower = site.follow_as(root(None), None).await;

    site.world().pass_days(3);
    site.pass(11).await;
    site.node.access_dates.flush().await;

    assert_eq!(site.secret().last_accessed, Some(site.node.clock.now().start_of_day()));
}
