//! The wire protocol: messages and services generated from `proto/`, and their conversions to and from [`types`].
//!
//! This crate is kept small so that applications can link it. The on-disk format is a separate schema, defined in the
//! `storage` crate.

pub use prost;
pub use prost_types;
pub use tonic;

mod codec;
mod error;
mod list_limits;
mod method;
mod sensitive;
mod time;

pub use error::{WireError, from_wire_error, status_reason, to_wire_error};
pub use list_limits::check_entry_limit;
pub use method::Method;
pub use time::{from_wire_time, to_wire_time};

macro_rules! packages {
    ($($name:ident: $package:literal;)+) => {$(
        #[doc = concat!("`", $package, "`.")]
        pub mod $name {
            #[allow(
                missing_debug_implementations,
                missing_docs,
                unreachable_pub,
                unused_qualifications,
                clippy::all,
                reason = "generated"
            )]
            pub mod v1 {
                tonic::include_proto!($package);
            }
        }
    )+};
}

packages! {
    secrets: "conclave.secrets.v1";
    keys: "conclave.keys.v1";
    identity: "conclave.identity.v1";
    cluster: "conclave.cluster.v1";
    rotator: "conclave.rotator.v1";
    rotations: "conclave.rotations.v1";
    audit: "conclave.audit.v1";
    console: "conclave.console.v1";
    monitoring: "conclave.monitoring.v1";
    topics: "conclave.topics.v1";
    logs: "conclave.logs.v1";
    raft: "conclave.raft.v1";
}

/// An encoded `google.protobuf.FileDescriptorSet` describing all client and rotator services.
pub const FILE_DESCRIPTOR_SET: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/declarations.bin"));

/// Metadata key for the region of a request.
pub const REGION_METADATA: &str = "conclave-region";

/// Metadata key for the session token. The token is valid only on connections that use the same certificate as when the
/// session was created.
pub const SESSION_TOKEN_METADATA: &str = "conclave-session-token";

/// Metadata key for the request ID, present in both successful and error responses.
pub const REQUEST_ID_METADATA: &str = "conclave-request-id";

/// The domain of `google.rpc.ErrorInfo` in error details.
pub const ERROR_DOMAIN: &str = "conclave";
