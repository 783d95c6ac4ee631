//! Maps request types to their gRPC methods, for use by clients.

use prost::Message;

/// The request message of a unary RPC.
pub trait Method: Message + 'static {
    type Response: Message + Default;
    /// The request path, `/package.Service/Method`.
    const PATH: &'static str;
}

include!(concat!(env!("OUT_DIR"), "/methods.rs"));
