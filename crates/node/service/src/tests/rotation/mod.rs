//! Tests of secret rotation.

mod consumers;
mod engine;
mod interrupted;
mod retirement;
mod rotate_secret;
mod site;
mod status;
mod workers;
