//! Rotation configuration and rotation jobs.

mod config;
mod jobs;
mod pending;
mod resets;
mod rollback_model;
