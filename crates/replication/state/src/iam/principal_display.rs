//! Renders the principals in stored policies and grants for API responses.
//!
//! A stored policy keeps the ARN of a user or role even after another principal has taken that name. As on AWS, the
//! returned text replaces the ARN of a deleted principal with its unique ID, and that of a renamed principal with its
//! new ARN. Users and tools can then see that the policy needs to be updated.
//!
//! Principals in other accounts are returned as written, because an account must not learn what happens to them.

use std::sync::Arc;

use policy::{Policy, PrincipalPattern, Principals, replace_principals};
use types::{AccountId, UniqueId};

use super::policy_document::{Document, is_cross_account};
use crate::kms::Grant;
use crate::state::State;

impl State {
    /// Returns the text of one of `account`'s policies, with renamed and deleted principals substituted.
    pub fn render_policy(&self, account: AccountId, document: &Document) -> Arc<str> {
        let principals = document.principals().iter();
        let changed: Vec<(&str, String)> = principals
            .filter(|(arn, id)| !is_cross_account(arn, account) && self.id_of_arn(arn) != Some(*id))
            .map(|(arn, id)| (&**arn, self.arn_or_id(id)))
            .collect();
        if changed.is_empty() {
            return document.text().clone();
        }
        let other = |given: &str| changed.iter().find(|(arn, _)| *arn == given).map(|(_, shown)| shown.clone());
        replace_principals(document.text(), other).into()
    }

    /// Returns the display form of the principal `arn` in `grant`. If the principal is renamed, the grant becomes
    /// unusable and shows the principal's unique ID instead.
    pub fn render_grant_principal<'g>(&self, grant: &'g Grant, arn: &'g str) -> &'g str {
        let named = grant.principals.iter().find(|(known, _)| **known == *arn);
        let is_known = self.uid_of_arn(arn).is_some_and(|number| number < grant.uid);
        named.filter(|_| !is_known).map_or(arn, |(_, id)| id.as_str())
    }

    /// Returns the first unique ID in a new policy that does not belong to an existing user or role.
    pub fn unknown_principal_id<'p>(&self, policy: &'p Policy) -> Option<&'p str> {
        let patterns = policy.statements().iter().filter_map(|statement| statement.principals.as_ref());
        let ids = patterns.flat_map(|(Principals::Are(patterns) | Principals::AreNot(patterns))| patterns);
        ids.filter_map(|pattern| match pattern {
            PrincipalPattern::UniqueId(id) => Some(id.as_str()),
            _ => None,
        })
        .find(|id| UniqueId::parse(id).is_none_or(|id| self.user(&id).is_none() && self.role(&id).is_none()))
    }

    fn arn_or_id(&self, id: &UniqueId) -> String {
        self.user(id).map_or_else(|| id.to_string(), |user| user.arn())
    }
}
