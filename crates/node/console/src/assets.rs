//! Serves static content, which needs no session and is available while the node is sealed.
//!
//! The URLs of the stylesheet and the script contain a content hash, so browsers can cache them indefinitely.

use std::sync::LazyLock;

use axum::response::{Html, IntoResponse, Response};
use http::header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE};
use sha2::{Digest, Sha256};

// Each section of the console has its own source files, which build on the shared ones that come first.
const STYLE: &str = concat!(
    include_str!("../assets/console.css"),
    include_str!("../assets/styles/iam.css"),
    include_str!("../assets/styles/operations.css"),
    include_str!("../assets/styles/secret.css"),
    include_str!("../assets/styles/secrets.css"),
    include_str!("../assets/styles/setup.css"),
    include_str!("../assets/styles/sign_in.css"),
);
const SCRIPT: &str = concat!(
    "\"use strict\";\n",
    include_str!("../assets/scripts/dom.js"),
    include_str!("../assets/scripts/requests.js"),
    include_str!("../assets/scripts/values.js"),
    include_str!("../assets/scripts/views.js"),
    include_str!("../assets/scripts/forms.js"),
    include_str!("../assets/scripts/value_fields.js"),
    include_str!("../assets/scripts/controls.js"),
    include_str!("../assets/scripts/shortcuts.js"),
    include_str!("../assets/scripts/iam.js"),
    include_str!("../assets/scripts/overview.js"),
    include_str!("../assets/scripts/secrets.js"),
    include_str!("../assets/scripts/setup.js"),
);

/// Each asset's name, media type and content.
const ASSETS: [(&str, &str, &str); 2] =
    [("/console.css", "text/css; charset=utf-8", STYLE), ("/console.js", "text/javascript; charset=utf-8", SCRIPT)];

const MANUAL_PATH: &str = "/manual";
/// The manual has an inline stylesheet, but no script, form or user data.
const MANUAL_POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; img-src data:; form-action 'none'; \
                             base-uri 'none'; frame-ancestors 'none'";

static URL_PREFIX: LazyLock<String> =
    LazyLock::new(|| format!("/assets/{}", hex::encode(&Sha256::digest([STYLE, SCRIPT].concat())[..8])));

/// Returns the URL prefix of `console.css` and `console.js`.
pub(crate) fn folder() -> &'static str {
    &URL_PREFIX
}

pub(crate) fn paths() -> impl Iterator<Item = String> {
    ASSETS.into_iter().map(|(name, ..)| [folder(), name].concat()).chain([MANUAL_PATH.to_owned()])
}

/// Returns the response for `path` if it refers to an asset.
pub(crate) fn serve(path: &str, manual: &'static str) -> Option<Response> {
    if path == MANUAL_PATH {
        let headers = [(CONTENT_SECURITY_POLICY, MANUAL_POLICY), (CACHE_CONTROL, "max-age=300")];
        return Some((headers, Html(manual)).into_response());
    }
    let requested = path.strip_prefix(folder())?;
    let (_, media_type, content) = ASSETS.into_iter().find(|(name, ..)| *name == requested)?;
    Some(([(CONTENT_TYPE, media_type), (CACHE_CONTROL, "max-age=31536000, immutable")], content).into_response())
}

#[cfg(test)]
mod tests {
    use std::fs;

    /// The script is served uncompressed and unminified, so its source size is what a first visit downloads.
    #[test]
    fn script_stays_small() {
        assert!(super::SCRIPT.len() <= 64 << 10);
    }

    #[test]
    fn templates_have_no_unescaped_or_inline_code() {
        let templates = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/templates")).unwrap();
        for path in templates.map(|entry| entry.unwrap().path()) {
            assert_eq!(path.extension().unwrap(), "html", "only these are escaped");
            let text = fs::read_to_string(&path).unwrap().replace("<script src=", "");
            for forbidden in ["|safe", "| safe", "<script", "<style", "style=", " onclick", " onload", " onsubmit"] {
                assert!(!text.contains(forbidden), "{} has {forbidden}", path.display());
            }
            for tag in text.split('<').skip(1).filter_map(|rest| rest.split_once('>')).map(|(tag, _)| tag) {
                let is_quoted = |at: usize| tag[..at].matches('"').count() % 2 == 1;
                assert!(tag.match_indices("={{").all(|(at, _)| is_quoted(at)), "{}: <{tag}>", path.display());
            }
        }
    }
}
