//! Encryption keys, aliases, grants and rewrapping.

mod aliases;
mod grants;
mod keys_random;
mod kinds;
mod lifecycle;
mod rewrap;
