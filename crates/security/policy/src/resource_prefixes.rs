//! The points at which a policy's decision can change from one resource to the next.

use types::Steps;

use crate::analysis_limits::{COPY_STEPS, TooComplex, charge};
use crate::arn::Arn;
use crate::compiled::RequestAction;
use crate::context::{Context, KeyLookup};
use crate::document::Policy;
use crate::template::{Template, Token};

/// A prefix that variables expand beyond this length is cut off.
const MAX_PREFIX_BYTES: usize = 1_024;

/// The literal start of a resource pattern.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResourcePrefix {
    /// The start of an ARN's last part.
    pub text: String,
    /// Whether the statement treats all resources with this prefix alike.
    pub is_uniform: bool,
}

/// Returns the prefixes of the resources that `policy` allows or denies `action` on, among those whose ARN starts with
/// `parent`. `is_resource_key` selects the condition keys that describe a resource, and `context` holds the others.
///
/// The policy gives two resources the same decision if they have the same prefixes, and all of those are uniform.
///
/// # Errors
/// [`TooComplex`] if `steps` run out.
pub fn resource_prefixes(
    steps: &Steps,
    policy: &Policy,
    action: &str,
    parent: &str,
    context: &Context<'_>,
    is_resource_key: fn(&str) -> bool,
) -> Result<Vec<ResourcePrefix>, TooComplex> {
    let (Some(action), Some(parent)) = (RequestAction::parse(action), Arn::parse(parent)) else {
        return Ok(Vec::new());
    };
    let mut prefixes = Vec::new();
    for statement in policy.compiled.statements() {
        charge(steps, statement.size, COPY_STEPS)?;
        charge(steps, 1, statement.actions.steps(&action))?;
        let Some(resources) = statement.resources.as_ref().filter(|_| statement.actions.has(&action)) else { continue };
        let uses_resource_key = statement.context_keys().any(is_resource_key);
        // With an ambiguous variable, a Deny matches every resource, whatever its pattern.
        let mut variables = resources.patterns().iter().flat_map(|pattern| pattern.template().variables());
        let has_resource_variable = variables.any(|variable| is_resource_key(variable.key.text()));
        if has_resource_variable || uses_resource_key && resources.is_negated() {
            prefixes.push(ResourcePrefix { text: String::new(), is_uniform: false });
            continue;
        }
        for pattern in resources.patterns() {
            let Some(tokens) = pattern.last_part(&parent) else { continue };
            let (text, rest) = split_literal(&tokens, pattern.template(), context);
            prefixes.push(ResourcePrefix { text, is_uniform: !uses_resource_key && rest == [Token::Star] });
        }
    }
    Ok(prefixes)
}

/// Returns the known text with which some tokens of `template` start, and the remaining tokens.
fn split_literal<'t>(mut tokens: &'t [Token], template: &Template, context: &Context<'_>) -> (String, &'t [Token]) {
    let mut literal = String::new();
    while let [first, rest @ ..] = tokens
        && literal.len() <= MAX_PREFIX_BYTES
    {
        literal.push_str(match first {
            Token::Text(text) => text,
            Token::Variable(index) => match template.variables().get(*index).map(|it| context.find(&it.key)) {
                Some(KeyLookup::Values([value])) => value,
                _ => break,
            },
            Token::Star | Token::Any => break,
        });
        tokens = rest;
    }
    (literal, tokens)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Kind;

    const PARENT: &str = "arn:aws:secretsmanager:us-east-1:123456789012:";

    #[test]
    fn only_a_trailing_star_without_resource_keys_is_uniform() {
        let mut context = Context::new();
        context.set("aws:username", "ann");
        let by_tag = r#","Condition":{"Null":{"aws:ResourceTag/team":"true"}}"#;
        let by_caller = r#","Condition":{"Null":{"aws:username":"true"}}"#;
        for (element, pattern, condition, text, is_uniform) in [
            ("Resource", "app/*", "", "secret:app/", true),
            ("Resource", "app/*", by_caller, "secret:app/", true),
            ("Resource", "${aws:username}/*", "", "secret:ann/", true),
            ("NotResource", "app/*", "", "secret:app/", true),
            ("Resource", "app/*", by_tag, "secret:app/", false),
            ("Resource", "app/*/db-*", "", "secret:app/", false),
            ("Resource", "db-??????", "", "secret:db-", false),
            ("Resource", "app/${aws:PrincipalTag/team, 'none'}", "", "secret:app/", false),
            ("Resource", "app/${aws:ResourceTag/team}/*", "", "", false),
            ("NotResource", "app/*", by_tag, "", false),
        ] {
            let statement =
                format!(r#""Effect":"Deny","Action":"*","{element}":"{PARENT}secret:{pattern}"{condition}"#);
            let document = format!(r#"{{"Version":"2012-10-17","Statement":{{{statement}}}}}"#);
            let policy = Policy::parse(&document, Kind::Identity).unwrap();
            let is_tag = |key: &str| key.starts_with("aws:ResourceTag/");
            let found = resource_prefixes(&Steps::default(), &policy, "secretsmanager:X", PARENT, &context, is_tag);
            assert_eq!(found.unwrap(), [ResourcePrefix { text: text.to_owned(), is_uniform }], "{statement}");
        }
    }
}
