//! Exercises every policy operation on arbitrary input. Also a target of `tests/fuzz`.

use policy::{Context, Kind, Layers, Named, Policy, ResourceLayer, Rule, Steps, Subject, evaluate, explain, lint};

/// Parses `text` as every kind of policy and evaluates those that parse. Nothing may panic, and the results must be
/// consistent.
pub(crate) fn use_it(text: &str) {
    let mut context = Context::new();
    context.set("aws:username", "alice");
    context.set("aws:CurrentTime", "2026-06-01T00:00:00Z");
    context.set_many("aws:TagKeys", ["a", "*", "\u{e9}"]);
    context.set("aws:PrincipalTag/team", "arn:aws:iam::111122223333:user/*");
    let subject = Subject::from_arn("arn:aws:iam::111122223333:user/alice").unwrap();
    for kind in [Kind::Identity, Kind::Resource, Kind::Trust] {
        let policy = match Policy::parse(text, kind) {
            Ok(policy) => policy,
            Err(error) => {
                assert!(error.line >= 1, "{error}");
                continue;
            }
        };
        assert_eq!(Policy::parse(text, kind).as_ref(), Ok(&policy));
        for statement in policy.statements() {
            assert!(statement.span.start.line >= 1 && statement.span.start != statement.span.end, "{statement:?}");
        }
        let steps = Steps::default();
        let _ = (
            lint(&steps, &policy, kind),
            policy.context_keys(),
            policy.principals_to_resolve(),
            policy.grants_public_access(&steps),
        );
        let named = [Named { name: "policy", policy: &policy }];
        let owner = "111122223333".parse().unwrap();
        let resource = ResourceLayer { owner, rule: Rule::KeyPolicy, policy: Some(named[0]) };
        let layers = match kind {
            Kind::Identity => Layers { identity: &named, ..Layers::default() },
            Kind::Resource | Kind::Trust => Layers { resource: Some(resource), ..Layers::default() },
        };
        for resource in [None, Some("arn:aws:secretsmanager:eu-west-1:111122223333:secret:prod/db-AbCdEf")] {
            for action in ["secretsmanager:GetSecretValue", "kms:Decrypt", "sts:AssumeRole"] {
                let decision = evaluate(&subject, action, resource, &context, &layers);
                if let Ok(explanation) = explain(&steps, &subject, action, resource, &context, &layers) {
                    assert_eq!(explanation.decision, decision);
                }
                if !layers.uses_context() {
                    assert_eq!(evaluate(&subject, action, resource, &Context::new(), &layers), decision);
                }
            }
        }
    }
}
