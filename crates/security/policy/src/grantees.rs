//! The principals to which a resource policy can grant access by itself.

use std::collections::BTreeSet;

use crate::action::Action;
use crate::compiled::RequestAction;
use crate::document::{Effect, Policy};

/// An upper bound on the users and roles that a resource policy allows without the help of an identity policy.
#[derive(Debug, Default)]
pub struct Grantees<'a> {
    /// Whether a statement applies to principals that it does not name.
    pub has_anyone: bool,
    /// Unique IDs. A session counts as its role.
    pub ids: BTreeSet<&'a str>,
    /// Whether a statement names an account, whose identity policies can then allow further principals.
    pub delegates: bool,
}

impl Policy {
    /// Returns the grantees of the Allow statements that cover `action`, whatever their resources and conditions. An
    /// account is not a grantee, because naming it only delegates to its identity policies.
    pub fn grantees(&self, action: Action) -> Grantees<'_> {
        let mut grantees = Grantees::default();
        let Some(action) = RequestAction::parse(action.name()) else { return grantees };
        for statement in self.compiled.statements() {
            if let Some(principals) = &statement.principals
                && statement.effect == Effect::Allow
                && statement.actions.has(&action)
            {
                grantees.has_anyone |= principals.covers_unnamed();
                grantees.ids.extend(principals.ids());
                grantees.delegates |= principals.has_account();
            }
        }
        grantees
    }
}
