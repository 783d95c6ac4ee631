//! Answers, for writers that do not know their types.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fmt::Display;
use std::sync::Arc;

use types::{
    AccessKeyId, AccountId, ClusterId, GroupName, KeyId, NodeId, Plaintext, PolicyName, Region, RoleName, SecretArn,
    SecretName, StagingLabel, Tag, Timestamp, TrailChain, TrailFault, UniqueId, UserName, VersionId,
};

/// An answer, or a structure in one. [`answers!`](crate::answers) declares the members.
pub trait Output: Send {
    /// Tells the members to a writer, in the order in which AWS has them.
    fn members(&self, to: &mut dyn Writer);

    /// Tells whether AWS's model has members of the answer, if only an empty list of them.
    fn has_members(&self) -> bool {
        true
    }
}

/// A front's writer of one structure.
pub trait Writer {
    /// Tells whether the answer is for clients of AWS, where some answers have another shape.
    fn is_aws(&self) -> bool;

    /// Writes a member by the name that AWS gives it, or would give it. Absent members are left out.
    fn member(&mut self, name: &'static str, value: Value<'_>);
}

/// A member's value.
#[derive(Clone, Copy)]
#[expect(missing_debug_implementations, reason = "some values are secret")]
pub enum Value<'a> {
    /// None.
    Absent,
    /// A text.
    Text(&'a str),
    /// A text that is made when it is written.
    Shown(&'a dyn Display),
    /// A policy, which AWS percent-encodes in XML.
    Document(&'a str),
    /// A secret text.
    SecretText(&'a Plaintext),
    /// Secret bytes.
    SecretBlob(&'a Plaintext),
    /// Bytes.
    Blob(&'a [u8]),
    /// A truth value.
    Flag(bool),
    /// A whole number.
    Whole(u64),
    /// A finite number with a fraction.
    Number(f64),
    /// A moment.
    Moment(Timestamp),
    /// A structure.
    Object(&'a dyn Output),
    /// A list.
    List(&'a dyn List),
    /// Values by names.
    Map(&'a dyn Pairs),
}

/// Types that a member of an answer may have.
pub trait Told {
    /// The value to write.
    fn told(&self) -> Value<'_>;
}

/// Entries of a list.
pub trait List {
    /// Tells each entry.
    fn each(&self, to: &mut dyn FnMut(Value<'_>));
}

/// Values with their names.
pub trait Pairs {
    /// Tells each pair.
    fn each(&self, to: &mut dyn FnMut(&str, Value<'_>));
}

/// Writes one entry of a list.
pub type TellEntry<T> = fn(&T, &mut dyn FnMut(Value<'_>));

/// Entries that are written in another way than by themselves.
#[expect(missing_debug_implementations, reason = "it lives for one statement")]
pub struct Entries<'a, T>(pub &'a [T], pub TellEntry<T>);

impl<T> List for Entries<'_, T> {
    fn each(&self, to: &mut dyn FnMut(Value<'_>)) {
        self.0.iter().for_each(|entry| (self.1)(entry, to));
    }
}

impl<T> Told for Entries<'_, T> {
    fn told(&self) -> Value<'_> {
        Value::List(self)
    }
}

/// A list that is left out when it is empty.
pub fn filled<T: Told>(list: &Vec<T>) -> Value<'_> {
    if list.is_empty() { Value::Absent } else { Value::List(list) }
}

/// Declares the members of answers: their names in AWS's API, and their values.
///
/// A member behind `aws` is told to clients of AWS alone, and one behind `ours` to those of gRPC alone. A field of the
/// gRPC answer is found by the name, so it must be that of the field but for case and underscores.
#[macro_export]
macro_rules! answers {
    (@ $to:ident $name:literal, $value:expr) => {
        $to.member($name, $crate::Told::told(&$value))
    };
    (@ $to:ident aws $name:literal, $value:expr) => {
        if $to.is_aws() {
            $to.member($name, $crate::Told::told(&$value));
        }
    };
    (@ $to:ident ours $name:literal, $value:expr) => {
        if !$to.is_aws() {
            $to.member($name, $crate::Told::told(&$value));
        }
    };
    ($($type:ty: |$it:ident| { $($($only:ident)? $name:literal: $value:expr,)* })+) => {$(
        impl $crate::Output for $type {
            fn members(&self, to: &mut dyn $crate::Writer) {
                let $it = self;
                $($crate::answers!(@ to $($only)? $name, $value);)*
            }
        }
    )+};
}

answers! {
    Tag: |tag| {
        "Key": tag.key,
        "Value": tag.value,
    }
    TrailChain: |chain| {
        "Node": chain.node,
        "First": chain.first,
        "Last": chain.last,
        "Anchors": chain.anchors,
        "Fault": chain.fault,
    }
    TrailFault: |fault| {
        "Sequence": fault.sequence,
        "AfterMs": fault.after.as_millis(),
        "What": fault.what,
    }
}

/// The answer of an operation that only says that it was done.
impl Output for () {
    fn members(&self, _: &mut dyn Writer) {}

    fn has_members(&self) -> bool {
        false
    }
}

/// The answer of an operation that is always refused.
impl Output for Infallible {
    fn members(&self, _: &mut dyn Writer) {
        match *self {}
    }
}

impl<T: Output> Told for T {
    fn told(&self) -> Value<'_> {
        Value::Object(self)
    }
}

impl Told for Value<'_> {
    fn told(&self) -> Value<'_> {
        *self
    }
}

impl<T: Told> Told for Option<T> {
    fn told(&self) -> Value<'_> {
        self.as_ref().map_or(Value::Absent, T::told)
    }
}

impl<T: Told> List for Vec<T> {
    fn each(&self, to: &mut dyn FnMut(Value<'_>)) {
        self.iter().for_each(|entry| to(entry.told()));
    }
}

impl<T: Told> Told for Vec<T> {
    fn told(&self) -> Value<'_> {
        Value::List(self)
    }
}

impl Told for Vec<u8> {
    fn told(&self) -> Value<'_> {
        Value::Blob(self)
    }
}

macro_rules! told {
    ($($type:ty: |$it:ident| $value:expr;)+) => {
        $(impl Told for $type {
            fn told(&self) -> Value<'_> {
                let $it = self;
                $value
            }
        })+
    };
}

told! {
    &str: |text| Value::Text(text);
    String: |text| Value::Text(text);
    Arc<str>: |text| Value::Text(text);
    Cow<'static, str>: |text| Value::Text(text);
    AccessKeyId: |id| Value::Text(id.as_str());
    GroupName: |name| Value::Text(name.as_str());
    PolicyName: |name| Value::Text(name.as_str());
    Region: |region| Value::Text(region.as_str());
    RoleName: |name| Value::Text(name.as_str());
    SecretArn: |arn| Value::Text(arn.as_str());
    SecretName: |name| Value::Text(name.as_str());
    StagingLabel: |label| Value::Text(label.as_str());
    UniqueId: |id| Value::Text(id.as_str());
    UserName: |name| Value::Text(name.as_str());
    VersionId: |id| Value::Text(id.as_str());
    AccountId: |id| Value::Shown(id);
    ClusterId: |id| Value::Shown(id);
    KeyId: |id| Value::Shown(id);
    NodeId: |id| Value::Whole(id.0);
    bool: |flag| Value::Flag(*flag);
    f64: |number| Value::Number(*number);
    u16: |number| Value::Whole(u64::from(*number));
    u32: |number| Value::Whole(u64::from(*number));
    u64: |number| Value::Whole(*number);
    usize: |number| Value::Whole(u64::try_from(*number).unwrap_or(u64::MAX));
    Timestamp: |moment| Value::Moment(*moment);
    BTreeMap<String, String>: |pairs| Value::Map(pairs);
    BTreeMap<&'static str, u64>: |pairs| Value::Map(pairs);
    BTreeMap<String, f64>: |pairs| Value::Map(pairs);
    Vec<(VersionId, Vec<StagingLabel>)>: |versions| Value::Map(versions);
}

impl<T: Told> Pairs for BTreeMap<String, T> {
    fn each(&self, to: &mut dyn FnMut(&str, Value<'_>)) {
        self.iter().for_each(|(name, value)| to(name, value.told()));
    }
}

impl Pairs for BTreeMap<&'static str, u64> {
    fn each(&self, to: &mut dyn FnMut(&str, Value<'_>)) {
        self.iter().for_each(|(name, value)| to(name, value.told()));
    }
}

impl Pairs for Vec<(VersionId, Vec<StagingLabel>)> {
    fn each(&self, to: &mut dyn FnMut(&str, Value<'_>)) {
        self.iter().for_each(|(version, labels)| to(version.as_str(), labels.told()));
    }
}
