//! The wire: generated messages and services of `proto/`, and their conversions to [`types`].
//!
//! Light enough for a service to link. What is written to disk is another schema and lives in `storage`.

pub use prost;
pub use prost_types;
pub use tonic;

mod codec;
mod error;
mod list_limits;
mod method;
mod sensitive;
mod time;

pub use error::{WireError, from_wire_error, to_wire_error};
pub use list_limits::must_be_bounded;
pub use method::Method;
pub use time::{from_wire_time, to_wire_time};

macro_rules! packages {
    ($($name:ident: $package:literal;)+) => {$(
        #[doc = concat!("`", $package, "`.")]
        pub mod $name {
            /// Version 1.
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

/// The declarations of all services for clients and rotators, a `google.protobuf.FileDescriptorSet`.
pub const DECLARATIONS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/declarations.bin"));

/// The metadata key that names the region of a call.
pub const REGION_METADATA: &str = "conclave-region";

/// The metadata key of the token of a session, on connections with the certificate that it was begun with.
pub const SESSION_TOKEN_METADATA: &str = "conclave-session-token";

/// The metadata key under which an answer, good or bad, carries the id of its request.
pub const REQUEST_ID_METADATA: &str = "conclave-request-id";

/// The domain of `google.rpc.ErrorInfo` in error details.
pub const ERROR_DOMAIN: &str = "conclave";
