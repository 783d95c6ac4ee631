//! Tests with malicious policy documents.

use policy::{
    BudgetedDecision, Context, Kind, Layers, Named, Outcome, Policy, Subject, evaluate, evaluate_with_budget,
};
use types::{Steps, limits};

const REST: &str = r#""Effect":"Allow","Action":"*","Resource":"*""#;

fn refused(text: &str) -> String {
    let error = Policy::parse(text, Kind::Identity).unwrap_err();
    assert!(error.line >= 1 && error.column >= 1, "{error:?}");
    assert!(error.to_string().len() < 300, "{error}");
    error.what
}

#[test]
fn deeply_nested_document_is_rejected() {
    for (open, close) in [("[", "]"), (r#"{"Statement":"#, "}"), (r#"{"a":["#, "]}")] {
        let deep = open.repeat(1_000);
        let padding = " ".repeat(20_480_usize.saturating_sub(deep.len() + 1_000 * close.len() + 1));
        let text = format!("{deep}1{}{padding}", close.repeat(1_000));
        assert!(text.len() >= 20_000);
        assert_eq!(refused(&text), "the policy is nested more than 8 objects and lists deep");
    }
    // The nesting is in a part that the parser would otherwise skip.
    let hidden = format!(
        r#"{{"Statement":{{{REST},"Condition":{{"StringEquals":{{"a:b":{}1{}}}}}}}}}"#,
        "[".repeat(900),
        "]".repeat(900)
    );
    assert_eq!(refused(&hidden), "the policy is nested more than 8 objects and lists deep");
    let never_closed = "[".repeat(1_000_000);
    assert_eq!(refused(&never_closed), "the policy is nested more than 8 objects and lists deep");
}

#[test]
fn too_many_statements_are_rejected() {
    let all = vec![format!("{{{REST}}}"); 10_000].join(",");
    let what = refused(&format!(r#"{{"Statement":[{all}]}}"#));
    assert_eq!(what, "the policy has more than 10000 strings");
    // Empty statements stay below the limit on strings.
    let all = vec!["{}"; 10_000].join(",");
    assert_eq!(refused(&format!(r#"{{"Statement":[{all}]}}"#)), "a statement has no Resource");
    let all = vec![format!("{{{REST}}}"); 1_001].join(",");
    assert_eq!(refused(&format!(r#"{{"Statement":[{all}]}}"#)), "the policy has more than 1000 statements");
}

#[test]
fn too_many_values_are_rejected() {
    let values = vec!["\"x\""; 100_000].join(",");
    let text = format!(r#"{{"Statement":{{{REST},"Condition":{{"StringEquals":{{"a:b":[{values}]}}}}}}}}"#);
    assert_eq!(refused(&text), "the policy has more than 10000 strings");
}

#[test]
fn nul_does_not_terminate_strings() {
    // Raw control characters are invalid JSON. Escaped ones are ordinary characters.
    assert!(refused("{\"Statement\":{\"Sid\":\"a\0b\"}}").contains("control character"));
    for (member, what) in [
        (r#""Sid":"a\u0000""#, "Sid"),
        (r#""Condition":{"StringEquals\u0000":{"a:b":"c"}}"#, "is not a condition operator"),
        (r#""Condition":{"Bool":{"a:b":"true\u0000"}}"#, "not a value that the operator can compare"),
        (r#""Condition":{"IpAddress":{"a:b":"10.0.0.1\u0000"}}"#, "not a value that the operator can compare"),
    ] {
        let what_is = refused(&format!(r#"{{"Statement":{{{REST},{member}}}}}"#));
        assert!(what_is.contains(what), "{member} {what_is}");
    }
    assert!(
        refused(r#"{"Statement":{"Effect":"Allow","Action":"kms:Decrypt\u0000","Resource":"*"}}"#)
            .contains("not an action")
    );
    assert!(refused("{\"Statement\\u0000\":[]}").contains("not an element"));
    let text = r#"{"Statement":{"Effect":"Allow","Action":"*","Resource":"arn:aws:a:b:c:d\u0000e"}}"#;
    let policy = Policy::parse(text, Kind::Identity).unwrap();
    assert_eq!(decided(&policy, "arn:aws:a:b:c:d\0e"), Outcome::Allow);
    assert_eq!(decided(&policy, "arn:aws:a:b:c:d"), Outcome::ImplicitDeny);
}

fn decided(policy: &Policy, resource: &str) -> Outcome {
    let identity = [Named { name: "own", policy }];
    let subject = Subject::from_arn("arn:aws:iam::111122223333:user/alice").unwrap();
    let layers = Layers { identity: &identity, ..Layers::default() };
    evaluate(&subject, "kms:Decrypt", Some(resource), &Context::new(), &layers).effect
}

#[test]
fn unusual_unicode_is_literal_or_rejected() {
    // A lone surrogate is not a character.
    assert!(Policy::parse(r#"{"Id":"\ud800","Statement":{}}"#, Kind::Identity).is_err());
    // Homoglyphs in an element name, and a byte order mark.
    assert!(refused(&format!(r#"{{"Stat\u0435ment":{{{REST}}}}}"#)).contains("not an element"));
    assert!(Policy::parse(&format!("\u{feff}{{\"Statement\":{{{REST}}}}}"), Kind::Identity).is_err());
    assert!(
        refused(r#"{"Statement":{"Effect":"\uff21llow","Action":"*","Resource":"*"}}"#)
            .contains("neither Allow nor Deny")
    );
    // An escaped element name is the same name, so this is a duplicate.
    let twice = format!(r#"{{"Statement":{{{REST},"\u0045ffect":"Deny"}}}}"#);
    assert!(refused(&twice).contains("Effect appears twice"));
    let right_to_left = format!("{{\"Id\":\"\u{202e}\u{10ffff}\u{1f512}\",\"Statement\":{{{REST}}}}}");
    assert!(Policy::parse(&right_to_left, Kind::Identity).is_ok());
    // A non-ASCII character counts as one character, in patterns and in error positions.
    let policy = r#"{"Statement":{"Effect":"Allow","Action":"*","Resource":"arn:aws:a:b:c:\ud83d\udd12?"}}"#;
    let policy = Policy::parse(policy, Kind::Identity).unwrap();
    assert_eq!(decided(&policy, "arn:aws:a:b:c:\u{1f512}\u{1f513}"), Outcome::Allow);
    assert_eq!(decided(&policy, "arn:aws:a:b:c:\u{1f512}e\u{301}"), Outcome::ImplicitDeny);
}

#[test]
fn duplicate_and_unknown_elements_report_position() {
    for (text, line, what) in [
        ("{\n\"Statement\": [],\n\"Id\":\"\"}", 2, "the policy has no statements"),
        ("{\"Version\":\"2012-10-17\",\n\n\"version\":1}", 3, "\"version\" is not an element of a policy"),
        ("{\"Statement\":{\n\"Effect\":\"Allow\",\n\"Effect\":\"Deny\"}}", 3, "Effect appears twice"),
        (
            "{\"Statement\":[{\"Effect\":\"Allow\",\"Action\":\"*\",\"Resource\":\"*\"},\n{\"Resourse\":1}]}",
            2,
            "\"Resourse\" is not an element of a statement",
        ),
        (
            "{\"Version\":\"2012-10-17\",\"Statement\":[{\"Effect\":\"Deny\",\"Action\":\"*\",\"Resource\":\"*\"},\n\n  {\"Effect\":\"Allow\",\"Action\":\"*\",\n\"Resource\":\"arn:aws:a:b:c:${d\"}]}",
            3,
            "a variable has no closing brace",
        ),
        (
            "{\"Version\":\"2012-10-17\",\"Statement\":{\"Effect\":\"Allow\",\"Action\":\"*\",\"Resource\":\"arn:aws:a:${aws:username}:c:d\"}}",
            1,
            "a policy variable is allowed only in the last part of a resource ARN",
        ),
    ] {
        let error = Policy::parse(text, Kind::Identity).unwrap_err();
        assert_eq!((error.what.as_str(), error.line), (what, line), "{text}");
    }
}

#[test]
fn lossy_json_numbers_are_rejected() {
    let read = |number: &str| {
        let text = format!(r#"{{"Statement":{{{REST},"Condition":{{"NumericEquals":{{"a:b":{number}}}}}}}}}"#);
        Policy::parse(&text, Kind::Identity).map(|policy| policy.statements()[0].conditions[0].values.concat())
    };
    for (number, text) in [
        ("3600", "3600"),
        ("-1", "-1"),
        ("0.5", "0.5"),
        ("1e3", "1000"),
        ("18446744073709551615", "18446744073709551615"),
    ] {
        assert_eq!(read(number).unwrap(), text);
    }
    for bad in ["18446744073709551616", "1e30", "0.12345678901234567", "1e400", "NaN"] {
        assert!(read(bad).is_err(), "{bad}");
    }
}

/// A 100,000-character pattern against an 800,000-character value, both attacker-controlled.
#[test]
fn over_budget_match_fails_closed() {
    let outcome = |pattern: &str, agent: &str| {
        let condition = format!(r#""Condition":{{"StringLike":{{"aws:UserAgent":"{pattern}"}}}}"#);
        let on = r#""Action":"kms:Decrypt","Resource":"*""#;
        let allow = r#"{"Effect":"Allow","Action":"*","Resource":"*"}"#;
        let read = |text: String| Policy::parse(&text, Kind::Identity).unwrap();
        let allows = read(format!(r#"{{"Statement":{{"Effect":"Allow",{on},{condition}}}}}"#));
        let denies = read(format!(r#"{{"Statement":[{allow},{{"Effect":"Deny",{on},{condition}}}]}}"#));
        let mut context = Context::new();
        context.set("aws:UserAgent", agent);
        let subject = Subject::from_arn("arn:aws:iam::111122223333:user/alice").unwrap();
        [allows, denies].map(|policy| {
            let identity = [Named { name: "own", policy: &policy }];
            let layers = Layers { identity: &identity, ..Layers::default() };
            evaluate(&subject, "kms:Decrypt", None, &context, &layers).effect
        })
    };
    let slow = format!("*{}b*", "?a".repeat(50_000));
    let text = "a".repeat(800_000);
    assert_eq!(outcome(&slow, &text), [Outcome::ImplicitDeny, Outcome::ExplicitDeny]);
    // Length alone does not exhaust the budget.
    assert_eq!(outcome("*b*", &text), [Outcome::ImplicitDeny, Outcome::Allow]);
    assert_eq!(outcome("*a*", &text), [Outcome::Allow, Outcome::ExplicitDeny]);
    assert_eq!(outcome(&slow, "curl/8"), [Outcome::ImplicitDeny, Outcome::Allow]);
}

/// Every match here succeeds with a full budget and is indeterminate with an exhausted one. Action patterns cost steps
/// too.
#[test]
fn decisions_consume_request_budget() {
    let pattern = "?*".repeat(1_000);
    let text = format!(
        r#"{{"Statement":[{{"Effect":"Allow","Action":"kms:{pattern}x","Resource":"*"}},
            {{"Effect":"Allow","Action":"*","Resource":"arn:aws:a:b:c:*d*"}}]}}"#
    );
    let policy = Policy::parse(&text, Kind::Identity).unwrap();
    let identity = [Named { name: "own", policy: &policy }];
    let subject = Subject::from_arn("arn:aws:iam::111122223333:user/alice").unwrap();
    let layers = Layers { identity: &identity, ..Layers::default() };
    let weighed = |steps: &Steps, resource: &str| {
        let BudgetedDecision { decision, is_certain } =
            evaluate_with_budget(steps, &subject, "kms:Decrypt", Some(resource), &Context::new(), &layers);
        (decision.effect, is_certain)
    };
    let steps = Steps::default();
    assert_eq!(weighed(&steps, "arn:aws:a:b:c:d"), (Outcome::Allow, true));
    let taken = limits::REQUEST_STEPS - steps.left();
    assert!((5_000..limits::DECISION_STEPS).contains(&taken), "{taken}");
    assert_eq!(weighed(&steps, "arn:aws:a:b:c:e"), (Outcome::ImplicitDeny, true));

    let few = Steps::new(1_000);
    assert_eq!(weighed(&few, "arn:aws:a:b:c:d"), (Outcome::ImplicitDeny, false));
    assert!(few.is_exhausted());
}
