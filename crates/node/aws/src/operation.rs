//! Routes a request to an operation of one of the emulated AWS services.

use http::header::CONTENT_TYPE;
use http::{HeaderMap, Method, Uri};
use service::{Admission, admission_of};
use types::{ApiError, ErrorCode};

use crate::aws_service::{AwsService, Protocol};
use crate::{query, unsupported};

/// Media type of JSON requests and responses.
pub(crate) const MEDIA_TYPE: &str = "application/x-amz-json-1.1";
/// Media type of CloudWatch's JSON requests and responses.
pub(crate) const MEDIA_TYPE_10: &str = "application/x-amz-json-1.0";
/// Path prefix of CloudWatch's CBOR requests, followed by the operation name.
const CBOR_PATH: &str = "/service/GraniteServiceVersion20100801/operation/";
const FORM_MEDIA_TYPE: &str = "application/x-www-form-urlencoded";

/// An operation and the AWS service that it belongs to.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Operation {
    service: AwsService,
    declared: &'static api::Operation,
}

/// Where a request carries its form.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    /// In the body of a POST.
    Body,
    /// In the query string of a GET.
    Query,
}

impl Form {
    /// Locates a request's form. Returns `None` if it has none, in which case it can only be JSON or CBOR.
    pub(crate) fn of(method: &Method, uri: &Uri, headers: &HeaderMap) -> Option<Self> {
        let names_action = |query: &str| query.split('&').any(|pair| pair.starts_with("Action="));
        if !is_root(uri) || headers.contains_key("x-amz-target") {
            None
        } else if method == Method::POST && media_type_is(headers, FORM_MEDIA_TYPE) {
            Some(Self::Body)
        } else if method == Method::GET && uri.query().is_some_and(names_action) {
            Some(Self::Query)
        } else {
            None
        }
    }
}

impl Protocol {
    /// Returns the protocol of a request that has no form.
    pub(crate) fn of(uri: &Uri, headers: &HeaderMap) -> Self {
        if cbor_operation(uri).is_some() {
            Self::Cbor
        } else if media_type_is(headers, MEDIA_TYPE_10) {
            Self::Json10
        } else {
            Self::Json
        }
    }
}

/// Extracts the operation name from the path of a CBOR request.
fn cbor_operation(uri: &Uri) -> Option<&str> {
    let path = uri.path();
    // An endpoint URL with a trailing slash adds a leading slash to the path.
    path.strip_prefix(CBOR_PATH).or_else(|| path.strip_prefix('/')?.strip_prefix(CBOR_PATH))
}

impl Operation {
    fn named(service: AwsService, name: &str) -> Option<Self> {
        api::Operation::of_aws(service.signing_name(), name).map(|declared| Self { service, declared })
    }

    pub(crate) fn put_metric_data() -> Result<Self, ApiError> {
        Self::named(AwsService::CloudWatch, "PutMetricData").ok_or_else(|| ErrorCode::UnknownOperation.into())
    }

    pub(crate) const fn service(self) -> AwsService {
        self.service
    }

    /// Returns the operation's declaration in the API tables.
    pub(crate) const fn declared(self) -> &'static api::Operation {
        self.declared
    }

    /// Returns whether the operation is unsigned. Its callers have no credentials yet, so they authenticate with a
    /// request field instead.
    pub(crate) fn is_unsigned(self) -> bool {
        admission_of(self.declared) == Admission::Anonymous
    }

    /// Resolves the operation of a form.
    ///
    /// # Errors
    /// Serialization if the form does not specify an operation, and UnknownOperation if the operation is not supported.
    pub(crate) fn of_form(form: &[u8]) -> Result<Self, ApiError> {
        let query::FormOperation { action, version } = query::find_operation(form)?;
        let operation = AwsService::of_version(&version).and_then(|service| Self::named(service, &action));
        operation.ok_or_else(|| unsupported::unknown_query_action(&action, &version))
    }

    /// Resolves the operation of a JSON or CBOR request.
    ///
    /// # Errors
    /// UnknownOperation unless the request is a POST to `/` or to the path of a CloudWatch operation. A POST to `/`
    /// must also have a known target and the JSON media type of the target's service.
    pub(crate) fn of(method: &Method, uri: &Uri, headers: &HeaderMap) -> Result<Self, ApiError> {
        let unknown = |text| Err(ApiError::new(ErrorCode::UnknownOperation, text));
        if let Some(name) = cbor_operation(uri).filter(|_| method == Method::POST) {
            let is_cbor = headers.get("smithy-protocol").is_some_and(|protocol| protocol == crate::cbor::PROTOCOL);
            return match Self::named(AwsService::CloudWatch, name) {
                Some(operation) if is_cbor => Ok(operation),
                Some(_) => unknown("A request to this path needs the header smithy-protocol: rpc-v2-cbor."),
                None => Err(unsupported::unknown_target(Some((AwsService::CloudWatch, name)))),
            };
        }
        if method != Method::POST || !is_root(uri) {
            return unknown("The request must be a POST to the path /.");
        }
        let target = target(headers);
        // Check the target before the media type, because unsupported services use other media types.
        if target.is_none() && headers.contains_key("x-amz-target") {
            return Err(unsupported::unknown_target(None));
        }
        if target.is_some_and(|(service, _)| service == AwsService::CloudWatch) {
            if !media_type_is(headers, MEDIA_TYPE_10) {
                return unknown("The Content-Type of a request to CloudWatch must be application/x-amz-json-1.0.");
            }
        } else if !media_type_is(headers, MEDIA_TYPE) {
            return unknown("The Content-Type of a request must be application/x-amz-json-1.1.");
        }
        if headers.get_all("x-amz-target").iter().count() != 1 {
            return unknown("The request does not specify an operation: it must have exactly one X-Amz-Target header.");
        }
        target.and_then(|(service, name)| Self::named(service, name)).ok_or_else(|| unsupported::unknown_target(target))
    }
}

/// Parses `X-Amz-Target` into a service and an operation name.
pub(crate) fn target(headers: &HeaderMap) -> Option<(AwsService, &str)> {
    let (service, name) = headers.get("x-amz-target")?.to_str().ok()?.rsplit_once('.')?;
    Some((AwsService::of_target(service)?, name))
}

/// Returns whether the path is `/`. A client whose endpoint URL has a trailing slash requests `//` but signs `/`.
fn is_root(uri: &Uri) -> bool {
    uri.path().starts_with('/') && uri.path().bytes().all(|byte| byte == b'/')
}

fn media_type_is(headers: &HeaderMap, expected: &str) -> bool {
    let media_type = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    media_type.split(';').next().is_some_and(|essence| essence.trim().eq_ignore_ascii_case(expected))
}

#[cfg(test)]
mod tests {
    use api::OPERATIONS;
    use http::Request;

    use super::*;

    fn of(method: &str, uri: &str, headers: &[(&str, &str)]) -> Result<Operation, ApiError> {
        let request = Request::builder().method(method).uri(uri);
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        let head = request.body(()).unwrap().into_parts().0;
        Operation::of(&head.method, &head.uri, &head.headers)
    }

    #[test]
    fn every_operation_has_its_target() {
        use AwsService::{CloudTrail, CloudWatch, Iam, Kms, Logs, SecretsManager, Sns, Sts};
        let index_of = |operation: Result<Operation, ApiError>| operation.unwrap().declared().index;
        let mut served = 0;
        for service in [SecretsManager, Kms, Iam, Sts, CloudTrail, CloudWatch, Sns, Logs] {
            let of_service = |operation: &&api::Operation| operation.aws_service == Some(service.signing_name());
            for &api::Operation { name, index: expected, .. } in OPERATIONS.iter().filter(of_service) {
                served += 1;
                if let Some(version) = service.version() {
                    let form = format!("Version={version}&Action={name}");
                    assert_eq!(index_of(Operation::of_form(form.as_bytes())), expected, "{name}");
                }
                for prefix in service.target_prefixes() {
                    let target = format!("{prefix}.{name}");
                    let own = if service == CloudWatch { MEDIA_TYPE_10 } else { MEDIA_TYPE };
                    for media_type in [own, &format!("{}; charset=utf-8", own.to_uppercase())] {
                        let headers = [("content-type", media_type), ("x-amz-target", target.as_str())];
                        assert_eq!(index_of(of("POST", "/", &headers)), expected, "{name}");
                        assert_eq!(index_of(of("POST", "https://localhost:7400/?a=b", &headers)), expected, "{name}");
                        assert_eq!(index_of(of("POST", "//", &headers)), expected, "{name}");
                    }
                }
            }
        }
        assert_eq!(served, OPERATIONS.iter().filter(|operation| operation.aws_service.is_some()).count());
    }

    #[test]
    fn form_is_found_in_body_or_query() {
        let index_of = |method: &str, uri: &str, headers: &[(&str, &str)]| {
            let request = Request::builder().method(method).uri(uri);
            let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
            let head = request.body(()).unwrap().into_parts().0;
            Form::of(&head.method, &head.uri, &head.headers)
        };
        let form = ("content-type", "application/x-www-form-urlencoded; charset=utf-8");
        assert_eq!(index_of("POST", "/", &[form]), Some(Form::Body));
        assert_eq!(index_of("GET", "/?Version=2010-05-08&Action=GetUser", &[]), Some(Form::Query));
        assert_eq!(index_of("GET", "/", &[form]), None);
        assert_eq!(index_of("GET", "/?XAction=GetUser", &[]), None);
        assert_eq!(index_of("PUT", "/?Action=GetUser", &[form]), None);
        assert_eq!(index_of("POST", "/iam", &[form]), None);
        assert_eq!(index_of("POST", "/", &[form, ("x-amz-target", "TrentService.Decrypt")]), None);

        let unknown = |form: &str| Operation::of_form(form.as_bytes()).unwrap_err();
        let error = unknown("Action=BrewCoffee&Version=2010-05-08");
        assert_eq!(error.code, ErrorCode::UnknownOperation);
        assert_eq!(error.message, "Could not find operation BrewCoffee for version 2010-05-08");
        assert_eq!(unknown("Action=GetUser&Version=2011-06-15").code, ErrorCode::UnknownOperation);
        assert_eq!(unknown("Action=getuser&Version=2010-05-08").code, ErrorCode::UnknownOperation);
        assert!(!unknown("Action=%3Cscript%3E&Version=2010-05-08").message.contains("script"));
        assert_eq!(unknown("Version=2010-05-08").code, ErrorCode::Serialization);
    }

    #[test]
    fn other_requests_are_unknown_operations() {
        let json = ("content-type", MEDIA_TYPE);
        let target = ("x-amz-target", "secretsmanager.GetSecretValue");
        let named = |target| vec![json, ("x-amz-target", target)];
        let cases = [
            ("GET", "/", vec![json, target]),
            ("GET", "/", vec![]),
            ("OPTIONS", "*", vec![json, target]),
            ("POST", "/v1/secrets", vec![json, target]),
            ("POST", "/", vec![target]),
            ("POST", "/", vec![("content-type", "application/x-www-form-urlencoded"), target]),
            ("POST", "/", vec![json]),
            ("POST", "/", vec![json, target, target]),
            ("POST", "/", named("secretsmanager.Nothing")),
            ("POST", "/", named("SecretsManager.GetSecretValue")),
            ("POST", "/", named("GetSecretValue")),
            ("POST", "/", named("secretsmanager.GetSecretValue.GetSecretValue")),
            ("POST", "/", named("secretsmanager.Decrypt")),
            ("POST", "/", named("TrentService.GetSecretValue")),
            ("POST", "/", named("kms.Decrypt")),
            ("POST", "/", named("")),
        ];
        for (method, uri, headers) in cases {
            let error = of(method, uri, &headers).unwrap_err();
            assert_eq!(error.code, ErrorCode::UnknownOperation, "{method} {uri} {headers:?}");
            assert!(!error.message.is_empty());
        }
    }
}
