//! The services of AWS that this front speaks for, and the differences between their protocols.
//!
//! One endpoint serves them all. The target of a request, or the version in its form, says which service is meant, and
//! the signature must be scoped to that service: a request that was signed for one service is never good for another.

use http::HeaderMap;
use http::header::ACCEPT;
use types::ErrorCode;

/// A service, as targets and signatures name it.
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

/// Protocol of a request. CloudWatch has three, and every other service one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    /// AWS JSON 1.1.
    Json,
    /// AWS JSON 1.0.
    Json10,
    /// Smithy's RPC v2 in CBOR.
    Cbor,
    /// A form, answered in XML.
    Query,
}

/// Format of an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    /// AWS JSON 1.1.
    AwsJson,
    /// AWS JSON 1.0.
    AwsJson10,
    /// CBOR.
    Cbor,
    /// XML.
    Xml,
    /// The members of the XML, in JSON.
    Json,
}

/// Returns whether a client accepts answers in JSON.
pub(crate) fn accepts_json(headers: &HeaderMap) -> bool {
    let accepted = headers.get_all(ACCEPT).iter().filter_map(|value| value.to_str().ok());
    let mut types = accepted.flat_map(|value| value.split(',')).filter_map(|one| one.split(';').next());
    types.any(|one| one.trim().eq_ignore_ascii_case("application/json"))
}

impl AwsService {
    /// Format of its answers. STS has two, and a client that accepts JSON gets it.
    pub(crate) const fn format(self, protocol: Protocol, accepts_json: bool) -> Format {
        match (protocol, self) {
            (Protocol::Json10, Self::CloudWatch) => Format::AwsJson10,
            (Protocol::Json | Protocol::Json10, _) => Format::AwsJson,
            (Protocol::Cbor, _) => Format::Cbor,
            (Protocol::Query, Self::Sts) if accepts_json => Format::Json,
            (Protocol::Query, _) => Format::Xml,
        }
    }

    /// Name in the scope of a signature.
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

    /// Returns whether the service is the same in all regions. SDKs sign for such a service in the first region of AWS,
    /// even if another region is configured; for STS only the older ones do.
    pub(crate) const fn is_global(self) -> bool {
        matches!(self, Self::Iam | Self::Sts)
    }

    /// The version of its API in forms.
    pub(crate) const fn version(self) -> Option<&'static str> {
        match self {
            Self::SecretsManager | Self::Kms | Self::CloudTrail | Self::Logs => None,
            Self::CloudWatch => Some("2010-08-01"),
            Self::Sns => Some("2010-03-31"),
            Self::Iam => Some("2010-05-08"),
            Self::Sts => Some("2011-06-15"),
        }
    }

    /// The namespace of its answers in XML.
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

    /// Parts of its targets before the last dot.
    pub(crate) const fn target_prefixes(self) -> &'static [&'static str] {
        match self {
            Self::SecretsManager => &["secretsmanager"],
            // The name that KMS had before it was one.
            Self::Kms => &["TrentService"],
            // The second one is that of Python's SDK and of the AWS CLI.
            Self::CloudTrail => &["CloudTrail_20131101", "com.amazonaws.cloudtrail.v20131101.CloudTrail_20131101"],
            Self::CloudWatch => &["GraniteServiceVersion20100801"],
            Self::Logs => &["Logs_20140328"],
            Self::Iam | Self::Sts | Self::Sns => &[],
        }
    }

    /// The service of a target's first part.
    pub(crate) fn of_target(prefix: &str) -> Option<Self> {
        let services = [Self::SecretsManager, Self::Kms, Self::CloudTrail, Self::CloudWatch, Self::Logs];
        services.into_iter().find(|service| service.target_prefixes().contains(&prefix))
    }

    /// The service that has that version in forms.
    pub(crate) fn of_version(version: &str) -> Option<Self> {
        [Self::Iam, Self::Sts, Self::CloudWatch, Self::Sns]
            .into_iter()
            .find(|service| service.version() == Some(version))
    }

    /// Name of an error.
    pub(crate) const fn error_name(self, code: ErrorCode) -> &'static str {
        match self {
            Self::SecretsManager | Self::CloudTrail => code.aws_name(),
            Self::Kms => match code {
                ErrorCode::InternalService | ErrorCode::OutcomeUnknown => "KMSInternalException",
                _ => code.aws_name(),
            },
            // Of all errors of STS, those about the tags of a session have this name.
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

    /// The side that an error is the fault of, in the words of the services that speak in forms.
    pub(crate) const fn at_fault(self, code: ErrorCode) -> &'static str {
        if self.http_status(code) >= 500 { "Receiver" } else { "Sender" }
    }

    /// The HTTP status of an error.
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

    /// Returns whether it spells the message of an error with a capital: Secrets Manager and CloudTrail do for those of
    /// their models, and KMS never.
    pub(crate) const fn spells_message_with_capital(self, code: ErrorCode) -> bool {
        match self {
            Self::SecretsManager | Self::CloudTrail => code.is_modelled(),
            Self::Kms | Self::Iam | Self::Sts | Self::CloudWatch | Self::Sns | Self::Logs => false,
        }
    }
}

/// The name of an error's shape in CloudWatch's model. Its JSON and its CBOR have that, and a header has the name of
/// the forms.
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

/// The services that speak in forms have names without `Exception` for what the others call the same.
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
    fn audit_lookup_accepts_every_error_name_that_a_client_sees() {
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
                assert!(audit::names_error(name, code.aws_name(), action), "{name} of {action}");
            }
        }
    }
}
