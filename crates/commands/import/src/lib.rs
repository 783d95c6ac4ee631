//! Imports secrets from Vault, AWS Secrets Manager, dotenv files and JSON files.
//!
//! An import has three phases. A [`source`] reads everything into memory, [`Plan::new`] compares it with the cluster
//! without changing anything, and [`Plan::apply`] writes. No state is kept between runs: the version IDs in the cluster
//! show how far an earlier run got. IDs are visible to callers who cannot read values, so they are never derived from
//! one.
//!
//! The crate prints nothing and reads no settings. Its reports and errors never contain a value or a credential.

mod backoff;
mod decide;
mod destination;
mod gone;
mod merge;
mod plan;
mod prefetch;
mod prepare;
mod progress;
mod report;
mod resource_policy;
mod secret;
pub mod source;
mod value;
mod variables;

pub use crate::decide::OnConflict;
pub use crate::plan::{Options, Plan};
pub use crate::prepare::Naming;
pub use crate::progress::Progress;
pub use crate::report::{Action, Outcome, Report};
pub use crate::secret::Entry;
pub use crate::variables::Layout;
