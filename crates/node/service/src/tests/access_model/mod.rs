//! A seeded model that checks the answers to "who can read this?" and "what did they know?".
//!
//! People obtain credentials in every [`Way`], and read, watch and write secrets, while an administrator changes
//! policies, and moves, replicates and rotates secrets. The model never predicts a decision. It notes what succeeded, without consulting the access analysis
//! or the audit trail, and then requires that:
//!
//! * whoever has read a secret is in its access list at that moment;
//! * nobody can read a secret after the end that the list gives for their access;
//! * every value that a person has seen is in the lists of their removal, unless that is incomplete;
//! * a secret is among those to change exactly if its application or database still accepts something that they have seen;
//! * the database stops accepting it after the stated number of rotations;
//! * a session ends with the key or certificate that it descends from;
//! * after a complete removal, none of the person's credentials or watches works.
//!
//! A new kind of permission therefore needs only a way to create it: a statement in `policies`, or a [`Step`].

pub(super) mod api;
mod coverage;
mod credentials;
mod database;
mod departure;
mod policies;
mod regions;
mod secrets;
mod site;
mod watches;

use std::sync::Arc;

use self::credentials::Way;
use self::site::Site;
use crate::tests::sign_in::sso::provider::Provider;

const SEEDS: u64 = 8;
const STEPS: usize = 150;
/// Hashing a password takes as long as a whole run, so only one seed in this many uses passwords.
const SEEDS_PER_PASSWORD: u64 = 8;

#[derive(Clone, Copy, Debug)]
enum Step {
    Obtain,
    Read,
    Write,
    WriteAsRoot,
    Watch,
    Rotate,
    ChangeReplica,
    RevokeCredential,
    CreateSecret,
    MoveSecret,
    DeleteSecret,
    ChangeKey,
    PutIdentityPolicy,
    PutResourcePolicy,
    GrantPath,
    GrantPathTemporarily,
    GrantKey,
    Rename,
    Wait,
    Depart,
}

/// Each step and its relative frequency.
const WEIGHTS: [(Step, usize); 20] = [
    (Step::Obtain, 60),
    (Step::Read, 90),
    (Step::Write, 24),
    (Step::WriteAsRoot, 16),
    (Step::Watch, 6),
    (Step::Rotate, 8),
    (Step::ChangeReplica, 12),
    (Step::RevokeCredential, 4),
    (Step::CreateSecret, 3),
    (Step::MoveSecret, 3),
    (Step::DeleteSecret, 2),
    (Step::ChangeKey, 6),
    (Step::PutIdentityPolicy, 8),
    (Step::PutResourcePolicy, 8),
    (Step::GrantPath, 3),
    (Step::GrantPathTemporarily, 8),
    (Step::GrantKey, 3),
    (Step::Rename, 1),
    (Step::Wait, 1),
    (Step::Depart, 1),
];

#[tokio::test]
async fn access_lists_and_removals_match_the_model() {
    let provider = Provider::start("none").await;
    let first = setting("CONCLAVE_TEST_SEED");
    let mut failed = Vec::new();
    for seed in first..first + SEEDS * setting("CONCLAVE_TEST_SCALE") {
        // Printed first, so that it also precedes a panic.
        println!("seed {seed}. Replay: CONCLAVE_TEST_SEED={seed} cargo xtask test -p service access_model");
        let site = Box::pin(run(seed, provider.clone())).await;
        println!("  {} reads, {} complete removals", site.reads, site.complete_removals);
        for violation in &site.violations {
            println!("  violation: {violation}");
        }
        if !site.violations.is_empty() {
            failed.push(seed);
        }
    }
    assert!(failed.is_empty(), "the seeds {failed:?} violate the model");
}

async fn run(seed: u64, provider: Arc<Provider>) -> Site {
    let mut site = Box::pin(Site::new(seed, provider)).await;
    let has_passwords = seed.is_multiple_of(SEEDS_PER_PASSWORD);
    let ways: Vec<Way> = Way::ALL.iter().copied().filter(|way| has_passwords || !way.needs_password()).collect();
    let steps: Vec<Step> = WEIGHTS.into_iter().flat_map(|(step, weight)| vec![step; weight]).collect();
    for _ in 0..STEPS {
        let step = site.pick(&steps);
        Box::pin(site.take(step, &ways)).await;
    }
    while !site.people.is_empty() {
        Box::pin(site.depart(0)).await;
    }
    site
}

impl Site {
    async fn take(&mut self, step: Step, ways: &[Way]) {
        self.world.pass_seconds(2);
        let person = self.rng.usize(..self.people.len());
        match step {
            Step::Obtain => {
                let way = self.pick(ways);
                // A new credential is used at once, so that long chains of sessions get to read.
                if let Some(held) = Box::pin(self.obtain(person, way)).await {
                    if held.ways == [Way::AccessKey, Way::AssumeRole] {
                        Box::pin(self.read_through_role(person, &held)).await;
                    }
                    self.read_any(person, &held).await;
                }
            }
            Step::Read => {
                let held = self.pick_credential(person);
                self.read_any(person, &held).await;
            }
            Step::Write => self.write_any(person).await,
            Step::WriteAsRoot => self.write_any_as_root().await,
            Step::Watch => Box::pin(self.watch_any(person)).await,
            Step::Rotate => self.rotate_any().await,
            Step::ChangeReplica => Box::pin(self.change_any_replica()).await,
            Step::RevokeCredential => Box::pin(self.revoke_any_credential(person)).await,
            Step::CreateSecret => self.create_any_secret().await,
            Step::MoveSecret => self.move_any_secret().await,
            Step::DeleteSecret => self.delete_any_secret().await,
            Step::ChangeKey => self.change_any_key().await,
            Step::PutIdentityPolicy => self.put_any_identity_policy().await,
            Step::PutResourcePolicy => self.put_any_resource_policy().await,
            Step::GrantPath => self.grant_any_path().await,
            Step::GrantPathTemporarily => self.grant_any_path_temporarily().await,
            Step::GrantKey => self.grant_any_key().await,
            Step::Rename => self.rename(person).await,
            Step::Wait => {
                let hours = self.pick(&[1, 13]);
                self.world.pass_hours(hours);
            }
            Step::Depart if self.people.len() > 1 => Box::pin(self.depart(person)).await,
            Step::Depart => {}
        }
    }
}

fn setting(name: &str) -> u64 {
    std::env::var(name).map_or(1, |value| value.parse().unwrap())
}
