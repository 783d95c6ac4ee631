//! Generates random policies and requests from a small vocabulary, so that matches are as likely as misses.

use std::collections::BTreeMap;

use fastrand::Rng;
use serde_json::{Map, Value, json};

use crate::reference::{Caller, Case, Owner};

const ACCOUNTS: [&str; 2] = ["111122223333", "444455556666"];
const USERS: [(&str, &str); 3] = [
    ("arn:aws:iam::111122223333:user/alice", "AIDAAAAAAAAAAAAAAAAA1"),
    ("arn:aws:iam::111122223333:user/team/bob", "AIDAAAAAAAAAAAAAAAAA2"),
    ("arn:aws:iam::444455556666:user/alice", "AIDAAAAAAAAAAAAAAAAA3"),
];
/// Role ARN, role ID and session ARN.
const ROLES: [(&str, &str, &str); 3] = [
    ("arn:aws:iam::111122223333:role/app", "AROAAAAAAAAAAAAAAAAA1", "arn:aws:sts::111122223333:assumed-role/app/s1"),
    ("arn:aws:iam::111122223333:role/svc/db", "AROAAAAAAAAAAAAAAAAA2", "arn:aws:sts::111122223333:assumed-role/db/s1"),
    ("arn:aws:iam::444455556666:role/app", "AROAAAAAAAAAAAAAAAAA3", "arn:aws:sts::444455556666:assumed-role/app/s2"),
];
const SERVICES: [&str; 2] = ["secretsmanager.amazonaws.com", "lambda.amazonaws.com"];
const ACTIONS: [&str; 8] = [
    "secretsmanager:GetSecretValue",
    "secretsmanager:PutSecretValue",
    "secretsmanager:DescribeSecret",
    "kms:Decrypt",
    "kms:GenerateDataKey",
    "sts:AssumeRole",
    "sts:GetSessionToken",
    "sts:GetCallerIdentity",
];
const ACTION_PATTERNS: [&str; 14] = [
    "*",
    "secretsmanager:*",
    "SecretsManager:get*",
    "secretsmanager:G?tSecretValue",
    "secretsmanager:*Secret*",
    "secretsmanager:*SecretValue",
    "secretsmanager:GETSECRETVALUE",
    "kms:*",
    "kms:Decrypt",
    "kms:?ecrypt",
    "kms:Generate*",
    "sts:AssumeRole",
    "sts:*",
    "iam:*",
];
const RESOURCES: [&str; 9] = [
    "arn:aws:secretsmanager:eu-west-1:111122223333:secret:prod/db-AbCdEf",
    "arn:aws:secretsmanager:eu-west-1:111122223333:secret:prod/db-extra-AbCdEf",
    "arn:aws:secretsmanager:eu-west-1:111122223333:secret:Prod/db-AbCdEf",
    "arn:aws:secretsmanager:us-east-1:444455556666:secret:alice/ключ-AbCdEf",
    "arn:aws:secretsmanager:us-east-1:444455556666:secret:*-AbCdEf",
    "arn:aws:kms:eu-west-1:111122223333:key/0000-1111",
    "arn:aws:kms:eu-west-1:111122223333:alias/a:b",
    "arn:aws:iam::111122223333:role/app",
    "arn:aws:secretsmanager:eu-west-1:111122223333:",
];
const RESOURCE_PATTERNS: [&str; 18] = [
    "*",
    "arn:aws:secretsmanager:eu-west-1:111122223333:secret:prod/db-??????",
    "arn:aws:secretsmanager:eu-west-1:111122223333:secret:prod/*",
    "arn:aws:secretsmanager:*:*:secret:*",
    "arn:aws:secretsmanager:eu-*:1111????3333:secret:?rod/*-*f",
    "arn:aws:secretsmanager:us-east-1:444455556666:secret:${aws:username}/*",
    "arn:aws:secretsmanager:*:*:secret:${aws:PrincipalTag/Team}/*",
    "arn:aws:secretsmanager:*:*:secret:${aws:PrincipalTag/team, 'prod'}/*",
    "arn:aws:secretsmanager:*:*:secret:${aws:PrincipalTag/none}*",
    "arn:aws:secretsmanager:*:*:secret:*-${aws:PrincipalTag/Suffix}",
    "arn:aws:secretsmanager:*:*:secret:${*}-*",
    "arn:aws:kms:*:111122223333:*",
    "arn:aws:kms:eu-west-1:111122223333:key/*",
    "arn:aws:kms:eu-west-1:111122223333:*:*",
    "arn:aws:*:*:secret:prod/*",
    "arn:aws:iam::*:role/*",
    "arn:*:*:*:*:*",
    "arn:aws:secretsmanager:eu-west-1:111122223333:*",
];
const TEXTS: [&str; 12] =
    ["", "a", "A", "pay", "Pay", "*", "prod", "pay*", "é", "e\u{301}", "arn:aws:iam::111122223333:user/alice", "a:b"];
const TEXT_PATTERNS: [&str; 16] = [
    "",
    "a",
    "*",
    "?",
    "pay",
    "PAY",
    "p*y",
    "pay${*}",
    "${*}",
    "?*",
    "${aws:username}",
    "${aws:PrincipalTag/Team}",
    "${aws:PrincipalTag/team, 'pay'}",
    "x${aws:PrincipalTag/none}",
    "${aws:TagKeys}",
    "${aws:PrincipalTag/Team}*",
];
const ARN_PATTERNS: [&str; 9] = [
    "*",
    "arn:aws:iam::111122223333:user/alice",
    "arn:aws:iam::*:user/*",
    "arn:aws:*:*:user/alice:",
    "arn:aws:iam::${aws:PrincipalAccount}:user/*",
    "${aws:PrincipalArn}",
    "arn:aws:iam::${aws:PrincipalTag/Team}:*",
    "${aws:PrincipalTag/half}:user/*",
    "arn:*:*:*:*:*",
];
const NUMBERS: [&str; 10] = ["0", "-0", "1", "3600", "3600.0", "3600.000000001", "-5", "-5.5", "007", "1e3"];
const MOMENTS: [&str; 9] = [
    "2026-01-01",
    "2026-01-01T00:00:00Z",
    "2026-01-01T01:00:00+01:00",
    "2025-12-31T23:59:59.999Z",
    "1767225600",
    "1767225601",
    "0",
    "2026-01-01T00:00:01",
    "tomorrow",
];
const ADDRESSES: [&str; 7] =
    ["10.1.2.3", "::ffff:10.1.2.3", "192.168.0.1", "2001:db8:1::1", "::1", "10.1.2.4", "nowhere"];
const NETWORKS: [&str; 9] = [
    "10.1.2.3",
    "10.0.0.0/8",
    "10.1.2.3/31",
    "0.0.0.0/0",
    "::/0",
    "2001:db8::/32",
    "::ffff:10.0.0.0/104",
    "192.168.0.0/16",
    "2001:db8:1::1",
];
const BOOLEANS: [&str; 5] = ["true", "false", "TRUE", "False", "1"];
const BINARIES: [&str; 3] = ["AAEC", "AAE=", "AAED"];
/// String condition keys. Every other operator family has a single key.
const TEXT_KEYS: [&str; 8] = [
    "aws:username",
    "aws:PrincipalTag/Team",
    "aws:principaltag/TEAM",
    "aws:PrincipalTag/half",
    "aws:PrincipalTag/Suffix",
    "aws:TagKeys",
    "aws:PrincipalAccount",
    "aws:PrincipalTag/none",
];

fn pick<'a>(rng: &mut Rng, all: &[&'a str]) -> &'a str {
    all[rng.usize(..all.len())]
}

fn some(rng: &mut Rng, all: &[&str]) -> Value {
    match rng.usize(..4) {
        0 => Value::from((0..rng.usize(1..4)).map(|_| pick(rng, all)).collect::<Vec<_>>()),
        _ => pick(rng, all).into(),
    }
}

/// Generates all inputs of one decision.
pub(crate) fn case(rng: &mut Rng) -> Case {
    let identity = (0..rng.usize(..4)).map(|_| policy(rng, "identity")).collect();
    let boundary = chance(rng, 4).then(|| policy(rng, "identity"));
    let session = chance(rng, 5).then(|| (0..rng.usize(..3)).map(|_| policy(rng, "identity")).collect());
    let guardrails = if chance(rng, 6) { vec![policy(rng, "identity")] } else { Vec::new() };
    Case {
        caller: caller(rng),
        action: pick(rng, &ACTIONS).to_owned(),
        resource: match rng.usize(..8) {
            0 => None,
            1 => Some("*".to_owned()),
            _ => Some(pick(rng, &RESOURCES).to_owned()),
        },
        context: context(rng),
        identity,
        boundary,
        session,
        owner: (!chance(rng, 6)).then(|| owner(rng)),
        guardrails,
        granted: chance(rng, 5),
    }
}

/// Returns true with probability `1 / of`.
fn chance(rng: &mut Rng, of: usize) -> bool {
    rng.usize(..of) == 0
}

fn caller(rng: &mut Rng) -> Caller {
    let with_id = !chance(rng, 3);
    match rng.usize(..8) {
        0 => {
            let account = pick(rng, &ACCOUNTS);
            Caller { kind: "root", arn: format!("arn:aws:iam::{account}:root"), account: account.to_owned(), id: None }
        }
        1 => Caller { kind: "service", arn: pick(rng, &SERVICES).to_owned(), account: String::new(), id: None },
        2..5 => {
            let (_, id, arn) = ROLES[rng.usize(..ROLES.len())];
            of("session", arn, with_id.then_some(id))
        }
        _ => {
            let (arn, id) = USERS[rng.usize(..USERS.len())];
            of("user", arn, with_id.then_some(id))
        }
    }
}

fn of(kind: &'static str, arn: &str, id: Option<&str>) -> Caller {
    let account = arn.split(':').nth(4).unwrap().to_owned();
    Caller { kind, arn: arn.to_owned(), account, id: id.map(str::to_owned) }
}

fn owner(rng: &mut Rng) -> Owner {
    let rule = ["ordinary", "ordinary", "key", "trust"][rng.usize(..4)];
    let kind = if rule == "trust" { "trust" } else { "resource" };
    let mut ids = BTreeMap::new();
    for (arn, id) in USERS {
        ids.insert(arn.to_owned(), id.to_owned());
    }
    for (role, id, session) in ROLES {
        ids.insert(role.to_owned(), id.to_owned());
        ids.insert(session.to_owned(), id.to_owned());
    }
    // Some principals were deleted, and some were recreated under the same name.
    for id in ids.values_mut() {
        if chance(rng, 6) {
            id.replace_range(20.., "9");
        }
    }
    ids.retain(|_, _| !chance(rng, 6));
    Owner {
        account: ACCOUNTS[usize::from(chance(rng, 4))].to_owned(),
        rule,
        policy: (!chance(rng, 5)).then(|| policy(rng, kind)),
        ids,
    }
}

fn context(rng: &mut Rng) -> Vec<(String, Vec<String>)> {
    let mut context: Vec<(String, Vec<String>)> = Vec::new();
    let mut put = |key: &str, values: Vec<String>| {
        // Replace any existing key with the same spelling.
        context.retain(|(known, _)| known != key);
        context.push((key.to_owned(), values));
    };
    for key in TEXT_KEYS {
        // Keep ambiguous keys rare, because they mask every other result.
        let is_twin = key == "aws:principaltag/TEAM";
        if chance(rng, if is_twin { 12 } else { 2 }) {
            let values = if key == "aws:TagKeys" { rng.usize(..4) } else { 1 };
            put(key, (0..values).map(|_| pick(rng, &TEXTS).to_owned()).collect());
        }
    }
    if chance(rng, 3) {
        put("aws:PrincipalAccount", vec!["111122223333".to_owned()]);
        put("aws:PrincipalTag/half", vec!["arn:aws:iam::111122223333".to_owned()]);
        put("aws:PrincipalTag/Suffix", vec!["AbCdEf".to_owned()]);
        put("aws:username", vec!["alice".to_owned()]);
    }
    for (key, values) in [
        ("a:Number", &NUMBERS[..]),
        ("a:Moment", &MOMENTS[..]),
        ("a:Address", &ADDRESSES[..]),
        ("a:Boolean", &BOOLEANS[..]),
        ("a:Binary", &BINARIES[..]),
        ("aws:PrincipalArn", &TEXTS[..]),
    ] {
        if !chance(rng, 3) {
            let count = if chance(rng, 5) { rng.usize(..3) } else { 1 };
            put(key, (0..count).map(|_| pick(rng, values).to_owned()).collect());
        }
    }
    context
}

fn policy(rng: &mut Rng, kind: &str) -> Value {
    let mut policy = Map::new();
    match rng.usize(..6) {
        0 => {}
        1 => drop(policy.insert("Version".to_owned(), "2008-10-17".into())),
        _ => drop(policy.insert("Version".to_owned(), "2012-10-17".into())),
    }
    let count = rng.usize(1..4);
    let statements: Vec<Value> = (0..count).map(|_| statement(rng, kind)).collect();
    policy.insert("Statement".to_owned(), if count == 1 { statements[0].clone() } else { statements.into() });
    policy.into()
}

fn statement(rng: &mut Rng, kind: &str) -> Value {
    let mut statement = Map::new();
    let effect = if chance(rng, 4) { "Deny" } else { "Allow" };
    statement.insert("Effect".to_owned(), effect.into());
    if kind != "identity" {
        let name = if chance(rng, 7) { "NotPrincipal" } else { "Principal" };
        statement.insert(name.to_owned(), principal(rng));
    }
    let name = if chance(rng, 8) { "NotAction" } else { "Action" };
    statement.insert(name.to_owned(), some(rng, &ACTION_PATTERNS));
    if kind != "trust" {
        let name = if chance(rng, 8) { "NotResource" } else { "Resource" };
        statement.insert(name.to_owned(), some(rng, &RESOURCE_PATTERNS));
    }
    let mut condition: Map<String, Value> = Map::new();
    for _ in 0..rng.usize(..3) {
        let (operator, keys) = operator(rng);
        condition.insert(operator, keys);
    }
    if !condition.is_empty() || chance(rng, 10) {
        statement.insert("Condition".to_owned(), condition.into());
    }
    statement.into()
}

fn principal(rng: &mut Rng) -> Value {
    let mut names: Vec<&str> = vec!["*", "111122223333", "arn:aws:iam::444455556666:root"];
    names.extend(USERS.iter().flat_map(|(arn, id)| [*arn, *arn, *id]));
    names.extend(ROLES.iter().flat_map(|(role, id, session)| [*role, *role, *session, *id]));
    match rng.usize(..10) {
        0 => "*".into(),
        1 => json!({"Service": some(rng, &SERVICES)}),
        2 => json!({"AWS": some(rng, &names), "Service": some(rng, &SERVICES)}),
        3 => {
            // A list that exempts a session from a `NotPrincipal` Deny.
            let (role, _, session) = ROLES[rng.usize(..ROLES.len())];
            json!({"AWS": [role, session, role.split(':').nth(4).unwrap()]})
        }
        _ => json!({"AWS": some(rng, &names)}),
    }
}

/// Generates a condition operator with its keys.
fn operator(rng: &mut Rng) -> (String, Value) {
    let texts = [
        "StringEquals",
        "StringNotEquals",
        "StringEqualsIgnoreCase",
        "StringNotEqualsIgnoreCase",
        "StringLike",
        "StringNotLike",
    ];
    let orders = ["Equals", "NotEquals", "LessThan", "LessThanEquals", "GreaterThan", "GreaterThanEquals"];
    let (name, keys, values): (String, &[&str], &[&str]) = match rng.usize(..12) {
        0..5 => (pick(rng, &texts).to_owned(), &TEXT_KEYS, &TEXT_PATTERNS),
        5 => (format!("Numeric{}", pick(rng, &orders)), &["a:Number"], &NUMBERS[..9]),
        6 => (format!("Date{}", pick(rng, &orders)), &["a:Moment"], &MOMENTS[..8]),
        7 => (pick(rng, &["IpAddress", "NotIpAddress"]).to_owned(), &["a:Address"], &NETWORKS),
        8 => ("Bool".to_owned(), &["a:Boolean"], &BOOLEANS[..4]),
        9 => ("BinaryEquals".to_owned(), &["a:Binary"], &BINARIES),
        10 => {
            let names = ["ArnEquals", "ArnLike", "ArnNotEquals", "ArnNotLike"];
            (pick(rng, &names).to_owned(), &["aws:PrincipalArn"], &ARN_PATTERNS)
        }
        _ => {
            let keys = ["aws:username", "aws:TagKeys", "a:Number", "aws:PrincipalTag/team"];
            let key = pick(rng, &keys).to_owned();
            return ("Null".to_owned(), json!({key: some(rng, &["true", "false"])}));
        }
    };
    let set = ["", "", "", "ForAllValues:", "ForAnyValue:"][rng.usize(..5)];
    let if_exists = if chance(rng, 4) { "IfExists" } else { "" };
    let mut members = Map::new();
    for _ in 0..rng.usize(1..3) {
        let key = pick(rng, keys);
        if !members.keys().any(|known| known.eq_ignore_ascii_case(key)) {
            members.insert(key.to_owned(), some(rng, values));
        }
    }
    // Numbers and booleans may be unquoted.
    if name == "NumericLessThan" && chance(rng, 2) {
        members.insert("a:Number".to_owned(), json!(3600));
    }
    if name == "Bool" && chance(rng, 2) {
        members.insert("a:Boolean".to_owned(), json!([true, false][rng.usize(..2)]));
    }
    (format!("{set}{name}{if_exists}"), members.into())
}
