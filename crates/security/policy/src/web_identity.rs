//! Static analysis of trust policies that admit OpenID Connect (OIDC) tokens.
//!
//! A [shared issuer](crate::shared_issuers) signs tokens for all of its customers, who can often choose the audience. A
//! trust policy is therefore safe only if each Allow statement pins a claim that names an owner. The analysis
//! is conservative: it ignores Deny statements, and a condition that it cannot prove restrictive does not count.

use types::Steps;

use crate::analysis_limits::{COPY_STEPS, SCAN_STEPS, TooComplex, capped, charge};
use crate::compiled::{ActionSet, RequestAction};
use crate::condition::{Condition, Family, Order, Quantifier};
use crate::document::{Effect, Policy, Principals, Statement};
use crate::lint::is_service_namespace;
use crate::principal::PrincipalPattern;
use crate::shared_issuers::{SHARED_ISSUERS, SharedIssuer};

/// Claims that unrelated subjects of one issuer commonly share.
const SHARED_CLAIMS: &[&str] =
    &["acr", "amr", "aud", "azp", "environment", "iss", "oaud", "ref", "ref_protected", "ref_type", "typ"];
/// The prefix that all subjects of a Kubernetes cluster share.
const SERVICE_ACCOUNTS: &str = "system:serviceaccount:";

/// The built-in keys of AssumeRoleWithWebIdentity, in lower case. A trailing `/` or `:` marks a prefix.
pub(crate) const REQUEST_KEYS: &[&str] = &[
    "aws:currenttime",
    "aws:epochtime",
    "aws:federatedprovider",
    "aws:requestedregion",
    "aws:requesttag/",
    "aws:resourcetag/",
    "aws:securetransport",
    "aws:sourceip",
    "aws:tagkeys",
    "aws:useragent",
    "sts:roleauthorizedbyidp",
    "sts:rolesessionname",
    "sts:sourceidentity",
    "sts:transitivetagkeys",
];

impl Policy {
    /// Explains why any customer of a shared issuer could assume a role with this trust policy. Returns `None` if the
    /// policy does not allow that.
    ///
    /// `aliases` are the providers that accept a shared issuer's tokens: each one's URL without the scheme, and that issuer.
    pub fn open_trust(&self, steps: &Steps, aliases: &[(&str, &str)]) -> Result<Option<String>, TooComplex> {
        capped(steps, |steps| {
            for statement in &self.statements {
                if let Some((_, reason)) = open_shared_issuer(steps, statement, aliases)? {
                    return Ok(Some(reason));
                }
            }
            Ok(None)
        })
    }
}

/// Returns whether a `sub` pattern, in which only `*` is special, matches all of an issuer's subjects or those of an
/// owner that it does not name. `issuer` has no scheme.
pub fn is_wide_subject(issuer: &str, pattern: &str) -> bool {
    let prefix = pattern.split('*').next().unwrap_or_default();
    is_wide(issuer, Literal { prefix, is_exact: prefix.len() == pattern.len() })
}

/// Returns whether a key of the form `ISSUER:claim` could collide with a built-in condition key, such as
/// `aws:SourceIp`.
pub fn is_reserved_issuer(issuer: &str) -> bool {
    let (host, rest) = issuer.split_once(':').unwrap_or((issuer, ""));
    // No built-in key has a digit after its namespace, so a host with a port is harmless.
    is_service_namespace(host) && !rest.starts_with(|c: char| c.is_ascii_digit())
}

/// Pays for testing a statement against `issuers` issuers. For each of them, every condition reads all the others.
fn charge_issuers(steps: &Steps, statement: &Statement, issuers: usize) -> Result<(), TooComplex> {
    let each = COPY_STEPS + SCAN_STEPS * statement.conditions.len() as u64;
    charge(steps, statement.size().saturating_mul(issuers), each)
}

/// Returns a shared issuer whose other customers the statement admits, and an explanation.
pub(crate) fn open_shared_issuer(
    steps: &Steps,
    statement: &Statement,
    aliases: &[(&str, &str)],
) -> Result<Option<(&'static SharedIssuer, String)>, TooComplex> {
    if !allows_web_identity(statement) {
        return Ok(None);
    }
    charge_issuers(steps, statement, providers(statement).count() + aliases.len() + 1)?;
    let is_pinned = |name: &str, shared: &SharedIssuer| {
        statement.conditions.iter().any(|condition| pins_owner(statement, condition, name, shared))
    };
    for (principal, name) in providers(statement) {
        let url = aliases.iter().find(|(alias, _)| *alias == name).map_or(name, |(_, url)| *url);
        if let Some(shared) = SharedIssuer::at(url).filter(|shared| !is_pinned(name, shared)) {
            return Ok(Some((shared, missing_owner(principal, name, shared))));
        }
    }
    if !has_wildcard_principal(statement) {
        return Ok(None);
    }
    let aliased = aliases.iter().filter_map(|(alias, url)| Some((*alias, SharedIssuer::at(url)?)));
    for (name, shared) in SHARED_ISSUERS.iter().map(|shared| (shared.url, shared)).chain(aliased) {
        charge_issuers(steps, statement, 1)?;
        if !is_pinned(name, shared) && is_satisfiable(statement, name) {
            let reason = format!(
                "Trust policy allows sts:AssumeRoleWithWebIdentity to every principal, which includes every customer of \
                 {} once that is an identity provider of the account. Name a Federated principal, or allow only \
                 sts:AssumeRole.",
                shared.url
            );
            return Ok(Some((shared, reason)));
        }
    }
    Ok(None)
}

/// The first sentence matches AWS's error message.
fn missing_owner(principal: &str, name: &str, shared: &SharedIssuer) -> String {
    let workflow = if shared.is_github() { format!(" or {name}:job_workflow_ref") } else { String::new() };
    let example = shared.subject_prefixes.first().map(|prefix| format!(", after \"{prefix}\" and before any wildcard"));
    let others = match shared.owner_claims {
        [] => String::new(),
        claims => format!(" A condition on one of these claims is accepted too: {}.", claims.join(", ")),
    };
    format!(
        "Trust policy with trusted principal {principal} must evaluate, using StringEquals, StringLike or \
         StringEqualsIgnoreCase, {name}:sub{workflow} which is not scoped to all. Every value must name an owner in \
         full{}.{others}",
        example.unwrap_or_default()
    )
}

/// Returns the private issuers for which the statement allows every subject, or those of unnamed owners.
pub(crate) fn open_issuers<'s>(steps: &Steps, statement: &'s Statement) -> Result<Vec<&'s str>, TooComplex> {
    if !allows_web_identity(statement) {
        return Ok(Vec::new());
    }
    charge_issuers(steps, statement, providers(statement).count())?;
    let is_open = |issuer: &&str| {
        SharedIssuer::at(issuer).is_none()
            && !statement.conditions.iter().any(|condition| restricts_subject(statement, condition, issuer))
    };
    Ok(providers(statement).map(|(_, issuer)| issuer).filter(is_open).collect())
}

/// The statement's `Federated` principals, each with the issuer that prefixes its condition keys.
pub(crate) fn providers(statement: &Statement) -> impl Iterator<Item = (&str, &str)> {
    let patterns = match &statement.principals {
        Some(Principals::Are(patterns)) => patterns.as_slice(),
        Some(Principals::AreNot(_)) | None => &[],
    };
    patterns.iter().filter_map(|pattern| {
        let PrincipalPattern::Federated(name) = pattern else { return None };
        let issuer = name.split_once(":oidc-provider/").map_or(name.as_str(), |(_, issuer)| issuer);
        Some((name.as_str(), issuer))
    })
}

/// Returns whether the statement covers providers that it does not name.
pub(crate) fn has_wildcard_principal(statement: &Statement) -> bool {
    match &statement.principals {
        Some(Principals::Are(patterns)) => patterns.contains(&PrincipalPattern::Anyone),
        Some(Principals::AreNot(patterns)) => !patterns.contains(&PrincipalPattern::Anyone),
        None => false,
    }
}

pub(crate) fn covers_web_identity(statement: &Statement) -> bool {
    covers(statement, "sts:AssumeRoleWithWebIdentity")
}

pub(crate) fn covers(statement: &Statement, action: &str) -> bool {
    RequestAction::parse(action).is_some_and(|action| ActionSet::new(&statement.actions).has(&action))
}

/// Returns the claim name in a condition key, if the key belongs to the issuer.
pub(crate) fn claim_of<'k>(key: &'k str, issuer: &str) -> Option<&'k str> {
    strip_prefix_ignoring_case(key, issuer)?.strip_prefix(':')
}

/// Returns whether a key is in a list such as [`REQUEST_KEYS`].
pub(crate) fn is_listed(key: &str, list: &[&str]) -> bool {
    let matches = |known: &&str| {
        strip_prefix_ignoring_case(key, known).is_some_and(|rest| rest.is_empty() || known.ends_with(['/', ':']))
    };
    list.iter().any(matches)
}

pub(crate) fn strip_prefix_ignoring_case<'t>(text: &'t str, prefix: &str) -> Option<&'t str> {
    let (start, rest) = text.split_at_checked(prefix.len())?;
    start.eq_ignore_ascii_case(prefix).then_some(rest)
}

fn allows_web_identity(statement: &Statement) -> bool {
    statement.effect == Effect::Allow && covers_web_identity(statement)
}

/// Returns false if the statement requires a key that is never present for this issuer's tokens.
fn is_satisfiable(statement: &Statement, issuer: &str) -> bool {
    let may_be_present = |key: &str| claim_of(key, issuer).is_some() || is_listed(key, REQUEST_KEYS);
    statement.conditions.iter().all(|condition| may_be_present(&condition.key) || !fails_without_key(condition))
}

pub(crate) fn fails_without_key(condition: &Condition) -> bool {
    let operator = condition.operator;
    match (operator.family, operator.quantifier) {
        (Family::Null, _) => condition.values.iter().all(|value| value.eq_ignore_ascii_case("false")),
        (_, Some(Quantifier::ForAllValues)) => false,
        (_, Some(Quantifier::ForAnyValue)) => !operator.if_exists,
        (_, None) => !operator.if_exists && !operator.negated,
    }
}

/// A condition value, up to its first wildcard or policy variable.
#[derive(Clone, Copy)]
struct Literal<'v> {
    prefix: &'v str,
    /// True if `prefix` is the whole value.
    is_exact: bool,
}

/// Returns a condition's values if it is satisfied only when the key is present and matches one of them. Returns `None`
/// for any other condition.
fn required_values<'c>(
    statement: &Statement,
    condition: &'c Condition,
    issuer: &str,
) -> Option<impl Iterator<Item = Literal<'c>> + use<'c>> {
    let wildcards: &[char] = match condition.operator.family {
        Family::String | Family::StringIgnoreCase | Family::Numeric(Order::Equal) => &['$'],
        Family::StringLike | Family::Arn => &['$', '*', '?'],
        _ => return None,
    };
    let requires_key = |other: &Condition| other.key.eq_ignore_ascii_case(&condition.key) && fails_without_key(other);
    // A token without `sub` is rejected, so IfExists and ForAllValues do not weaken a condition on it.
    let is_subject = claim_of(&condition.key, issuer).is_some_and(|claim| claim.eq_ignore_ascii_case("sub"));
    let is_required = !condition.operator.negated && (is_subject || statement.conditions.iter().any(requires_key));
    is_required.then(|| {
        condition.values.iter().map(move |value| {
            let prefix = value.split(wildcards).next().unwrap_or_default();
            Literal { prefix, is_exact: prefix.len() == value.len() }
        })
    })
}

/// Returns whether the condition restricts the tokens of the provider `name` to explicitly named owners.
fn pins_owner(statement: &Statement, condition: &Condition, name: &str, shared: &SharedIssuer) -> bool {
    let Some(claim) = claim_of(&condition.key, name) else { return false };
    let is_subject = claim.eq_ignore_ascii_case("sub");
    let pins = |value| if is_subject { !is_wide(shared.url, value) } else { names_owner(shared, claim, value) };
    required_values(statement, condition, name).is_some_and(|mut values| values.all(pins))
}

/// GitHub's subject has the form `claim:value:claim:value`. Each repository can choose which claims to include, so even
/// an exact value such as `environment:production` does not identify an owner.
fn github_subject_names_owner(github: &SharedIssuer, subject: Literal<'_>) -> bool {
    let parts: Vec<&str> = subject.prefix.split(':').collect();
    if let [word] = parts.as_slice() {
        // A placeholder such as "disabled" matches no token.
        return subject.is_exact && is_github_name(word) && !word.eq_ignore_ascii_case("pull_request");
    }
    parts.iter().zip(parts.iter().skip(1)).enumerate().any(|(index, (claim, value))| {
        let is_last = index + 2 == parts.len();
        names_owner(github, claim, Literal { prefix: value, is_exact: subject.is_exact || !is_last })
    })
}

/// The owner name must be given in full: anyone can register `corp-x` to match `corp*`.
fn names_owner(shared: &SharedIssuer, claim: &str, value: Literal<'_>) -> bool {
    // GitHub's immutable subjects write the owner as `NAME@ID`. In an email address, the owner follows that sign.
    let separators: &[char] = if shared.is_github() { &['/', '@'] } else { &['/'] };
    let owner = match value.prefix.split_once(separators) {
        // An audience can be a URL, whose scheme names nobody.
        Some((owner, _)) if !owner.ends_with(':') => Some(owner),
        _ => value.is_exact.then_some(value.prefix),
    };
    let is_valid = |owner: &str| if shared.is_github() { is_github_name(owner) } else { !owner.is_empty() };
    is_listed(claim, shared.owner_claims) && owner.is_some_and(is_valid)
}

fn is_github_name(name: &str) -> bool {
    !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
}

fn is_wide(issuer: &str, subject: Literal<'_>) -> bool {
    let shared = SharedIssuer::at(issuer);
    if let Some(github) = shared.filter(|shared| shared.is_github()) {
        return !github_subject_names_owner(github, subject);
    }
    if subject.is_exact {
        return false;
    }
    // A private issuer may be a self-hosted installation of any shared one.
    let candidates = shared.map_or(SHARED_ISSUERS, std::slice::from_ref);
    let prefixes = || candidates.iter().flat_map(|candidate| candidate.subject_prefixes);
    if prefixes().chain(&[SERVICE_ACCOUNTS, "spiffe://"]).any(|prefix| prefix.starts_with(subject.prefix)) {
        return true;
    }
    let first_value = match prefixes().find_map(|prefix| subject.prefix.strip_prefix(prefix)) {
        Some(rest) => Some(rest),
        None if shared.is_some() => return true,
        None => subject.prefix.split_once(':').map(|(_, rest)| rest.trim_start_matches('/')),
    };
    // The owner's name must end before the wildcard: anyone can register `corp-x` to match `corp*`.
    first_value.is_some_and(|rest| rest.find(['/', ':', '@']).is_none_or(|length| length == 0))
}

/// Returns whether the condition plausibly selects some subjects of an issuer. This is a heuristic for a lint.
fn restricts_subject(statement: &Statement, condition: &Condition, issuer: &str) -> bool {
    let Condition { key, values, .. } = condition;
    if key.eq_ignore_ascii_case("sts:RoleAuthorizedByIdp") {
        return fails_without_key(condition) && values.iter().all(|value| value.eq_ignore_ascii_case("true"));
    }
    let Some(mut literals) = required_values(statement, condition, issuer) else { return false };
    let is_specific = |value: &String| value.contains(char::is_alphanumeric);
    match claim_of(key, issuer) {
        Some(claim) if claim.eq_ignore_ascii_case("sub") => literals.all(|value| !is_wide(issuer, value)),
        Some(claim) => !is_listed(claim, SHARED_CLAIMS) && values.iter().all(is_specific),
        // The issuer sets these keys through the token.
        None => is_listed(key, &["aws:requesttag/", "sts:sourceidentity"]) && values.iter().all(is_specific),
    }
}

#[cfg(test)]
mod tests;
