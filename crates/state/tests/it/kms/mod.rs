//! Encryption keys, aliases, grants and rewrapping.

mod aliases;
mod grants;
mod keys_random;
mod lifecycle;
mod rewrap;
