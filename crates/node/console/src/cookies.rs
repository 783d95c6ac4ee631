//! The session cookies.
//!
//! The `__Host-` prefix makes browsers accept a cookie only from this exact host, and only over TLS or from localhost.

use axum::response::Response;
use http::header::{COOKIE, SET_COOKIE};
use http::request::Parts;
use http::{HeaderMap, HeaderValue};
use types::Plaintext;

/// A cookie's name.
#[derive(Clone, Copy)]
pub(crate) struct Cookie(&'static str);

/// The session that requests are made with.
pub(crate) const SESSION: Cookie = Cookie("__Host-conclave");
/// While the user has switched to a role, the session to switch back to.
pub(crate) const ORIGINAL_SESSION: Cookie = Cookie("__Host-conclave-original");

impl Cookie {
    pub(crate) fn read(self, head: &Parts) -> Option<Plaintext> {
        Some(cookie_value(&head.headers, self.0)).filter(|value| !value.is_empty()).map(Plaintext::copy_from)
    }

    /// Returns whether the response sets or clears this cookie.
    pub(crate) fn is_written(self, response: &Response) -> bool {
        let mut headers = response.headers().get_all(SET_COOKIE).into_iter();
        headers.any(|value| value.as_bytes().strip_prefix(self.0.as_bytes()).is_some_and(|rest| rest.starts_with(b"=")))
    }

    /// Sets or clears the cookie, unless the response already does.
    pub(crate) fn write(self, mut response: Response, value: Option<&Plaintext>) -> Response {
        let (value, end) = value.map_or((&[][..], "; Max-Age=0"), |value| (value.expose_secret(), ""));
        let parts = [self.0.as_bytes(), b"=", value, b"; Path=/; Secure; HttpOnly; SameSite=Strict", end.as_bytes()];
        if !self.is_written(&response)
            && let Ok(mut header) = HeaderValue::from_bytes(&parts.concat())
        {
            header.set_sensitive(true);
            response.headers_mut().append(SET_COOKIE, header);
        }
        response
    }
}

/// Returns a cookie's value, which is empty if the cookie is missing. The cookies of other applications on the same host
/// share the header, and may contain any bytes.
pub(crate) fn cookie_value<'a>(headers: &'a HeaderMap, name: &str) -> &'a [u8] {
    let pairs = headers.get_all(COOKIE).into_iter().flat_map(|all| all.as_bytes().split(|byte| *byte == b';'));
    let mut values = pairs.filter_map(|pair| pair.trim_ascii().strip_prefix(name.as_bytes())?.strip_prefix(b"="));
    values.find(|value| !value.is_empty()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn foreign_cookie_does_not_hide_ours() {
        let headers =
            HeaderMap::from_iter([(COOKIE, HeaderValue::from_bytes(b"city=K\xf6ln; ours2=b; ours=a").unwrap())]);
        assert_eq!([cookie_value(&headers, "ours"), cookie_value(&headers, "our")], [&b"a"[..], b""]);
    }
}
