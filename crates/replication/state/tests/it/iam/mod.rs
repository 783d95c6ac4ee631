//! Accounts, identities and sessions.

mod accounts;
mod identities;
mod identities_random;
mod revocation_limits;
mod sessions;
