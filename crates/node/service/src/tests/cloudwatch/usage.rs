//! Checks the monthly usage report against a sum computed independently of the state.

use std::collections::BTreeMap;

use audit::Trail;
use cloudwatch::{GroupBy, Prices, TrialKind, float, report};
use types::{Month, NodeId, Timestamp};

use crate::cloudwatch::count;
use crate::secrets::messages::{
    ReplicaRegionInput, ReplicateSecretToRegionsInput, RestoreSecretInput, TagInput, TagResourceInput,
};
use crate::secrets::{ReplicateSecretToRegions, RestoreSecret, TagResource};
use crate::tests::support::world::{World, text};

/// An interval during which a secret or replica was stored.
struct Stored {
    team: &'static str,
    created: Timestamp,
    from: Timestamp,
    until: Timestamp,
}

fn now(world: &World) -> Timestamp {
    world.cluster.lock().next_stamp()
}

async fn tag(world: &World, name: &str, team: &str) {
    let tags = Some(vec![TagInput { key: text("team"), value: text(team) }]);
    world.write::<TagResource>(TagResourceInput { secret_id: text(name), tags }).await.unwrap();
}

/// Counts the audit trail twice, as two leaders would if they were unaware of each other.
async fn count_twice(world: &World) {
    let (node, end): (NodeId, u64) = world.trail.last_sequences().pop_first().unwrap();
    tokio::join!(count(&world.pipeline, node, end), count(&world.pipeline, node, end));
}

#[tokio::test]
async fn monthly_report_matches_independent_sum() {
    let world = World::new();
    let old = now(&world);
    world.create("old", Some("value")).await.unwrap();
    tag(&world, "old", "red").await;
    world.pass_days(20);
    let month = Month::of(now(&world));
    let young = now(&world);
    world.create("young", Some("value")).await.unwrap();
    world.create("brief", Some("value")).await.unwrap();
    for _ in 0..300 {
        world.get("old").await.unwrap();
    }
    count_twice(&world).await;

    world.pass_days(3);
    let replicated = now(&world);
    let region = ReplicaRegionInput { region: text("eu-central-1"), ..Default::default() };
    let replicas = ReplicateSecretToRegionsInput {
        secret_id: text("young"),
        add_replica_regions: Some(vec![region]),
        ..Default::default()
    };
    world.write::<ReplicateSecretToRegions>(replicas).await.unwrap();
    world.force_delete("brief").await.unwrap();
    world.pass_days(2);
    let deleted = now(&world);
    world.delete("old", None).await.unwrap();
    world.get("old").await.unwrap_err();
    count_twice(&world).await;

    // Rebuild the state from its records, as loading a snapshot does.
    world.cluster.lock().rewrite(|record| record);
    world.pass_days(4);
    let restored = now(&world);
    world.write::<RestoreSecret>(RestoreSecretInput { secret_id: text("old"), ..Default::default() }).await.unwrap();
    count_twice(&world).await;
    world.pass_days(5);
    let retagged = now(&world);
    tag(&world, "old", "blue").await;
    world.pass_days(40);
    count_twice(&world).await;

    let end = month.next().start();
    let stored = [
        Stored { team: "red", created: old, from: old, until: deleted },
        Stored { team: "red", created: old, from: restored, until: retagged },
        Stored { team: "blue", created: old, from: retagged, until: end },
        Stored { team: "", created: young, from: young, until: end },
        Stored { team: "", created: young, from: young, until: replicated },
        Stored { team: "", created: replicated, from: replicated, until: end },
    ];
    let calls = [("red", 303.0), ("blue", 1.0), ("", 4.0)];
    for trial in [TrialKind::PerSecret, TrialKind::PerAccount, TrialKind::None] {
        let mut expected: BTreeMap<&str, f64> =
            calls.iter().map(|(team, calls)| (*team, calls * 0.05 / 10_000.0)).collect();
        for one in &stored {
            let free_until = match trial {
                TrialKind::PerSecret => one.created.plus_days(30),
                TrialKind::PerAccount => old.plus_days(30),
                TrialKind::None => Timestamp::ZERO,
            };
            let charged = one.until.since(one.from.max(free_until).max(month.start()));
            *expected.entry(one.team).or_default() +=
                0.40 * charged.as_secs_f64() / end.since(month.start()).as_secs_f64();
        }
        let prices = Prices { trial, ..Prices::default() };
        let by = |group| report(&world.state(), None, month, &group, &prices, now(&world));
        let by_team = by(GroupBy::Tag("team".into()));
        for (team, expected) in &expected {
            let lines = by_team.lines.iter().filter(|line| *line.group == **team);
            let cost: f64 = lines.map(|line| float(line.secrets_cost) + float(line.calls_cost)).sum();
            assert!((cost - expected).abs() < 3e-6, "{trial:?}, {team}: {cost}, not {expected}");
        }
        for other in [by_team, by(GroupBy::Account), by(GroupBy::Region), by(GroupBy::Principal)] {
            assert_eq!(other.lines.iter().map(|line| line.calls).sum::<u64>(), 308);
            assert!((float(other.total) - expected.values().sum::<f64>()).abs() < 6e-6, "{trial:?}: {other:?}");
        }
    }
}
