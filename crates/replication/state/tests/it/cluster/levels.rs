//! Cluster levels: they gate commands, change one step at a time, and leave no record at level 1.

use state::{Applied, Bootstrap, Command, Level, Outcome, Proposal, RecordKind, Refusal, SetLevel};
use types::ErrorCode;

use crate::records::records_of;
use crate::support::node::{Node, bootstrap_command, refused};

const SECOND: Level = Level(2);

fn set(node: &mut Node, from: u32, to: u32, held: bool) -> Outcome {
    node.run(Command::SetLevel(SetLevel { from: Level(from), to: Level(to), held }))
}

fn bootstrap_at(level: Level) -> Command {
    Command::Bootstrap(Bootstrap { level, ..bootstrap_command() })
}

#[test]
fn bootstrap_sets_initial_level() {
    assert_eq!(Node::new().state.level(), Level::FIRST);
    let mut node = Node::empty();
    assert_eq!(node.run(bootstrap_at(Level::NEWEST)), Ok(Applied::Bootstrapped));
    assert_eq!((node.state.level(), node.state.level_is_held()), (Level::NEWEST, false));
    assert!(records_of(&node.state).keys().any(|key| key.kind == RecordKind::Upgrade));
}

#[test]
fn command_above_current_level_is_rejected() {
    let mut node = Node::new();
    let earlier = node.state.clone();
    let command = bootstrap_at(SECOND);
    assert!(node.state.check_level(&command).is_err());
    let outcome = node.run(command.clone());
    let (code, message) = refused(&outcome);
    assert_eq!(code, ErrorCode::InvalidRequest);
    assert!(message.contains("needs level 2") && message.contains("`conclave cluster upgrade finalize`"), "{message}");
    assert!(node.state.is_authorization_unchanged(&earlier));
    set(&mut node, 1, 2, false).unwrap();
    assert_eq!(node.state.check_level(&command), Ok(()));
}

#[test]
fn level_changes_one_step_at_a_time() {
    let mut node = Node::new();
    for (from, to) in [(2, 3), (2, 1), (1, 3), (1, 0)] {
        assert_eq!(set(&mut node, from, to, false), Err(Refusal::Conflict), "{from} to {to}");
    }
    for (from, to) in [(1, 2), (2, 3), (3, 3), (3, 2)] {
        set(&mut node, from, to, false).unwrap();
        assert_eq!(node.state.level(), Level(to));
    }
    // Two leaders may propose the same upgrade.
    assert_eq!(set(&mut node, 1, 2, false), Err(Refusal::Conflict));
    assert_eq!(set(&mut Node::empty(), 1, 2, false), Err(Refusal::Conflict));
}

#[test]
fn hold_lasts_until_level_changes() {
    let mut node = Node::new();
    set(&mut node, 1, 2, false).unwrap();
    set(&mut node, 2, 2, true).unwrap();
    assert_eq!((node.state.level(), node.state.level_is_held()), (SECOND, true));
    set(&mut node, 2, 3, false).unwrap();
    assert!(!node.state.level_is_held());
}

#[test]
fn level_1_state_suits_older_releases() {
    let mut node = Node::new();
    node.create("a", "1", Some("v")).unwrap();
    set(&mut node, 1, 1, true).unwrap();
    let kinds = |node: &Node| records_of(&node.state).into_keys().map(|key| key.kind).collect::<Vec<_>>();
    assert!(!kinds(&node).contains(&RecordKind::Upgrade));
    set(&mut node, 1, 2, false).unwrap();
    assert!(kinds(&node).contains(&RecordKind::Upgrade));
    set(&mut node, 2, 1, true).unwrap();
    assert!(!kinds(&node).contains(&RecordKind::Upgrade));
}

#[test]
fn downgrade_drops_results_without_reapplying() {
    let mut node = Node::new();
    set(&mut node, 1, 2, false).unwrap();
    let create = Command::CreateSecret(node.create_command("a", "1", Some("v")));
    let proposal: Proposal = node.proposal(create);
    node.apply(proposal.clone()).unwrap();
    set(&mut node, 2, 1, false).unwrap();
    assert_eq!(node.state.proposals().len(), 1);
    assert_eq!(node.apply(proposal), Err(Refusal::Forgotten));
    node.put("a", "2", "v", "AWSCURRENT").unwrap();
}
