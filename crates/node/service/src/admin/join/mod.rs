//! Join tokens: the operations that manage them, and their redemption by a joining node.
//!
//! After a token is redeemed, `consensus` adds the node to the cluster.

mod redemption;
pub(crate) mod token;
pub(crate) mod use_cases;
