//! The API as `proto/` declares it, for the service and for its fronts.
//!
//! The build script reads the files of `proto/` and writes an input for each request, a table of operations, and tables
//! of their messages. A front reads any request into its input by these tables, and writes any [`Output`]. So an
//! operation is declared once, and no front has code for it.
//!
//! Not here: protocols, which are the fronts' own, and the types of answers, which the service declares.

mod input;
mod output;
mod size;
mod table;
mod unsupported;

pub use input::{Input, RequestInput, Slot, Structure, Structures};
pub use output::{Entries, List, Output, Pairs, TellEntry, Told, Value, Writer, filled};
pub use size::{fitting, size};
pub use table::{Field, Kind, Message, Operation, Presence, Stream, recorded};
pub use unsupported::{ABSENT, Absent, AbsentInput, NoneThere, Subject};

include!(concat!(env!("OUT_DIR"), "/api.rs"));
