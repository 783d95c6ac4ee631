//! Parsing and masking of subscription endpoints.
//!
//! A webhook URL can contain a user name and password for HTTP Basic authentication. They are stored with the
//! subscription and sent to the receiver. The password never appears in a response, log or policy condition.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderValue, Uri};
use lettre::Address;
use percent_encoding::percent_decode_str;
use zeroize::Zeroizing;

const ENDPOINT_BYTES: usize = 2_048;
/// The replacement for a password, as on AWS.
const MASK: &str = "****";
const INVALID_URL: &str = "Invalid parameter: Endpoint Reason: expected https://[USER:PASSWORD@]HOST[:PORT][/PATH]. \
                           Percent-encode special characters in the password.";
const MASKED: &str =
    "Invalid parameter: Endpoint Reason: **** is the placeholder for a hidden password. Specify the real password.";

/// The address of a receiver.
pub(super) enum Endpoint {
    Https(Webhook),
    Email(Address),
}

pub(super) struct Webhook {
    pub(super) host: String,
    pub(super) port: u16,
    /// The URL without credentials.
    pub(super) url: String,
    pub(super) authorization: Option<HeaderValue>,
}

impl Endpoint {
    /// Parses a subscription's protocol and endpoint. The error message includes neither of them.
    pub(super) fn parse(protocol: &str, text: &str) -> Result<Self, &'static str> {
        let fitting = Some(text).filter(|text| text.len() <= ENDPOINT_BYTES);
        match protocol {
            // A URL copied from a listing has a masked password, and would never authenticate.
            "https" if split_credentials(text).is_some() && masked(text) == text => Err(MASKED),
            "https" => fitting.and_then(Webhook::parse).map(Self::Https).ok_or(INVALID_URL),
            "email" => {
                fitting.and_then(|text| text.parse().ok()).map(Self::Email).ok_or("Invalid parameter: Email address")
            }
            _ => Err("Invalid parameter: Protocol Reason: the supported protocols are https and email"),
        }
    }
}

impl Webhook {
    fn parse(text: &str) -> Option<Self> {
        let url = without_credentials(text);
        let uri: Uri = url.parse().ok()?;
        let server = uri.authority().filter(|_| uri.scheme_str() == Some("https"))?;
        let port = if server.as_str() == server.host() { 443 } else { server.port_u16()? };
        let authorization = match split_credentials(text) {
            Some((_, credentials, _)) => Some(basic_authorization(credentials)?),
            None => None,
        };
        Some(Self { host: server.host().trim_matches(['[', ']']).to_owned(), port, url, authorization })
    }
}

fn basic_authorization(credentials: &str) -> Option<HeaderValue> {
    let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
    let pair: Zeroizing<Vec<u8>> =
        Zeroizing::new(percent_decode_str(user).chain(*b":").chain(percent_decode_str(password)).collect());
    let mut header = Zeroizing::new("Basic ".to_owned());
    STANDARD.encode_string(&*pair, &mut header);
    let mut value = HeaderValue::from_str(&header).ok()?;
    value.set_sensitive(true);
    Some(value)
}

/// Splits a URL with credentials into its scheme, the credentials, and the remainder starting at the host.
fn split_credentials(url: &str) -> Option<(&str, &str, &str)> {
    let (scheme, rest) = url.split_once("://").filter(|(scheme, _)| scheme.eq_ignore_ascii_case("https"))?;
    let (credentials, _) = rest.split(['/', '?', '#']).next()?.rsplit_once('@')?;
    Some((scheme, credentials, &rest[credentials.len() + 1..]))
}

pub(super) fn without_credentials(endpoint: &str) -> String {
    split_credentials(endpoint).map_or_else(|| endpoint.to_owned(), |(scheme, _, rest)| format!("{scheme}://{rest}"))
}

/// Masks an endpoint's password for use in responses. A user name without a password is treated as a token and masked
/// too.
pub(super) fn masked(endpoint: &str) -> String {
    let Some((scheme, credentials, rest)) = split_credentials(endpoint) else { return endpoint.to_owned() };
    match credentials.split_once(':') {
        Some((user, password)) if !password.is_empty() => format!("{scheme}://{user}:{MASK}@{rest}"),
        _ => format!("{scheme}://{MASK}@{rest}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_endpoints_are_rejected() {
        for (protocol, text) in [
            ("https", "http://example.com/"),
            ("https", "http://ann:password@example.com/"),
            ("https", "https://ann:****@example.com/"),
            ("https", "https://ann:pass/word@example.com/"),
            ("https", "https://example.com:99999/"),
            ("email", "ann@example.com\r\nBcc: bob@example.com"),
            ("sqs", "arn:aws:sqs:us-east-1:000000000000:queue"),
        ] {
            assert!(Endpoint::parse(protocol, text).is_err(), "{text}");
        }
    }

    #[test]
    fn credentials_move_from_the_url_to_a_header() {
        let webhook = Webhook::parse("https://ann:p%2Fw@d@example.com:8443/a@b").unwrap();
        assert_eq!((&*webhook.host, webhook.port), ("example.com", 8443));
        assert_eq!(webhook.url, "https://example.com:8443/a@b");
        assert_eq!(webhook.authorization.unwrap(), format!("Basic {}", STANDARD.encode("ann:p/w@d")));
    }

    #[test]
    fn passwords_and_tokens_are_masked() {
        for (endpoint, shown) in [
            ("https://ann:p@w@example.com/a", "https://ann:****@example.com/a"),
            ("https://token@example.com", "https://****@example.com"),
            ("https://token:@example.com", "https://****@example.com"),
            ("https://example.com/a@b", "https://example.com/a@b"),
            ("ann@example.com", "ann@example.com"),
        ] {
            assert_eq!(masked(endpoint), shown);
        }
    }
}
