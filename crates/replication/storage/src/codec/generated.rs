//! Conversions that the build script generates from the schema.

#![allow(
    clippy::all,
    unused_qualifications,
    unused_variables,
    reason = "generated code; some conversions do not use the field name"
)]

use state::*;
use types::*;

use super::DecodeError;
use super::convert::{Field, InSchema, required};
use crate::head::Head;
use crate::log::LogId;
use crate::schema as pb;

include!(concat!(env!("OUT_DIR"), "/conversions.rs"));
