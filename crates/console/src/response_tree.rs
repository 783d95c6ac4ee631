//! The answer of an operation as a tree, which templates read by the names that `answers!` gives the members.

use std::fmt;
use std::ops::Index;

use api::{Output, Value, Writer};
use types::Timestamp;
use zeroize::Zeroizing;

/// An answer, or a part of one. Texts and bytes are zeroed when they are dropped.
#[derive(Clone, Default)]
pub(crate) enum Doc {
    #[default]
    Absent,
    Text(Zeroizing<String>),
    Bytes(Zeroizing<Vec<u8>>),
    Flag(bool),
    Whole(u64),
    Number(f64),
    Moment(Timestamp),
    List(Vec<Self>),
    Members(Vec<(String, Self)>),
    /// The message of a denial, in the place of a part of a page.
    Refused(String),
}

struct Members(Vec<(String, Doc)>);

impl Writer for Members {
    fn is_aws(&self) -> bool {
        false
    }

    fn member(&mut self, name: &'static str, value: Value<'_>) {
        self.0.push((name.to_owned(), Doc::of_value(value)));
    }
}

impl Doc {
    pub(crate) fn of(output: &dyn Output) -> Self {
        let mut members = Members(Vec::new());
        output.members(&mut members);
        Self::Members(members.0)
    }

    fn of_value(value: Value<'_>) -> Self {
        match value {
            Value::Absent => Self::Absent,
            Value::Text(text) | Value::Document(text) => Self::Text(text.to_owned().into()),
            Value::Shown(text) => Self::Text(text.to_string().into()),
            Value::SecretText(text) => Self::Text(String::from_utf8_lossy(text.expose_secret()).into_owned().into()),
            Value::SecretBlob(bytes) => Self::Bytes(bytes.expose_secret().to_vec().into()),
            Value::Blob(bytes) => Self::Bytes(bytes.to_vec().into()),
            Value::Flag(flag) => Self::Flag(flag),
            Value::Whole(number) => Self::Whole(number),
            Value::Number(number) => Self::Number(number),
            Value::Moment(moment) => Self::Moment(moment),
            Value::Object(object) => Self::of(object),
            Value::List(list) => {
                let mut entries = Vec::new();
                list.each(&mut |entry| entries.push(Self::of_value(entry)));
                Self::List(entries)
            }
            Value::Map(pairs) => {
                let mut members = Vec::new();
                pairs.each(&mut |name, value| members.push((name.to_owned(), Self::of_value(value))));
                Self::Members(members)
            }
        }
    }

    /// The member of a name, for templates: there an index makes a reference of the whole expression.
    pub(crate) fn at(&self, name: &str) -> &Self {
        &self[name]
    }

    /// Returns whether there is something to show: a text that is not empty, a list with entries, a true flag.
    pub(crate) fn is_there(&self) -> bool {
        match self {
            Self::Absent | Self::Refused(_) | Self::Flag(false) => false,
            Self::Text(text) => !text.is_empty(),
            Self::List(entries) => !entries.is_empty(),
            _ => true,
        }
    }

    pub(crate) fn refusal(&self) -> Option<&str> {
        if let Self::Refused(message) = self { Some(message) } else { None }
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

    /// Returns whether a list has a text.
    pub(crate) fn has(&self, text: &str) -> bool {
        self.list().iter().any(|entry| entry.text() == text)
    }

    pub(crate) const fn whole(&self) -> u64 {
        if let Self::Whole(number) = self { *number } else { 0 }
    }

    pub(crate) const fn number(&self) -> f64 {
        if let Self::Number(number) = self { *number } else { 0.0 }
    }

    pub(crate) const fn moment(&self) -> Option<Timestamp> {
        if let Self::Moment(moment) = self { Some(*moment) } else { None }
    }

    /// A whole number with commas: `1,204,551`.
    pub(crate) fn count(&self) -> String {
        let digits = self.whole().to_string();
        let groups = digits.as_bytes().rchunks(3).rev().map(String::from_utf8_lossy);
        groups.collect::<Vec<_>>().join(",")
    }

    /// The day of a moment, or another text if there is none.
    pub(crate) fn day_or(&self, otherwise: &str) -> String {
        self.moment().map_or_else(|| otherwise.to_owned(), |moment| dated(moment, "%Y-%m-%d"))
    }

    /// A moment to the second.
    pub(crate) fn second(&self) -> String {
        self.moment().map(|moment| dated(moment, "%Y-%m-%d %H:%M:%S")).unwrap_or_default()
    }

    /// The time of day of a moment.
    pub(crate) fn clock(&self) -> String {
        self.moment().map(|moment| dated(moment, "%H:%M:%S")).unwrap_or_default()
    }

    /// The last part of an ARN.
    pub(crate) fn last_part(&self) -> &str {
        self.text().rsplit([':', '/']).next().unwrap_or_default()
    }
}

pub(crate) fn dated(moment: Timestamp, form: &str) -> String {
    let moment =
        i64::try_from(moment.as_millis()).ok().and_then(|millis| jiff::Timestamp::from_millisecond(millis).ok());
    moment.map(|moment| moment.strftime(form).to_string()).unwrap_or_default()
}

impl Index<&str> for Doc {
    type Output = Self;

    /// The member of a name, in any case of letters; absent if there is none.
    fn index(&self, name: &str) -> &Self {
        static ABSENT: Doc = Doc::Absent;
        let Self::Members(members) = self else { return &ABSENT };
        members.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).map_or(&ABSENT, |(_, member)| member)
    }
}

impl fmt::Display for Doc {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(text) => f.write_str(text),
            Self::Flag(flag) => f.write_str(if *flag { "yes" } else { "no" }),
            Self::Whole(number) => write!(f, "{number}"),
            Self::Number(number) => write!(f, "{number:.1}"),
            Self::Moment(moment) => f.write_str(&dated(*moment, "%Y-%m-%d %H:%M UTC")),
            Self::List(entries) => f.write_str(&entries.iter().map(Self::to_string).collect::<Vec<_>>().join(", ")),
            Self::Absent | Self::Bytes(_) | Self::Members(_) | Self::Refused(_) => Ok(()),
        }
    }
}
