//! Scopes of actions whose one name covers both harmless and dangerous requests.
//!
//! A scope is the value of a condition key rather than an action of its own. A policy that names the action, in
//! `Allow`, `Deny` or `NotAction`, therefore covers all of its scopes.

use crate::action::{Action, Tier};

macro_rules! scopes {
    ($($(#[$doc:meta])* $variant:ident = $action:ident, $tier:ident;)+) => {
        /// A part of an action that has a tier of its own.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Scope {
            $($(#[$doc])* $variant,)+
        }

        impl Scope {
            /// All scopes.
            pub const ALL: &'static [Self] = &[$(Self::$variant,)+];

            /// The value of [`Scope::KEY`] in requests of this scope.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => stringify!($variant),)+ }
            }

            /// The action that this scope is a part of.
            pub const fn action(self) -> Action {
                match self { $(Self::$variant => Action::$action,)+ }
            }

            /// The privilege that requests of this scope need.
            pub const fn tier(self) -> Tier {
                match self { $(Self::$variant => Tier::$tier,)+ }
            }
        }
    };
}

scopes! {
    /// Start a new barrier term.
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
    /// The condition key.
    pub const KEY: &'static str = "conclave:Scope";

    /// Returns whether only the root principal may make such a request, whatever the policies say. An unseal provider
    /// decrypts every backup, including root's access keys.
    pub const fn is_root_only(self) -> bool {
        matches!(self, Self::AddProvider)
    }
}
