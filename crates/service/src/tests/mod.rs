//! The use cases over a cluster in one process: `apply` is the real one, only the log is missing.

mod admin;
mod cloudwatch;
mod console;
mod iam;
mod kms;
mod pipeline;
mod rotation;
mod secrets;
mod sts;
mod support;
