//! Analyses stop at their budget, say so, and have bounded output.

use policy::{
    ANALYSIS_STEPS, Context, Kind, Layers, Named, Policy, Severity, Simulation, Source, Subject, TooComplex, access,
    evaluate_with_budget, explain, lint, simulate,
};
use serde_json::{Map, Value, json};
use types::Steps;

const ACTION: &str = "secretsmanager:ListSecrets";

fn parse(statements: &Value, kind: Kind) -> Policy {
    Policy::parse(&json!({ "Version": "2012-10-17", "Statement": statements }).to_string(), kind).unwrap()
}

fn ann() -> Subject<'static> {
    Subject::from_arn("arn:aws:iam::111122223333:user/ann").unwrap()
}

fn all_open<'a>(context: &'a Context<'a>) -> policy::Keys<'a> {
    policy::Keys { context, is_open: &|_| true }
}

/// Returns a policy of 900 statements, each with its own condition on `iam:a`.
fn conditional(effect: &str) -> Policy {
    let statement = |number| {
        let condition = json!({ "StringEquals": { "iam:a": format!("{effect}{number}") } });
        json!({ "Effect": effect, "Action": "*", "Resource": "*", "Condition": condition })
    };
    parse(&(0..900).map(statement).collect(), Kind::Identity)
}

#[test]
fn no_analysis_succeeds_without_a_budget() {
    let steps = Steps::new(0);
    let context = Context::new();
    let policy = parse(&json!({ "Effect": "Allow", "Action": "*", "Resource": "*" }), Kind::Identity);
    let layers = Layers { identity: &[Named { name: "own", policy: &policy }], ..Layers::default() };
    assert_eq!(access(&steps, &ann(), (ACTION, None), all_open(&context), &layers), Err(TooComplex));
    assert_eq!(explain(&steps, &ann(), ACTION, None, &context, &layers), Err(TooComplex));
    let policies = &[Source { id: "own", kind: "user", policy: &policy }];
    let simulation = Simulation { policies, actions: &[ACTION], ..Simulation::default() };
    assert_eq!(simulate(&steps, &simulation), Err(TooComplex.into()));
    assert_eq!(policy.grants_public_access(&steps), Err(TooComplex));
    assert_eq!(policy.open_trust(&steps, &[]), Err(TooComplex));
    assert!(policy.check_for_topic(&steps, "111122223333".parse().unwrap()).is_err());
    let finding = lint(&steps, &policy, Kind::Identity).pop().unwrap();
    assert_eq!((finding.severity, finding.code), (Severity::SecurityWarning, "CHECK_INCOMPLETE"));
}

#[test]
fn comparing_every_allow_with_every_deny_is_capped() {
    let steps = Steps::new(3 * ANALYSIS_STEPS);
    let policies = ["Allow", "Deny"].map(conditional);
    let identity = policies.each_ref().map(|policy| Named { name: "own", policy });
    let layers = Layers { identity: &identity, ..Layers::default() };
    assert_eq!(access(&steps, &ann(), (ACTION, None), all_open(&Context::new()), &layers), Err(TooComplex));
    assert_eq!(steps.left(), 2 * ANALYSIS_STEPS);
}

#[test]
fn decision_is_charged_for_conditions_on_absent_keys() {
    let steps = Steps::new(1_000);
    let policy = conditional("Allow");
    let layers = Layers { identity: &[Named { name: "own", policy: &policy }], ..Layers::default() };
    assert!(evaluate_with_budget(&steps, &ann(), ACTION, None, &Context::new(), &layers).is_certain);
    assert!(steps.is_exhausted());
}

#[test]
fn principals_times_conditions_exceed_the_budget() {
    let keys: Map<_, _> = (0..770).map(|number| (format!("b:{number}"), json!("*"))).collect();
    let principal = json!({ "Federated": vec!["a"; 8_000] });
    let condition = json!({ "StringLike": keys });
    let statement = json!({ "Effect": "Allow", "Action": "sts:*", "Principal": principal, "Condition": condition });
    let policy = parse(&statement, Kind::Trust);
    assert_eq!(lint(&Steps::new(ANALYSIS_STEPS), &policy, Kind::Trust).pop().unwrap().code, "CHECK_INCOMPLETE");
    assert_eq!(policy.open_trust(&Steps::default(), &[]), Err(TooComplex));
}

#[test]
fn findings_do_not_multiply_the_policy() {
    let resources = vec!["arn:*::::"; 9_000];
    let statement = json!({ "Sid": "a".repeat(41_000), "Effect": "Deny", "Action": "*", "Resource": resources });
    let findings = lint(&Steps::default(), &parse(&statement, Kind::Identity), Kind::Identity);
    assert_eq!((findings.len(), findings[500].code), (501, "CHECK_INCOMPLETE"));
    assert!(serde_json::to_string(&findings).unwrap().len() < 1 << 20);
}

#[test]
fn explanations_count_what_they_omit() {
    let steps = Steps::default();
    let policy = conditional("Allow");
    let mut context = Context::new();
    let layers = Layers { identity: &[Named { name: "own", policy: &policy }], ..Layers::default() };
    let found = access(&steps, &ann(), (ACTION, None), all_open(&context), &layers).unwrap().unwrap();
    assert!(found.conditions[0].ends_with(", or 880 more (not shown)"), "{found:?}");

    context.set("iam:a", "a".repeat(100_000));
    let explanation = explain(&steps, &ann(), ACTION, None, &context, &layers).unwrap();
    assert_eq!((explanation.near_misses.len(), explanation.omitted_near_misses), (100, 800));
    assert!(serde_json::to_string(&explanation).unwrap().len() < 100_000);
}
