//! Environment files: the dotenv parser, the writers for dotenv, shell, PowerShell and Docker files, and variable names.
//!
//! Dotenv has no standard, and its readers disagree on many inputs. This crate rejects or flags what it cannot read or
//! write unambiguously. It does no I/O, and its errors never quote a value.

mod detect;
mod expand;
mod foreign;
mod format;
pub mod name;
mod parse;
mod storing;

pub use crate::detect::looks_like_dotenv;
pub use crate::expand::{Binding, Expansion, MAX_EXPANDED_BYTES, urlencode};
pub use crate::foreign::foreign_value;
pub use crate::format::{Format, FormatError, shell_quote};
pub use crate::parse::{Entry, ParseError, Problem, Warning, assignments, deferred, parse};
pub use crate::storing::{reference_warning, storage_warnings};
