//! Starting a new cluster epoch, by a restore from a backup or by a recovery from a surviving node, and fencing the
//! nodes of the previous epoch.
//!
//! The `state` crate decides what the new epoch's state contains.

pub(crate) mod fencing;
pub(crate) mod first_node;
pub(crate) mod recovery_dir;
pub(crate) mod recovery_plan;
pub(crate) mod stored_node;
