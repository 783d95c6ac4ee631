//! The generated messages of `conclave.trail.v1`.

#[allow(
    missing_docs,
    missing_debug_implementations,
    unreachable_pub,
    unused_qualifications,
    clippy::all,
    reason = "generated code; messages omit `Debug`, which would expose names"
)]
mod generated {
    include!(concat!(env!("OUT_DIR"), "/conclave.trail.v1.rs"));
}

pub(crate) use generated::*;
