//! The policy linter, which reports constructs that are valid but probably unintended.
//!
//! Findings never affect a decision. The severities match those of IAM Access Analyzer's policy validation.

mod catalog;
mod condition_keys;

use std::collections::BTreeSet;

pub use catalog::has_resource;
pub(crate) use catalog::is_service_namespace;
use serde::Serialize;

use crate::compiled::{ActionSet, RequestAction};
use crate::condition::{Condition, Family, Operator, Quantifier};
use crate::document::{Actions, Effect, Kind, Policy, Position, Principals, Resources, Statement, Version};
use crate::pattern::{ActionPattern, ResourcePattern};
use crate::principal::PrincipalPattern;
use crate::public_access::is_public;
use crate::web_identity::{open_github_trust, open_issuers};

/// A linter finding.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Lint {
    pub severity: Severity,
    /// A machine-readable identifier.
    pub code: &'static str,
    /// The zero-based index of the statement, or `None` if the finding applies to the whole policy.
    pub statement: Option<usize>,
    pub sid: Option<String>,
    /// Where the statement starts.
    pub position: Position,
    /// The problem and how to fix it, in one or two sentences.
    pub message: String,
}

/// The severity of a finding, most severe first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Severity {
    /// Part of the policy can never take effect.
    Error,
    /// The policy grants more than its author would expect.
    SecurityWarning,
    /// The policy probably does not do what its author intended.
    Warning,
    /// The policy could be improved.
    Suggestion,
}

use Severity::{Error, SecurityWarning, Suggestion, Warning};

/// Checks a policy statement by statement and returns the findings.
pub fn lint(policy: &Policy, kind: Kind) -> Vec<Lint> {
    let mut findings = Findings { place: None, lints: Vec::new() };
    if policy.version == Version::V2008 {
        findings.add(Suggestion, "OLD_VERSION", "Policy variables require \"Version\": \"2012-10-17\".");
    }
    for (number, statement) in policy.statements.iter().enumerate() {
        findings.place = Some((number, statement.sid.clone(), statement.span.start));
        check_actions(&mut findings, statement, kind);
        check_resources(&mut findings, statement);
        check_principals(&mut findings, statement, kind);
        check_variables(&mut findings, policy, number, statement);
        check_never_present_keys(&mut findings, policy, number, statement, kind);
        if kind == Kind::Trust {
            check_web_identity(&mut findings, statement);
        }
        for condition in &statement.conditions {
            check_absent_keys(&mut findings, statement, condition);
            check_values(&mut findings, condition);
            check_keys(&mut findings, statement, condition);
        }
    }
    findings.lints
}

struct Findings {
    place: Option<(usize, Option<String>, Position)>,
    lints: Vec<Lint>,
}

impl Findings {
    fn add(&mut self, severity: Severity, code: &'static str, message: impl Into<String>) {
        let (statement, sid, position) = match &self.place {
            Some((number, sid, position)) => (Some(*number), sid.clone(), *position),
            None => (None, None, Position { line: 1, column: 1 }),
        };
        self.lints.push(Lint { severity, code, statement, sid, position, message: message.into() });
    }
}

fn check_actions(findings: &mut Findings, statement: &Statement, kind: Kind) {
    let allows = statement.effect == Effect::Allow;
    let (Actions::Are(patterns) | Actions::AreNot(patterns)) = &statement.actions;
    let is_not = matches!(statement.actions, Actions::AreNot(_));
    if allows && is_not {
        let message = "An Allow with NotAction grants all other actions, including future ones. List the intended actions \
             instead.";
        findings.add(SecurityWarning, "ALLOW_WITH_NOT_ACTION", message);
    }
    for pattern in patterns {
        check_action(findings, pattern, kind);
        if patterns.iter().any(|other| other != pattern && covers(other, pattern)) {
            findings.add(
                Suggestion,
                "REDUNDANT_ACTION",
                format!("{} is covered by another action.", format_pattern(pattern)),
            );
        }
    }
    if !allows
        || is_not
        || !has_wildcard_resource(statement)
        || !statement.conditions.is_empty()
        || kind == Kind::Resource
    {
        return;
    }
    let escalating = catalog::ESCALATING.iter().copied();
    if patterns.iter().any(|pattern| pattern.service.is_none()) {
        findings.add(SecurityWarning, "ALLOWS_EVERYTHING", "The statement allows every action on every resource.");
    } else if let Some(pattern) = patterns.iter().find(|pattern| pattern.name == "*") {
        let message = format!(
            "The statement allows {} on every resource. Specify the actions or the resources.",
            format_pattern(pattern)
        );
        findings.add(SecurityWarning, "ALLOWS_A_WHOLE_SERVICE", message);
    } else if let Some(action) =
        escalating.into_iter().find(|action| patterns.iter().any(|p| matches_action(p, action)))
    {
        let message = format!(
            "{action} on every resource allows privilege escalation: the principal can grant itself any permission."
        );
        findings.add(SecurityWarning, "ALLOWS_ESCALATION", message);
    }
}

fn check_action(findings: &mut Findings, pattern: &ActionPattern, kind: Kind) {
    let service = pattern.service.as_deref();
    if let Some(names) = service.and_then(catalog::actions)
        && !names.iter().any(|name| matches_action(pattern, &format!("{}:{name}", service.unwrap_or_default())))
    {
        findings.add(Error, "UNKNOWN_ACTION", format!("There is no action {}.", format_pattern(pattern)));
    }
    if let Some(service) = service.filter(|service| kind != Kind::Trust && !catalog::is_service(service)) {
        check_service(findings, service, pattern);
    }
    if kind == Kind::Trust && service.is_some_and(|service| service != "sts") {
        let message =
            format!("A trust policy applies only to sts actions, so {} has no effect.", format_pattern(pattern));
        findings.add(Error, "ACTION_NOT_OF_A_ROLE", message);
    }
}

fn check_service(findings: &mut Findings, service: &str, pattern: &ActionPattern) {
    if catalog::resembles_secrets_manager(service) {
        let message =
            format!("There is no service {service}. The service prefix for Secrets Manager is secretsmanager.");
        findings.add(Error, "UNKNOWN_SERVICE", message);
    } else {
        let message = format!("Conclave has no service {service}, so {} has no effect.", format_pattern(pattern));
        findings.add(Suggestion, "SERVICE_NOT_HERE", message);
    }
}

fn check_resources(findings: &mut Findings, statement: &Statement) {
    let Some(Resources::Are(patterns) | Resources::AreNot(patterns)) = &statement.resources else { return };
    if matches!(statement.resources, Some(Resources::AreNot(_))) && statement.effect == Effect::Allow {
        let message = "An Allow with NotResource grants all other resources, including future ones. List the intended \
             resources instead.";
        findings.add(SecurityWarning, "ALLOW_WITH_NOT_RESOURCE", message);
    }
    for pattern in patterns {
        check_resource(findings, &pattern.text);
    }
    if let (Actions::Are(actions), false) = (&statement.actions, patterns.iter().any(|pattern| pattern.text == "*")) {
        let listing = |action: &&ActionPattern| {
            catalog::WITHOUT_RESOURCE.iter().any(|name| format_pattern(action).eq_ignore_ascii_case(name))
        };
        for action in actions.iter().filter(listing) {
            let message = format!(
                "{} does not support resource-level permissions. Use a statement whose Resource is *.",
                format_pattern(action)
            );
            findings.add(Error, "ACTION_WITHOUT_RESOURCE", message);
        }
    }
}

/// A pattern for the hyphen and six characters that Secrets Manager appends to a name in an ARN.
const SUFFIX: &str = "-??????";

fn check_resource(findings: &mut Findings, text: &str) {
    let mut parts = text.splitn(6, ':');
    let ["arn", partition, service, _, _, rest] = std::array::from_fn(|_| parts.next().unwrap_or_default()) else {
        return;
    };
    if partition.contains(['*', '?']) || service.contains(['*', '?']) {
        findings.add(Warning, "WILDCARD_IN_SERVICE", format!("{text:?} has a wildcard in its partition or service."));
    }
    let Some(name) = rest.strip_prefix("secret:").filter(|_| service == "secretsmanager") else { return };
    let wildcard = name.find(['*', '?', '$']);
    if wildcard.is_none() && !has_suffix(name) {
        let message = format!(
            "A secret's ARN ends with a hyphen and six characters, so {text:?} matches no secret. End it with {SUFFIX}."
        );
        findings.add(Error, "SECRET_WITHOUT_SUFFIX", message);
    }
    if let Some(start) = name.strip_suffix('*').filter(|start| start.ends_with(|c: char| c.is_ascii_alphanumeric())) {
        let message = format!(
            "{text:?} matches every secret whose name starts with {start:?}. End it with {SUFFIX} to match one \
             secret."
        );
        findings.add(Suggestion, "SECRET_PREFIX", message);
    }
}

/// Returns whether a name without wildcards may already include the ARN suffix.
fn has_suffix(name: &str) -> bool {
    let suffix = name.rsplit_once('-').map(|(_, suffix)| suffix);
    suffix.is_some_and(|suffix| suffix.len() == SUFFIX.len() - 1 && suffix.bytes().all(|b| b.is_ascii_alphanumeric()))
}

fn check_principals(findings: &mut Findings, statement: &Statement, kind: Kind) {
    if is_public(statement) {
        let message = "The statement allows everyone in every account, with no condition that restricts the caller.";
        findings.add(SecurityWarning, "ALLOWS_EVERYBODY", message);
    }
    match &statement.principals {
        Some(Principals::AreNot(_)) if statement.effect == Effect::Allow => {
            let message =
                "An Allow with NotPrincipal grants access to everyone else. List the intended principals instead.";
            findings.add(SecurityWarning, "ALLOW_WITH_NOT_PRINCIPAL", message);
        }
        Some(Principals::AreNot(patterns)) => check_not_principal(findings, patterns),
        Some(Principals::Are(patterns)) if kind == Kind::Trust => {
            let has_service = patterns.iter().any(|pattern| matches!(pattern, PrincipalPattern::Service(_)));
            let source = ["aws:sourcearn", "aws:sourceaccount", "aws:sourceorgid"];
            let is_narrowed = statement
                .conditions
                .iter()
                .any(|condition| source.iter().any(|key| condition.key.eq_ignore_ascii_case(key)));
            if has_service && statement.effect == Effect::Allow && !is_narrowed {
                let message = "A service can be made to act on anyone's behalf (confused deputy). Restrict it with \
                     aws:SourceArn or aws:SourceAccount.";
                findings.add(Suggestion, "SERVICE_WITHOUT_SOURCE", message);
            }
        }
        _ => {}
    }
}

fn check_web_identity(findings: &mut Findings, statement: &Statement) {
    if let Some(message) = open_github_trust(statement, &[]) {
        findings.add(SecurityWarning, "ALLOWS_EVERY_GITHUB_REPOSITORY", message);
    }
    for issuer in open_issuers(statement) {
        let message = format!(
            "Any subject with a token from {issuer} can assume the role; on Kubernetes, that is every pod. Add a \
             condition on {issuer}:sub or on another claim that identifies the caller."
        );
        findings.add(SecurityWarning, "ALLOWS_EVERY_SUBJECT", message);
    }
}

fn check_never_present_keys(
    findings: &mut Findings,
    policy: &Policy,
    number: usize,
    statement: &Statement,
    kind: Kind,
) {
    let Some(compiled) = policy.compiled.statements().get(number) else { return };
    let severity = if statement.effect == Effect::Deny { SecurityWarning } else { Warning };
    for key in compiled.context_keys().collect::<BTreeSet<_>>() {
        if let Some(reason) = condition_keys::why_absent(key, statement, kind) {
            findings.add(severity, "CONDITION_KEY_NEVER_PRESENT", format!("{key} is never present: {reason}."));
        }
    }
}

/// Checks a Deny with `NotPrincipal`. Every principal involved in a request is compared with the list.
fn check_not_principal(findings: &mut Findings, patterns: &[PrincipalPattern]) {
    let has =
        |sort: &str| patterns.iter().any(|pattern| matches!(pattern, PrincipalPattern::Arn(arn) if arn.contains(sort)));
    let has_account = patterns.iter().any(|pattern| matches!(pattern, PrincipalPattern::Account(_)));
    if has(":role/") && !(has_account && has(":assumed-role/")) {
        let message = "NotPrincipal exempts a role session only if the account, the role and the session are all listed. Use \
             a Deny with a condition on aws:PrincipalArn instead.";
        findings.add(Warning, "NOT_PRINCIPAL_WITH_ROLE", message);
    } else if has(":user/") && !has_account {
        let message = "List the user's account as well as the user, as AWS requires. A principal with a permissions boundary \
             is never exempt.";
        findings.add(Suggestion, "NOT_PRINCIPAL_WITHOUT_ACCOUNT", message);
    }
}

fn check_variables(findings: &mut Findings, policy: &Policy, number: usize, statement: &Statement) {
    if policy.version == Version::V2008 {
        let resources = match &statement.resources {
            Some(Resources::Are(patterns) | Resources::AreNot(patterns)) => patterns.as_slice(),
            None => &[],
        };
        let mut texts = resources
            .iter()
            .map(|pattern| &pattern.text)
            .chain(statement.conditions.iter().flat_map(|condition| &condition.values));
        if let Some(text) = texts.find(|text| text.contains("${")) {
            let message = format!("{text:?} is treated as literal text without \"Version\": \"2012-10-17\".");
            findings.add(Warning, "VARIABLE_IN_OLD_VERSION", message);
        }
        return;
    }
    let Some(statement) = policy.compiled.statements().get(number) else { return };
    if let Some(key) = statement.context_keys().find(|key| !key.contains(':')) {
        let message = format!("There is no variable {key:?}: variable names contain a colon.");
        findings.add(Error, "UNKNOWN_VARIABLE", message);
    }
}

const MFA: &str = "aws:MultiFactorAuthPresent";

/// Checks for conditions that behave unexpectedly when the request lacks the key.
fn check_absent_keys(findings: &mut Findings, statement: &Statement, condition: &Condition) {
    let Condition { operator, key, values } = condition;
    let allows = statement.effect == Effect::Allow;
    let has = |wanted: &str| values.iter().any(|value| value.eq_ignore_ascii_case(wanted));
    let is_mfa = key.eq_ignore_ascii_case(MFA) && operator.family == Family::Bool;
    if is_mfa && !allows && has("false") && !operator.if_exists {
        let message = format!(
            "Requests signed with long-term access keys do not have {key}, so this Deny does not apply to them. Use \
             BoolIfExists."
        );
        findings.add(SecurityWarning, "MFA_DENY_WITHOUT_IF_EXISTS", message);
    }
    if is_mfa && allows && has("true") && operator.if_exists {
        let message = format!(
            "Requests signed with long-term access keys do not have {key}, so this Allow applies to them \
                 without MFA. Use Bool."
        );
        findings.add(SecurityWarning, "MFA_ALLOW_WITH_IF_EXISTS", message);
    }
    if !allows || requires_key(statement, key) {
        return;
    }
    if operator.quantifier == Some(Quantifier::ForAllValues) {
        let message =
            format!("ForAllValues also matches when {key} is absent. Add \"Null\": {{\"{key}\": \"false\"}}.");
        findings.add(SecurityWarning, "FOR_ALL_VALUES_WITHOUT_NULL", message);
    } else if operator.negated && operator.quantifier.is_none() && !catalog::is_always_present(key) {
        let message = format!("{operator} also matches when {key} is absent. Add \"Null\": {{\"{key}\": \"false\"}}.");
        findings.add(Suggestion, "NEGATED_OPERATOR_WITHOUT_NULL", message);
    }
}

/// Returns whether the statement applies only if the key is present.
fn requires_key(statement: &Statement, key: &str) -> bool {
    statement.conditions.iter().any(|condition| {
        condition.operator.family == Family::Null
            && condition.key.eq_ignore_ascii_case(key)
            && condition.values.iter().all(|value| value.eq_ignore_ascii_case("false"))
    })
}

fn check_values(findings: &mut Findings, condition: &Condition) {
    let Condition { operator, key, values } = condition;
    let literal = matches!(operator.family, Family::String | Family::StringIgnoreCase);
    let wild = values.iter().find(|value| value.contains(['*', '?']) && !value.contains("${"));
    if let Some(value) = wild.filter(|_| literal) {
        let message = format!("{operator} matches {value:?} literally. Use StringLike for wildcards.");
        findings.add(Warning, "WILDCARD_IN_STRING_EQUALS", message);
    }
    if operator.family == Family::Ip && values.iter().any(|value| value.ends_with("/0")) {
        let message = format!("A CIDR range for {key} matches every address.");
        findings.add(Warning, "NETWORK_IS_EVERYWHERE", message);
    }
}

fn check_keys(findings: &mut Findings, statement: &Statement, condition: &Condition) {
    let Condition { operator: Operator { family, quantifier, .. }, key, .. } = condition;
    let has_many = catalog::is_multivalued(key);
    if has_many && quantifier.is_none() && *family != Family::Null {
        let message = format!("{key} is multivalued. Use ForAnyValue or ForAllValues.");
        findings.add(Warning, "MULTIVALUED_KEY_WITHOUT_SET_OPERATOR", message);
    }
    if !has_many && quantifier.is_some() && catalog::is_always_present(key) {
        let message = format!("{key} is single-valued, so it needs neither ForAnyValue nor ForAllValues.");
        findings.add(Suggestion, "SET_OPERATOR_WITH_SINGLE_VALUED_KEY", message);
    }
    let Some(name) = catalog::secrets_manager_key_name(key) else { return };
    if !catalog::is_secrets_manager_key(name) {
        findings.add(Error, "UNKNOWN_CONDITION_KEY", format!("There is no condition key {key}."));
        return;
    }
    let Actions::Are(patterns) = &statement.actions else { return };
    let all = catalog::actions("secretsmanager").unwrap_or_default();
    let mut meant = all
        .iter()
        .filter(|action| patterns.iter().any(|pattern| matches_action(pattern, &format!("secretsmanager:{action}"))));
    let is_own = patterns.iter().all(|pattern| pattern.service.as_deref() == Some("secretsmanager"));
    if is_own && !meant.any(|action| catalog::action_has_key(action, name)) {
        let message = format!("None of these actions supports the condition key {key}.");
        findings.add(Warning, "CONDITION_KEY_NOT_OF_ACTION", message);
    }
}

fn has_wildcard_resource(statement: &Statement) -> bool {
    let everything = |pattern: &ResourcePattern| pattern.text == "*";
    matches!(&statement.resources, Some(Resources::Are(patterns)) if patterns.iter().any(everything))
}

fn format_pattern(pattern: &ActionPattern) -> String {
    match &pattern.service {
        Some(service) => format!("{service}:{}", pattern.name),
        None => pattern.name.clone(),
    }
}

fn matches_action(pattern: &ActionPattern, action: &str) -> bool {
    let set = ActionSet::new(&Actions::Are(vec![pattern.clone()]));
    RequestAction::parse(action).is_some_and(|action| set.has(&action))
}

/// Returns whether `outer` matches everything that `inner` matches. If `inner` has wildcards, only `*` and `service:*`
/// are recognized as covering it.
fn covers(outer: &ActionPattern, inner: &ActionPattern) -> bool {
    let is_every = |pattern: &ActionPattern| pattern.service.is_none() || pattern.name == "*";
    if is_every(outer) && (outer.service.is_none() || outer.service == inner.service) {
        return true;
    }
    !inner.name.contains(['*', '?']) && inner.service.is_some() && matches_action(outer, &format_pattern(inner))
}

#[cfg(test)]
mod tests;
