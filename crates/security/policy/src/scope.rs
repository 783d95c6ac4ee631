//! Scopes, which subdivide actions that cover both harmless and dangerous requests.
//!
//! A scope is the value of a condition key rather than an action of its own. A policy that names the action, in
//! `Allow`, `Deny` or `NotAction`, therefore covers all of its scopes.

use crate::action::{Action, Tier};

macro_rules! scopes {
    ($($(#[$doc:meta])* $variant:ident = $action:ident, $tier:ident;)+) => {
        /// A subset of an action's requests that has its own privilege tier.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Scope {
            $($(#[$doc])* $variant,)+
        }

        impl Scope {
            pub const ALL: &'static [Self] = &[$(Self::$variant,)+];

            /// Returns the value of [`Scope::KEY`] for requests in this scope.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => stringify!($variant),)+ }
            }

            pub const fn action(self) -> Action {
                match self { $(Self::$variant => Action::$action,)+ }
            }

            /// Returns the privilege tier that requests in this scope require.
            pub const fn tier(self) -> Tier {
                match self { $(Self::$variant => Tier::$tier,)+ }
            }
        }
    };
}

scopes! {
    /// Start a new barrier key term.
    RotateBarrier = ChangeKeyring, Operator;
    /// Replace the root key.
    RotateRoot = ChangeKeyring, Root;
    /// Add an unseal provider.
    AddProvider = ChangeKeyring, Root;
    /// Remove an unseal provider.
    RemoveProvider = ChangeKeyring, Root;
    /// Report the usage of the caller's account.
    OwnAccount = DescribeUsage, Reader;
    /// Report the usage of all accounts.
    AllAccounts = DescribeUsage, Operator;
}

impl Scope {
    pub const KEY: &'static str = "conclave:Scope";

    /// Returns whether only the root principal may make such a request, regardless of policies. An unseal provider can
    /// decrypt every backup, including root's access keys.
    pub const fn is_root_only(self) -> bool {
        matches!(self, Self::AddProvider)
    }
}
