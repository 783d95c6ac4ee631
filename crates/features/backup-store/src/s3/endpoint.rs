//! The URLs of a bucket: endpoint, region and addressing style.

use std::net::IpAddr;
use std::sync::Arc;

use http::Uri;
use parking_lot::Mutex;

use super::S3ClientOptions;
use crate::error::DestinationError;

/// The region used if none is configured.
const DEFAULT_REGION: &str = "us-east-1";
/// Maximum length of a DNS label, and therefore of a bucket name in a host name.
const LABEL_BYTES: usize = 63;

/// Where the bucket name appears in a URL. Corresponds to `addressing_style` in `~/.aws/config`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AddressingStyle {
    /// Virtual-hosted for AWS, and path-style for a custom endpoint.
    #[default]
    Auto,
    /// `https://endpoint/bucket/key`.
    Path,
    /// `https://bucket.endpoint/key`. As in the AWS SDKs, path-style is used instead if the endpoint is an IP address
    /// or the bucket name is not valid in a host name.
    Virtual,
}

/// The validated location of a bucket.
#[derive(Clone, Debug)]
pub(super) struct Address {
    scheme: &'static str,
    /// Host and port of a custom endpoint. For AWS, the host is derived from the region.
    authority: Option<String>,
    pub(super) bucket: String,
    is_virtual: bool,
    /// Shared by all clones, and updated by a region redirect.
    region: Arc<Mutex<String>>,
}

/// The destination of one request.
pub(super) struct Target {
    pub(super) scheme: &'static str,
    pub(super) host: String,
    /// Not percent-encoded.
    pub(super) path: String,
    pub(super) region: String,
}

impl Address {
    pub(super) fn new(bucket: &str, store: &S3ClientOptions) -> Result<Self, DestinationError> {
        let region = store.region.clone().unwrap_or_else(|| DEFAULT_REGION.to_owned());
        let endpoint = store.endpoint.as_deref().map(parse_endpoint).transpose()?;
        // Other stores accept any name as a region, because it is only part of the signature.
        if region.contains(char::is_control) || (endpoint.is_none() && !is_label(&region)) {
            return Err(DestinationError::Settings(format!(
                "{region:?} is not a region name such as {DEFAULT_REGION}"
            )));
        }
        let is_tls = endpoint.as_ref().is_none_or(|uri| uri.scheme_str() == Some("https"));
        let host = endpoint.as_ref().and_then(Uri::host);
        let is_ip = host.is_some_and(|host| host.starts_with('[') || host.parse::<IpAddr>().is_ok());
        // A wildcard certificate covers a single label.
        let fits_host = if is_tls { is_label(bucket) } else { bucket.split('.').all(is_label) };
        let wants_virtual = match store.addressing_style {
            AddressingStyle::Auto => endpoint.is_none(),
            AddressingStyle::Path => false,
            AddressingStyle::Virtual => true,
        };
        Ok(Self {
            scheme: if is_tls { "https" } else { "http" },
            authority: endpoint.as_ref().and_then(Uri::authority).map(ToString::to_string),
            bucket: bucket.to_owned(),
            is_virtual: wants_virtual && fits_host && !is_ip,
            region: Arc::new(Mutex::new(region)),
        })
    }

    /// Returns the destination of a request for an object, or for the bucket itself.
    pub(super) fn target(&self, key: Option<&str>) -> Target {
        let region = self.region.lock().clone();
        let domain = if region.starts_with("cn-") { "amazonaws.com.cn" } else { "amazonaws.com" };
        let authority = self.authority.clone().unwrap_or_else(|| format!("s3.{region}.{domain}"));
        let bucket = &self.bucket;
        let (host, path) = match key {
            key if self.is_virtual => (format!("{bucket}.{authority}"), format!("/{}", key.unwrap_or_default())),
            Some(key) => (authority, format!("/{bucket}/{key}")),
            None => (authority, format!("/{bucket}")),
        };
        Target { scheme: self.scheme, host, path, region }
    }

    /// Returns the URL of the store, for messages.
    pub(super) fn endpoint(&self) -> String {
        format!("{}://{}", self.scheme, self.target(None).host)
    }

    /// Switches to the region named by the store. Returns whether that name is valid.
    ///
    /// The rest of a redirect is ignored, so the store cannot divert requests and their session token to a host of its
    /// choice.
    pub(super) fn redirect(&self, region: &str) -> bool {
        let is_valid = is_label(region);
        if is_valid {
            region.clone_into(&mut self.region.lock());
        }
        is_valid
    }
}

fn is_label(text: &str) -> bool {
    (1..=LABEL_BYTES).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-')
        && !text.starts_with('-')
        && !text.ends_with('-')
}

fn parse_endpoint(endpoint: &str) -> Result<Uri, DestinationError> {
    if endpoint.contains('@') {
        return Err(DestinationError::Settings("the S3 endpoint must not contain a user name or password".to_owned()));
    }
    let invalid = |reason: &str| DestinationError::Settings(format!("the S3 endpoint {endpoint:?} {reason}"));
    if !endpoint.contains("://") {
        return Err(invalid("has no scheme: prefix it with https://"));
    }
    let uri: Uri = endpoint.parse().map_err(|_| invalid("is not a URL of the form https://HOST[:PORT]"))?;
    if !matches!(uri.scheme_str(), Some("https" | "http")) {
        return Err(invalid("must start with https:// or http://"));
    }
    let host = uri.host().filter(|host| !host.is_empty());
    if host.is_none() || (uri.port().is_none() && uri.authority().map(|authority| authority.as_str()) != host) {
        return Err(invalid("has an invalid host or port"));
    }
    if !matches!(uri.path(), "" | "/") || endpoint.contains(['?', '#']) {
        return Err(invalid(
            "must end after the host and port: specify the bucket in the destination, as s3://BUCKET/PREFIX",
        ));
    }
    Ok(uri)
}

#[cfg(test)]
mod tests {
    use super::AddressingStyle::{Auto, Path, Virtual};
    use super::*;

    fn address(
        bucket: &str,
        endpoint: Option<&str>,
        addressing_style: AddressingStyle,
    ) -> Result<Address, DestinationError> {
        Address::new(
            bucket,
            &S3ClientOptions { endpoint: endpoint.map(str::to_owned), addressing_style, ..S3ClientOptions::default() },
        )
    }

    fn url(address: &Address) -> String {
        let Target { scheme, host, path, .. } = address.target(Some("key"));
        format!("{scheme}://{host}{path}")
    }

    #[test]
    fn addressing_style_matches_aws_sdks() {
        for (bucket, endpoint, style, expected) in [
            ("backup", None, Auto, "https://backup.s3.us-east-1.amazonaws.com/key"),
            ("backup", None, Path, "https://s3.us-east-1.amazonaws.com/backup/key"),
            ("back.up", None, Auto, "https://s3.us-east-1.amazonaws.com/back.up/key"),
            ("Back_up", None, Virtual, "https://s3.us-east-1.amazonaws.com/Back_up/key"),
            ("backup", Some("https://store.test:9000/"), Auto, "https://store.test:9000/backup/key"),
            ("backup", Some("https://store.test:9000"), Virtual, "https://backup.store.test:9000/key"),
            ("back.up", Some("http://store.test"), Virtual, "http://back.up.store.test/key"),
            ("backup", Some("https://[::1]:9000"), Virtual, "https://[::1]:9000/backup/key"),
            ("backup", Some("http://127.0.0.1"), Virtual, "http://127.0.0.1/backup/key"),
        ] {
            assert_eq!(url(&address(bucket, endpoint, style).unwrap()), expected);
        }
    }

    #[test]
    fn redirect_changes_only_the_region() {
        let aws = address("backup", None, Auto).unwrap();
        assert!(!aws.redirect("store.test/") && !aws.redirect(""));
        assert!(aws.redirect("cn-north-1"));
        assert_eq!(url(&aws), "https://backup.s3.cn-north-1.amazonaws.com.cn/key");
    }

    #[test]
    fn invalid_endpoint_error_names_the_cause() {
        for (endpoint, cause) in [
            ("store.test:9000", "has no scheme: prefix it with https://"),
            ("store.test", "has no scheme"),
            ("s3://store.test", "must start with https://"),
            ("https://store.test/backup", "must end after the host"),
            ("https://store.test?a=b", "must end after the host"),
            ("https://store.test:99999", "port"),
            ("https://store test", "is not a URL"),
            ("https://user:hunter2@store.test", "password"),
        ] {
            let error = address("backup", Some(endpoint), Auto).unwrap_err().to_string();
            assert!(error.contains(cause) && !error.contains("hunter2"), "{error}");
        }
    }
}
