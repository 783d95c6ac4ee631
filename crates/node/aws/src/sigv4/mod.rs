//! Verification of AWS Signature Version 4 (SigV4) in the `Authorization` header.
//!
//! [`SignedRequest::parse`] performs every check that needs no secret. Once the service has looked up the access key,
//! only one HMAC and a constant-time comparison remain. The rules follow "Create a signed AWS API request" in the IAM
//! User Guide, for services other than S3. The tests use the vectors of the AWS test suite and the AWS SDK's signer.

mod authorization;
#[cfg(test)]
pub(crate) mod aws_signer;
mod canonical;
#[cfg(test)]
mod differential;
#[cfg(test)]
mod proptests;
mod signed_date;
mod signed_request;
mod signing_keys;
#[cfg(test)]
mod vectors;

#[cfg(any(test, fuzzing))]
pub(crate) use canonical::canonical_lines;
pub(crate) use signed_request::{ExpectedScope, ReceivedRequest, SignedRequest};
pub(crate) use signing_keys::SigningKeys;
