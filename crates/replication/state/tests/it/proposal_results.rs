//! Proposal deduplication: a proposal is applied once, its result is retained for a while, and later retries are
//! rejected.

use state::{Applied, Command, Forget, Proposal, Refusal};
use types::{ProposalId, Timestamp, limits};

use crate::support::node::{Node, written};

fn age_ms() -> u64 {
    u64::try_from(limits::PROPOSAL_RESULT_AGE.as_millis()).unwrap()
}

#[test]
fn duplicate_proposal_is_applied_once() {
    let mut node = Node::new();
    node.create("a", "1", Some("v")).unwrap();
    let put = node.proposal(Command::PutSecretValue(node.put_command("a", "2", "v2", "AWSCURRENT")));
    let first = written(&node.apply(put.clone()));
    node.put("a", "3", "v3", "AWSCURRENT").unwrap();
    let after = node.secret("a").clone();
    // The retry returns the original result, even though the version is now AWSPREVIOUS.
    assert_eq!(written(&node.apply(put)), first);
    assert_eq!(*node.secret("a"), after);
}

#[test]
fn rejections_are_retained() {
    let mut node = Node::new();
    let create = node.proposal(Command::CreateSecret(node.create_command("a", "1", Some("v"))));
    let early = Proposal { decided_at: 0, ..create };
    assert_eq!(node.apply(early.clone()), Err(Refusal::Conflict));
    // The proposer has already seen the rejection, so a late duplicate must not be applied, even with a newer
    // `decided_at`.
    let late = Proposal { decided_at: node.index, ..early };
    assert_eq!(node.apply(late), Err(Refusal::Conflict));
    assert_eq!(node.state.secret_count(), 0);
}

#[test]
fn retry_after_result_expiry_is_rejected() {
    let mut node = Node::new();
    let create = node.proposal(Command::CreateSecret(node.create_command("a", "1", Some("v"))));
    node.apply(create.clone()).unwrap();
    let created_at = node.index;
    node.pass(age_ms());
    node.create("b", "1", None).unwrap();
    written(&node.apply(create.clone()));
    node.pass(1);
    node.create("c", "1", None).unwrap();
    assert_eq!(node.state.proposals().forgotten_through(), created_at);

    let delete = state::DeleteMode::Force;
    node.delete("a", delete).unwrap();
    for _ in 0..2 {
        assert_eq!(node.apply(create.clone()), Err(Refusal::Forgotten));
    }
    assert_eq!(node.state.secret_count(), 2);
}

#[test]
fn stale_first_attempt_must_be_decided_again() {
    let mut node = Node::new();
    node.create("a", "1", Some("v")).unwrap();
    node.create("b", "1", Some("v")).unwrap();
    let early = Proposal {
        id: ProposalId([8; 16]),
        decided_at: node.index - 1,
        ..node.proposal(Command::PutSecretValue(node.put_command("a", "2", "v", "AWSCURRENT")))
    };
    node.pass(age_ms() + 1);
    node.create("c", "1", None).unwrap();
    assert_eq!(node.apply(early.clone()), Err(Refusal::Forgotten));
    let again = Proposal { id: ProposalId([9; 16]), decided_at: node.index, ..early };
    written(&node.apply(again));
}

#[test]
fn idle_cluster_accepts_next_command() {
    let mut node = Node::new();
    node.create("a", "1", Some("v")).unwrap();
    node.pass(100 * age_ms());
    node.put("a", "2", "v2", "AWSCURRENT").unwrap();
    node.put("a", "3", "v3", "AWSCURRENT").unwrap();
}

#[test]
fn retained_results_are_bounded() {
    let mut node = Node::new();
    node.create("a", "1", Some("v")).unwrap();
    let put = Command::PutSecretValue(node.put_command("a", "2", "v2", "AWSCURRENT"));
    for _ in 0..limits::PROPOSAL_RESULTS + 10 {
        let proposal = node.proposal(put.clone());
        node.index += 1;
        node.state.apply(node.index, node.appended(proposal)).unwrap();
    }
    assert_eq!(node.state.invariants(), Ok(()));
    assert_eq!(node.state.proposals().len(), limits::PROPOSAL_RESULTS);
    let remembered = u64::try_from(limits::PROPOSAL_RESULTS).unwrap();
    assert_eq!(node.state.proposals().forgotten_through(), node.index - remembered);
}

/// In an idle cluster, no later command evicts the results.
#[test]
fn forget_expires_results_and_blocks_retries() {
    let mut node = Node::at_newest_level();
    let create = node.proposal(Command::CreateSecret(node.create_command("a", "1", Some("v"))));
    node.apply(create.clone()).unwrap();
    node.delete("a", state::DeleteMode::Force).unwrap();
    let deleted_at = node.index;
    assert!(!node.state.needs_gc(deleted_at, node.now), "few results are not worth a command");
    for number in 0..20 {
        node.create(&format!("more-{number}"), "1", None).unwrap();
    }
    assert!(!node.state.needs_gc(deleted_at, node.now) && node.state.needs_gc(node.index, node.now));

    assert_eq!(node.run(Command::Forget(Forget { results_through: deleted_at })), Ok(Applied::Purged));
    assert_eq!(node.state.proposals().forgotten_through(), deleted_at);
    assert_eq!(node.state.proposals().len(), 21);
    assert_eq!(node.apply(create), Err(Refusal::Forgotten));
    // The `Forget` command leaves a result of its own.
    let last = node.index;
    node.run(Command::Forget(Forget { results_through: last })).unwrap();
    assert_eq!(node.state.proposals().len(), 1);
    node.put("more-1", "2", "v", "AWSCURRENT").unwrap();
}

#[test]
fn forget_is_bounded_per_command() {
    let mut node = Node::at_newest_level();
    node.create("a", "1", Some("v")).unwrap();
    let put = Command::PutSecretValue(node.put_command("a", "2", "v2", "AWSCURRENT"));
    for _ in 0..limits::GC_ENTRIES_PER_COMMAND {
        let proposal = node.proposal(put.clone());
        node.index += 1;
        node.state.apply(node.index, node.appended(proposal)).unwrap();
    }
    let before = node.state.proposals().len();
    node.run(Command::Forget(Forget { results_through: node.index })).unwrap();
    assert_eq!(node.state.proposals().len(), before - limits::GC_ENTRIES_PER_COMMAND + 1);
}

#[test]
fn log_time_stays_ahead_after_clock_jump() {
    let mut node = Node::new();
    let start = node.now;
    node.pass(400 * 24 * 3_600_000);
    node.create("a", "1", Some("v")).unwrap();
    let ahead = node.now;
    node.now = start;
    node.create("b", "1", Some("v")).unwrap();
    assert_eq!(node.state.time(), ahead);
    assert!(node.state.time() > Timestamp::from_millis(start.as_millis()));
}
