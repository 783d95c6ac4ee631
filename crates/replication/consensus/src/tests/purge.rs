//! Tests that deleted secrets are purged when their recovery window expires, and never earlier because of a wrong
//! clock.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use state::{
    ChangeKey, Command, CreateKey, DeleteMode, DeleteSecret, Envelope, GrantConstraints, GrantId, GrantSettings,
    KeyChange, KeyManager, NewGrant, Proposal, PurgeKeys, State,
};
use types::{KeyId, Principal, ProposalId, Timestamp, limits};

use super::harness::{Cluster, bootstrap, create, find, has, namespace, soon};
use crate::protocol::maintenance::purge::{CHECKS, PurgePlan, plan};
use crate::{Purged, Replica};

impl Cluster {
    /// Proposes a command on the leader, based on its current state. Returns the leader's ID.
    async fn propose_on_leader(&self, command: Command) -> u64 {
        let (leader, _) = self.leader_and_followers().await;
        let decided_at = self.node(leader).local_state().applied_index;
        let receipt = self.propose_on(leader, Proposal { command, decided_at, ..create("any") }).await.unwrap();
        assert!(receipt.outcome.is_ok(), "{receipt:?}");
        leader
    }

    async fn delete(&self, name: &str, days: u32) {
        let leader = self.propose_on_leader(create(name).command).await;
        let target = find(&self.node(leader).local_state().state, name).unwrap().arn.clone();
        self.propose_on_leader(Command::DeleteSecret(DeleteSecret {
            target,
            mode: DeleteMode::Window { days },
            expected_current: None,
        }))
        .await;
    }

    async fn delete_key(&self, key: KeyId, days: u32) {
        self.propose_on_leader(create_key(key)).await;
        self.propose_on_leader(change(key, KeyChange::ScheduleDeletion { window_days: days })).await;
    }

    async fn sees_key(&self, id: u64, key: KeyId) -> bool {
        self.node(id).read_barrier(soon()).await.unwrap().state.encryption_key(&key).is_some()
    }

    /// Runs more than enough purge passes on every node.
    async fn purge(&self) {
        for node in self.all() {
            run_purge_passes(&node, CHECKS + 2).await;
        }
    }

    fn pass_days(&self, days: u64) {
        for id in 1..=3 {
            self.set_days_ahead(id, days);
        }
    }
}

async fn run_purge_passes(node: &Replica, turns: u32) {
    Box::pin(node.inner.handles.voter_poll.round()).await;
    let mut agreements = 0;
    for _ in 0..turns {
        Box::pin(node.inner.cleanup.purge_due(&mut agreements)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn one_fast_clock_purges_nothing() {
    let cluster = Cluster::start().await;
    cluster.delete("deleted", 7).await;
    for id in 1..=3 {
        cluster.set_days_ahead(id, 400);
        cluster.purge().await;
        // The leader's clock timestamps the entry and so advances log time.
        let leader = cluster.propose_on_leader(create(&format!("while-{id}-is-ahead")).command).await;
        cluster.purge().await;
        assert!(cluster.sees(leader, "deleted").await, "node {id} was ahead, and {leader} led");
        cluster.set_days_ahead(id, 0);
    }
    // The test clocks have no guard, so log time is now ahead, while all clocks are correct.
    let state = cluster.node(1).read_barrier(soon()).await.unwrap().state.clone();
    assert!(state.due(state.time()).next().is_some());
    cluster.purge().await;
    assert!(cluster.sees(1, "deleted").await);
    cluster.pass_days(8);
    cluster.purge().await;
    assert!(!cluster.sees(1, "deleted").await);
    cluster.converge().await;
}

#[tokio::test(start_paused = true)]
async fn no_purge_without_clock_quorum() {
    let cluster = Cluster::start().await;
    cluster.delete("deleted", 7).await;
    cluster.pass_days(8);
    let (leader, followers) = cluster.leader_and_followers().await;
    let leader = cluster.node(leader);
    for follower in followers {
        cluster.set_days_ahead(follower, 0);
    }
    run_purge_passes(&leader, CHECKS + 2).await;
    assert!(has(&leader.local_state().state, "deleted"));
}

#[tokio::test(start_paused = true)]
async fn purge_needs_repeated_checks_and_survives_failover() {
    let cluster = Cluster::start().await;
    cluster.delete("first", 7).await;
    cluster.delete("second", 14).await;
    cluster.pass_days(8);
    let (leader, followers) = cluster.leader_and_followers().await;
    run_purge_passes(&cluster.node(leader), CHECKS - 1).await;
    assert!(cluster.sees(leader, "first").await);
    run_purge_passes(&cluster.node(leader), CHECKS).await;
    assert!(!cluster.sees(leader, "first").await && cluster.sees(leader, "second").await);

    let next = cluster.node(leader).transfer_leader(Some(types::NodeId(followers[0]))).await.unwrap();
    cluster.pass_days(15);
    cluster.purge().await;
    assert!(!cluster.sees(next.0, "second").await);
    cluster.converge().await;
}

#[tokio::test(start_paused = true)]
async fn one_pass_purges_and_reports_everything_due() {
    let cluster = Cluster::start().await;
    // More keys than one command can purge.
    let count = limits::KEYS_PURGED_PER_COMMAND + 1;
    let keys: Vec<_> = (0..count).map(|number| KeyId([u8::try_from(number).unwrap() + 10; 16])).collect();
    for key in &keys {
        cluster.delete_key(*key, 7).await;
    }
    cluster.delete("deleted", 7).await;
    cluster.pass_days(8);
    let (leader, _) = cluster.leader_and_followers().await;
    let reported = Arc::new(Mutex::new(BTreeSet::new()));
    let witness = reported.clone();
    cluster.node(leader).on_purge(move |purged| {
        witness.lock().insert(match purged {
            Purged::Secret(secret) => secret.name.as_str().to_owned(),
            Purged::Key(key) => key.id.to_string(),
        });
    });
    run_purge_passes(&cluster.node(leader), CHECKS).await;
    let state = cluster.node(leader).read_barrier(soon()).await.unwrap().state.clone();
    assert!(keys.iter().all(|key| state.encryption_key(key).is_none() && state.destroyed_key(key).is_some()));
    let gone: BTreeSet<String> = keys.iter().map(KeyId::to_string).chain(["deleted".to_owned()]).collect();
    assert_eq!(*reported.lock(), gone);
}

fn create_key(key: KeyId) -> Command {
    Command::CreateKey(CreateKey {
        namespace: namespace(),
        key,
        material: [5; 40][..].into(),
        manager: KeyManager::Customer,
        kind: state::KeyKind::Symmetric,
        alias: None,
        description: "".into(),
        policy: None,
        tags: Vec::new(),
        rotation_period_days: None,
    })
}

fn change(key: KeyId, change: KeyChange) -> Command {
    Command::ChangeKey(ChangeKey { key, change })
}

#[tokio::test(start_paused = true)]
async fn key_destruction_requires_clock_agreement() {
    let cluster = Cluster::start().await;
    let key = KeyId([9; 16]);
    cluster.delete_key(key, 7).await;
    for id in 1..=3 {
        cluster.set_days_ahead(id, 400);
        cluster.purge().await;
        let leader = cluster.propose_on_leader(create(&format!("while-{id}-is-ahead")).command).await;
        cluster.purge().await;
        assert!(cluster.sees_key(leader, key).await, "node {id} was ahead, and {leader} led");
        cluster.set_days_ahead(id, 0);
    }
    cluster.pass_days(8);
    cluster.purge().await;
    assert!(!cluster.sees_key(1, key).await);
    let state = cluster.node(1).read_barrier(soon()).await.unwrap().state.clone();
    assert!(state.destroyed_key(&key).is_some_and(|destroyed| destroyed.index > 0));
    cluster.converge().await;
}

const START: Timestamp = Timestamp::from_millis(1_700_000_000_000);

/// Builds a state with one key for each element of `grants`. Each key is scheduled for deletion and has that many
/// grants.
fn state_with_keys(grants: &[usize]) -> State {
    let mut state = State::default();
    let mut index: u64 = 0;
    let mut apply = |command| {
        index += 1;
        let mut id = [0; 16];
        id[..8].copy_from_slice(&index.to_be_bytes());
        let proposal = Proposal { id: ProposalId(id), principal: Principal::System, decided_at: index - 1, command };
        let envelope = Envelope { proposal, stamped: START };
        assert!(state.apply(index, envelope).is_ok());
    };
    apply(Command::Bootstrap(bootstrap()));
    let terms = Arc::new(GrantSettings {
        name: None,
        grantee: "any".into(),
        retiring: None,
        operations: Vec::new(),
        constraints: GrantConstraints::default(),
    });
    for (number, grants) in (10..).zip(grants) {
        let key = KeyId([number; 16]);
        apply(create_key(key));
        for grant in 0..*grants {
            let mut id = [0; 32];
            id[..8].copy_from_slice(&grant.to_be_bytes());
            apply(change(
                key,
                KeyChange::Grant(NewGrant { id: GrantId(id), terms: terms.clone(), keeps_principals: true }),
            ));
        }
        apply(change(key, KeyChange::ScheduleDeletion { window_days: 7 }));
    }
    state
}

#[test]
fn keys_purge_at_once_and_grants_in_batches() {
    let end = START.plus_days(7);
    let planned = |grants: &[usize]| plan(&state_with_keys(grants), end).keys.len();
    assert_eq!(planned(&[]), 0);
    assert_eq!(planned(&[0, 0, 0]), 3);
    assert_eq!(planned(&[0; limits::KEYS_PURGED_PER_COMMAND + 1]), limits::KEYS_PURGED_PER_COMMAND);
    let mut state = state_with_keys(&[limits::GRANTS_PURGED_PER_COMMAND + 1, 1]);
    let mut left = Vec::new();
    for index in 1_000_000.. {
        let PurgePlan { keys, .. } = plan(&state, end);
        if keys.is_empty() {
            break;
        }
        let mut proposal = [0; 16];
        proposal[..8].copy_from_slice(&u64::to_be_bytes(index));
        let envelope = Envelope {
            proposal: Proposal {
                id: ProposalId(proposal),
                principal: Principal::System,
                decided_at: index - 1,
                command: Command::PurgeKeys(PurgeKeys { keys, not_after: end }),
            },
            stamped: end,
        };
        state.apply(index, envelope).unwrap();
        let count = |number| state.grant_count(&KeyId([number; 16]));
        left.push((state.keys_due(end).count(), count(10) + count(11)));
    }
    assert_eq!(left, [(0, 2), (0, 0)]);
    let before = Timestamp::from_millis(end.as_millis() - 1);
    assert!(plan(&state_with_keys(&[0, 0]), before).is_empty());
}
