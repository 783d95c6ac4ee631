//! Type-erased access to responses, for protocol encoders.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fmt::Display;
use std::sync::Arc;

use types::{
    AccessKeyId, AccountId, ClusterId, GroupName, KeyId, NodeId, Plaintext, PolicyName, Region, RoleName, SecretArn,
    SecretName, StagingLabel, Tag, Timestamp, TrailChain, TrailFault, UniqueId, UserName, VersionId,
};

/// A response, or a structure nested in one. [`responses!`](crate::responses) declares its fields.
pub trait Output: Send {
    /// Passes the fields to a writer, in AWS's order.
    fn members(&self, to: &mut dyn Writer);

    /// Returns whether AWS's model defines an output structure, even an empty one.
    fn has_members(&self) -> bool {
        true
    }
}

/// A frontend's encoder for one structure.
pub trait Writer {
    /// Returns whether the response is for an AWS client. Some responses have a different shape in the AWS API.
    fn is_aws(&self) -> bool;

    /// Writes a field under its AWS-style name. Absent fields are omitted.
    fn member(&mut self, name: &'static str, value: Value<'_>);
}

/// The value of a response field.
#[derive(Clone, Copy)]
#[expect(missing_debug_implementations, reason = "some values are secret")]
pub enum Value<'a> {
    Absent,
    Text(&'a str),
    /// A string that is formatted when it is written.
    Formatted(&'a dyn Display),
    /// A policy document, which AWS percent-encodes in XML.
    Document(&'a str),
    SecretText(&'a Plaintext),
    SecretBlob(&'a Plaintext),
    Blob(&'a [u8]),
    Bool(bool),
    Integer(u64),
    /// A finite floating-point number.
    Number(f64),
    Timestamp(Timestamp),
    Object(&'a dyn Output),
    List(&'a dyn List),
    Map(&'a dyn Pairs),
}

/// Conversion to the value of a response field.
pub trait ToValue {
    fn to_value(&self) -> Value<'_>;
}

/// A type-erased list.
pub trait List {
    /// Visits each entry.
    fn each(&self, to: &mut dyn FnMut(Value<'_>));
}

/// A type-erased map with string keys.
pub trait Pairs {
    /// Visits each key and value.
    fn each(&self, to: &mut dyn FnMut(&str, Value<'_>));
}

/// Encodes one list entry.
pub type EncodeEntry<T> = fn(&T, &mut dyn FnMut(Value<'_>));

/// A list whose entries are encoded by a custom function.
#[expect(missing_debug_implementations, reason = "only used as a temporary")]
pub struct Entries<'a, T>(pub &'a [T], pub EncodeEntry<T>);

impl<T> List for Entries<'_, T> {
    fn each(&self, to: &mut dyn FnMut(Value<'_>)) {
        self.0.iter().for_each(|entry| (self.1)(entry, to));
    }
}

impl<T> ToValue for Entries<'_, T> {
    fn to_value(&self) -> Value<'_> {
        Value::List(self)
    }
}

/// Returns the list as a value that is omitted if empty.
pub fn omit_if_empty<T: ToValue>(list: &Vec<T>) -> Value<'_> {
    if list.is_empty() { Value::Absent } else { Value::List(list) }
}

/// Declares the fields of responses: their AWS names and their values.
///
/// A field marked `aws` is sent only to AWS clients, and one marked `ours` only to gRPC clients. The gRPC field is
/// looked up by name, so the two names must match except for case and underscores.
#[macro_export]
macro_rules! responses {
    (@ $to:ident $name:literal, $value:expr) => {
        $to.member($name, $crate::ToValue::to_value(&$value))
    };
    (@ $to:ident aws $name:literal, $value:expr) => {
        if $to.is_aws() {
            $to.member($name, $crate::ToValue::to_value(&$value));
        }
    };
    (@ $to:ident ours $name:literal, $value:expr) => {
        if !$to.is_aws() {
            $to.member($name, $crate::ToValue::to_value(&$value));
        }
    };
    ($($type:ty: |$it:ident| { $($($only:ident)? $name:literal: $value:expr,)* })+) => {$(
        impl $crate::Output for $type {
            fn members(&self, to: &mut dyn $crate::Writer) {
                let $it = self;
                $($crate::responses!(@ to $($only)? $name, $value);)*
            }
        }
    )+};
}

responses! {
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

/// The response of an operation that returns no data.
impl Output for () {
    fn members(&self, _: &mut dyn Writer) {}

    fn has_members(&self) -> bool {
        false
    }
}

/// The response of an operation that always fails.
impl Output for Infallible {
    fn members(&self, _: &mut dyn Writer) {
        match *self {}
    }
}

impl<T: Output> ToValue for T {
    fn to_value(&self) -> Value<'_> {
        Value::Object(self)
    }
}

impl ToValue for Value<'_> {
    fn to_value(&self) -> Value<'_> {
        *self
    }
}

impl<T: ToValue> ToValue for Option<T> {
    fn to_value(&self) -> Value<'_> {
        self.as_ref().map_or(Value::Absent, T::to_value)
    }
}

impl<T: ToValue> List for Vec<T> {
    fn each(&self, to: &mut dyn FnMut(Value<'_>)) {
        for entry in self.iter() {
            to(entry.to_value());
        }
    }
}

impl<T: ToValue> ToValue for Vec<T> {
    fn to_value(&self) -> Value<'_> {
        Value::List(self)
    }
}

impl ToValue for Vec<u8> {
    fn to_value(&self) -> Value<'_> {
        Value::Blob(self)
    }
}

macro_rules! field_conversions {
    ($($type:ty: |$it:ident| $value:expr;)+) => {
        $(impl ToValue for $type {
            fn to_value(&self) -> Value<'_> {
                let $it = self;
                $value
            }
        })+
    };
}

field_conversions! {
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
    AccountId: |id| Value::Formatted(id);
    ClusterId: |id| Value::Formatted(id);
    KeyId: |id| Value::Formatted(id);
    NodeId: |id| Value::Integer(id.0);
    bool: |flag| Value::Bool(*flag);
    f64: |number| Value::Number(*number);
    u16: |number| Value::Integer(u64::from(*number));
    u32: |number| Value::Integer(u64::from(*number));
    u64: |number| Value::Integer(*number);
    usize: |number| Value::Integer(u64::try_from(*number).unwrap_or(u64::MAX));
    Timestamp: |moment| Value::Timestamp(*moment);
    BTreeMap<String, String>: |pairs| Value::Map(pairs);
    BTreeMap<&'static str, u64>: |pairs| Value::Map(pairs);
    BTreeMap<String, f64>: |pairs| Value::Map(pairs);
    Vec<(VersionId, Vec<StagingLabel>)>: |versions| Value::Map(versions);
}

impl<T: ToValue> Pairs for BTreeMap<String, T> {
    fn each(&self, to: &mut dyn FnMut(&str, Value<'_>)) {
        for (name, value) in self.iter() {
            to(name, value.to_value());
        }
    }
}

impl Pairs for BTreeMap<&'static str, u64> {
    fn each(&self, to: &mut dyn FnMut(&str, Value<'_>)) {
        for (name, value) in self.iter() {
            to(name, value.to_value());
        }
    }
}

impl Pairs for Vec<(VersionId, Vec<StagingLabel>)> {
    fn each(&self, to: &mut dyn FnMut(&str, Value<'_>)) {
        for (version, labels) in self.iter() {
            to(version.as_str(), labels.to_value());
        }
    }
}
