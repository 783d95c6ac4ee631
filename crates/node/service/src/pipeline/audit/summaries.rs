//! Summaries of request fields that cannot be recorded verbatim: URLs may contain tokens, and certificates and key sets
//! are too long.

use audit::Value;
use aws_lc_rs::digest::{SHA256, digest};

use super::shortened;

/// Maximum size of PEM input to parse.
const CERTIFICATES_BYTES: usize = 64 << 10;

/// Returns the parameter that replaces a text field in a record, if the field has a summary.
pub(super) fn summary(field: &str, text: &str) -> Option<(&'static str, Value)> {
    match field {
        "Endpoint" => Some(("endpointHost", host(text).or_else(|| mail_domain(text))?)),
        "LambdaUrl" => Some(("lambdaHost", host(text)?)),
        "GrpcUrl" => Some(("grpcHost", host(text)?)),
        "KeysUrl" => Some(("keysHost", host(text)?)),
        "Server" => Some(("serverHost", host(text)?)),
        "TokenIssuer" => Some(("tokenIssuerHost", host(text)?)),
        "Certificate" => Some(("certificate", certificates(text)?.into_iter().next()?)),
        "Authorities" | "Ca" | "CertificateAuthorities" => Some(("authorities", Value::List(certificates(text)?))),
        "Keys" => {
            let hex = digest(&SHA256, text.as_bytes()).as_ref().iter().map(|byte| format!("{byte:02x}")).collect();
            Some(("keysSha256", Value::Text(hex)))
        }
        _ => None,
    }
}

/// Masks the user name and password if a recorded field is a URL that contains them. Rejected requests are recorded
/// too, so the URL need not be well-formed.
pub(super) fn without_credentials(text: &str) -> String {
    if let Some((scheme, rest)) = text.split_once("://")
        && scheme.trim().bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte))
        && let Some((credentials, address)) = rest.rsplit_once('@')
        && (credentials.contains(':') || !credentials.contains('/'))
    {
        return format!("{scheme}://****@{address}");
    }
    text.to_owned()
}

/// Returns the host and port of a URL, without credentials, path and query.
fn host(url: &str) -> Option<Value> {
    let uri = url.parse::<http::Uri>().ok().filter(|uri| uri.scheme().is_some())?;
    let port = uri.port_u16().map(|port| format!(":{port}")).unwrap_or_default();
    Some(Value::Text(shortened(uri.host()?) + &port))
}

fn mail_domain(address: &str) -> Option<Value> {
    let (_, domain) = address.rsplit_once('@').filter(|_| !address.contains(['/', ':', '?']))?;
    Some(Value::Text(shortened(domain)))
}

fn certificates(pem: &str) -> Option<Vec<Value>> {
    let describe = |(fingerprint, subject): (String, String)| {
        let fields = [("sha256Fingerprint", fingerprint), ("subject", shortened(&subject))];
        Value::Map(fields.map(|(name, text)| (name.to_owned(), Value::Text(text))).into())
    };
    // This runs before authorization, so it must be cheap.
    let is_acceptable = pem.len() <= CERTIFICATES_BYTES;
    is_acceptable.then(|| net::pki::fingerprints_and_subjects(pem).into_iter().map(describe).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_in_urls_are_masked() {
        for (text, expected) in [
            ("http://user:hunter2@store:9000", "http://****@store:9000"),
            ("s3://key:hun/ter@2@bucket/prefix", "s3://****@bucket/prefix"),
            ("https://hunter2@host/", "https://****@host/"),
            ("spiffe://corp/user/ann@corp", "spiffe://corp/user/ann@corp"),
            ("see https://wiki:8443, or ask ann@corp", "see https://wiki:8443, or ask ann@corp"),
        ] {
            assert_eq!(without_credentials(text), expected);
        }
    }

    #[test]
    fn endpoint_is_reduced_to_its_host() {
        for (endpoint, expected) in [
            ("https://user:token@hooks.example:8443/token?key=token", Some("hooks.example:8443")),
            ("https://[::1]/token", Some("[::1]")),
            ("oncall@example.com", Some("example.com")),
            ("hooks.example/a@token", None),
            ("https://bad host/a@token", None),
            ("token", None),
        ] {
            let expected = expected.map(|host| ("endpointHost", Value::Text(host.to_owned())));
            assert_eq!(summary("Endpoint", endpoint), expected, "{endpoint}");
        }
    }
}
