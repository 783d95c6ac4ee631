//! The emulated AWS services and the differences between their protocols.
//!
//! One endpoint serves them all. The `X-Amz-Target` header or the form's `Version` selects the service, and the
//! signature must be scoped to it: a request signed for one service is never valid for another.

use http::HeaderMap;
use http::header::ACCEPT;
use types::ErrorCode;

/// An AWS service, as named in targets and signatures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AwsService {
    SecretsManager,
    Kms,
    Iam,
    Sts,
    CloudTrail,
    CloudWatch,
    Sns,
    Logs,
}

/// The wire protocol of a request. CloudWatch supports three protocols; every other service supports one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    /// AWS JSON 1.1.
    Json,
    /// AWS JSON 1.0.
    Json10,
    /// Smithy RPC v2 CBOR.
    Cbor,
    /// AWS Query: a form-encoded request with an XML response.
    Query,
}

/// The format of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    /// AWS JSON 1.1.
    AwsJson,
    /// AWS JSON 1.0.
    AwsJson10,
    Cbor,
    Xml,
    /// JSON with the same structure as the XML response.
    Json,
}

/// Returns whether the client accepts JSON responses.
pub(crate) fn accepts_json(headers: &HeaderMap) -> bool {
    let accepted = headers.get_all(ACCEPT).iter().filter_map(|value| value.to_str().ok());
    let mut types = accepted.flat_map(|value| value.split(',')).filter_map(|one| one.split(';').next());
    types.any(|one| one.trim().eq_ignore_ascii_case("application/json"))
}

impl AwsService {
    /// Returns the response format. STS responds in JSON instead of XML if the client accepts it.
    pub(crate) const fn format(self, protocol: Protocol, accepts_json: bool) -> Format {
        match (protocol, self) {
            (Protocol::Json10, Self::CloudWatch) => Format::AwsJson10,
            (Protocol::Json | Protocol::Json10, _) => Format::AwsJson,
            (Protocol::Cbor, _) => Format::Cbor,
            (Protocol::Query, Self::Sts) if accepts_json => Format::Json,
            (Protocol::Query, _) => Format::Xml,
        }
    }

    /// Returns the service name used in a signature's credential scope.
    pub(crate) const fn signing_name(self) -> &'static str {
        match self {
            Self::SecretsManager => "secretsmanager",
            Self::Kms => "kms",
            Self::Iam => "iam",
            Self::Sts => "sts",
            Self::CloudTrail => "cloudtrail",
            Self::CloudWatch => "monitoring",
            Self::Sns => "sns",
            Self::Logs => "logs",
        }
    }

    /// Returns whether the service is global. SDKs sign requests to a global service for `us-east-1` even if another
    /// region is configured. For STS, only older SDKs do this.
    pub(crate) const fn is_global(self) -> bool {
        matches!(self, Self::Iam | Self::Sts)
    }

    /// Returns the API version used in Query requests.
    pub(crate) const fn version(self) -> Option<&'static str> {
        match self {
            Self::SecretsManager | Self::Kms | Self::CloudTrail | Self::Logs => None,
            Self::CloudWatch => Some("2010-08-01"),
            Self::Sns => Some("2010-03-31"),
            Self::Iam => Some("2010-05-08"),
            Self::Sts => Some("2011-06-15"),
        }
    }

    /// Returns the XML namespace of responses.
    pub(crate) const fn namespace(self) -> &'static str {
        match self {
            Self::Sts => "https://sts.amazonaws.com/doc/2011-06-15/",
            Self::CloudWatch => "http://monitoring.amazonaws.com/doc/2010-08-01/",
            Self::Sns => "http://sns.amazonaws.com/doc/2010-03-31/",
            Self::Iam | Self::SecretsManager | Self::Kms | Self::CloudTrail | Self::Logs => {
                "https://iam.amazonaws.com/doc/2010-05-08/"
            }
        }
    }

    /// Returns the accepted `X-Amz-Target` prefixes, the part before the last dot.
    pub(crate) const fn target_prefixes(self) -> &'static [&'static str] {
        match self {
            Self::SecretsManager => &["secretsmanager"],
            // The original internal name of KMS.
            Self::Kms => &["TrentService"],
            // The Python SDK and the AWS CLI use the second prefix.
            Self::CloudTrail => &["CloudTrail_20131101", "com.amazonaws.cloudtrail.v20131101.CloudTrail_20131101"],
            Self::CloudWatch => &["GraniteServiceVersion20100801"],
            Self::Logs => &["Logs_20140328"],
            Self::Iam | Self::Sts | Self::Sns => &[],
        }
    }

    /// Returns the service for an `X-Amz-Target` prefix.
    pub(crate) fn of_target(prefix: &str) -> Option<Self> {
        let services = [Self::SecretsManager, Self::Kms, Self::CloudTrail, Self::CloudWatch, Self::Logs];
        services.into_iter().find(|service| service.target_prefixes().contains(&prefix))
    }

    /// Returns the service for a Query API version.
    pub(crate) fn of_version(version: &str) -> Option<Self> {
        [Self::Iam, Self::Sts, Self::CloudWatch, Self::Sns]
            .into_iter()
            .find(|service| service.version() == Some(version))
    }

    /// Returns this service's name for an error.
    pub(crate) const fn error_name(self, code: ErrorCode) -> &'static str {
        match self {
            Self::SecretsManager | Self::CloudTrail => code.aws_name(),
            Self::Kms => match code {
                ErrorCode::InternalService | ErrorCode::OutcomeUnknown => "KMSInternalException",
                _ => code.aws_name(),
            },
            // STS uses this name only for errors about session tags.
            Self::Sts if matches!(code, ErrorCode::InvalidParameter) => "InvalidParameterValue",
            Self::Iam | Self::Sts => query_error_name(code),
            Self::CloudWatch => match code {
                ErrorCode::InvalidParameter | ErrorCode::InvalidRequest => "InvalidParameterValue",
                ErrorCode::InvalidParameterCombination => "InvalidParameterCombination",
                ErrorCode::MissingParameter => "MissingParameter",
                ErrorCode::NotFound => "ResourceNotFound",
                ErrorCode::InvalidNextToken => "InvalidNextToken",
                ErrorCode::InternalService | ErrorCode::OutcomeUnknown => code.aws_name(),
                _ => query_error_name(code),
            },
            Self::Sns => match code {
                ErrorCode::InvalidParameter | ErrorCode::InvalidRequest | ErrorCode::InvalidNextToken => {
                    "InvalidParameter"
                }
                ErrorCode::NotFound => "NotFound",
                ErrorCode::ResourceNotFound => "ResourceNotFound",
                ErrorCode::AccessDenied => "AuthorizationError",
                ErrorCode::LimitExceeded => "TopicLimitExceeded",
                ErrorCode::InternalService | ErrorCode::OutcomeUnknown => "InternalError",
                _ => query_error_name(code),
            },
            Self::Logs => match code {
                ErrorCode::Validation | ErrorCode::InvalidRequest | ErrorCode::InvalidNextToken => {
                    "InvalidParameterException"
                }
                _ => code.aws_name(),
            },
        }
    }

    /// Returns the Query protocol's fault type for an error: `Sender` or `Receiver`.
    pub(crate) const fn fault_type(self, code: ErrorCode) -> &'static str {
        if self.http_status(code) >= 500 { "Receiver" } else { "Sender" }
    }

    pub(crate) const fn http_status(self, code: ErrorCode) -> u16 {
        match (self, code) {
            (
                Self::Iam | Self::Sts | Self::CloudWatch | Self::Sns,
                ErrorCode::AccessDenied
                | ErrorCode::UnrecognizedClient
                | ErrorCode::InvalidSignature
                | ErrorCode::MissingAuthenticationToken
                | ErrorCode::ExpiredToken,
            ) => 403,
            (Self::Iam, ErrorCode::LimitExceeded) => 409,
            (Self::Sns, ErrorCode::LimitExceeded) => 403,
            (Self::CloudWatch | Self::Sns, ErrorCode::NotFound | ErrorCode::ResourceNotFound) => 404,
            _ => code.http_status(),
        }
    }

    /// Returns whether an error uses the key `Message` instead of `message`. Secrets Manager and CloudTrail capitalize
    /// the key for their modelled errors; KMS never does.
    pub(crate) const fn capitalizes_message_key(self, code: ErrorCode) -> bool {
        match self {
            Self::SecretsManager | Self::CloudTrail => code.is_modelled(),
            Self::Kms | Self::Iam | Self::Sts | Self::CloudWatch | Self::Sns | Self::Logs => false,
        }
    }
}

/// Returns an error's shape name in CloudWatch's model. JSON and CBOR bodies carry this name, and a header carries the
/// Query name.
pub(crate) const fn cloudwatch_shape(code: ErrorCode) -> &'static str {
    match code {
        ErrorCode::InvalidParameter | ErrorCode::InvalidRequest => "InvalidParameterValueException",
        ErrorCode::NotFound => "ResourceNotFound",
        ErrorCode::InvalidNextToken => "InvalidNextToken",
        ErrorCode::LimitExceeded => "LimitExceededFault",
        ErrorCode::InternalService | ErrorCode::OutcomeUnknown => "InternalServiceFault",
        _ => code.aws_name(),
    }
}

/// Returns an error's name in the Query services, which mostly omit the `Exception` suffix.
const fn query_error_name(code: ErrorCode) -> &'static str {
    match code {
        ErrorCode::AccessDenied => "AccessDenied",
        ErrorCode::UnrecognizedClient => "InvalidClientTokenId",
        ErrorCode::InvalidSignature => "SignatureDoesNotMatch",
        ErrorCode::MissingAuthenticationToken => "MissingAuthenticationToken",
        ErrorCode::IncompleteSignature => "IncompleteSignature",
        ErrorCode::ExpiredToken => "ExpiredToken",
        ErrorCode::ExpiredIdentityToken => "ExpiredTokenException",
        ErrorCode::Throttling => "Throttling",
        ErrorCode::UnknownOperation => "InvalidAction",
        ErrorCode::Serialization => "MalformedInput",
        ErrorCode::Validation => "ValidationError",
        ErrorCode::InvalidParameter | ErrorCode::InvalidRequest => "InvalidInput",
        ErrorCode::LimitExceeded => "LimitExceeded",
        ErrorCode::MalformedPolicyDocument => "MalformedPolicyDocument",
        ErrorCode::InternalService | ErrorCode::OutcomeUnknown => "ServiceFailure",
        ErrorCode::RequestTooLarge => "RequestEntityTooLarge",
        ErrorCode::RequestTimeout => "RequestTimeout",
        _ => code.aws_name(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn audit_lookup_accepts_every_wire_error_name() {
        let services = [
            (AwsService::SecretsManager, "secretsmanager:X"),
            (AwsService::Kms, "kms:X"),
            (AwsService::Iam, "iam:X"),
            (AwsService::Sts, "sts:X"),
            (AwsService::CloudTrail, "cloudtrail:X"),
            (AwsService::CloudWatch, "cloudwatch:X"),
            (AwsService::Sns, "sns:X"),
            (AwsService::Logs, "logs:X"),
        ];
        for code in ErrorCode::ALL.iter().copied() {
            let names = services.map(|(service, action)| (service.error_name(code), action));
            for (name, action) in names.into_iter().chain([(cloudwatch_shape(code), "cloudwatch:X")]) {
                assert!(audit::matches_error_name(name, code.aws_name(), action), "{name} of {action}");
            }
        }
    }
}
