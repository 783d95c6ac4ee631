//! Answers as XML.

use api::{Value, Writer};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use types::Timestamp;
use zeroize::Zeroizing;

/// Characters that are encoded in policies: all but letters, digits and `-._~`.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Bytes that a document begins with. Most answers are no longer.
const FIRST_BYTES: usize = 1 << 10;

/// A document under construction. It may hold credentials, so it is zeroed, also where it grows.
#[derive(Default)]
pub(super) struct Xml {
    text: Zeroizing<String>,
    /// True if moments have milliseconds. Those of IAM and STS have none.
    pub(super) is_precise: bool,
}

impl Xml {
    /// Opens an element.
    pub(super) fn open(&mut self, name: &str) {
        ["<", name, ">"].into_iter().for_each(|part| self.raw(part));
    }

    /// Closes an element.
    pub(super) fn close(&mut self, name: &str) {
        ["</", name, ">"].into_iter().for_each(|part| self.raw(part));
    }

    /// Opens the element that has the namespace of all.
    pub(super) fn open_root(&mut self, name: &str, namespace: &str) {
        ["<", name, " xmlns=\"", namespace, "\">"].into_iter().for_each(|part| self.raw(part));
    }

    /// An element of a text.
    pub(super) fn text(&mut self, name: &str, text: &str) {
        self.open(name);
        text.chars().for_each(|c| self.push(c));
        self.close(name);
    }

    /// An element of any value. One that is absent is left out.
    pub(super) fn value(&mut self, name: &str, value: Value<'_>) {
        match value {
            Value::Absent => {}
            Value::Text(text) => self.text(name, text),
            Value::Shown(shown) => self.text(name, &shown.to_string()),
            Value::Document(policy) => {
                self.open(name);
                utf8_percent_encode(policy, RESERVED).for_each(|part| self.raw(part));
                self.close(name);
            }
            // All that these services answer are made here, of ASCII.
            Value::SecretText(secret) => self.text(name, str::from_utf8(secret.expose_secret()).unwrap_or_default()),
            Value::SecretBlob(secret) => self.base64(name, secret.expose_secret()),
            Value::Blob(bytes) => self.base64(name, bytes),
            Value::Flag(flag) => self.text(name, if flag { "true" } else { "false" }),
            Value::Whole(number) => self.text(name, &number.to_string()),
            Value::Number(number) => self.text(name, &format!("{number:?}")),
            Value::Moment(moment) => self.text(name, &iso_8601(moment, self.is_precise)),
            Value::Object(output) => {
                self.open(name);
                output.members(self);
                self.close(name);
            }
            Value::List(list) => {
                self.open(name);
                list.each(&mut |entry| self.value("member", entry));
                self.close(name);
            }
            Value::Map(pairs) => {
                self.open(name);
                pairs.each(&mut |key, value| {
                    self.open("entry");
                    self.text("key", key);
                    self.value("value", value);
                    self.close("entry");
                });
                self.close(name);
            }
        }
    }

    fn base64(&mut self, name: &str, bytes: &[u8]) {
        self.open(name);
        self.raw(&Zeroizing::new(STANDARD.encode(bytes)));
        self.close(name);
    }

    /// Adds what was written before. Unlike a string's own growth, this leaves no copy behind.
    pub(super) fn raw(&mut self, written: &str) {
        let needed = self.text.len() + written.len();
        if needed > self.text.capacity() {
            let capacity = needed.max(2 * self.text.capacity()).max(FIRST_BYTES);
            let mut moved = Zeroizing::new(String::with_capacity(capacity));
            moved.push_str(&self.text);
            self.text = moved;
        }
        self.text.push_str(written);
    }

    /// The document, which is zeroed when the response has been sent.
    pub(super) fn finish(self) -> Bytes {
        Bytes::from_owner(self.text)
    }

    /// XML has no way to write most control characters, so that they are replaced.
    fn push(&mut self, c: char) {
        match c {
            '<' => self.raw("&lt;"),
            '>' => self.raw("&gt;"),
            '&' => self.raw("&amp;"),
            '"' => self.raw("&quot;"),
            '\'' => self.raw("&#39;"),
            // A parser would make a line feed of it.
            '\r' => self.raw("&#13;"),
            '\t' | '\n' => self.raw(c.encode_utf8(&mut [0; 4])),
            '\0'..' ' | '\u{fffe}' | '\u{ffff}' => self.raw("\u{fffd}"),
            other => self.raw(other.encode_utf8(&mut [0; 4])),
        }
    }
}

impl Writer for Xml {
    fn is_aws(&self) -> bool {
        true
    }

    fn member(&mut self, name: &'static str, value: Value<'_>) {
        self.value(name, value);
    }
}

fn iso_8601(moment: Timestamp, is_precise: bool) -> String {
    let moment = jiff::Timestamp::from_millisecond(i64::try_from(moment.as_millis()).unwrap_or(i64::MAX));
    let form = if is_precise { "%Y-%m-%dT%H:%M:%S%.3fZ" } else { "%Y-%m-%dT%H:%M:%SZ" };
    moment.unwrap_or(jiff::Timestamp::MAX).strftime(form).to_string()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use api::Told;

    use super::*;

    fn written(element: &impl Told) -> String {
        let mut out = Xml::default();
        out.value("E", element.told());
        String::from_utf8(out.finish().to_vec()).unwrap()
    }

    #[test]
    fn a_document_grows_without_losing_anything() {
        let text = "0123456789".repeat(1_000);
        assert_eq!(written(&text), format!("<E>{text}</E>"));
    }

    #[test]
    fn texts_cannot_leave_their_element() {
        assert_eq!(
            written(&"<!ENTITY x \"&y;\">]]>'".to_owned()),
            "<E>&lt;!ENTITY x &quot;&amp;y;&quot;&gt;]]&gt;&#39;</E>"
        );
        assert_eq!(written(&"a\0b\u{b}c\r\n\td\u{ffff}é".to_owned()), "<E>a\u{fffd}b\u{fffd}c&#13;\n\td\u{fffd}é</E>");
    }

    #[test]
    fn policies_are_percent_encoded() {
        assert_eq!(written(&Value::Document("{\"a\": \"é*-._~\"}")), "<E>%7B%22a%22%3A%20%22%C3%A9%2A-._~%22%7D</E>");
    }

    #[test]
    fn moments_are_whole_seconds() {
        assert_eq!(written(&Timestamp::from_millis(1_440_938_160_999)), "<E>2015-08-30T12:36:00Z</E>");
        assert_eq!(written(&Timestamp::ZERO), "<E>1970-01-01T00:00:00Z</E>");
        assert!(written(&Timestamp::from_millis(u64::MAX)).starts_with("<E>9999-12-"));
    }

    #[test]
    fn lists_are_there_when_empty_and_absent_members_are_not() {
        assert_eq!(written(&Vec::<String>::new()), "<E></E>");
        assert_eq!(written(&vec!["a", "b"]), "<E><member>a</member><member>b</member></E>");
        assert_eq!(written(&None::<String>), "");
        assert_eq!(
            written(&BTreeMap::from([("Users", 2_u64)])),
            "<E><entry><key>Users</key><value>2</value></entry></E>"
        );
    }
}
