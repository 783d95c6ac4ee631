use super::*;
use crate::document::Kind;

const ALICE: &str = "arn:aws:iam::111122223333:user/team/alice";
const SECRET: &str = "arn:aws:secretsmanager:eu-west-1:111122223333:secret:alice/db-AbCdEf";

fn policy(statements: &str, kind: Kind) -> Policy {
    Policy::parse(&format!("{{\"Version\":\"2012-10-17\",\n\"Statement\":[{statements}]}}"), kind).unwrap()
}

fn source<'a>(id: &'a str, policy: &'a Policy) -> Source<'a> {
    Source { id, kind: "IAM Policy", policy }
}

fn entry(key: &str, kind: &str, values: &[&str]) -> ContextEntry {
    let values = values.iter().map(|value| (*value).to_owned()).collect();
    ContextEntry { key: key.to_owned(), kind: EntryKind::parse(kind).unwrap(), values }
}

#[test]
fn each_pair_reports_matched_statements() {
    let read = policy(
        r#"{"Sid":"a","Effect":"Allow","Action":"secretsmanager:Get*","Resource":"*"},
           {"Sid":"b","Effect":"Deny","Action":"*","Resource":"*","Condition":{"Bool":{"aws:SecureTransport":"false"}}}"#,
        Kind::Identity,
    );
    let more = policy(r#"{"Effect":"Allow","Action":"made-up:*","Resource":"*"}"#, Kind::Identity);
    let policies = [source("PolicyInputList.1", &read), source("PolicyInputList.2", &more)];
    let simulation = Simulation {
        policies: &policies,
        actions: &["secretsmanager:GetSecretValue", "made-up:Thing", "kms:Decrypt"],
        resources: &["*", SECRET],
        ..Simulation::default()
    };
    let results = simulate(&Steps::default(), &simulation).unwrap();
    let shown: Vec<_> = results
        .iter()
        .map(|result| {
            let sources: Vec<_> = result.matched.iter().map(|matched| matched.source_id).collect();
            (result.action, result.resource, result.decision.effect.eval_decision(), sources)
        })
        .collect();
    assert_eq!(
        shown,
        [
            ("secretsmanager:GetSecretValue", "*", "allowed", vec!["PolicyInputList.1"]),
            ("secretsmanager:GetSecretValue", SECRET, "allowed", vec!["PolicyInputList.1"]),
            ("made-up:Thing", "*", "allowed", vec!["PolicyInputList.2"]),
            ("made-up:Thing", SECRET, "allowed", vec!["PolicyInputList.2"]),
            ("kms:Decrypt", "*", "implicitDeny", vec![]),
            ("kms:Decrypt", SECRET, "implicitDeny", vec![]),
        ]
    );
    assert!(results.iter().all(|result| result.missing_context_values == ["aws:SecureTransport"]));
    let span = results[0].matched[0].span;
    assert_eq!((span.start.line, span.start.column, span.end.line), (2, 14, 2));

    let insecure = [entry("aws:securetransport", "boolean", &["FALSE"])];
    let results = simulate(&Steps::default(), &Simulation { context: &insecure, ..simulation }).unwrap();
    assert!(results.iter().all(|result| {
        result.decision.effect == Outcome::ExplicitDeny
            && result.missing_context_values.is_empty()
            && result.matched.iter().all(|matched| matched.span.start.line == 3)
            && result.matched.len() == 1
    }));
}

#[test]
fn username_defaults_to_caller() {
    let own = policy(
        r#"{"Effect":"Allow","Action":"secretsmanager:GetSecretValue",
            "Resource":"arn:aws:secretsmanager:*:*:secret:${aws:username}/*"}"#,
        Kind::Identity,
    );
    let policies = [source("own", &own)];
    let simulation = Simulation {
        policies: &policies,
        actions: &["secretsmanager:GetSecretValue"],
        resources: &[SECRET],
        ..Simulation::default()
    };
    let outcome = |simulation: Simulation<'_>| {
        let result = simulate(&Steps::default(), &simulation).unwrap().remove(0);
        (result.decision.effect, result.missing_context_values)
    };
    assert_eq!(outcome(simulation), (Outcome::ImplicitDeny, vec!["aws:username".to_owned()]));
    assert_eq!(outcome(Simulation { caller: Some(ALICE), ..simulation }), (Outcome::Allow, vec![]));
    let bob = [entry("aws:username", "string", &["bob"])];
    let given = Simulation { caller: Some(ALICE), context: &bob, ..simulation };
    assert_eq!(outcome(given), (Outcome::ImplicitDeny, vec![]));
    let role = Simulation { caller: Some("arn:aws:iam::111122223333:role/alice"), ..simulation };
    assert_eq!(outcome(role), (Outcome::ImplicitDeny, vec!["aws:username".to_owned()]));
}

#[test]
fn boundary_and_resource_policy_apply() {
    let all = policy(r#"{"Effect":"Allow","Action":"*","Resource":"*"}"#, Kind::Identity);
    let narrow = policy(r#"{"Effect":"Allow","Action":"kms:*","Resource":"*"}"#, Kind::Identity);
    let to_alice = policy(
        &format!(r#"{{"Effect":"Allow","Principal":{{"AWS":"{ALICE}"}},"Action":"secretsmanager:*","Resource":"*"}}"#),
        Kind::Resource,
    );
    let policies = [source("all", &all)];
    let none = [];
    let simulation = Simulation {
        policies: &policies,
        boundary: Some(source("boundary", &narrow)),
        actions: &["secretsmanager:GetSecretValue"],
        resources: &[SECRET],
        caller: Some(ALICE),
        ..Simulation::default()
    };
    let one = |simulation: Simulation<'_>| {
        let result = simulate(&Steps::default(), &simulation).unwrap().remove(0);
        (result.decision.effect, result.decision.layer, result.allowed_by_boundary, result.matched.len())
    };
    assert_eq!(one(simulation), (Outcome::ImplicitDeny, Layer::Boundary, Some(false), 0));
    let kms = Simulation { actions: &["kms:Decrypt"], ..simulation };
    assert_eq!(one(kms), (Outcome::Allow, Layer::Identity, Some(true), 1));
    // If a resource policy names the user, neither an identity policy nor the boundary has to allow the request.
    let resource_policy = Some(source("resource", &to_alice));
    let named = Simulation { policies: &none, resource_policy, ..simulation };
    assert_eq!(one(named), (Outcome::Allow, Layer::Resource, Some(false), 1));
    let cross_account = Simulation { resource_owner: Some("arn:aws:iam::444455556666:root"), ..named };
    assert_eq!(one(cross_account), (Outcome::ImplicitDeny, Layer::Identity, Some(false), 0));
    // Identity policies have no effect unless the key policy delegates to the account.
    let key = Simulation { boundary: None, resource_policy, actions: &["kms:Decrypt"], ..simulation };
    assert_eq!(one(key), (Outcome::ImplicitDeny, Layer::Resource, None, 0));
}

#[test]
fn invalid_simulations_are_rejected() {
    let open = policy(r#"{"Effect":"Allow","Principal":"*","Action":"*","Resource":"*"}"#, Kind::Resource);
    let plain = Simulation { actions: &["kms:Decrypt"], ..Simulation::default() };
    let number = [entry("a:b", "numeric", &["ten"])];
    let two = [entry("a:b", "string", &["1", "2"])];
    let none = [entry("a:b", "ip", &[])];
    let twice = [entry("a:b", "string", &["1"]), entry("A:B", "string", &["1"])];
    let many = ["kms:Decrypt"; 101];
    let resources = ["*"; 100];
    for (simulation, error) in [
        (Simulation { actions: &["Decrypt"], ..plain }, SimulationError::Action("Decrypt".to_owned())),
        (Simulation { actions: &["kms:De*"], ..plain }, SimulationError::Action("kms:De*".to_owned())),
        (Simulation { resources: &["prod"], ..plain }, SimulationError::Resource("prod".to_owned())),
        (Simulation { caller: Some("alice"), ..plain }, SimulationError::Caller("alice".to_owned())),
        (Simulation { resource_owner: Some("me"), ..plain }, SimulationError::Owner("me".to_owned())),
        (Simulation { resource_policy: Some(source("r", &open)), ..plain }, SimulationError::NoCaller),
        (Simulation { context: &number, ..plain }, SimulationError::Values("a:b".to_owned())),
        (Simulation { context: &two, ..plain }, SimulationError::Values("a:b".to_owned())),
        (Simulation { context: &none, ..plain }, SimulationError::Values("a:b".to_owned())),
        (Simulation { context: &twice, ..plain }, SimulationError::DuplicateKey("A:B".to_owned())),
        (Simulation { actions: &many, resources: &resources, ..plain }, SimulationError::TooMany),
    ] {
        assert_eq!(simulate(&Steps::default(), &simulation).unwrap_err(), error);
    }
    let root = Simulation { caller: Some("arn:aws:iam::111122223333:root"), ..plain };
    assert!(matches!(simulate(&Steps::default(), &root), Err(SimulationError::Caller(_))));
    assert!(simulate(&Steps::default(), &plain).is_ok());
}

#[test]
fn parses_aws_context_key_types() {
    for name in [
        "string",
        "stringList",
        "numeric",
        "numericList",
        "boolean",
        "booleanList",
        "ip",
        "ipList",
        "binary",
        "binaryList",
        "date",
        "dateList",
    ] {
        assert!(EntryKind::parse(name).is_some(), "{name}");
    }
    for bad in ["", "list", "text", "string list", "stringlists"] {
        assert_eq!(EntryKind::parse(bad), None, "{bad}");
    }
    for (kind, valid, bad) in [
        ("ip", "10.0.0.1", "10.0.0.0/8"),
        ("date", "2026-01-01", "tomorrow"),
        ("binary", "AAEC", "A"),
        ("booleanList", "true", "yes"),
    ] {
        let kind = EntryKind::parse(kind).unwrap();
        assert!(kind.accepts(valid) && !kind.accepts(bad), "{kind:?}");
    }
}
