//! The generated messages of `conclave.trail.v1`.

#[allow(
    missing_docs,
    missing_debug_implementations,
    unreachable_pub,
    unused_qualifications,
    clippy::all,
    reason = "generated; no message has a `Debug`, which would show names"
)]
mod generated {
    include!(concat!(env!("OUT_DIR"), "/conclave.trail.v1.rs"));
}

pub(crate) use generated::*;
