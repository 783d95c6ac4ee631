//! Errors for AWS operations and services that Conclave does not implement.
//!
//! These messages must never suggest a setting that would route requests meant for Conclave to AWS, because those
//! requests carry secret values and tokens.

use types::{ApiError, ErrorCode};

use crate::aws_service::AwsService;

/// Maximum length of a name that may be echoed in an error message.
const MAX_QUOTED_BYTES: usize = 64;

const OTHER_SERVICE: &str = "Conclave implements only Secrets Manager, KMS, IAM, STS, CloudTrail, CloudWatch, \
                             CloudWatch Logs and SNS. If the program needs another service, keep AWS_ENDPOINT_URL and \
                             give that service an endpoint of its own, such as AWS_ENDPOINT_URL_SSM.";

/// Returns the error for a JSON or CBOR request. `target` is `None` for a service that Conclave does not implement.
pub(crate) fn unknown_target(target: Option<(AwsService, &str)>) -> ApiError {
    let message = match target {
        Some((service, name)) => {
            let name = if may_quote(name) { name } else { "with that name" };
            format!("Conclave has no operation {name} in {}.{}", service.signing_name(), reason(service, name))
        }
        None => format!("The X-Amz-Target header does not name a Conclave operation. {OTHER_SERVICE}"),
    };
    ApiError::new(ErrorCode::UnknownOperation, message)
}

/// Returns the error for a Query protocol request. The first sentence matches AWS's message.
pub(crate) fn unknown_query_action(action: &str, version: &str) -> ApiError {
    let mut message = match may_quote(action) && may_quote(version) {
        true => format!("Could not find operation {action} for version {version}"),
        false => "Could not find the operation for the version".to_owned(),
    };
    if AwsService::of_version(version).is_none() {
        message = format!("{message}. {OTHER_SERVICE}");
    }
    ApiError::new(ErrorCode::UnknownOperation, message)
}

/// Returns a sentence, with a leading space, that explains why an operation is unsupported. Returns an empty string if
/// there is no known reason.
fn reason(service: AwsService, operation: &str) -> &'static str {
    match (service, operation) {
        (AwsService::Kms, "Decapsulate" | "DeriveSharedSecret" | "Encapsulate") => {
            " Key agreement and key encapsulation are not supported."
        }
        (AwsService::Kms, "GenerateDataKeyPair" | "GenerateDataKeyPairWithoutPlaintext") => {
            " Data key pairs are not supported. Create a signing key instead."
        }
        (AwsService::Kms, "DeleteImportedKeyMaterial" | "GetParametersForImport" | "ImportKeyMaterial") => {
            " The cluster generates all key material; importing it is not supported."
        }
        (AwsService::Kms, "ReplicateKey" | "UpdatePrimaryRegion") => " Each key belongs to one region.",
        (AwsService::Kms, "GetKeyLastUsage") => " Use `conclave audit lookup` to see when a key was used.",
        (AwsService::Kms, _) if operation.contains("CustomKeyStore") => " Custom key stores are not supported.",
        (AwsService::Logs, _) => {
            " The only log group is the audit trail, conclave/cloudtrail. It is read-only; search it with FilterLogEvents."
        }
        (AwsService::CloudTrail, _) => " Search the audit trail with LookupEvents.",
        _ => "",
    }
}

/// Returns whether `text` from the request is safe to echo in an error.
fn may_quote(text: &str) -> bool {
    text.len() <= MAX_QUOTED_BYTES && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unsupported_operation_explains_without_endpoint_advice() {
        for (service, name, reason) in [
            (AwsService::Kms, "DeriveSharedSecret", "not supported"),
            (AwsService::Kms, "DescribeCustomKeyStores", "Custom key stores are not supported"),
            (AwsService::Logs, "StartQuery", "FilterLogEvents"),
            (AwsService::CloudWatch, "PutDashboard", "monitoring"),
        ] {
            let message = unknown_target(Some((service, name))).message;
            assert!(message.contains(name) && message.contains(reason) && !message.contains("AWS_"), "{message}");
        }
        assert!(!unknown_query_action("AssumeRoleWithSAML", "2011-06-15").message.contains("AWS_"));
        assert!(!unknown_target(Some((AwsService::Kms, "<script>"))).message.contains("script"));
    }

    #[test]
    fn other_service_advice_keeps_default_endpoint() {
        for error in [unknown_target(None), unknown_query_action("DescribeInstances", "2016-11-15")] {
            assert!(error.message.contains("keep AWS_ENDPOINT_URL and"), "{error}");
        }
    }
}
