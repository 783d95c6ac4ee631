//! Tests of secret rotation.

mod engine;
mod interrupted;
mod rotate_secret;
