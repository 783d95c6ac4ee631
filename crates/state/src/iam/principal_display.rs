//! Principals in stored policies and grants, as they are shown.
//!
//! A policy goes on naming a user or a role by its ARN after another one has got the name. As on AWS, the text that is
//! shown then has the unique id of the one that is gone in the place of the ARN, and the new ARN of one that was
//! renamed. So people and tools see that the policy must be put again.
//!
//! Principals of other accounts are shown as they were written: an account must not learn what becomes of them.

use std::sync::Arc;

use policy::{Policy, PrincipalPattern, Principals, replace_principals};
use types::{AccountId, UniqueId};

use super::policy_document::{Document, is_of_another};
use crate::kms::Grant;
use crate::state::State;

impl State {
    /// The text of a policy of an account.
    pub fn shown(&self, account: AccountId, document: &Document) -> Arc<str> {
        let principals = document.principals().iter();
        let changed: Vec<(&str, String)> = principals
            .filter(|(arn, id)| !is_of_another(arn, account) && self.id_of_arn(arn) != Some(*id))
            .map(|(arn, id)| (&**arn, self.arn_or_id(id)))
            .collect();
        if changed.is_empty() {
            return document.text().clone();
        }
        let other = |given: &str| changed.iter().find(|(arn, _)| *arn == given).map(|(_, shown)| shown.clone());
        replace_principals(document.text(), other).into()
    }

    /// A principal of a grant, which the grant names by that ARN. A grant does not follow a name: after a change of the
    /// name it is of no use to anybody, and shows the id.
    pub fn shown_principal<'g>(&self, grant: &'g Grant, arn: &'g str) -> &'g str {
        let named = grant.principals.iter().find(|(known, _)| **known == *arn);
        let is_known = self.number_of_arn(arn).is_some_and(|number| number < grant.uid);
        named.filter(|_| !is_known).map_or(arn, |(_, id)| id.as_str())
    }

    /// The unique id of a user or a role that a new policy names and that does not exist.
    pub fn gone_principal<'p>(&self, policy: &'p Policy) -> Option<&'p str> {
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
