//! Benchmarks one authorization decision over 200 statements. Run with `cargo bench -p policy`.

#![allow(missing_docs, reason = "criterion's macros make public functions")]

use std::hint::black_box;

use criterion::{BenchmarkId, Criterion, criterion_group, criterion_main};
use policy::{Context, Kind, Layers, Named, Policy, ResourceLayer, Rule, Subject, SubjectKind, evaluate};

const STATEMENTS: usize = 200;
/// The maximum number of policies that can be attached to a user.
const POLICIES: usize = 10;
const ACTION: &str = "secretsmanager:GetSecretValue";
const RESOURCE: &str = "arn:aws:secretsmanager:eu-west-1:111122223333:secret:team196/db-AbCdEf";

/// Builds ten policies with 200 statements in total, each generated from its index.
fn policies(statement: impl Fn(usize) -> String) -> Vec<Policy> {
    let numbers: Vec<usize> = (0..STATEMENTS).collect();
    numbers
        .chunks(STATEMENTS / POLICIES)
        .map(|numbers| {
            let statements: Vec<String> = numbers.iter().map(|number| statement(*number)).collect();
            let text = format!(r#"{{"Version":"2012-10-17","Statement":[{}]}}"#, statements.join(","));
            Policy::parse(&text, Kind::Identity).expect("a policy of the benchmark is right")
        })
        .collect()
}

/// A realistic mix of actions: one statement in four matches the requested action.
fn mixed(number: usize) -> String {
    let actions = [
        r#""secretsmanager:GetSecretValue""#,
        r#"["secretsmanager:DescribeSecret","secretsmanager:ListSecretVersionIds"]"#,
        r#"["kms:Decrypt","kms:GenerateDataKey"]"#,
        r#""sts:AssumeRole""#,
    ];
    let action = actions[number % 4];
    let condition = CONDITIONS[number / 4 % 4];
    format!(
        r#"{{"Effect":"Allow","Action":{action},"Resource":"arn:aws:secretsmanager:eu-west-1:111122223333:secret:team{number}/*"{condition}}}"#
    )
}

const CONDITIONS: [&str; 4] = [
    "",
    r#","Condition":{"StringEquals":{"aws:ResourceTag/team":"${aws:PrincipalTag/team}"}}"#,
    r#","Condition":{"IpAddress":{"aws:SourceIp":["10.0.0.0/8","192.168.0.0/16"]}}"#,
    r#","Condition":{"Bool":{"aws:SecureTransport":"true"}}"#,
];

/// Every statement matches the action, but each has a different resource.
fn same_action(number: usize) -> String {
    format!(
        r#"{{"Effect":"Allow","Action":"secretsmanager:Get*","Resource":"arn:aws:secretsmanager:*:111122223333:secret:team{number}/*-??????"}}"#
    )
}

/// Every statement matches the action and the resource, so all conditions are evaluated.
fn all_conditions(number: usize) -> String {
    let condition = CONDITIONS[1 + number % 3];
    format!(
        r#"{{"Effect":"Allow","Action":"secretsmanager:*","Resource":"arn:aws:secretsmanager:*:*:secret:*/db-*"{condition}}}"#
    )
}

fn context() -> Context<'static> {
    let mut context = Context::with_capacity(24);
    for (key, value) in [
        ("aws:CurrentTime", "2026-06-01T12:00:00Z"),
        ("aws:EpochTime", "1780315200"),
        ("aws:SecureTransport", "true"),
        ("aws:SourceIp", "10.1.2.3"),
        ("aws:UserAgent", "Boto3/1.44.5"),
        ("aws:RequestedRegion", "eu-west-1"),
        ("aws:PrincipalArn", "arn:aws:iam::111122223333:user/alice"),
        ("aws:PrincipalAccount", "111122223333"),
        ("aws:PrincipalType", "User"),
        ("aws:userid", "AIDAAAAAAAAAAAAAAAAA1"),
        ("aws:username", "alice"),
        ("aws:PrincipalTag/team", "pay"),
        ("aws:PrincipalTag/cost", "42"),
        ("aws:ResourceTag/team", "pay"),
        ("aws:ResourceTag/env", "prod"),
        ("secretsmanager:ResourceTag/team", "pay"),
        ("secretsmanager:ResourceTag/env", "prod"),
        ("secretsmanager:SecretId", RESOURCE),
        ("secretsmanager:VersionStage", "AWSCURRENT"),
        ("secretsmanager:SecretPrimaryRegion", "eu-west-1"),
    ] {
        context.set(key, value);
    }
    context
}

fn decisions(criterion: &mut Criterion) {
    let account = "111122223333".parse().expect("an account");
    let subject = Subject {
        account: Some(account),
        arn: "arn:aws:iam::111122223333:user/alice",
        kind: SubjectKind::User { id: Some("AIDAAAAAAAAAAAAAAAAA1") },
    };
    let context = context();
    let mut group = criterion.benchmark_group("decision");
    for (name, statement) in
        [("mixed", mixed as fn(usize) -> String), ("same_action", same_action), ("all_conditions", all_conditions)]
    {
        let policies = policies(statement);
        let identity: Vec<Named<'_>> = policies.iter().map(|policy| Named { name: "policy", policy }).collect();
        let owner = ResourceLayer { owner: account, rule: Rule::Ordinary, policy: None };
        let layers = Layers { identity: &identity, resource: Some(owner), ..Layers::default() };
        group.bench_function(BenchmarkId::new(name, STATEMENTS), |bencher| {
            bencher.iter(|| evaluate(&subject, black_box(ACTION), black_box(Some(RESOURCE)), &context, &layers));
        });
    }
    group.bench_function("context", |bencher| bencher.iter(|| black_box(self::context())));
    group.finish();
}

criterion_group!(benches, decisions);
criterion_main!(benches);
