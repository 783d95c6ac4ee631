//! Shows a secret's expiry date.

use expiry::{Expiry, WARNING_PERIOD};
use service::UseCases;

use crate::request::Visit;
use crate::response_tree::Doc;

pub(crate) struct ExpiryBadge {
    pub(crate) class: &'static str,
    /// The short form for lists, such as `expires in 12 days`.
    pub(crate) relative: String,
    pub(crate) exact: String,
}

impl Visit<'_> {
    /// Returns `None` if the secret has no expiry tag.
    pub(crate) fn expiry_badge(&self, secret: &Doc) -> Option<ExpiryBadge> {
        let expiry =
            Expiry::from_tags(secret["Tags"].list().iter().map(|tag| (tag["Key"].text(), tag["Value"].text())))?;
        let Expiry::On(date) = expiry else {
            let label = "expiry date unreadable";
            return Some(ExpiryBadge { class: "warn", relative: label.to_owned(), exact: label.to_owned() });
        };
        let now = self.service.now();
        let (class, verb) = if expiry.is_due_by(now) {
            ("bad", "expired")
        } else if expiry.is_due_by(now.plus(WARNING_PERIOD)) {
            ("warn", "expires")
        } else {
            ("", "expires")
        };
        let exact = format!("{verb} {date}");
        let relative = if class.is_empty() {
            format!("{verb} {:.10}", date.to_rfc3339())
        } else {
            format!("{verb} {}", date.relative_to(now))
        };
        Some(ExpiryBadge { class, relative, exact })
    }
}
