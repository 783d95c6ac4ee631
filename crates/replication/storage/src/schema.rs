//! Generated protobuf messages of `conclave.storage.v1`.

#[allow(
    missing_docs,
    missing_debug_implementations,
    unreachable_pub,
    unused_qualifications,
    clippy::all,
    reason = "generated code; messages omit `Debug` so that their contents cannot be logged"
)]
mod generated {
    include!(concat!(env!("OUT_DIR"), "/conclave.storage.v1.rs"));
}

pub(crate) use generated::*;

/// The format version of every top-level message in this package.
pub(crate) const FORMAT: u32 = 1;
