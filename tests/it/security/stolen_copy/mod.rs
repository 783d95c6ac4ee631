//! Takes every kind of secret material from an old backup and from clones, and tries it on production. The cases come
//! from [`SecretMaterial::ALL`], and the expected results from the manual's table.

mod copy;
mod planted;
mod production;

use std::fs;
use std::sync::LazyLock;

use state::{InClone, Remedy, SecretMaterial};
use testkit::provision::source_root;
use testkit::{WAIT_TIMEOUT, until_async};

use self::copy::StolenCopy;
use self::planted::FormerRoot;
use self::production::Production;

static MANUAL: LazyLock<String> =
    LazyLock::new(|| fs::read_to_string(source_root().join("deploy/docs/operations/incidents.md")).unwrap());
const SHARED: &str = "**Shared**";
const SHARED_BY_DEFAULT: &str = "**Shared** by default";

/// A row of the manual's table.
#[derive(Debug, PartialEq, Eq)]
struct Row {
    exposure: &'static str,
    in_clone: &'static str,
    step: Option<usize>,
}

fn documented(material: SecretMaterial) -> Row {
    let start = format!("| {} |", material.classification().name);
    let line = MANUAL.lines().find_map(|line| line.strip_prefix(&start));
    let cells: Vec<_> = line.unwrap_or_else(|| panic!("no row for {material:?}")).split('|').map(str::trim).collect();
    Row { exposure: cells[0], in_clone: cells[1], step: cells[2].parse().ok() }
}

/// Returns a remedy's number in the manual, whose first step is the firewall.
const fn step_of(remedy: Remedy) -> usize {
    remedy as usize + 2
}

#[test]
fn manual_matches_the_classification() {
    for &material in SecretMaterial::ALL {
        let row = material.classification();
        let in_clone = match row.in_clone {
            InClone::Replaced => "Its own",
            InClone::Dropped => "None",
            InClone::Shared => SHARED,
            InClone::Optional => SHARED_BY_DEFAULT,
        };
        assert_eq!(documented(material), Row { exposure: row.exposure, in_clone, step: row.remedy.map(step_of) });
    }
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clone_holds_only_what_is_listed_as_shared() {
    let production = Production::start().await;
    for (options, shared, reported) in [
        (
            &["--as-new-cluster"][..],
            &[SHARED, SHARED_BY_DEFAULT][..],
            &["encryption_keys", "signing_keys", "hmac_keys", "secret_values"][..],
        ),
        (&["--as-new-cluster", "--without-signing-keys"], &[SHARED], &["encryption_keys", "secret_values"]),
    ] {
        let (clone, summary) = StolenCopy::restore(&production, options);
        assert_eq!(summary["shared"], serde_json::json!(reported));
        for &material in SecretMaterial::ALL {
            let is_shared = shared.contains(&documented(material).in_clone);
            assert_eq!(clone.works(material).await, is_shared, "{material:?} with {options:?}");
        }
    }
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_backup_works_only_until_the_procedure() {
    let production = Production::start().await;
    let (copy, _) = StolenCopy::restore(&production, &["--drill"]);
    for &remedy in Remedy::ALL {
        let ended = SecretMaterial::ALL.iter().filter(|material| documented(**material).step == Some(step_of(remedy)));
        for &material in ended.clone() {
            assert!(copy.works(material).await, "{material:?} before {remedy:?}");
        }
        // Nothing that the earlier steps do prevents root from planting trust.
        if remedy == Remedy::ReplaceCredentials {
            FormerRoot::new(&production).check_every_row();
        }
        production.apply(remedy).await;
        if remedy == Remedy::RotateCas {
            // Nodes reload their peers' trust roots once a second.
            let is_rejected = async || Ok((!copy.works(SecretMaterial::NodeCaKey).await).then_some(()));
            until_async("the old node CA to be rejected", WAIT_TIMEOUT, is_rejected).await.unwrap();
        }
        for &material in ended {
            assert!(!copy.works(material).await, "{material:?} after {remedy:?}");
        }
    }
    for &material in SecretMaterial::ALL {
        assert_eq!(copy.works(material).await, documented(material).step.is_none(), "{material:?} in the end");
    }
}
