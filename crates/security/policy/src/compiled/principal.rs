//! Matching of `Principal` and `NotPrincipal`, including how specifically a statement names the caller.
//!
//! As on AWS, `NotPrincipal` in a Deny exempts a session only if its account, role and session are all listed, and
//! never exempts a principal with a permissions boundary. A user is exempt if the user is listed. Listing only the
//! account exempts only its root.
//!
//! A user or role ARN is matched using the unique ID that it resolved to when the policy was stored. An ARN that did
//! not resolve never matches a caller with an ID, so a principal created later under the same name inherits nothing.

use types::AccountId;

use crate::arn::Arn;
use crate::document::{Effect, Principals};
use crate::principal::PrincipalPattern;
use crate::subject::{Subject, SubjectKind};

/// A compiled `Principal` or `NotPrincipal` element.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CompiledPrincipals {
    is_not: bool,
    patterns: Box<[CompiledPrincipal]>,
}

/// One principal. An ARN carries the unique ID of the user or role that it resolved to when the policy was stored.
#[derive(Clone, Debug, PartialEq, Eq)]
enum CompiledPrincipal {
    Anyone,
    Account(AccountId),
    User(Named),
    Role(Named),
    /// A role session. The ID is the role's.
    Session(Named),
    UniqueId(Box<str>),
    Service(Box<str>),
    Federated(Box<str>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Named {
    arn: Box<str>,
    id: Option<Box<str>>,
}

/// How specifically a policy names a principal, from weakest to strongest. When a resource policy allows a request,
/// this determines which other policies must also allow it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum MatchStrength {
    /// The principal's account. This only delegates to the account's own policies.
    Account,
    /// The session's role.
    Role,
    /// Every principal, through `*`.
    Anyone,
    /// The user, service or provider itself.
    Direct,
    /// The specific session.
    Session,
}

impl CompiledPrincipals {
    pub(crate) fn new(principals: &Principals) -> Self {
        let (is_not, patterns) = match principals {
            Principals::Are(patterns) => (false, patterns),
            Principals::AreNot(patterns) => (true, patterns),
        };
        Self { is_not, patterns: patterns.iter().map(CompiledPrincipal::new).collect() }
    }

    /// Returns the ARNs that refer to a user or role.
    pub(crate) fn arns(&self) -> impl Iterator<Item = &str> {
        self.patterns.iter().filter_map(|pattern| pattern.named().map(|named| named.arn.as_ref()))
    }

    /// Returns the unique IDs of the users and roles.
    pub(crate) fn ids(&self) -> impl Iterator<Item = &str> {
        self.patterns.iter().filter_map(|pattern| match pattern {
            CompiledPrincipal::UniqueId(id) => Some(id.as_ref()),
            _ => pattern.named()?.id.as_deref(),
        })
    }

    /// Returns whether an Allow applies to principals that it does not name.
    pub(crate) fn covers_unnamed(&self) -> bool {
        self.is_not || self.patterns.contains(&CompiledPrincipal::Anyone)
    }

    /// Returns whether one of the principals is an account.
    pub(crate) fn has_account(&self) -> bool {
        self.patterns.iter().any(|pattern| matches!(pattern, CompiledPrincipal::Account(_)))
    }

    /// Resolves each ARN to its unique ID.
    pub(crate) fn resolve(&mut self, id_of: &impl Fn(&str) -> Option<Box<str>>) {
        for pattern in &mut self.patterns {
            if let CompiledPrincipal::User(named) | CompiledPrincipal::Role(named) | CompiledPrincipal::Session(named) =
                pattern
            {
                named.id = id_of(&named.arn);
            }
        }
    }

    /// Returns how specifically a statement with this effect names the subject, or `None` if it does not apply to the
    /// subject.
    pub(crate) fn strength(&self, subject: &Subject<'_>, effect: Effect, has_boundary: bool) -> Option<MatchStrength> {
        let closest = self.patterns.iter().filter_map(|pattern| pattern.covers(subject)).max();
        match (self.is_not, effect) {
            (false, _) => closest,
            // Any kind of match excludes the principal from an Allow with `NotPrincipal`.
            (true, Effect::Allow) => closest.is_none().then_some(MatchStrength::Anyone),
            (true, Effect::Deny) => (has_boundary || !self.exempts(subject)).then_some(MatchStrength::Anyone),
        }
    }

    /// Returns whether a Deny with this `NotPrincipal` list exempts the subject. AWS compares every principal of the
    /// request with the list, so a session is exempt only if its account, its role and the session itself are all
    /// listed. Listing only the account exempts only its root.
    ///
    /// Source: "NotPrincipal" in the IAM user guide.
    fn exempts(&self, subject: &Subject<'_>) -> bool {
        let lists = |wanted: MatchStrength| {
            let mut covering = self.patterns.iter().filter_map(|pattern| pattern.covers(subject));
            covering.any(|strength| strength == wanted || strength == MatchStrength::Anyone)
        };
        match subject.kind {
            SubjectKind::Root => lists(MatchStrength::Account),
            SubjectKind::Session { .. } => {
                lists(MatchStrength::Account) && lists(MatchStrength::Role) && lists(MatchStrength::Session)
            }
            SubjectKind::User { .. } | SubjectKind::Service | SubjectKind::Federated => lists(MatchStrength::Direct),
        }
    }
}

impl CompiledPrincipal {
    fn new(pattern: &PrincipalPattern) -> Self {
        match pattern {
            PrincipalPattern::Anyone => Self::Anyone,
            PrincipalPattern::Account(account) => Self::Account(*account),
            PrincipalPattern::UniqueId(id) => Self::UniqueId(id.as_str().into()),
            PrincipalPattern::Service(host) => Self::Service(host.as_str().into()),
            PrincipalPattern::Federated(provider) => Self::Federated(provider.as_str().into()),
            PrincipalPattern::Arn(arn) => {
                let named = Named { arn: arn.as_str().into(), id: None };
                match Arn::parse(arn).and_then(|arn| arn.rest().split_once('/')) {
                    Some(("role", _)) => Self::Role(named),
                    Some(("assumed-role", _)) => Self::Session(named),
                    _ => Self::User(named),
                }
            }
        }
    }

    const fn named(&self) -> Option<&Named> {
        match self {
            Self::User(named) | Self::Role(named) | Self::Session(named) => Some(named),
            _ => None,
        }
    }

    fn covers(&self, subject: &Subject<'_>) -> Option<MatchStrength> {
        let (fits, strength) = match (self, subject.kind) {
            (Self::Anyone, _) => (true, MatchStrength::Anyone),
            (Self::Account(account), _) => (subject.account == Some(*account), MatchStrength::Account),
            (Self::User(user), SubjectKind::User { id }) => {
                (user.is(id, || user.arn.as_ref() == subject.arn), MatchStrength::Direct)
            }
            (Self::Role(role), SubjectKind::Session { role_id }) => {
                (role.is(role_id, || subject.is_session_of(&role.arn)), MatchStrength::Role)
            }
            (Self::Session(session), SubjectKind::Session { role_id }) => {
                (session.arn.as_ref() == subject.arn && session.is(role_id, || true), MatchStrength::Session)
            }
            (Self::UniqueId(known), SubjectKind::User { id }) => (id == Some(known.as_ref()), MatchStrength::Direct),
            (Self::UniqueId(known), SubjectKind::Session { role_id }) => {
                (role_id == Some(known.as_ref()), MatchStrength::Role)
            }
            (Self::Service(name), SubjectKind::Service) | (Self::Federated(name), SubjectKind::Federated) => {
                (name.as_ref() == subject.arn, MatchStrength::Direct)
            }
            _ => (false, MatchStrength::Account),
        };
        fits.then_some(strength)
    }
}

impl Named {
    /// Compares by unique ID if the caller has one, so that a principal recreated under the same name does not inherit
    /// the policy's permissions.
    fn is(&self, id: Option<&str>, by_name: impl FnOnce() -> bool) -> bool {
        match id {
            Some(_) => self.id.as_deref() == id,
            None => by_name(),
        }
    }
}
