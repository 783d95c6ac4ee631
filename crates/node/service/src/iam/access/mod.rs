//! Access by path: the operations behind `conclave access` and the console's forms.
//!
//! Nothing here is stored or evaluated specially. Grants live in ordinary managed policies, and every change is a series
//! of ordinary IAM calls that the node makes as the caller.

mod classes;
mod document;
mod grants;
mod identity;
mod listing;
mod path;
mod principals;
mod reach;
mod recheck;
mod remedies;
mod removal;
pub(crate) mod repetition;
mod review;
mod steps;
mod survey;
mod trust;

pub(crate) use listing::{ListAccessGrants, ListPathAccess};
pub(crate) use principals::ListAllowedPrincipals;
pub use recheck::AccessChange;
