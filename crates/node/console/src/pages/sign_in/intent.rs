//! What a person is signing in for. It is carried through the identity provider and back.

use service::Service;

use crate::form::{Fields, query};

/// The service's limit for the context of a sign-in.
const MAX_ENCODED_BYTES: usize = 1_536;

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Intent {
    /// The account's ID or name. Empty for the first account.
    pub(super) account: String,
    /// The local page to open afterwards. Empty for the start page.
    next: String,
    /// Whether the person approves a command-line login instead of starting a console session.
    pub(super) is_device: bool,
    /// The ARN of the role that the command line asked for, or empty.
    pub(super) role: String,
}

/// A link that starts single sign-on.
pub(super) struct ProviderLink {
    pub(super) name: String,
    pub(super) url: String,
}

impl Intent {
    pub(super) fn from_fields(fields: &Fields) -> Self {
        Self {
            account: fields.get("account").trim().to_owned(),
            next: Some(fields.get("next")).filter(|next| is_local_page(next)).unwrap_or_default().to_owned(),
            is_device: fields.has("device"),
            role: fields.get("role").to_owned(),
        }
    }

    /// Turns the intent into one for a command-line login.
    pub(super) fn on_device(self) -> Self {
        Self { is_device: true, next: String::new(), ..self }
    }

    pub(super) fn decode(encoded: &[u8]) -> Self {
        Self::from_fields(&Fields::parse(encoded).unwrap_or_default())
    }

    /// Encodes the intent as a query string. A target page that is too long is dropped, so that sign-in still works.
    pub(super) fn encode(&self) -> String {
        let encode = |next: &str| {
            let device = if self.is_device { "1" } else { "" };
            let pairs =
                [("account", self.account.as_str()), ("next", next), ("device", device), ("role", self.role.as_str())];
            query(pairs.into_iter().filter(|(_, value)| !value.is_empty()))
        };
        Some(encode(&self.next)).filter(|encoded| encoded.len() <= MAX_ENCODED_BYTES).unwrap_or_else(|| encode(""))
    }

    /// Returns the page to open after signing in.
    pub(super) fn next(&self) -> &str {
        if self.next.is_empty() { "/" } else { &self.next }
    }

    /// Returns the page where this sign-in starts.
    pub(super) fn start_url(&self) -> String {
        let path = if self.is_device { "/sign-in/device" } else { "/sign-in" };
        format!("{path}?{}", self.encode()).trim_end_matches('?').to_owned()
    }

    pub(super) fn provider_links(&self, service: &Service) -> Vec<ProviderLink> {
        let encoded = self.encode();
        let link = |provider: service::SsoProvider| {
            let url = format!("/sign-in/sso?{}&{encoded}", query([("provider", &*provider.arn)]));
            ProviderLink { name: provider.name, url: url.trim_end_matches('&').to_owned() }
        };
        service.sso_providers(&self.account).into_iter().map(link).collect()
    }
}

/// Returns whether it is safe to redirect to `next`. Other sites would be an open redirect. So would the sign-in pages,
/// which lead to any account's identity provider; browsers normalize paths, so those are rejected in any position or
/// encoding.
fn is_local_page(next: &str) -> bool {
    let path = next.split_once('?').map_or(next, |(path, _)| path);
    next.starts_with('/')
        && !next.starts_with("//")
        && next.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'\\')
        && !path.contains("sign-in")
        && !path.contains('%')
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_next(next: &str) -> Intent {
        Intent::decode(query([("next", next), ("account", "payments")]).as_bytes())
    }

    #[test]
    fn sign_in_never_redirects_off_site() {
        for own in ["/us-east-1/secret?name=a%2Fb", "/us-east-1/secret?name=sign-in"] {
            assert_eq!(with_next(own).next(), own);
        }
        let others = ["//evil.example", "/\\evil.example", "/\t/evil.example", "https://evil.example", ""];
        for other in others.into_iter().chain(["/sign-in/sso?provider=x", "/a/../sign-in/sso", "/sign%2Din/sso"]) {
            assert_eq!(with_next(other).next(), "/", "{other}");
        }
    }

    #[test]
    fn intent_survives_encoding() {
        let device = Intent::decode(b"account=a%26b&device=1&role=arn%3Aaws%3Aiam%3A%3A1%3Arole%2Fr");
        assert!(device.start_url().starts_with("/sign-in/device?account=a%26b&"));
        for intent in [device, with_next("/audit?user=a&range=1h"), Intent::default()] {
            assert_eq!(Intent::decode(intent.encode().as_bytes()), intent);
        }
        assert_eq!(Intent::default().start_url(), "/sign-in");
    }

    #[test]
    fn long_target_page_is_dropped() {
        assert_eq!(with_next(&format!("/?{}", "x".repeat(MAX_ENCODED_BYTES))).encode(), "account=payments");
    }
}
