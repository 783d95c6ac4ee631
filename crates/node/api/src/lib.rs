//! The API declared in `proto/`, shared by the service and its frontends.
//!
//! The build script generates an input type for each request, a table of operations, and descriptors of their messages.
//! A frontend uses these tables to decode any request, and can encode any [`Output`]. Each operation is therefore
//! declared once and needs no frontend code.
//!
//! Wire protocols belong to the frontends, and response types to the service.

mod input;
mod output;
mod size;
mod table;
mod unsupported;

pub use input::{Input, RequestInput, Slot, Structure, Structures};
pub use output::{EncodeEntry, Entries, List, Output, Pairs, ToValue, Value, Writer, omit_if_empty};
pub use size::{count_fitting, size};
pub use table::{Field, Kind, Message, Operation, Presence, Stream, recorded};
pub use unsupported::{ABSENT, Absent, AbsentInput, StubResponse, Subject};

include!(concat!(env!("OUT_DIR"), "/api.rs"));
