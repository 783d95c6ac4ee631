//! Host and origin checks for every request, and security headers for every response.
//!
//! Browsers send a cookie to every port of its host, and `SameSite` does not distinguish ports. To prevent CSRF, a form
//! is therefore accepted only if the browser reports this exact origin. The `Host` check prevents DNS rebinding, where
//! an attacker's domain resolves to this node.

use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use http::header::{CACHE_CONTROL, HOST, ORIGIN, STRICT_TRANSPORT_SECURITY};
use http::uri::Authority;
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use service::Service;

use crate::Settings;

const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; \
                      form-action 'self'; base-uri 'none'; frame-ancestors 'none'";
/// The security headers. Under `no-referrer`, browsers would submit forms with `Origin: null`, so each page relaxes the
/// referrer policy for its own origin.
const HEADERS: [(&str, &str); 5] = [
    ("content-security-policy", CONTENT_SECURITY_POLICY),
    ("x-content-type-options", "nosniff"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("referrer-policy", "no-referrer"),
];

/// Returns an error response if the request's host, origin or method is not allowed.
pub(crate) fn check_request(settings: &Settings, service: Option<&Service>, request: &Request) -> Option<Response> {
    let is_shared = |host: &str| service.is_some_and(|service| service.is_shared_host(host.trim_matches(['[', ']'])));
    let is_allowed = |host: &str| is_allowed_host(&settings.hosts, host) || settings.is_https && is_shared(host);
    let header = |name: &str| request.headers().get(name).and_then(|value| value.to_str().ok());
    let authority = request.uri().authority().cloned().or_else(|| header(HOST.as_str())?.parse::<Authority>().ok());
    let Some(authority) = authority.filter(|authority| is_allowed(authority.host())) else {
        let text = "The console does not accept this host name. An operator can add it to `hosts` in the [console] \
             section.\n";
        return Some((StatusCode::MISDIRECTED_REQUEST, text).into_response());
    };
    let origin = format!("{}://{authority}", if settings.is_https { "https" } else { "http" });
    let is_own_form = header("sec-fetch-site") == Some("same-origin") && header(ORIGIN.as_str()) == Some(&origin);
    match *request.method() {
        Method::GET | Method::HEAD => None,
        Method::POST if is_own_form => None,
        Method::POST => Some(
            (
                StatusCode::FORBIDDEN,
                "The form was not submitted from this console. Nothing was changed. Open the console directly and \
                 submit the form again. A proxy must preserve the Host, Origin and Sec-Fetch-Site headers.\n",
            )
                .into_response(),
        ),
        _ => Some(StatusCode::METHOD_NOT_ALLOWED.into_response()),
    }
}

fn is_allowed_host(hosts: &[String], given: &str) -> bool {
    let given = given.trim_matches(['[', ']']);
    hosts.iter().any(|host| match host.strip_prefix("*.") {
        Some(domain) => given.split_once('.').is_some_and(|(_, rest)| rest.eq_ignore_ascii_case(domain)),
        None => host.eq_ignore_ascii_case(given),
    })
}

/// Adds the security headers that the response has not set itself.
pub(crate) fn add_security_headers(settings: &Settings, headers: &mut HeaderMap) {
    for (name, value) in HEADERS {
        headers.entry(name).or_insert(HeaderValue::from_static(value));
    }
    headers.entry(CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
    if settings.has_hsts {
        headers.insert(STRICT_TRANSPORT_SECURITY, HeaderValue::from_static("max-age=31536000"));
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_configured_hosts_are_allowed() {
        let hosts = ["secrets.example.com", "*.corp.example", "::1"].map(str::to_owned);
        for own in ["Secrets.Example.com", "a.corp.example", "[::1]"] {
            assert!(super::is_allowed_host(&hosts, own), "{own}");
        }
        for other in ["secrets.example.com.evil.example", "corp.example", "a.b.corp.example", ""] {
            assert!(!super::is_allowed_host(&hosts, other), "{other}");
        }
    }
}
