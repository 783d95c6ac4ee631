//! The policy linter, which reports constructs that are valid but probably unintended.
//!
//! Findings never affect a decision. The severities match those of IAM Access Analyzer's policy validation.

mod catalog;
mod condition_keys;

use std::collections::BTreeSet;

pub use catalog::has_resource;
pub(crate) use catalog::is_service_namespace;
use serde::Serialize;
use types::Steps;

use crate::analysis_limits::{
    COPY_STEPS, MAX_QUOTED_BYTES, MAX_SENTENCE_BYTES, SCAN_STEPS, TooComplex, charge, shorten,
};
use crate::compiled::{ActionSet, CompiledStatement, RequestAction};
use crate::condition::{Condition, Family, Operator, Quantifier};
use crate::document::{Actions, Effect, Kind, Policy, Position, Principals, Resources, Statement, Version};
use crate::pattern::{ActionPattern, ResourcePattern};
use crate::principal::PrincipalPattern;
use crate::public_access::is_public;
use crate::web_identity::{fails_without_key, open_issuers, open_shared_issuer};

/// The maximum number of findings, excluding the one that reports an incomplete check.
const MAX_FINDINGS: usize = 500;
/// The cost of looking up a condition key in the catalogs.
const LOOKUP_STEPS: u64 = 2_048;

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
///
/// If the check runs out of `steps` or finds too much, the last finding is the security warning `CHECK_INCOMPLETE`.
pub fn lint(steps: &Steps, policy: &Policy, kind: Kind) -> Vec<Lint> {
    let mut findings = Findings::default();
    if policy.version == Version::V2008 {
        findings.add(Suggestion, "OLD_VERSION", "Policy variables require \"Version\": \"2012-10-17\".");
    }
    for (number, (statement, compiled)) in policy.statements.iter().zip(policy.compiled.statements()).enumerate() {
        let sid = statement.sid.as_deref().map(|sid| shorten(sid, MAX_QUOTED_BYTES));
        findings.statement = Some((number, sid, statement.span.start));
        let cause = match check_statement(&mut findings, steps, policy, (statement, compiled), kind) {
            Err(TooComplex) => "exceeds the work limit",
            Ok(()) if findings.has_overflowed => "has too many findings",
            Ok(()) => continue,
        };
        let message =
            format!("The policy {cause}, so the check stopped at this statement. Simplify or split the policy.");
        findings.push(SecurityWarning, "CHECK_INCOMPLETE", &message);
        break;
    }
    findings.lints
}

#[derive(Default)]
struct Findings {
    statement: Option<(usize, Option<String>, Position)>,
    lints: Vec<Lint>,
    has_overflowed: bool,
}

impl Findings {
    fn add(&mut self, severity: Severity, code: &'static str, message: impl AsRef<str>) {
        if self.lints.len() < MAX_FINDINGS {
            self.push(severity, code, message.as_ref());
        } else {
            self.has_overflowed = true;
        }
    }

    fn push(&mut self, severity: Severity, code: &'static str, message: &str) {
        let (statement, sid, position) = match &self.statement {
            Some((number, sid, position)) => (Some(*number), sid.clone(), *position),
            None => (None, None, Position { line: 1, column: 1 }),
        };
        let message = shorten(message, MAX_SENTENCE_BYTES);
        self.lints.push(Lint { severity, code, statement, sid, position, message });
    }
}

fn check_statement(
    findings: &mut Findings,
    steps: &Steps,
    policy: &Policy,
    (statement, compiled): (&Statement, &CompiledStatement),
    kind: Kind,
) -> Result<(), TooComplex> {
    // This pays for the checks that read the statement once. The others take the budget.
    charge(steps, compiled.size, 4 * COPY_STEPS)?;
    check_actions(findings, steps, statement, kind)?;
    check_resources(findings, statement);
    check_principals(findings, statement, kind);
    check_variables(findings, policy.version, statement, compiled);
    check_never_present_keys(findings, steps, statement, compiled, kind)?;
    if kind == Kind::Trust {
        check_web_identity(findings, steps, statement)?;
    }
    for condition in &statement.conditions {
        charge(steps, 1, LOOKUP_STEPS + SCAN_STEPS * compiled.size as u64)?;
        check_absent_keys(findings, statement, condition);
        check_values(findings, condition);
        check_keys(findings, steps, (statement, compiled), condition)?;
    }
    check_version_stage(findings, steps, policy, (statement, compiled))
}

fn check_actions(findings: &mut Findings, steps: &Steps, statement: &Statement, kind: Kind) -> Result<(), TooComplex> {
    let allows = statement.effect == Effect::Allow;
    let (Actions::Are(patterns) | Actions::AreNot(patterns)) = &statement.actions;
    let is_not = matches!(statement.actions, Actions::AreNot(_));
    if allows && is_not {
        let message = "An Allow with NotAction grants all other actions, including future ones. List the intended actions \
             instead.";
        findings.add(SecurityWarning, "ALLOW_WITH_NOT_ACTION", message);
    }
    let compiled: Vec<_> = patterns.iter().map(|pattern| (pattern, ActionSet::of_pattern(pattern))).collect();
    for (pattern, set) in &compiled {
        check_action(findings, steps, (pattern, set), kind)?;
        if is_redundant(steps, pattern, &compiled)? {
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
        return Ok(());
    }
    if patterns.iter().any(|pattern| pattern.service.is_none()) {
        findings.add(SecurityWarning, "ALLOWS_EVERYTHING", "The statement allows every action on every resource.");
    } else if let Some(pattern) = patterns.iter().find(|pattern| pattern.name == "*") {
        let message = format!(
            "The statement allows {} on every resource. Specify the actions or the resources.",
            format_pattern(pattern)
        );
        findings.add(SecurityWarning, "ALLOWS_A_WHOLE_SERVICE", message);
    } else if let Some(action) = ActionSet::new(&statement.actions).find(steps, catalog::ESCALATING)? {
        let message = format!(
            "{action} on every resource allows privilege escalation: the principal can grant itself any permission."
        );
        findings.add(SecurityWarning, "ALLOWS_ESCALATION", message);
    }
    Ok(())
}

fn check_action(
    findings: &mut Findings,
    steps: &Steps,
    (pattern, set): (&ActionPattern, &ActionSet),
    kind: Kind,
) -> Result<(), TooComplex> {
    let service = pattern.service.as_deref();
    if let Some(names) = service.and_then(catalog::actions)
        && set.find(steps, names.iter().map(|name| format!("{}:{name}", service.unwrap_or_default())))?.is_none()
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
    Ok(())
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
    // Beside the pattern for a secret, its ARN without a suffix covers the requests that are made before it exists.
    let covered: BTreeSet<_> = patterns.iter().filter_map(|pattern| pattern.text.strip_suffix(SUFFIX)).collect();
    for pattern in patterns.iter().filter(|pattern| pattern.text.ends_with('*') || !covered.contains(&*pattern.text)) {
        check_resource(findings, &pattern.text);
    }
    if let (Actions::Are(actions), false) = (&statement.actions, patterns.iter().any(|pattern| pattern.text == "*")) {
        let listing = |action: &&ActionPattern| !has_resource(&format_pattern(action));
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
    if wildcard.is_none() && name.ends_with('/') {
        let message = format!("{text:?} matches no secret. Add * to match every secret in the folder.");
        findings.add(Error, "SECRET_WITHOUT_SUFFIX", message);
    } else if wildcard.is_none() && !has_suffix(name) {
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

fn check_web_identity(findings: &mut Findings, steps: &Steps, statement: &Statement) -> Result<(), TooComplex> {
    if let Some((issuer, message)) = open_shared_issuer(steps, statement, &[])? {
        let code = if issuer.is_github() { "ALLOWS_EVERY_GITHUB_REPOSITORY" } else { "ALLOWS_EVERY_SUBJECT" };
        findings.add(SecurityWarning, code, message);
    }
    for issuer in open_issuers(steps, statement)? {
        let message = format!(
            "Any subject with a token from {issuer} may be able to assume the role; on Kubernetes, that is every pod. \
             Add a condition on {issuer}:sub that names the owner in full, or on another claim that identifies the \
             caller."
        );
        findings.add(SecurityWarning, "ALLOWS_EVERY_SUBJECT", message);
    }
    Ok(())
}

fn check_never_present_keys(
    findings: &mut Findings,
    steps: &Steps,
    statement: &Statement,
    compiled: &CompiledStatement,
    kind: Kind,
) -> Result<(), TooComplex> {
    // Each key reads the principals and, in a trust policy, compiles the actions.
    let unit_steps = if kind == Kind::Trust { 4 * COPY_STEPS } else { SCAN_STEPS };
    let severity = if statement.effect == Effect::Deny { SecurityWarning } else { Warning };
    for key in compiled.context_keys().collect::<BTreeSet<_>>() {
        charge(steps, 1, LOOKUP_STEPS + unit_steps * compiled.size as u64)?;
        if let Some(reason) = condition_keys::why_absent(key, statement, kind) {
            findings.add(severity, "CONDITION_KEY_NEVER_PRESENT", format!("{key} is never present: {reason}."));
        }
    }
    Ok(())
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

fn check_variables(findings: &mut Findings, version: Version, statement: &Statement, compiled: &CompiledStatement) {
    if version == Version::V2008 {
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
    if let Some(key) = compiled.context_keys().find(|key| !key.contains(':')) {
        let message = format!("There is no variable {key:?}: variable names contain a colon.");
        findings.add(Error, "UNKNOWN_VARIABLE", message);
    }
}

/// Checks for a Deny on a staging label. The key describes the request, which can name the same version by its ID.
fn check_version_stage(
    findings: &mut Findings,
    steps: &Steps,
    policy: &Policy,
    (statement, compiled): (&Statement, &CompiledStatement),
) -> Result<(), TooComplex> {
    let names_stage = |condition: &Condition| {
        condition.key.eq_ignore_ascii_case("secretsmanager:VersionStage")
            && condition.operator.family != Family::Null
            && fails_without_key(condition)
    };
    let denies_stage = statement.effect == Effect::Deny && statement.conditions.iter().any(names_stage);
    if !denies_stage || compiled.actions.find(steps, ["secretsmanager:GetSecretValue"])?.is_none() {
        return Ok(());
    }
    charge(steps, policy.compiled.statements().iter().map(|other| other.size).sum(), SCAN_STEPS)?;
    let denies_ids =
        |other: &Statement| other.effect == Effect::Deny && requires_key(other, "secretsmanager:VersionId");
    if !policy.statements.iter().any(denies_ids) {
        let message = "A request that selects the version by VersionId has no secretsmanager:VersionStage, so this Deny does \
             not apply to it. Use StringNotEquals with the permitted stages, such as AWSCURRENT.";
        findings.add(SecurityWarning, "STAGE_DENY_AVOIDED_BY_VERSION_ID", message);
    }
    Ok(())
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

fn check_keys(
    findings: &mut Findings,
    steps: &Steps,
    (statement, compiled): (&Statement, &CompiledStatement),
    condition: &Condition,
) -> Result<(), TooComplex> {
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
    let Some(name) = catalog::secrets_manager_key_name(key) else { return Ok(()) };
    if !catalog::is_secrets_manager_key(name) {
        findings.add(Error, "UNKNOWN_CONDITION_KEY", format!("There is no condition key {key}."));
        return Ok(());
    }
    let Actions::Are(patterns) = &statement.actions else { return Ok(()) };
    let all = catalog::actions("secretsmanager").unwrap_or_default();
    let supporting = all.iter().filter(|action| catalog::action_has_key(action, name));
    let is_own = patterns.iter().all(|pattern| pattern.service.as_deref() == Some("secretsmanager"));
    if is_own && compiled.actions.find(steps, supporting.map(|action| format!("secretsmanager:{action}")))?.is_none() {
        let message = format!("None of these actions supports the condition key {key}.");
        findings.add(Warning, "CONDITION_KEY_NOT_OF_ACTION", message);
    }
    Ok(())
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

/// Returns whether another pattern matches everything that `inner` matches. If `inner` has wildcards, only `*` and
/// `service:*` are recognized as covering it.
fn is_redundant(
    steps: &Steps,
    inner: &ActionPattern,
    patterns: &[(&ActionPattern, ActionSet)],
) -> Result<bool, TooComplex> {
    let action = RequestAction::parse(&format_pattern(inner));
    for (outer, set) in patterns {
        charge(steps, 1, 2 * SCAN_STEPS + action.as_ref().map_or(0, |action| set.steps(action)))?;
        let covers_service = outer.service.is_none() || outer.name == "*" && outer.service == inner.service;
        if *outer != inner && (covers_service || action.as_ref().is_some_and(|action| set.has(action))) {
            return Ok(true);
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests;
