//! Environment files: the dotenv parser, the writers for dotenv, shell, PowerShell and Docker files, and variable names.
//!
//! Dotenv has no standard, and its readers disagree on many inputs. This crate rejects what it cannot read or
//! write unambiguously. It does no I/O, and its errors never quote a value.

mod ambiguity;
mod detect;
mod expand;
mod foreign;
mod format;
pub mod name;
mod parse;
mod storing;
pub mod url;

pub use crate::ambiguity::Ambiguity;
pub use crate::detect::looks_like_dotenv;
pub use crate::expand::{Expansion, MAX_EXPANDED_BYTES, Text};
pub use crate::foreign::foreign_value;
pub use crate::format::{Format, FormatError, shell_quote};
pub use crate::parse::{Entry, MAX_ITEMS, ParseError, Problem, deferred};
pub use crate::storing::{assignments, parse, reference_warning};
pub use crate::url::urlencode;
