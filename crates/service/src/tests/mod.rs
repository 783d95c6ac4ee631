//! Tests of the use cases against an in-process cluster, with the real `apply` but no Raft log.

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
