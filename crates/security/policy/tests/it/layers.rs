//! Tests how identity policies, permissions boundaries, session policies, resource policies and guardrails combine.

use policy::{Cause, Context, Decision, Kind, Layer, Layers, Named, Outcome, Policy, ResourceLayer, Rule, Subject};
use policy::{SubjectKind, evaluate, explain};

const HOME: &str = "111122223333";
const OTHER_ACCOUNT: &str = "444455556666";
const ALICE: &str = "arn:aws:iam::111122223333:user/alice";
const ALICE_ID: &str = "AIDAAAAAAAAAAAAAAAAA1";
const ROLE: &str = "arn:aws:iam::111122223333:role/path/app";
const ROLE_ID: &str = "AROAAAAAAAAAAAAAAAAA1";
const SESSION: &str = "arn:aws:sts::111122223333:assumed-role/app/s1";
const ROOT: &str = "arn:aws:iam::111122223333:root";
const ACTION: &str = "secretsmanager:GetSecretValue";
const SECRET: &str = "arn:aws:secretsmanager:eu-west-1:111122223333:secret:prod/db-AbCdEf";

const ALLOW: &str = r#"{"Sid":"yes","Effect":"Allow","Action":"*","Resource":"*"}"#;
const DENY: &str = r#"{"Sid":"no","Effect":"Deny","Action":"*","Resource":"*"}"#;
const OTHER: &str = r#"{"Effect":"Allow","Action":"iam:*","Resource":"*"}"#;

fn policy(statements: &str) -> Policy {
    Policy::parse(&format!(r#"{{"Version":"2012-10-17","Statement":[{statements}]}}"#), Kind::Identity).unwrap()
}

/// Returns the unique ID that an ARN currently resolves to.
fn id_of(arn: &str) -> Option<&'static str> {
    [(ALICE, ALICE_ID), (ROLE, ROLE_ID), (SESSION, ROLE_ID)]
        .into_iter()
        .find(|(known, _)| *known == arn)
        .map(|(_, id)| id)
}

/// Builds a resource policy with resolved principals.
fn of_resource(effect: &str, principal: &str) -> Policy {
    let statement = format!(r#"{{"Sid":"r","Effect":"{effect}",{principal},"Action":"*","Resource":"*"}}"#);
    let text = format!(r#"{{"Version":"2012-10-17","Statement":{statement}}}"#);
    Policy::parse(&text, Kind::Resource).unwrap().resolve(id_of)
}

fn named(principal: &str) -> String {
    format!(r#""Principal":{{"AWS":"{principal}"}}"#)
}

fn alice() -> Subject<'static> {
    Subject { account: HOME.parse().ok(), arn: ALICE, kind: SubjectKind::User { id: Some(ALICE_ID) } }
}

fn session() -> Subject<'static> {
    Subject { account: HOME.parse().ok(), arn: SESSION, kind: SubjectKind::Session { role_id: Some(ROLE_ID) } }
}

fn root() -> Subject<'static> {
    Subject { account: HOME.parse().ok(), arn: ROOT, kind: SubjectKind::Root }
}

/// All policies that can apply to a request, each as a list of statements.
#[derive(Clone, Copy, Default)]
struct Given<'a> {
    identity: &'a str,
    boundary: Option<&'a str>,
    session: Option<&'a str>,
    resource: Option<&'a Policy>,
    guardrail: Option<&'a str>,
    rule: Option<Rule>,
    is_cross_account: bool,
    granted: bool,
}

fn decided(subject: Subject<'_>, given: Given<'_>) -> (Outcome, Layer) {
    decided_on(subject, ACTION, given)
}

fn decided_on(subject: Subject<'_>, action: &str, given: Given<'_>) -> (Outcome, Layer) {
    let parse = |text: &str| (!text.is_empty()).then(|| policy(text));
    let identity = parse(given.identity);
    let boundary = given.boundary.map(policy);
    let sessions = given.session.map(|text| parse(text).into_iter().collect::<Vec<_>>());
    let guardrail = given.guardrail.map(policy);
    let all = |policies: &'_ [Policy]| -> Vec<Named<'static>> {
        // Leaked for the duration of the test.
        policies.iter().map(|policy| Named { name: "policy", policy: Box::leak(Box::new(policy.clone())) }).collect()
    };
    let identity = all(identity.as_slice());
    let sessions = sessions.as_deref().map(all);
    let guardrails = all(guardrail.as_slice());
    let owner = if given.is_cross_account { OTHER_ACCOUNT } else { HOME };
    let layers = Layers {
        identity: &identity,
        boundary: boundary.as_ref().map(|policy| Named { name: "boundary", policy }),
        session: sessions.as_deref(),
        resource: Some(ResourceLayer {
            owner: owner.parse().unwrap(),
            rule: given.rule.unwrap_or(Rule::Ordinary),
            policy: given.resource.map(|policy| Named { name: "resource", policy }),
        }),
        guardrails: &guardrails,
        granted: given.granted,
    };
    let context = Context::new();
    let decision = evaluate(&subject, action, Some(SECRET), &context, &layers);
    // `explain` must always agree with `evaluate`.
    let reason = explain(&types::Steps::default(), &subject, action, Some(SECRET), &context, &layers).unwrap();
    assert_eq!(reason.decision, decision);
    assert_eq!(reason.needed.is_empty(), decision.is_allowed(), "{reason:#?}");
    (decision.effect, decision.layer)
}

const ALLOWED: Outcome = Outcome::Allow;
const LACKS: Outcome = Outcome::ImplicitDeny;
const DENIED: Outcome = Outcome::ExplicitDeny;

#[test]
fn explicit_deny_overrides_every_allow() {
    let open = of_resource("Allow", &named(ALICE));
    let closed = of_resource("Deny", r#""Principal":"*""#);
    let both = format!("{ALLOW},{DENY}");
    let all = Given {
        identity: ALLOW,
        boundary: Some(ALLOW),
        session: Some(ALLOW),
        resource: Some(&open),
        guardrail: Some(ALLOW),
        ..Given::default()
    };
    assert_eq!(decided(alice(), all), (ALLOWED, Layer::Resource));
    for (given, layer) in [
        (Given { identity: &both, ..all }, Layer::Identity),
        (Given { boundary: Some(&both), ..all }, Layer::Boundary),
        (Given { session: Some(&both), ..all }, Layer::Session),
        (Given { resource: Some(&closed), ..all }, Layer::Resource),
        (Given { guardrail: Some(&both), ..all }, Layer::Guardrail),
    ] {
        assert_eq!(decided(alice(), given), (DENIED, layer));
    }
}

#[test]
fn every_limiting_layer_must_allow() {
    let given = Given { identity: ALLOW, ..Given::default() };
    assert_eq!(decided(alice(), Given::default()), (LACKS, Layer::Identity));
    assert_eq!(decided(alice(), given), (ALLOWED, Layer::Identity));
    assert_eq!(decided(alice(), Given { boundary: Some(OTHER), ..given }), (LACKS, Layer::Boundary));
    assert_eq!(decided(alice(), Given { session: Some(OTHER), ..given }), (LACKS, Layer::Session));
    assert_eq!(decided(alice(), Given { session: Some(""), ..given }), (LACKS, Layer::Session));
    assert_eq!(decided(alice(), Given { guardrail: Some(OTHER), ..given }), (LACKS, Layer::Guardrail));
    let limited = Given { boundary: Some(ALLOW), session: Some(ALLOW), guardrail: Some(ALLOW), ..given };
    assert_eq!(decided(alice(), limited), (ALLOWED, Layer::Identity));
    // A boundary grants nothing by itself.
    assert_eq!(decided(alice(), Given { identity: "", ..limited }), (LACKS, Layer::Identity));
}

#[test]
fn principal_specificity_decides_which_limits_apply() {
    let account = of_resource("Allow", &named(HOME));
    let role = of_resource("Allow", &named(ROLE));
    let exactly = of_resource("Allow", &named(SESSION));
    let user = of_resource("Allow", &named(ALICE));
    let anyone = of_resource("Allow", r#""Principal":"*""#);
    let narrow = Given { boundary: Some(OTHER), ..Given::default() };
    let short = Given { session: Some(OTHER), ..Given::default() };
    for (subject, resource, plain, with_boundary, with_session) in [
        // Naming the account only delegates to its identity policies.
        (alice(), &account, (LACKS, Layer::Identity), (LACKS, Layer::Identity), (LACKS, Layer::Identity)),
        (session(), &account, (LACKS, Layer::Identity), (LACKS, Layer::Identity), (LACKS, Layer::Identity)),
        (session(), &role, (ALLOWED, Layer::Resource), (LACKS, Layer::Boundary), (LACKS, Layer::Session)),
        (session(), &exactly, (ALLOWED, Layer::Resource), (ALLOWED, Layer::Resource), (LACKS, Layer::Session)),
        (session(), &anyone, (ALLOWED, Layer::Resource), (ALLOWED, Layer::Resource), (LACKS, Layer::Session)),
        (alice(), &user, (ALLOWED, Layer::Resource), (ALLOWED, Layer::Resource), (LACKS, Layer::Session)),
        (alice(), &anyone, (ALLOWED, Layer::Resource), (ALLOWED, Layer::Resource), (LACKS, Layer::Session)),
        (alice(), &role, (LACKS, Layer::Identity), (LACKS, Layer::Identity), (LACKS, Layer::Identity)),
    ] {
        let resource = Some(resource);
        assert_eq!(decided(subject, Given { resource, ..Given::default() }), plain);
        assert_eq!(decided(subject, Given { resource, ..narrow }), with_boundary);
        assert_eq!(decided(subject, Given { resource, ..short }), with_session);
    }
    let delegated = Given { identity: ALLOW, resource: Some(&account), ..Given::default() };
    assert_eq!(decided(alice(), delegated), (ALLOWED, Layer::Identity));
}

#[test]
fn cross_account_requires_both_sides() {
    for principal in [HOME, ALICE, "*"] {
        let open = of_resource("Allow", &named(principal));
        let given = Given { identity: ALLOW, resource: Some(&open), is_cross_account: true, ..Given::default() };
        assert_eq!(decided(alice(), given), (ALLOWED, Layer::Identity), "{principal}");
        assert_eq!(decided(alice(), Given { identity: "", ..given }), (LACKS, Layer::Identity));
        assert_eq!(decided(alice(), Given { boundary: Some(OTHER), ..given }), (LACKS, Layer::Boundary));
        assert_eq!(decided(alice(), Given { session: Some(OTHER), ..given }), (LACKS, Layer::Session));
        assert_eq!(decided(alice(), Given { resource: None, ..given }), (LACKS, Layer::Resource));
    }
    let other = of_resource("Allow", &named(OTHER_ACCOUNT));
    let given = Given { identity: ALLOW, resource: Some(&other), is_cross_account: true, ..Given::default() };
    assert_eq!(decided(alice(), given), (LACKS, Layer::Resource));
    assert_eq!(decided(root(), given), (LACKS, Layer::Resource));
    let invited = of_resource("Allow", &named(HOME));
    let guest = Given { resource: Some(&invited), is_cross_account: true, ..Given::default() };
    assert_eq!(decided(root(), guest), (ALLOWED, Layer::Root));
}

#[test]
fn only_guardrails_limit_root_in_own_account() {
    let closed = of_resource("Deny", r#""Principal":"*""#);
    let given = Given { resource: Some(&closed), ..Given::default() };
    assert_eq!(decided(root(), given), (ALLOWED, Layer::Root));
    assert_eq!(decided(root(), Given { guardrail: Some(OTHER), ..given }), (LACKS, Layer::Guardrail));
    assert_eq!(decided(root(), Given { guardrail: Some(DENY), ..given }), (DENIED, Layer::Guardrail));
    assert_eq!(decided(root(), Given { rule: Some(Rule::KeyPolicy), ..given }), (DENIED, Layer::Resource));
}

#[test]
fn key_policy_must_allow_access() {
    let key = Given { identity: ALLOW, rule: Some(Rule::KeyPolicy), ..Given::default() };
    let role_only = of_resource("Allow", &named(ROLE));
    let account = of_resource("Allow", &named(HOME));
    assert_eq!(decided(alice(), key), (LACKS, Layer::Resource));
    assert_eq!(decided(alice(), Given { resource: Some(&role_only), ..key }), (LACKS, Layer::Resource));
    assert_eq!(decided(root(), Given { resource: Some(&role_only), ..key }), (LACKS, Layer::Resource));
    let opened = Given { resource: Some(&account), ..key };
    assert_eq!(decided(alice(), opened), (ALLOWED, Layer::Identity));
    assert_eq!(decided(alice(), Given { identity: OTHER, ..opened }), (LACKS, Layer::Identity));
    assert_eq!(decided(root(), Given { identity: "", ..opened }), (ALLOWED, Layer::Root));
    assert_eq!(
        decided(session(), Given { identity: "", resource: Some(&role_only), ..key }),
        (ALLOWED, Layer::Resource)
    );
}

#[test]
fn grant_allows_but_never_overrides_deny() {
    let granted = Given { rule: Some(Rule::KeyPolicy), granted: true, ..Given::default() };
    assert_eq!(decided(alice(), granted), (ALLOWED, Layer::Grant));
    assert_eq!(decided(session(), granted), (ALLOWED, Layer::Grant));
    assert_eq!(decided(alice(), Given { identity: DENY, ..granted }), (DENIED, Layer::Identity));
    assert_eq!(decided(session(), Given { boundary: Some(OTHER), ..granted }), (LACKS, Layer::Boundary));
    assert_eq!(decided(alice(), Given { boundary: Some(OTHER), ..granted }), (ALLOWED, Layer::Grant));
    assert_eq!(decided(alice(), Given { session: Some(OTHER), ..granted }), (LACKS, Layer::Session));
    // Only keys have grants.
    assert_eq!(decided(alice(), Given { rule: None, ..granted }), (LACKS, Layer::Identity));
}

#[test]
fn assume_role_requires_trust() {
    let trust = |principal: &str| {
        let text = format!(r#"{{"Statement":{{"Effect":"Allow",{principal},"Action":"sts:AssumeRole"}}}}"#);
        Policy::parse(&text, Kind::Trust).unwrap().resolve(id_of)
    };
    let by_name = trust(&named(ALICE));
    let by_account = trust(&named(HOME));
    let of = |policy, identity| Given { identity, resource: Some(policy), rule: Some(Rule::Trust), ..Given::default() };
    let assume = |subject, given| decided_on(subject, "sts:AssumeRole", given);
    assert_eq!(assume(alice(), of(&by_name, "")), (ALLOWED, Layer::Resource));
    assert_eq!(assume(alice(), of(&by_account, "")), (LACKS, Layer::Identity));
    assert_eq!(assume(alice(), of(&by_account, ALLOW)), (ALLOWED, Layer::Identity));
    assert_eq!(assume(session(), of(&by_name, ALLOW)), (LACKS, Layer::Resource));
    // Across accounts, the caller's identity policy must allow the call too.
    assert_eq!(assume(alice(), Given { is_cross_account: true, ..of(&by_name, "") }), (LACKS, Layer::Identity));
    assert_eq!(assume(alice(), Given { is_cross_account: true, ..of(&by_name, ALLOW) }), (ALLOWED, Layer::Identity));
    let lambda = trust(r#""Principal":{"Service":"lambda.amazonaws.com"}"#);
    let service = |host| Subject { account: None, arn: host, kind: SubjectKind::Service };
    assert_eq!(assume(service("lambda.amazonaws.com"), of(&lambda, "")), (ALLOWED, Layer::Resource));
    assert_eq!(assume(service("Lambda.amazonaws.com"), of(&lambda, "")), (LACKS, Layer::Resource));
    let provider = "arn:aws:iam::111122223333:oidc-provider/issuer.example";
    let federated = trust(&format!(r#""Principal":{{"Federated":"{provider}"}}"#));
    let bearer = Subject { account: None, arn: provider, kind: SubjectKind::Federated };
    assert_eq!(assume(bearer, of(&federated, "")), (ALLOWED, Layer::Resource));
    assert_eq!(assume(bearer, of(&lambda, "")), (LACKS, Layer::Resource));
}

#[test]
fn recreated_principal_inherits_nothing() {
    let new_alice = Subject { kind: SubjectKind::User { id: Some("AIDAAAAAAAAAAAAAAAAA9") }, ..alice() };
    let new_session = Subject { kind: SubjectKind::Session { role_id: Some("AROAAAAAAAAAAAAAAAAA9") }, ..session() };
    for (old, new, principal) in [
        (alice(), new_alice, ALICE),
        (alice(), new_alice, ALICE_ID),
        (session(), new_session, ROLE),
        (session(), new_session, SESSION),
        (session(), new_session, ROLE_ID),
    ] {
        let open = of_resource("Allow", &named(principal));
        let given = Given { resource: Some(&open), ..Given::default() };
        assert_eq!(decided(old, given), (ALLOWED, Layer::Resource), "{principal}");
        assert_eq!(decided(new, given), (LACKS, Layer::Identity), "{principal}");
    }
    // An unresolved ARN never matches a caller that has a unique ID.
    let text = r#"{"Statement":{"Effect":"Allow","Principal":{"AWS":"arn:aws:iam::111122223333:user/alice"},"Action":"*","Resource":"*"}}"#;
    let unresolved = Policy::parse(text, Kind::Resource).unwrap();
    assert_eq!(unresolved.principals_to_resolve(), [ALICE]);
    let given = Given { resource: Some(&unresolved), ..Given::default() };
    assert_eq!(decided(alice(), given), (LACKS, Layer::Identity));
    assert_eq!(decided(Subject::from_arn(ALICE).unwrap(), given), (ALLOWED, Layer::Resource));
}

#[test]
fn not_principal_deny_exempts_only_fully_listed_callers() {
    let denial = |list: &[&str]| {
        let list: Vec<String> = list.iter().map(|name| format!("{name:?}")).collect();
        of_resource("Deny", &format!(r#""NotPrincipal":{{"AWS":[{}]}}"#, list.join(",")))
    };
    for (subject, list, spared) in [
        (alice(), &[ALICE][..], true),
        (alice(), &[ALICE, HOME], true),
        (alice(), &[HOME], false),
        (alice(), &[SESSION], false),
        (session(), &[HOME, ROLE, SESSION], true),
        (session(), &["*"], true),
        (session(), &[ROLE, SESSION], false),
        (session(), &[HOME, SESSION], false),
        (session(), &[HOME, ROLE], false),
    ] {
        let denial = denial(list);
        let given = Given { identity: ALLOW, resource: Some(&denial), ..Given::default() };
        let expected = if spared { (ALLOWED, Layer::Identity) } else { (DENIED, Layer::Resource) };
        assert_eq!(decided(subject, given), expected, "{} {list:?}", subject.arn);
        // A caller with a permissions boundary is never exempt.
        let bounded = Given { boundary: Some(ALLOW), ..given };
        assert_eq!(decided(subject, bounded), (DENIED, Layer::Resource), "{} {list:?}", subject.arn);
    }
}

#[test]
fn not_principal_allow_excludes_covered_callers() {
    for (principal, outcome) in [(HOME, LACKS), (ALICE, LACKS), (OTHER_ACCOUNT, ALLOWED), (ROLE, ALLOWED)] {
        let open = of_resource("Allow", &format!(r#""NotPrincipal":{{"AWS":"{principal}"}}"#));
        let given = Given { resource: Some(&open), ..Given::default() };
        assert_eq!(decided(alice(), given).0, outcome, "{principal}");
    }
}

#[test]
fn get_caller_identity_is_always_allowed() {
    let given = Given { identity: DENY, guardrail: Some(DENY), ..Given::default() };
    assert_eq!(decided_on(alice(), "sts:GetCallerIdentity", given), (ALLOWED, Layer::Unconditional));
    assert_eq!(decided_on(alice(), "STS:getcalleridentity", given), (ALLOWED, Layer::Unconditional));
    assert_eq!(decided_on(alice(), "sts:GetSessionToken", given), (DENIED, Layer::Identity));
    assert_eq!(decided_on(alice(), "sts:GetSessionToken", Given::default()), (ALLOWED, Layer::Unconditional));
    assert_eq!(decided_on(alice(), "sts:GetAccessKeyInfo", Given::default()), (LACKS, Layer::Identity));
}

#[test]
fn list_actions_require_wildcard_resource() {
    let context = Context::new();
    let outcome = |resource: &str| {
        let policy = policy(&format!(r#"{{"Effect":"Allow","Action":"secretsmanager:ListSecrets",{resource}}}"#));
        let identity = [Named { name: "own", policy: &policy }];
        let layers = Layers { identity: &identity, ..Layers::default() };
        let none = evaluate(&alice(), "secretsmanager:ListSecrets", None, &context, &layers);
        let star = evaluate(&alice(), "secretsmanager:ListSecrets", Some("*"), &context, &layers);
        assert_eq!(none, star);
        none.effect
    };
    assert_eq!(outcome(r#""Resource":"*""#), ALLOWED);
    assert_eq!(outcome(r#""Resource":["arn:aws:kms:*:*:key/*","*"]"#), ALLOWED);
    assert_eq!(outcome(r#""Resource":"arn:aws:secretsmanager:*:*:*""#), LACKS);
    assert_eq!(outcome(r#""Resource":"arn:*:*:*:*:*""#), LACKS);
    assert_eq!(outcome(r#""NotResource":"arn:aws:kms:*:*:key/*""#), ALLOWED);
    assert_eq!(outcome(r#""NotResource":"*""#), LACKS);
}

#[test]
fn decision_identifies_statement() {
    let first = policy(OTHER);
    let second = policy(&format!("{OTHER},{ALLOW},{ALLOW}").replacen("yes", "mine", 1));
    let identity = [Named { name: "first", policy: &first }, Named { name: "second", policy: &second }];
    let layers = Layers { identity: &identity, ..Layers::default() };
    let decision = evaluate(&alice(), ACTION, Some(SECRET), &Context::new(), &layers);
    let cause = Cause { policy: "second", statement: 1, sid: Some("mine") };
    assert_eq!(decision, Decision { effect: ALLOWED, layer: Layer::Identity, cause: Some(cause) });
}

#[test]
fn explanation_reports_what_is_missing() {
    let near = policy(
        r#"{"Sid":"near","Effect":"Allow","Action":"secretsmanager:Get*",
            "Resource":"arn:aws:secretsmanager:*:*:secret:prod/${aws:PrincipalTag/team}*",
            "Condition":{"StringEquals":{"secretsmanager:VersionStage":"AWSCURRENT"},"Bool":{"aws:SecureTransport":"true"}}},
           {"Effect":"Allow","Action":"kms:*","Resource":"*"}"#,
    );
    let boundary = policy(OTHER);
    let identity = [Named { name: "team", policy: &near }];
    let layers = Layers {
        identity: &identity,
        boundary: Some(Named { name: "limits", policy: &boundary }),
        ..Layers::default()
    };
    let mut context = Context::new();
    context.set("secretsmanager:VersionStage", "AWSPREVIOUS");
    context.set("aws:PrincipalTag/team", "db");
    let reason = explain(&types::Steps::default(), &alice(), ACTION, Some(SECRET), &context, &layers).unwrap();
    assert_eq!((reason.decision.effect, reason.decision.layer), (LACKS, Layer::Identity));
    assert!(reason.matched.is_empty());
    assert_eq!(reason.missing_keys, ["aws:SecureTransport"]);
    let [miss] = reason.near_misses.as_slice() else { panic!("{reason:#?}") };
    assert_eq!((miss.layer, miss.statement.policy, miss.statement.sid), (Layer::Identity, "team", Some("near")));
    assert_eq!(
        miss.because,
        [
            r#"StringEquals requires secretsmanager:VersionStage to be "AWSCURRENT", but the request has "AWSPREVIOUS""#,
            r#"Bool requires aws:SecureTransport to be "true", but the request does not have the key"#,
        ]
    );
    assert_eq!(
        reason.needed,
        [
            format!("An identity-based policy of {ALICE} must allow {ACTION} on {SECRET}."),
            format!("The permissions boundary must allow {ACTION} on {SECRET}."),
        ]
    );
    context.remove("aws:PrincipalTag/team");
    let reason = explain(&types::Steps::default(), &alice(), ACTION, Some(SECRET), &context, &layers).unwrap();
    assert_eq!(reason.missing_keys, ["aws:PrincipalTag/team"]);
    let shown = serde_json::to_value(&reason).unwrap();
    assert_eq!(shown["decision"]["effect"], "implicitDeny");
    assert_eq!(shown["near_misses"][0]["layer"], "identity");
}
