//! Error code aliases. A record stores one error code, but the name that a client sees depends on the service.

use types::ErrorCode;

/// Error names that differ from the recorded code by more than a suffix, with the services that use them. An empty
/// service list matches every service, since an unauthenticated request might not specify a service.
const ALIASES: &[(&str, &[ErrorCode], &[&str])] = {
    use ErrorCode::*;
    &[
        ("AuthorizationError", &[AccessDenied], &["sns"]),
        ("ExpiredTokenException", &[ExpiredIdentityToken], &[]),
        ("InternalError", &[InternalService], &["sns"]),
        ("InvalidAction", &[UnknownOperation], &[]),
        ("InvalidClientTokenId", &[UnrecognizedClient], &[]),
        ("InvalidInput", &[InvalidParameter, InvalidRequest], &["iam", "sts"]),
        ("InvalidParameter", &[InvalidRequest, InvalidNextToken], &["sns"]),
        ("InvalidParameterException", &[Validation, InvalidRequest, InvalidNextToken], &["logs"]),
        ("InvalidParameterValue", &[InvalidParameter, InvalidRequest], &["cloudwatch", "sts"]),
        ("InvalidParameterValueException", &[InvalidParameter, InvalidRequest], &["cloudwatch"]),
        ("KMSInternalException", &[InternalService], &["kms"]),
        ("MalformedInput", &[Serialization], &[]),
        ("MissingParameter", &[MissingParameter], &["cloudwatch"]),
        ("ResourceNotFound", &[NotFound], &["cloudwatch"]),
        ("ServiceFailure", &[InternalService], &["iam", "sts"]),
        ("SignatureDoesNotMatch", &[InvalidSignature], &[]),
        ("TopicLimitExceeded", &[LimitExceeded], &["sns"]),
    ]
};

/// Returns whether a client may have seen `name` for a request that was recorded with this error code and action.
pub fn matches_error_name(name: &str, recorded: &str, action: &str) -> bool {
    let service = action.split_once(':').map_or("", |(service, _)| service);
    let is_alias = |(alias, codes, services): &(&str, &[ErrorCode], &[&str])| {
        *alias == name
            && codes.iter().any(|code| stem(code.aws_name()) == stem(recorded))
            && (services.is_empty() || services.contains(&service))
    };
    stem(name) == stem(recorded) || ALIASES.iter().any(is_alias)
}

/// Returns a substring shared by all recorded codes that match `name`, if there is one.
pub(crate) fn common_substring(name: &str) -> Option<&str> {
    ALIASES.iter().all(|(alias, ..)| *alias != name).then(|| stem(name))
}

/// Returns the stems of all recorded codes that can match `name`.
pub(crate) fn matching_stems(name: &str) -> Vec<&str> {
    let mut stems = vec![stem(name)];
    for (_, codes, _) in ALIASES.iter().filter(|(alias, ..)| *alias == name) {
        for code in *codes {
            stems.push(stem(code.aws_name()));
        }
    }
    stems
}

/// Removes the suffix in which the names of one error differ.
pub(crate) fn stem(name: &str) -> &str {
    ["Exception", "Error", "Fault"].into_iter().find_map(|suffix| name.strip_suffix(suffix)).unwrap_or(name)
}
