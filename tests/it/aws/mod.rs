//! Compatibility with the AWS APIs: Secrets Manager, KMS, IAM, STS and CloudWatch.

mod cloudwatch;
mod iam;
mod kms;
mod last_accessed;
pub(crate) mod model;
mod replica_secrets;
mod resource_policies;
mod roles;
mod sdk_coverage;
mod secrets;
mod signing;
mod sigv4;
mod sts;
mod traces;
mod web_identity;
