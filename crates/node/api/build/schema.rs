//! Queries on the compiled protobuf descriptors.

use protox::prost_reflect::{FieldDescriptor, FileDescriptor, MessageDescriptor, MethodDescriptor};

use crate::Generator;
use crate::proto_declarations::MODULES;

impl Generator {
    /// Returns the unary methods, with their modules.
    pub(crate) fn methods(&self) -> Vec<(MethodDescriptor, &'static str)> {
        // A streaming method is not an operation, because its response never ends.
        self.all_methods().into_iter().filter(|(method, _)| !method.is_server_streaming()).collect()
    }

    pub(crate) fn all_methods(&self) -> Vec<(MethodDescriptor, &'static str)> {
        let of_file = |(module, file): &(&'static str, &str)| {
            let services = self.pool.get_file_by_name(file).into_iter();
            let services = services.flat_map(|file| file.services().collect::<Vec<_>>());
            let methods = services.flat_map(|service| service.methods().collect::<Vec<_>>());
            methods.map(|method| (method, *module)).collect::<Vec<_>>()
        };
        MODULES.iter().flat_map(of_file).collect()
    }

    /// Returns a message's fields, followed by its AWS-only fields.
    pub(crate) fn fields(&self, message: &MessageDescriptor) -> Vec<FieldDescriptor> {
        let more = self.pool.get_message_by_name(&format!("only_aws.{}", message.name()));
        let more = more.filter(|more| more != message);
        message.fields().chain(more.iter().flat_map(MessageDescriptor::fields)).collect()
    }
}

/// Returns a file's leading comments, keyed by the location of the item that they precede.
pub(crate) fn comments(file: &FileDescriptor) -> Vec<((String, Vec<i32>), String)> {
    let info = file.file_descriptor_proto().source_code_info.iter();
    let commented = info.flat_map(|info| &info.location).filter_map(|location| {
        let lines = location.leading_comments.as_deref()?.lines().map(str::trim).collect::<Vec<_>>();
        Some(((file.name().to_owned(), location.path.clone()), lines.join("\n").trim().to_owned()))
    });
    commented.collect()
}

/// Returns the inner list if the field is a wrapper message, which lets a list be present but empty.
pub(crate) fn wrapped(field: &FieldDescriptor) -> Option<FieldDescriptor> {
    let message =
        inner_message(field).filter(|message| !field.is_list() && !field.is_map() && message.fields().len() == 1)?;
    message.fields().next().filter(|only| only.is_list() || only.is_map())
}

pub(crate) fn inner_message(field: &FieldDescriptor) -> Option<MessageDescriptor> {
    field.kind().as_message().filter(|message| !is_timestamp(message)).cloned()
}

pub(crate) fn is_timestamp(message: &MessageDescriptor) -> bool {
    message.full_name() == "google.protobuf.Timestamp"
}
