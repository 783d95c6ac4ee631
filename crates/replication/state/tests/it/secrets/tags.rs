use state::{Command, CreateSecret, DeleteMode, Outcome, Refusal, TagResource, UntagResource};
use types::{ErrorCode, SecretArn, Tag, limits};

use crate::support::node::{Node, refused};

/// Parses tags written as `key=value`.
fn tags(text: &str) -> Vec<Tag> {
    let tag = |(key, value): (&str, &str)| Tag { key: key.into(), value: value.into() };
    text.split_whitespace().map(|word| tag(word.split_once('=').unwrap())).collect()
}

fn tag_command(target: &SecretArn, text: &str) -> Command {
    Command::TagResource(TagResource { target: target.clone(), tags: tags(text) })
}

fn untag_command(target: &SecretArn, keys: &str) -> Command {
    let keys = keys.split_whitespace().map(Into::into).collect();
    Command::UntagResource(UntagResource { target: target.clone(), keys })
}

fn tag(node: &mut Node, text: &str) -> Outcome {
    let target = node.secret("a").arn.clone();
    node.run(tag_command(&target, text))
}

fn untag(node: &mut Node, keys: &str) -> Outcome {
    let target = node.secret("a").arn.clone();
    node.run(untag_command(&target, keys))
}

/// Returns the tags as a string, or `None` if the secret was never tagged.
fn shown(node: &Node) -> Option<String> {
    let tags = node.secret("a").tags.as_ref()?;
    Some(tags.iter().map(|tag| format!("{}={}", tag.key, tag.value)).collect::<Vec<_>>().join(" "))
}

#[test]
fn tags_keep_insertion_order() {
    let mut node = Node::new();
    let command = node.create_command("a", "1", None);
    node.run(Command::CreateSecret(CreateSecret { tags: tags("b=1 a=2"), ..command })).unwrap();
    let before = node.secret("a").last_changed;
    tag(&mut node, "c=3 b=4 B=5 a=2").unwrap();
    assert_eq!(shown(&node).as_deref(), Some("b=4 a=2 c=3 B=5"));
    assert!(node.secret("a").last_changed > before);
}

#[test]
fn never_tagged_differs_from_untagged() {
    let mut node = Node::new();
    node.create("a", "1", None).unwrap();
    untag(&mut node, "x").unwrap();
    tag(&mut node, "").unwrap();
    assert_eq!(shown(&node), None);
    tag(&mut node, "x=1 y=2").unwrap();
    untag(&mut node, "y nothing x").unwrap();
    assert_eq!(shown(&node).as_deref(), Some(""));
}

#[test]
fn no_op_is_not_a_change() {
    let mut node = Node::new();
    node.create("a", "1", None).unwrap();
    tag(&mut node, "x=1").unwrap();
    let before = node.secret("a").clone();
    tag(&mut node, "x=1").unwrap();
    untag(&mut node, "X nothing").unwrap();
    assert_eq!(*node.secret("a"), before);
    untag(&mut node, "x").unwrap();
    assert!(node.secret("a").last_changed > before.last_changed);
}

#[test]
fn tag_quota_is_enforced() {
    let mut node = Node::new();
    node.create("a", "1", None).unwrap();
    let max: Vec<String> = (0..limits::TAGS_PER_SECRET).map(|n| format!("k{n}=v")).collect();
    tag(&mut node, &max.join(" ")).unwrap();
    let before = node.secret("a").clone();
    assert_eq!(refused(&tag(&mut node, "k0=other more=v")).0, ErrorCode::InvalidRequest);
    assert_eq!(*node.secret("a"), before);
    tag(&mut node, "k0=other").unwrap();
    untag(&mut node, "k1").unwrap();
    tag(&mut node, "more=v").unwrap();
    assert_eq!(node.secret("a").tags.as_ref().unwrap().len(), limits::TAGS_PER_SECRET);
}

#[test]
fn tagging_scheduled_or_missing_secret_fails() {
    let mut node = Node::new();
    node.create("a", "1", None).unwrap();
    tag(&mut node, "x=1").unwrap();
    node.delete("a", DeleteMode::Window { days: 7 }).unwrap();
    let marked = "You can't perform this operation on the secret because it was marked for deletion.";
    assert_eq!(refused(&tag(&mut node, "x=2")), (ErrorCode::InvalidRequest, marked));
    assert_eq!(refused(&untag(&mut node, "x")), (ErrorCode::InvalidRequest, marked));
    assert_eq!(shown(&node).as_deref(), Some("x=1"));
    let gone = node.secret("a").arn.clone();
    node.delete("a", DeleteMode::Force).unwrap();
    assert_eq!(node.run(tag_command(&gone, "x=2")), Err(Refusal::Conflict));
    assert_eq!(node.run(untag_command(&gone, "x")), Err(Refusal::Conflict));
}
