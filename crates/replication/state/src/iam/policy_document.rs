//! Stored policy documents: the text, and the IDs of the principals that it refers to.
//!
//! The text is stored verbatim because AWS returns it that way, except for principals that were renamed or deleted.
//! Principals are compared by ID, so a user or role created later with the same name is a different principal. A
//! nonexistent principal in another account is not rejected, so that the policy's author learns nothing about that
//! account. Such a name never matches a principal, even one that is created later.

use std::fmt;
use std::sync::{Arc, LazyLock};

use policy::{Kind, Policy};
use types::{AccountId, ApiError, UniqueId};

use super::error::IdentityRefusal;
use super::policy_cache::{Parsed, Source};
use crate::cluster::level::Level;
use crate::refusals::unknown_principal;
use crate::state::State;

/// The level from which a resource policy's `Sid` is free text. Older releases cannot parse such a policy, so they would
/// deny everything.
const FREE_TEXT_SID_SINCE: Level = Level(5);

/// A policy's text and the context needed to parse it.
///
/// Principals specified by ARN are bound to the IDs that they had when the policy was stored, so a later principal with
/// the same name does not match.
///
/// A policy that fails to parse denies everything. No request can store such a policy, but another release may have
/// been less strict, and the node must still start.
#[derive(Clone)]
pub struct Document {
    text: Arc<str>,
    principals: Vec<(Arc<str>, UniqueId)>,
    kind: Kind,
    policy: Parsed,
}

impl Document {
    /// Loads a stored identity policy.
    pub fn of_identity(text: Arc<str>) -> Self {
        Self::new(text, Kind::Identity, Vec::new())
    }

    /// Loads a stored trust policy with its resolved principals.
    pub fn of_role(text: Arc<str>, principals: Vec<(Arc<str>, UniqueId)>) -> Self {
        Self::new(text, Kind::Trust, principals)
    }

    /// Loads the stored resource policy of a secret or key with its resolved principals.
    pub fn of_resource(text: Arc<str>, principals: Vec<(Arc<str>, UniqueId)>) -> Self {
        Self::new(text, Kind::Resource, principals)
    }

    fn new(text: Arc<str>, kind: Kind, principals: Vec<(Arc<str>, UniqueId)>) -> Self {
        Self { text, principals, kind, policy: Parsed::default() }
    }

    fn parse(&self) -> Arc<Policy> {
        let id_of = |arn: &str| self.principals.iter().find(|(known, _)| **known == *arn).map(|(_, id)| *id);
        match Policy::parse(&self.text, self.kind) {
            Ok(policy) => Arc::new(policy.resolve(id_of)),
            Err(_) => deny_everything(self.kind),
        }
    }

    /// Returns the text exactly as it was submitted.
    pub const fn text(&self) -> &Arc<str> {
        &self.text
    }

    /// Returns the principal ARNs in the policy, with the IDs that they resolved to when it was stored.
    pub fn principals(&self) -> &[(Arc<str>, UniqueId)] {
        &self.principals
    }

    /// Returns the parsed policy, which stays in memory at least as long as the caller holds it.
    pub fn parsed(&self) -> Arc<Policy> {
        self.policy.get(|| Source::new(self.kind, &self.text, &self.principals), || self.parse())
    }

    /// Returns the level that storing this resource policy requires.
    pub(crate) fn level(&self) -> Level {
        resource_policy_level(&self.text)
    }

    /// Returns the number of non-whitespace characters, which is what size quotas count.
    pub(super) fn chars(&self) -> usize {
        self.text.chars().filter(|c| !c.is_ascii_whitespace()).count()
    }
}

impl PartialEq for Document {
    fn eq(&self, other: &Self) -> bool {
        // The parsed policy is derived from these fields.
        self.text == other.text && self.principals == other.principals
    }
}

impl Eq for Document {}

impl fmt::Debug for Document {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Document({} bytes)", self.text.len())
    }
}

const DENY_IDENTITY: &str = r#"{"Statement": {"Effect": "Deny", "Action": "*", "Resource": "*"}}"#;
const DENY_RESOURCE: &str = r#"{"Statement": {"Effect": "Deny", "Principal": "*", "Action": "*", "Resource": "*"}}"#;
const DENY_TRUST: &str = r#"{"Statement": {"Effect": "Deny", "Principal": "*", "Action": "*"}}"#;

fn deny_everything(kind: Kind) -> Arc<Policy> {
    static POLICIES: LazyLock<[Arc<Policy>; 3]> = LazyLock::new(|| {
        let kinds = [(DENY_IDENTITY, Kind::Identity), (DENY_RESOURCE, Kind::Resource), (DENY_TRUST, Kind::Trust)];
        #[allow(clippy::expect_used, reason = "a test parses all three policies")]
        kinds.map(|(text, kind)| Arc::new(Policy::parse(text, kind).expect("a constant policy is well-formed")))
    });
    let [identity, resource, trust] = &*POLICIES;
    match kind {
        Kind::Identity => identity.clone(),
        Kind::Resource => resource.clone(),
        Kind::Trust => trust.clone(),
    }
}

impl State {
    /// Parses a new identity or trust policy for `account` and resolves its principals to IDs.
    ///
    /// # Errors
    /// `MalformedPolicyDocument`, or `InvalidPrincipal` if a principal does not exist.
    pub(super) fn document(&self, account: AccountId, text: Arc<str>, kind: Kind) -> Result<Document, IdentityRefusal> {
        let policy = Policy::parse(&text, kind).map_err(|_| IdentityRefusal::MalformedPolicyDocument)?;
        let principals = self.resolve_principals(&policy, account).ok_or(IdentityRefusal::InvalidPrincipal)?;
        Ok(Document::new(text, kind, principals))
    }

    /// Resolves the principals of a new resource policy for `account` to IDs. The proposer has already validated the
    /// text.
    ///
    /// # Errors
    /// `MalformedPolicyDocument` if a user or role does not exist.
    pub(crate) fn resource_document(&self, account: AccountId, text: Arc<str>) -> Result<Document, ApiError> {
        let Ok(policy) = Policy::parse(&text, Kind::Resource) else {
            return Ok(Document::of_resource(text, Vec::new()));
        };
        let principals = self.resolve_principals(&policy, account).ok_or_else(unknown_principal)?;
        Ok(Document::of_resource(text, principals))
    }

    /// Resolves the principal ARNs in `policy` to IDs. Returns `None` if a principal in `account` does not exist.
    ///
    /// An account must not learn whether a principal exists in another account, so missing cross-account principals are
    /// skipped and never match.
    fn resolve_principals(&self, policy: &Policy, account: AccountId) -> Option<Vec<(Arc<str>, UniqueId)>> {
        let mut principals = Vec::new();
        for arn in policy.principals_to_resolve() {
            match self.id_of_arn(arn) {
                Some(id) => principals.push((Arc::from(arn), id)),
                None if is_cross_account(arn, account) => {}
                None => return None,
            }
        }
        Some(principals)
    }
}

/// Returns the level that storing a resource policy requires.
pub(crate) fn resource_policy_level(text: &str) -> Level {
    let is_free_text = |sid: &str| sid.contains(|c: char| !c.is_ascii_alphanumeric() && !" -_.".contains(c));
    // A downgrade checks every stored policy, so avoid parsing. Without escape sequences, quotes delimit every string.
    let mut candidates = text.split(r#""Sid""#).skip(1).filter_map(|rest| rest.split('"').nth(1));
    if !text.contains('\\') && !candidates.any(is_free_text) {
        return Level::FIRST;
    }
    let Ok(policy) = Policy::parse(text, Kind::Resource) else { return Level::FIRST };
    let mut sids = policy.statements().iter().filter_map(|statement| statement.sid.as_deref());
    if sids.any(is_free_text) { FREE_TEXT_SID_SINCE } else { Level::FIRST }
}

/// Returns `true` if a policy refers to principals outside `account`. If so, storing the same text twice may resolve
/// them differently, and the account must not be able to observe that.
pub(crate) fn names_cross_account_principals(text: &str, account: AccountId) -> bool {
    let policy = Policy::parse(text, Kind::Resource);
    policy.is_ok_and(|policy| policy.principals_to_resolve().into_iter().any(|arn| is_cross_account(arn, account)))
}

/// Returns `true` if `arn` belongs to an account other than `account`.
pub(crate) fn is_cross_account(arn: &str, account: AccountId) -> bool {
    let of = arn.split(':').nth(4).and_then(|account| account.parse::<AccountId>().ok());
    of.is_some_and(|of| of != account)
}

#[cfg(test)]
mod tests {
    use policy::{Context, Layers, Named, Outcome, ResourceLayer, Rule, Subject, evaluate};

    use super::*;

    #[test]
    fn only_a_free_text_sid_raises_the_level() {
        for (element, expected) in [
            (r#""Sid":"Key admins - v1.0_a""#, Level::FIRST),
            (r#""Sid":"\u0041""#, Level::FIRST),
            (r#""Condition":{"StringEquals":{"a:b":["Sid","(c)"]}}"#, Level::FIRST),
            (r#""Sid" : "Admins (ops)""#, FREE_TEXT_SID_SINCE),
            (r#""Sid":"Schlüssel""#, FREE_TEXT_SID_SINCE),
            (r#""S\u0069d":"a\u0028""#, FREE_TEXT_SID_SINCE),
        ] {
            let text = DENY_RESOURCE.replace(r#""Effect""#, &format!(r#"{element}, "Effect""#));
            assert!(Policy::parse(&text, Kind::Resource).is_ok(), "{text}");
            assert_eq!(resource_policy_level(&text), expected, "{text}");
        }
    }

    #[test]
    fn unparsable_policy_denies_everything() {
        let subject = Subject::from_arn("arn:aws:iam::123456789012:user/anna").unwrap();
        let context = Context::new();
        let owner = "123456789012".parse().unwrap();
        let allow =
            Document::of_identity(r#"{"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*"}}"#.into())
                .parsed();
        let allow = [Named { name: "allow", policy: &allow }];
        for text in ["", "{}", "{\"Statement\": []}"] {
            let identity = Document::of_identity(text.into()).parsed();
            let resource = Document::of_resource(text.into(), Vec::new()).parsed();
            let trust = Document::of_role(text.into(), Vec::new()).parsed();
            let of = |rule, document: &'static str, policy| {
                let policy = Some(Named { name: document, policy });
                Layers { identity: &allow, resource: Some(ResourceLayer { owner, rule, policy }), ..Layers::default() }
            };
            let unreadable = [allow[0], Named { name: "unreadable", policy: &identity }];
            for layers in [
                Layers { identity: &unreadable, ..Layers::default() },
                of(Rule::Ordinary, "resource", &resource),
                of(Rule::KeyPolicy, "key", &resource),
                of(Rule::Trust, "trust", &trust),
            ] {
                let decision = evaluate(&subject, "kms:Decrypt", Some("arn:aws:x:::y"), &context, &layers);
                assert_eq!(decision.effect, Outcome::ExplicitDeny, "{text} {layers:?}");
            }
        }
    }
}
