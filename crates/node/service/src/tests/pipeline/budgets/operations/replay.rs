//! Checks, for every operation in the table, that a replay of a policy agrees with its enforcement.

use std::sync::Arc;
use std::time::{Duration, Instant};

use api::audit::ReplayPolicyInput;
use api::{OPERATIONS, Operation};
use audit::{MemoryTrail, Record, Trail};
use serde_json::{Value, json};
use types::{IdentityKind, Steps, limits};

use super::{Bench, Prepared, Shape};
use crate::cloudtrail::ReplayPolicy;
use crate::cloudtrail::replay::STEPS_PER_QUESTION;
use crate::operations::action_of;
use crate::pipeline::Call;
use crate::pipeline::audit::ACCESS_DENIED;
use crate::pipeline::authorize::Action;
use crate::pipeline::budget::RequestBudget;
use crate::tests::support::principals::{People, command, id, put};
use crate::tests::support::world::text;

fn allow(action: &str, resource: &str) -> Value {
    json!({ "Effect": "Allow", "Action": action, "Resource": resource })
}

fn replay_input(statements: &[Value]) -> ReplayPolicyInput {
    let document = json!({ "Version": "2012-10-17", "Statement": statements });
    ReplayPolicyInput { policy_document: Some(document.to_string()), user: text("ann"), ..Default::default() }
}

/// Returns policies on the border of what a call needs.
fn candidates(operation: &Operation, records: &[Record]) -> Vec<Vec<Value>> {
    let decisions = records.iter().filter_map(|record| record.decision.as_ref());
    let questions: Vec<_> = decisions.flat_map(|decision| decision.questions.as_ref().unwrap()).collect();
    // A new resource has another ARN each time.
    let is_repeatable = !operation.name.starts_with("Create");
    let mut only_asked = vec![allow("sts:GetCallerIdentity", "*")];
    let mut policies = vec![vec![allow(action_of(operation).name(), "*")], vec![allow("*", "arn:aws:*:*:*:*")]];
    for question in questions {
        let action = &question.action;
        only_asked.push(allow(action, question.resource.as_deref().filter(|_| is_repeatable).unwrap_or("*")));
        policies.push(vec![json!({ "Effect": "Allow", "NotAction": action, "Resource": "*" })]);
        policies.push(vec![allow("*", "*"), json!({ "Effect": "Deny", "Action": action, "Resource": "*" })]);
    }
    policies.push(only_asked);
    policies
}

impl Bench {
    /// Makes a call under a policy, on an empty trail. Returns its records if nothing was denied.
    async fn enforce(&mut self, operation: &Operation, shape: &Shape, statements: &[Value]) -> Option<Vec<Record>> {
        let statements: Vec<_> = statements.iter().map(Value::to_string).collect();
        self.world.cluster.lock().rewind(self.state.clone());
        self.world.cluster.lock().commit(command(put(id(IdentityKind::User, b'A'), &statements.join(",")))).unwrap();
        let trail = Arc::new(MemoryTrail::default());
        self.world.pipeline.recording.trail = trail.clone();
        let caller = self.callers[0].with_fresh_deadline();
        match self.prepare(operation, shape)? {
            Prepared::Read(mut read) => self.world.pipeline.run_read(&caller, read.as_mut()).await.ok()?,
            Prepared::Write(mut write) => self.world.pipeline.run_write(&caller, write.as_mut()).await.ok()?,
            Prepared::Parsed(_) => return None,
        };
        let records: Vec<_> = trail.records().into_iter().map(|located| located.record).collect();
        let is_denied = |record: &Record| record.failure.as_ref().is_some_and(|failure| failure.code == ACCESS_DENIED);
        (!records.iter().any(is_denied)).then_some(records)
    }
}

#[tokio::test]
async fn replay_agrees_with_enforcement() {
    let mut bench = Bench::new().await;
    let mut disagreements = Vec::new();
    let mut compared = 0;
    for operation in bench.cases.0.keys().map(|index| &OPERATIONS[*index]).collect::<Vec<_>>() {
        let mut shape = Shape::smallest(operation.request, &bench.samples.of(operation), &bench.samples);
        let mut served = None;
        // Tags need a second permission.
        for has_tags in [true, false] {
            if let Some(tags) = shape.0.get_mut("Tags") {
                tags.is_present = has_tags;
            }
            served = bench.enforce(operation, &shape, &[allow("*", "*")]).await;
            if served.is_some() {
                break;
            }
        }
        let Some(records) = served else { continue };
        compared += 1;

        let mut predictions = Vec::new();
        for statements in candidates(operation, &records) {
            let root = bench.callers[1].with_fresh_deadline();
            let page = bench.world.pipeline.read::<ReplayPolicy>(&root, replay_input(&statements)).await.unwrap();
            predictions.push((statements, page.output.calls.denied == 0));
        }

        for (statements, is_predicted) in predictions {
            if bench.enforce(operation, &shape, &statements).await.is_some() != is_predicted {
                disagreements.push(format!("{}: replay says {is_predicted} for {}", operation.path, json!(statements)));
            }
        }
    }
    assert!(disagreements.is_empty(), "{disagreements:#?}");
    assert!(compared > bench.cases.0.len() * 2 / 3, "only {compared} operations were served");
}

#[tokio::test]
async fn replay_groups_calls_and_checks_the_key_of_a_secret() {
    let people = People::new();
    let (key, _) = people.key(None).await;
    people.secret_under("db", &key).await;
    people.allow("*", "*");
    for _ in 0..3 {
        people.get("db").await.unwrap();
    }

    let page = people.world.read::<ReplayPolicy>(replay_input(&[allow("secretsmanager:*", "*")])).await.unwrap();

    let changes: Vec<_> = page.changes.iter().map(|change| (change.answer.action.as_str(), change.calls)).collect();
    assert_eq!(changes, [("kms:Decrypt", 3)]);
}

#[tokio::test]
async fn calls_that_differ_only_in_unused_keys_are_evaluated_once() {
    let people = People::new();
    people.world.create("db", Some("one")).await.unwrap();
    people.allow("*", "*");
    people.get("db").await.unwrap();
    let read = people.world.trail.records().pop().unwrap().record;
    for number in 0..10 {
        let call = Record { user_agent: Some(format!("agent-{number}")), ..read.clone() };
        people.world.trail.add(call).durable().await.unwrap();
    }
    let input = |key: &str| {
        let mut statement = allow("*", "*");
        statement["Condition"] = json!({ "StringNotEquals": { key: "agent-3" } });
        replay_input(&vec![statement; 100])
    };
    let cost = async |key| {
        let pipeline = &people.world.pipeline;
        let caller = people.world.caller.with_fresh_deadline();
        let mut record = pipeline.open_record(Action::LookupEvents, &caller);
        let work = Arc::new(RequestBudget::new(Steps::default(), Instant::now() + Duration::from_hours(1)));
        record.work = work.clone();
        pipeline.read_recorded(&caller, &mut Call::<ReplayPolicy>::new(input(key)), &mut record).await.unwrap();
        limits::REQUEST_STEPS - work.steps.left()
    };

    let by_agent = people.world.read::<ReplayPolicy>(input("aws:UserAgent")).await.unwrap();
    assert_eq!((by_agent.calls.replayed, by_agent.calls.denied), (11, 1));

    let before = cost("aws:username").await;
    people.world.trail.add(Record { user_agent: text("another"), ..read.clone() }).durable().await.unwrap();
    assert_eq!(cost("aws:username").await - before, STEPS_PER_QUESTION);
}

#[tokio::test]
async fn call_that_a_resource_policy_allows_needs_no_allow() {
    let people = People::new();
    people.world.create("db", Some("one")).await.unwrap();
    let ann = "arn:aws:iam::123456789012:user/ann";
    let grant = json!({ "Effect": "Allow", "Principal": { "AWS": ann }, "Action": "*", "Resource": "*" });
    people.secret_policy("db", &grant.to_string()).await.unwrap();
    people.get("db").await.unwrap();

    let page = people.world.read::<ReplayPolicy>(replay_input(&[allow("kms:*", "*")])).await.unwrap();

    assert_eq!((page.calls.replayed, page.calls.denied), (1, 0));
}

#[tokio::test]
async fn record_without_questions_is_unknown() {
    let people = People::new();
    people.get("db").await.unwrap_err();
    let mut older = people.world.trail.records().pop().unwrap().record;
    older.decision.as_mut().unwrap().questions = None;
    people.world.trail.add(older).durable().await.unwrap();

    let page = people.world.read::<ReplayPolicy>(replay_input(&[allow("*", "*")])).await.unwrap();

    assert_eq!((page.calls.replayed, page.calls.unknown), (1, 1));
    assert!(page.changes[0].answer.is_allowed);
}
