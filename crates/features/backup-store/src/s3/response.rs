//! A minimal parser for the XML responses of an S3 store.

use http::StatusCode;
use xmlparser::{ElementEnd, Token, Tokenizer};

use crate::error::DestinationError;

/// Maximum number of characters reported from a store's error message.
const MAX_MESSAGE_CHARS: usize = 300;
/// Maximum nesting depth. S3's own responses have at most five levels.
const MAX_DEPTH: usize = 32;
/// Maximum elements per document. A full listing page has 1,000 objects with about a dozen elements each.
const MAX_ELEMENTS: usize = 32_768;

/// An XML element with its text and children.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Element {
    pub(super) name: String,
    pub(super) text: String,
    pub(super) within: Vec<Element>,
}

impl Element {
    /// Returns the text of the first child with this name.
    pub(super) fn child_text(&self, name: &str) -> Option<&str> {
        text(&self.within, name)
    }
}

/// Returns the children of the root element, or the root itself if it is an `Error`. Returns `None` for invalid XML.
pub(super) fn parse_elements(document: &str) -> Option<Vec<Element>> {
    let mut open = vec![Element::default()];
    let mut count = 0;
    for token in Tokenizer::from(document.trim_start()) {
        match token.ok()? {
            // Dropping a more deeply nested tree could overflow the stack.
            Token::ElementStart { .. } if open.len() > MAX_DEPTH || count == MAX_ELEMENTS => return None,
            Token::ElementStart { local, .. } => {
                count += 1;
                open.push(Element { name: local.as_str().to_owned(), ..Element::default() });
            }
            Token::Text { text } => open.last_mut()?.text.push_str(&unescaped(text.as_str())),
            Token::Cdata { text, .. } => open.last_mut()?.text.push_str(text.as_str()),
            Token::ElementEnd { end: ElementEnd::Close(..) | ElementEnd::Empty, .. } => {
                let ended = open.pop()?;
                open.last_mut()?.within.push(ended);
            }
            _ => {}
        }
    }
    let outermost = open.pop().filter(|_| open.is_empty())?.within.pop()?;
    Some(if outermost.name == "Error" { vec![outermost] } else { outermost.within })
}

/// Returns the name of the outermost element, without parsing the rest of the document.
pub(super) fn root(document: &str) -> Option<&str> {
    Tokenizer::from(document.trim_start()).map_while(Result::ok).find_map(|token| match token {
        Token::ElementStart { local, .. } => Some(local.as_str()),
        _ => None,
    })
}

/// Returns the text of the first of `elements` that has this name.
pub(super) fn text<'a>(elements: &'a [Element], name: &str) -> Option<&'a str> {
    elements.iter().find(|element| element.name == name).map(|element| &*element.text)
}

/// Returns the bucket's region from an error response.
pub(super) fn region(response: &[u8]) -> Option<String> {
    Some(parse_elements(str::from_utf8(response).ok()?)?.pop()?.child_text("Region")?.to_owned())
}

/// Converts an error response to a [`DestinationError`].
pub(super) fn parse_error_response(status: StatusCode, response: &[u8]) -> DestinationError {
    let error = str::from_utf8(response).ok().and_then(parse_elements).and_then(|mut all| all.pop());
    let member = |name| error.as_ref().and_then(|error| error.child_text(name)).filter(|text| !text.is_empty());
    let details =
        ["Code", "Message"].into_iter().filter_map(member).map(|text| format!(": {text}")).collect::<String>();
    let why = details.chars().filter(|character| !character.is_control()).take(MAX_MESSAGE_CHARS).collect();
    let code = member("Code").unwrap_or_default().chars().take(MAX_MESSAGE_CHARS).collect();
    DestinationError::ErrorResponse { status, code, why }
}

fn unescaped(text: &str) -> String {
    let mut parts = text.split('&');
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (name, rest) = part.split_once(';').unwrap_or((part, ""));
        let character = match name {
            "amp" => Some('&'),
            "lt" => Some('<'),
            "gt" => Some('>'),
            "quot" => Some('"'),
            "apos" => Some('\''),
            _ => name.strip_prefix('#').and_then(|number| {
                let number = match number.strip_prefix(['x', 'X']) {
                    Some(digits) => u32::from_str_radix(digits, 16),
                    None => number.parse(),
                };
                number.ok().and_then(char::from_u32)
            }),
        };
        plain.extend(character);
        plain.push_str(rest);
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listing_is_parsed() {
        let listing = "<?xml version=\"1.0\"?>\n<ListBucketResult xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\">\
                       <Name>backup</Name><IsTruncated>false</IsTruncated><Contents><Key>a&amp;b&#x2F;c</Key>\
                       <ETag>&quot;1&quot;</ETag></Contents><Contents><Key>d</Key><Owner/></Contents>\
                       </ListBucketResult>";
        let all = parse_elements(listing).unwrap();
        assert_eq!(
            all.iter().map(|element| &*element.name).collect::<Vec<_>>(),
            ["Name", "IsTruncated", "Contents", "Contents"]
        );
        assert_eq!((all[2].child_text("Key"), all[2].child_text("ETag")), (Some("a&b/c"), Some("\"1\"")));
        assert_eq!((all[3].child_text("Owner"), all[3].child_text("ETag")), (Some(""), None));
        assert_eq!(parse_elements("no document"), None);
        assert_eq!(parse_elements("<a><b></a>"), None);
        assert_eq!(parse_elements(&["<a>".repeat(1_000_000), "</a>".repeat(1_000_000)].concat()), None);
    }

    #[test]
    fn element_count_is_limited() {
        let document = |count| format!("<a>{}</a>", "<b/>".repeat(count));
        assert!(parse_elements(&document(MAX_ELEMENTS - 1)).is_some());
        assert!(parse_elements(&document(MAX_ELEMENTS)).is_none());
    }

    #[test]
    fn error_includes_store_code_and_message() {
        let response = b"<Error><Code>AccessDenied</Code><Message>Access \ndenied.</Message></Error>";
        let rejected = parse_error_response(StatusCode::FORBIDDEN, response);
        assert!(rejected.is_locked());
        assert_eq!(rejected.to_string(), "the store returned 403 Forbidden: AccessDenied: Access denied.");
        let silent = parse_error_response(StatusCode::BAD_GATEWAY, b"\xff");
        assert_eq!(silent.to_string(), "the store returned 502 Bad Gateway");
    }
}
