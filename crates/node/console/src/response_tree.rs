//! An operation's response as a dynamic tree. Templates look up fields by the names declared in `responses!`.

use std::fmt;
use std::ops::Index;

use api::{Output, Value, Writer};
use types::Timestamp;
use types::format::grouped;
use zeroize::Zeroizing;

/// A response or a part of one. Strings and bytes are zeroized on drop.
#[derive(Clone, Default)]
pub(crate) enum Doc {
    #[default]
    Absent,
    Text(Zeroizing<String>),
    Bytes(Zeroizing<Vec<u8>>),
    Bool(bool),
    Integer(u64),
    Number(f64),
    Timestamp(Timestamp),
    List(Vec<Self>),
    /// Has every declared field, even an absent one.
    Object(Vec<(String, Self)>),
    Map(Vec<(String, Self)>),
    /// An error message, such as an access denial, shown in place of one section of a page.
    Failed(String),
}

static ABSENT: Doc = Doc::Absent;

struct FieldWriter(Vec<(String, Doc)>);

impl Writer for FieldWriter {
    fn is_aws(&self) -> bool {
        false
    }

    fn member(&mut self, name: &'static str, value: Value<'_>) {
        self.0.push((name.to_owned(), Doc::from_value(value)));
    }
}

impl Doc {
    pub(crate) fn from_output(output: &dyn Output) -> Self {
        let mut members = FieldWriter(Vec::new());
        output.members(&mut members);
        Self::Object(members.0)
    }

    fn from_value(value: Value<'_>) -> Self {
        match value {
            Value::Absent => Self::Absent,
            Value::Text(text) | Value::Document(text) => Self::Text(text.to_owned().into()),
            Value::Formatted(text) => Self::Text(text.to_string().into()),
            Value::SecretText(text) => Self::Text(String::from_utf8_lossy(text.expose_secret()).into_owned().into()),
            Value::SecretBlob(bytes) => Self::Bytes(bytes.expose_secret().to_vec().into()),
            Value::Blob(bytes) => Self::Bytes(bytes.to_vec().into()),
            Value::Bool(flag) => Self::Bool(flag),
            Value::Integer(number) => Self::Integer(number),
            Value::Number(number) => Self::Number(number),
            Value::Timestamp(moment) => Self::Timestamp(moment),
            Value::Object(object) => Self::from_output(object),
            Value::List(list) => {
                let mut entries = Vec::new();
                list.each(&mut |entry| entries.push(Self::from_value(entry)));
                Self::List(entries)
            }
            Value::Map(pairs) => {
                let mut members = Vec::new();
                pairs.each(&mut |name, value| members.push((name.to_owned(), Self::from_value(value))));
                Self::Map(members)
            }
        }
    }

    /// Returns the field `name`. Templates use this instead of indexing, which would borrow the whole expression.
    pub(crate) fn at(&self, name: &str) -> &Self {
        &self[name]
    }

    /// Like [`Self::at`], for code that handles several types of response, of which only some declare the field.
    pub(crate) fn if_declared(&self, name: &str) -> &Self {
        self.field(name).unwrap_or(&ABSENT)
    }

    fn field(&self, name: &str) -> Option<&Self> {
        let (Self::Object(fields) | Self::Map(fields)) = self else { return None };
        fields.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, field)| field)
    }

    /// Returns whether there is anything to show. Absent values, errors, `false`, empty strings and empty lists do not
    /// count.
    pub(crate) fn is_present(&self) -> bool {
        match self {
            Self::Absent | Self::Failed(_) | Self::Bool(false) => false,
            Self::Text(text) => !text.is_empty(),
            Self::List(entries) => !entries.is_empty(),
            _ => true,
        }
    }

    pub(crate) fn error(&self) -> Option<&str> {
        if let Self::Failed(message) = self { Some(message) } else { None }
    }

    pub(crate) fn text(&self) -> &str {
        if let Self::Text(text) = self { text } else { "" }
    }

    pub(crate) fn bytes(&self) -> Option<&[u8]> {
        if let Self::Bytes(bytes) = self { Some(bytes) } else { None }
    }

    pub(crate) fn list(&self) -> &[Self] {
        if let Self::List(entries) = self { entries } else { &[] }
    }

    /// Returns whether the list contains `text`.
    pub(crate) fn has(&self, text: &str) -> bool {
        self.list().iter().any(|entry| entry.text() == text)
    }

    pub(crate) const fn integer(&self) -> u64 {
        if let Self::Integer(number) = self { *number } else { 0 }
    }

    pub(crate) const fn number(&self) -> f64 {
        if let Self::Number(number) = self { *number } else { 0.0 }
    }

    pub(crate) const fn timestamp(&self) -> Option<Timestamp> {
        if let Self::Timestamp(moment) = self { Some(*moment) } else { None }
    }

    /// Formats an integer with thousands separators: `1,204,551`.
    pub(crate) fn count(&self) -> String {
        grouped(self.integer())
    }

    /// Formats a timestamp as a date, or returns `otherwise` if there is no timestamp.
    pub(crate) fn day_or(&self, otherwise: &str) -> String {
        self.timestamp().map_or_else(|| otherwise.to_owned(), |moment| format_timestamp(moment, "%Y-%m-%d"))
    }

    /// Formats a timestamp as a date and time with seconds.
    pub(crate) fn second(&self) -> String {
        self.timestamp().map(|moment| format_timestamp(moment, "%Y-%m-%d %H:%M:%S")).unwrap_or_default()
    }

    /// Formats a timestamp for the `datetime` attribute.
    pub(crate) fn rfc3339(&self) -> String {
        self.timestamp().map(|moment| format_timestamp(moment, "%Y-%m-%dT%H:%M:%SZ")).unwrap_or_default()
    }

    /// Formats a timestamp as a time of day.
    pub(crate) fn clock(&self) -> String {
        self.timestamp().map(|moment| format_timestamp(moment, "%H:%M:%S")).unwrap_or_default()
    }

    /// Returns the last segment of an ARN.
    pub(crate) fn last_part(&self) -> &str {
        self.text().rsplit([':', '/']).next().unwrap_or_default()
    }
}

pub(crate) fn format_timestamp(moment: Timestamp, form: &str) -> String {
    let moment =
        i64::try_from(moment.as_millis()).ok().and_then(|millis| jiff::Timestamp::from_millisecond(millis).ok());
    moment.map(|moment| moment.strftime(form).to_string()).unwrap_or_default()
}

/// Returns the text after the last slash: the name in an IAM ARN, or the ID in a key ARN.
pub(crate) fn last_segment(arn: &str) -> &str {
    arn.rsplit('/').next().unwrap_or(arn)
}

impl Index<&str> for Doc {
    type Output = Self;

    /// Looks up a field case-insensitively. An undeclared field panics in debug builds, so that a typo fails the tests.
    fn index(&self, name: &str) -> &Self {
        let field = self.field(name);
        debug_assert!(field.is_some() || !matches!(self, Self::Object(_)), "the response has no field {name}");
        field.unwrap_or(&ABSENT)
    }
}

impl fmt::Display for Doc {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(text) => f.write_str(text),
            Self::Bool(flag) => f.write_str(if *flag { "yes" } else { "no" }),
            Self::Integer(number) => write!(f, "{number}"),
            Self::Number(number) => write!(f, "{number:.1}"),
            Self::Timestamp(moment) => f.write_str(&format_timestamp(*moment, "%Y-%m-%d %H:%M UTC")),
            Self::List(entries) => f.write_str(&entries.iter().map(Self::to_string).collect::<Vec<_>>().join(", ")),
            Self::Absent | Self::Bytes(_) | Self::Object(_) | Self::Map(_) | Self::Failed(_) => Ok(()),
        }
    }
}

#[cfg(all(test, debug_assertions))]
mod tests {
    #[test]
    #[should_panic = "the response has no field Nmae"]
    fn mistyped_field_fails() {
        super::Doc::from_output(&()).at("Nmae");
    }
}
