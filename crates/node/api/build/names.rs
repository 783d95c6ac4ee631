//! Derives AWS names, gRPC paths and Rust identifiers from protobuf names.

use protox::prost_reflect::{FieldDescriptor, MessageDescriptor, MethodDescriptor};

use crate::declarations::{AWS_SERVICES, CLOUDWATCH, LOGS, NON_AWS_OPERATIONS, SPELLINGS};

/// Returns the name of a message's static descriptor.
pub(crate) fn table(message: &MessageDescriptor) -> String {
    message.full_name().replace('.', "_").to_uppercase()
}

pub(crate) fn path(method: &MethodDescriptor) -> String {
    format!("/{}/{}", method.parent_service().full_name(), method.name())
}

pub(crate) fn aws_service(method: &MethodDescriptor) -> Option<&'static str> {
    let service = method.parent_service();
    let (_, aws) = AWS_SERVICES.iter().find(|(ours, _)| *ours == service.full_name())?;
    (!NON_AWS_OPERATIONS.contains(&operation_name(method).as_str())).then_some(aws)
}

pub(crate) fn operation_name(method: &MethodDescriptor) -> String {
    apply_aws_spellings(method.name().to_owned())
}

/// Returns a field's name in the AWS API.
pub(crate) fn aws_name(field: &FieldDescriptor) -> String {
    let name = to_aws_case(field.name());
    match field.parent_message().package_name() {
        CLOUDWATCH if name == "ResourceArn" => "ResourceARN".to_owned(),
        LOGS => to_lower_camel_case(&name),
        _ => name,
    }
}

pub(crate) fn to_aws_case(name: &str) -> String {
    let capital = |word: &str| word[..1].to_uppercase() + &word[1..];
    apply_aws_spellings(name.split('_').map(capital).collect())
}

/// Converts an AWS field name to the form used in CloudTrail records.
pub(crate) fn to_lower_camel_case(name: &str) -> String {
    name[..1].to_lowercase() + &name[1..]
}

fn apply_aws_spellings(name: String) -> String {
    SPELLINGS.iter().fold(name, |name, (ours, aws)| name.replace(ours, aws))
}
