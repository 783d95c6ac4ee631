//! Generates the field table of each message, which drives decoding and encoding in the frontends.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::error::Error;
use std::fmt::Write;

use protox::prost_reflect::{EnumDescriptor, FieldDescriptor, Kind, MessageDescriptor};

use crate::Generator;
use crate::audit_fields::RECORDED;
use crate::declarations::{ABSENT_WHEN_EMPTY, PRESENT_WHEN_EMPTY, WRAPPED_LISTS};
use crate::names::{aws_name, table, to_lower_camel_case};
use crate::schema::{inner_message, is_timestamp};

impl Generator {
    /// Generates the descriptors of all messages reachable from a method.
    pub(crate) fn messages(&mut self) -> Result<(), Box<dyn Error>> {
        let mut open: Vec<MessageDescriptor> =
            self.all_methods().iter().flat_map(|(method, _)| [method.input(), method.output()]).collect();
        let mut tables = BTreeMap::new();
        while let Some(message) = open.pop() {
            if let Entry::Vacant(slot) = tables.entry(table(&message)) {
                let fields = self.fields(&message);
                open.extend(fields.iter().filter_map(inner_message));
                slot.insert((message, fields));
            }
        }
        self.out.push_str("mod messages {\nuse crate::table::{Field, Kind, Message, Presence};\n\n");
        for (name, (message, fields)) in tables {
            writeln!(
                self.out,
                "pub(crate) static {name}: Message = Message {{ name: {:?}, fields: &[",
                message.full_name()
            )?;
            for field in fields {
                self.out.push_str(&row(&field));
            }
            self.out.push_str("] };\n");
        }
        self.out.push_str("}\n");
        Ok(())
    }
}

/// Returns an enum's value names, indexed by number, in lower case and without the common prefix. Value 0 has an empty
/// name and means that the field is absent.
fn names(declared: &EnumDescriptor) -> Vec<String> {
    let values: Vec<_> = declared.values().collect();
    let numbers = values.iter().map(|value| usize::try_from(value.number()).ok());
    assert!(
        numbers.eq((0..values.len()).map(Some)),
        "{}: enum values must be numbered consecutively from 0",
        declared.full_name()
    );
    let prefix = values[0].name().trim_end_matches("UNSPECIFIED");
    values
        .iter()
        .map(|value| value.name().trim_start_matches(prefix).replace("UNSPECIFIED", "").to_lowercase())
        .collect()
}

/// Generates the `Field` descriptor of a field.
fn row(field: &FieldDescriptor) -> String {
    let is_only_aws = field.parent_message().package_name() == "only_aws";
    let number = if is_only_aws { 0 } else { field.number() };
    let message = inner_message(field).map(|message| format!("&{}", table(&message)));
    let message = message.map_or_else(|| "None".to_owned(), |message| format!("Some({message})"));
    let enumeration;
    let kind = match field.kind() {
        Kind::Enum(declared) => {
            enumeration = format!("Enumeration(&{:?})", names(&declared));
            enumeration.as_str()
        }
        Kind::String => "Text",
        Kind::Bytes => "Blob",
        Kind::Bool => "Bool",
        Kind::Int32 => "Integer32",
        Kind::Double => "Number",
        Kind::Message(message) if is_timestamp(&message) => "Timestamp",
        Kind::Message(_) => "Message",
        _ => "Integer",
    };
    let presence = match field.kind() {
        _ if ABSENT_WHEN_EMPTY.contains(&field.name()) => "WhenNonEmpty",
        _ if field.supports_presence() => "Explicit",
        _ if PRESENT_WHEN_EMPTY.contains(&field.full_name()) || field.is_map() => "Always",
        Kind::Bool => "Always",
        _ => "WhenNonEmpty",
    };
    let within = WRAPPED_LISTS.iter().find(|(name, _)| *name == field.name()).map(|(_, member)| *member);
    let recorded = RECORDED.iter().find(|name| **name == aws_name(field)).map(|name| to_lower_camel_case(name));
    format!(
        "Field {{ number: {number}, name: {:?}, kind: Kind::{kind}, is_list: {}, presence: Presence::{presence}, message: {message}, \
         within: {within:?}, recorded: {recorded:?} }},\n",
        aws_name(field),
        field.is_list() || field.is_map(),
    )
}
