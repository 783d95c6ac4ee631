//! A stored policy: its text, and the ids of the principals that it names.
//!
//! The text is kept as it was given, because AWS gives it back so (`shown.rs` tells where it does not). Principals are
//! compared by id: a user or role that is made later under the same name is another principal. Names of principals of
//! other accounts are not refused if they do not exist, so the author of a policy learns nothing about another account.
//! Such a name matches no principal, also later.

use std::fmt;
use std::sync::{Arc, LazyLock};

use policy::{Kind, Policy};
use types::{AccountId, ApiError, UniqueId};

use super::policy_cache::{Parsed, Source};
use super::refusal::IdentityRefusal;
use crate::refusals::unknown_principal;
use crate::state::State;

/// A policy's text, and what it takes to parse it.
///
/// Principals that the policy names by ARN are stored with the ids that they had when the policy was stored. So a
/// namesake that is made later does not count.
///
/// A text that cannot be read denies everything. No request can store such a text, but another version of this software
/// may have been less strict, and a node must start all the same.
#[derive(Clone)]
pub struct Document {
    text: Arc<str>,
    principals: Vec<(Arc<str>, UniqueId)>,
    kind: Kind,
    policy: Parsed,
}

impl Document {
    /// Reads the policy of an identity again.
    pub fn of_identity(text: Arc<str>) -> Self {
        Self::new(text, Kind::Identity, Vec::new())
    }

    /// Reads the trust policy of a role again, whose principals are known.
    pub fn of_role(text: Arc<str>, principals: Vec<(Arc<str>, UniqueId)>) -> Self {
        Self::new(text, Kind::Trust, principals)
    }

    /// Reads the policy of a secret or a key again, whose principals are known.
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

    /// As it was given.
    pub const fn text(&self) -> &Arc<str> {
        &self.text
    }

    /// The ARNs that the policy names as principals, with the ids that they stood for when it was stored.
    pub fn principals(&self) -> &[(Arc<str>, UniqueId)] {
        &self.principals
    }

    /// The parsed policy. It is there for as long as the caller holds it.
    pub fn parsed(&self) -> Arc<Policy> {
        self.policy.get(|| Source::new(self.kind, &self.text, &self.principals), || self.parse())
    }

    /// Characters that count: all but white space.
    pub(super) fn chars(&self) -> usize {
        self.text.chars().filter(|c| !c.is_ascii_whitespace()).count()
    }
}

impl PartialEq for Document {
    fn eq(&self, other: &Self) -> bool {
        // The policy is made of these.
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
        #[allow(clippy::expect_used, reason = "a test reads all three")]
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
    /// Reads a policy of an identity or a role of an account that is to be stored, with the ids of the principals that
    /// it names.
    ///
    /// # Errors
    /// MalformedPolicyDocument, or InvalidPrincipal for a principal that does not exist.
    pub(super) fn document(&self, account: AccountId, text: Arc<str>, kind: Kind) -> Result<Document, IdentityRefusal> {
        let policy = Policy::parse(&text, kind).map_err(|_| IdentityRefusal::MalformedPolicyDocument)?;
        let principals = self.principals_of(&policy, account).ok_or(IdentityRefusal::InvalidPrincipal)?;
        Ok(Document::new(text, kind, principals))
    }

    /// Reads a policy of a secret or a key of an account that is to be stored, with the ids of the principals that it
    /// names. The proposer has parsed it.
    ///
    /// # Errors
    /// MalformedPolicyDocument for a user or a role that is not there.
    pub(crate) fn resource_document(&self, account: AccountId, text: Arc<str>) -> Result<Document, ApiError> {
        let Ok(policy) = Policy::parse(&text, Kind::Resource) else {
            return Ok(Document::of_resource(text, Vec::new()));
        };
        let principals = self.principals_of(&policy, account).ok_or_else(unknown_principal)?;
        Ok(Document::of_resource(text, principals))
    }

    /// The principals that a policy names by ARN, with their ids; `None` if one of the account's own does not exist.
    ///
    /// An account must not learn whether a principal of another account exists. So missing ones are passed over, and
    /// match no principal later.
    fn principals_of(&self, policy: &Policy, account: AccountId) -> Option<Vec<(Arc<str>, UniqueId)>> {
        let mut principals = Vec::new();
        for arn in policy.principals_to_resolve() {
            match self.id_of_arn(arn) {
                Some(id) => principals.push((Arc::from(arn), id)),
                None if is_of_another(arn, account) => {}
                None => return None,
            }
        }
        Some(principals)
    }
}

/// Returns whether a policy of an account names principals of another one. The result of storing it may then differ
/// each time, which the account must not see.
pub(crate) fn names_others(text: &str, account: AccountId) -> bool {
    let policy = Policy::parse(text, Kind::Resource);
    policy.is_ok_and(|policy| policy.principals_to_resolve().into_iter().any(|arn| is_of_another(arn, account)))
}

/// Returns whether an ARN belongs to another account than `account`.
pub(crate) fn is_of_another(arn: &str, account: AccountId) -> bool {
    let of = arn.split(':').nth(4).and_then(|account| account.parse::<AccountId>().ok());
    of.is_some_and(|of| of != account)
}

#[cfg(test)]
mod tests {
    use policy::{Context, Layers, Named, Outcome, ResourceLayer, Rule, Subject, evaluate};

    use super::*;

    #[test]
    fn what_cannot_be_read_denies_everything() {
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
