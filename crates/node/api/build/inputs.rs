//! Generates the input type of each request.

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::Write;

use protox::prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

use crate::Generator;
use crate::declarations::OMITTED_FROM_DEBUG;
use crate::names::{aws_name, operation_name, path};
use crate::proto_declarations::{MODULES, SECRET_FIELDS};
use crate::schema::{inner_message, is_timestamp, wrapped};

/// A field of an input: its Rust type and the `Slot` variant that exposes it.
#[derive(Clone, PartialEq)]
pub(crate) struct InputField {
    type_name: String,
    slot: &'static str,
}

impl Generator {
    /// Generates the input types, in one module per file.
    pub(crate) fn inputs(&mut self) -> Result<(), Box<dyn Error>> {
        let indexes: BTreeMap<String, usize> =
            self.sorted().into_iter().enumerate().map(|(at, key)| (key.2, at)).collect();
        for &(module, file) in MODULES {
            writeln!(self.out, "/// Inputs declared in `{file}`.")?;
            self.out.push_str(
                "#[allow(unused, unused_qualifications, clippy::all, rustdoc::all, reason = \"generated\")]\n",
            );
            writeln!(
                self.out,
                "pub mod {module} {{\nuse std::collections::BTreeMap;\nuse types::Plaintext;\nuse crate::*;\n"
            )?;
            for (method, _) in self.methods().into_iter().filter(|(_, of)| *of == module) {
                let name = operation_name(&method);
                let index = indexes[&path(&method)];
                let type_name = format!("{name}Input");
                let members = self.members(module, &method.input())?;
                self.input(&type_name, &format!("The unvalidated input of {name}."), &method.input(), &members)?;
                writeln!(self.out, "impl RequestInput for {type_name} {{ const OPERATION: usize = {index}; }}\n")?;
            }
            self.out.push_str("}\n\n");
        }
        Ok(())
    }

    fn input(
        &mut self,
        type_name: &str,
        doc: &str,
        message: &MessageDescriptor,
        members: &[InputField],
    ) -> std::fmt::Result {
        let fields = self.fields(message);
        let is_printed = |field: &FieldDescriptor| {
            !OMITTED_FROM_DEBUG.contains(&field.name()) && !wrapped(field).unwrap_or(field.clone()).is_map()
        };
        let all_printed = fields.iter().all(is_printed);
        let derived = if all_printed { "Debug, Default" } else { "Default" };
        writeln!(self.out, "/// {doc}\n#[derive({derived})]\npub struct {type_name} {{")?;
        for (field, member) in fields.iter().zip(members) {
            self.out.push_str(&self.doc(field));
            writeln!(self.out, "pub {}: Option<{}>,", field.name(), member.type_name)?;
        }
        writeln!(
            self.out,
            "}}\n\nimpl Input for {type_name} {{\nfn slot(&mut self, index: usize) -> Option<Slot<'_>> {{"
        )?;
        self.out.push_str("Some(match index {\n");
        for (index, (field, member)) in fields.iter().zip(members).enumerate() {
            writeln!(self.out, "{index} => Slot::{}(&mut self.{}),", member.slot, field.name())?;
        }
        self.out.push_str("_ => return None,\n})\n}\n}\n\n");
        if !all_printed {
            writeln!(
                self.out,
                "impl std::fmt::Debug for {type_name} {{\nfn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {{"
            )?;
            write!(self.out, "f.debug_struct({type_name:?})")?;
            for field in fields.iter().filter(|field| is_printed(field)) {
                write!(self.out, ".field({0:?}, &self.{0})", field.name())?;
            }
            self.out.push_str(".finish_non_exhaustive()\n}\n}\n\n");
        }
        Ok(())
    }

    /// Returns the fields of an input, first generating the nested types that they need.
    fn members(
        &mut self,
        module: &'static str,
        message: &MessageDescriptor,
    ) -> Result<Vec<InputField>, Box<dyn Error>> {
        self.fields(message).iter().map(|field| self.member(module, field)).collect()
    }

    /// Generates the input type of a nested message and returns its module. Messages with the same name share one type.
    fn structure(&mut self, module: &'static str, message: &MessageDescriptor) -> Result<&'static str, Box<dyn Error>> {
        let type_name = format!("{}Input", message.name());
        let members = self.members(module, message)?;
        if let Some((module, known)) = self.structures.get(&type_name) {
            let is_same = *known == members;
            return if is_same {
                Ok(*module)
            } else {
                Err(format!("two different messages map to the input type {type_name}").into())
            };
        }
        let doc = self.comment(message.parent_file().name(), message.path()).replace('\n', " ");
        let doc = if doc.is_empty() { format!("An unvalidated {} structure.", message.name()) } else { doc };
        if !holds_secret(message) {
            self.out.push_str("#[derive(Clone)]\n");
        }
        self.input(&type_name, &doc, message, &members)?;
        self.structures.insert(type_name, (module, members));
        Ok(module)
    }

    /// Maps a protobuf field to an input field.
    fn member(&mut self, module: &'static str, field: &FieldDescriptor) -> Result<InputField, Box<dyn Error>> {
        let inner = wrapped(field).unwrap_or_else(|| field.clone());
        let member = |type_name: &str, slot| Ok(InputField { type_name: type_name.to_owned(), slot });
        match inner.kind() {
            Kind::Message(message) if is_timestamp(&message) => member("types::Timestamp", "Timestamp"),
            Kind::Message(_) if inner.is_map() => member("BTreeMap<String, String>", "Map"),
            Kind::Message(message) => {
                let type_name = format!("super::{}::{}Input", self.structure(module, &message)?, message.name());
                match inner.is_list() {
                    true => member(&format!("Vec<{type_name}>"), "Many"),
                    false => member(&type_name, "One"),
                }
            }
            Kind::String if inner.is_list() => member("Vec<String>", "Texts"),
            Kind::String | Kind::Bytes if SECRET_FIELDS.contains(&inner.name()) => member("Plaintext", "Secret"),
            Kind::String => member("String", "Text"),
            Kind::Enum(_) if !inner.is_list() => member("String", "Text"),
            Kind::Bytes => member("Vec<u8>", "Blob"),
            Kind::Bool => member("bool", "Bool"),
            Kind::Double if inner.is_list() => member("Vec<f64>", "Numbers"),
            Kind::Double => member("f64", "Number"),
            Kind::Int32 | Kind::Int64 | Kind::Uint32 | Kind::Uint64 => member("i64", "Integer"),
            _ => Err(format!("{}: this field type is not supported in requests yet", field.full_name()).into()),
        }
    }

    fn comment(&self, file: &str, path: &[i32]) -> String {
        self.comments.get(&(file.to_owned(), path.to_vec())).cloned().unwrap_or_default()
    }

    /// Returns a field's proto comment as a doc comment, falling back to its AWS name.
    fn doc(&self, field: &FieldDescriptor) -> String {
        let comment = self.comment(field.parent_message().parent_file().name(), field.path());
        let comment = if comment.is_empty() { format!("`{}`.", aws_name(field)) } else { comment };
        comment.lines().map(|line| format!("/// {line}\n")).collect()
    }
}

/// Returns whether a message contains a secret field, at any depth.
fn holds_secret(message: &MessageDescriptor) -> bool {
    let is_secret = |field: FieldDescriptor| {
        SECRET_FIELDS.contains(&field.name()) || inner_message(&field).is_some_and(|inner| holds_secret(&inner))
    };
    message.fields().any(is_secret)
}
