//! Fuzz targets: properties that hold for any request. `tests/fuzz` drives them, and every test run replays their
//! corpora.

use std::sync::Arc;

use api::RequestInput;
use api::identity::{
    CreateRoleInput, CreateUserInput, GetAccountSummaryInput, ListPoliciesInput, SimulateCustomPolicyInput,
    SimulatePrincipalPolicyInput, UntagUserInput,
};
use api::monitoring::{GetMetricDataInput, PutCompositeAlarmInput, PutMetricAlarmInput, PutMetricDataInput};
use http::{HeaderName, HeaderValue, Method, Request};
use service::SignatureCheck;
use types::{ErrorCode, Region, Timestamp};

use crate::sigv4::{ExpectedScope, ReceivedRequest, SignedRequest, SigningKeys, canonical_lines};
use crate::{cbor, query};

/// The signing time of the requests in the corpus.
const NOW: Timestamp = Timestamp::from_millis(1_727_176_691_830);

/// Verifies a request given in HTTP/1.1 syntax, with `\n` as the line ending.
///
/// # Panics
/// If a property does not hold.
pub fn signature(text: &[u8]) {
    let end = text.windows(2).position(|two| two == b"\n\n").unwrap_or(text.len());
    let head = &text[..end];
    let body = text.get(end + 2..).unwrap_or_default();
    let mut lines = head.split(|byte| *byte == b'\n');
    let mut first = lines.next().unwrap_or_default().splitn(2, |byte| *byte == b' ');
    let method = Method::from_bytes(first.next().unwrap_or_default()).unwrap_or(Method::POST);
    let mut request = Request::new(());
    *request.method_mut() = method;
    // The HTTP server would reject an invalid URI.
    if let Some(uri) = first.next().and_then(|uri| uri.try_into().ok()) {
        *request.uri_mut() = uri;
    }
    for line in lines {
        let colon = line.iter().position(|byte| *byte == b':').unwrap_or(line.len());
        let value = line.get(colon + 1..).unwrap_or_default().trim_ascii();
        if let (Ok(name), Ok(value)) = (HeaderName::from_bytes(&line[..colon]), HeaderValue::from_bytes(value)) {
            request.headers_mut().append(name, value);
        }
    }
    verify(&request.into_parts().0, body);
}

/// Checks that a request is either accepted or rejected with a reason, and that no header can inject an extra line into
/// the canonical request.
pub(crate) fn verify(head: &http::request::Parts, body: &[u8]) {
    let received = ReceivedRequest::new(head, body);
    let names: Vec<&str> = head.headers.keys().map(HeaderName::as_str).collect();
    // The six other lines: method, path, query, the blank line after the headers, the signed header names and the body
    // hash.
    assert_eq!(canonical_lines(&received, &names), names.len() + 6, "{head:?}");

    let regions = [Region::parse("us-east-1").expect("the region is valid")];
    let expected = ExpectedScope { service: "secretsmanager", regions: &regions, now: NOW };
    let rejected = match SignedRequest::parse(&received, &expected, &Arc::new(SigningKeys::new())) {
        Ok(signed) => {
            let unknown = signed.verify(None).expect_err("an unknown key must be rejected");
            assert_eq!(unknown.code, ErrorCode::UnrecognizedClient);
            let other = signed.verify(Some((b"a secret that has signed nothing", 1)));
            Some(other.expect_err("the wrong secret must be rejected"))
        }
        Err(error) => Some(error),
    };
    assert!(rejected.is_none_or(|error| !error.message.is_empty() && error.message.len() < 400));
}

/// Decodes a form as inputs of various shapes. Each attempt must succeed or fail with a serialization error.
///
/// # Panics
/// If a property does not hold.
pub fn form(form: &[u8]) {
    assert_decoded_or_rejected::<CreateUserInput>(form);
    assert_decoded_or_rejected::<CreateRoleInput>(form);
    assert_decoded_or_rejected::<UntagUserInput>(form);
    assert_decoded_or_rejected::<ListPoliciesInput>(form);
    assert_decoded_or_rejected::<SimulateCustomPolicyInput>(form);
    assert_decoded_or_rejected::<SimulatePrincipalPolicyInput>(form);
    assert_decoded_or_rejected::<GetAccountSummaryInput>(form);
    if let Err(error) = query::find_operation(form) {
        assert_eq!(error.code, ErrorCode::Serialization);
    }
}

fn assert_decoded_or_rejected<I: RequestInput>(form: &[u8]) {
    if let Err(error) = query::decode::<I>(form) {
        assert_eq!(error.code, ErrorCode::Serialization);
        assert!(!error.message.is_empty());
    }
}

/// Decodes a CBOR body as the input of several CloudWatch operations.
///
/// # Panics
/// If a body is rejected with anything but a serialization or validation error.
pub fn cbor(body: &[u8]) {
    fn decode<I: RequestInput>(body: &[u8]) {
        if let Err(error) = cbor::read(body, api::OPERATIONS[I::OPERATION].request, &mut I::default()) {
            assert!(matches!(error.code, ErrorCode::Serialization | ErrorCode::Validation), "{error:?}");
        }
    }
    decode::<PutMetricDataInput>(body);
    decode::<GetMetricDataInput>(body);
    decode::<PutMetricAlarmInput>(body);
    decode::<PutCompositeAlarmInput>(body);
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    fn for_each_of(corpus: &str, check: impl Fn(&[u8])) {
        let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/fuzz/corpus").join(corpus);
        let files: Vec<_> = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).collect();
        assert!(files.len() >= 5, "the corpus of {corpus} was not found");
        for file in files.iter() {
            check(&std::fs::read(file).unwrap());
        }
    }

    #[test]
    fn signature_corpus_is_accepted_or_rejected() {
        for_each_of("signature", super::signature);
    }

    #[test]
    fn form_corpus_is_decoded_or_rejected() {
        for_each_of("form", super::form);
    }

    #[test]
    fn cbor_corpus_is_decoded_or_rejected() {
        for_each_of("cbor", super::cbor);
    }
}
