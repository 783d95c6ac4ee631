//! Translates field names in error messages. The service uses AWS's field names, but gRPC clients use the names
//! declared in `proto/`.

use api::Message;
use types::ApiError;

/// The text that follows a field path in a constraint violation.
const CONSTRAINT_SUFFIX: &str = "' failed to satisfy constraint: ";

/// Rewrites an error to use protobuf field names: `tags.2.member.key` becomes `tags[2].key`, and `ClientRequestToken`
/// becomes `client_request_token`.
pub(crate) fn with_proto_field_names(error: ApiError, request: &Message) -> ApiError {
    let mut text = String::with_capacity(error.message.len());
    let mut rest = &*error.message;
    let mut before = "";
    while let Some(start) = rest.find(|c: char| c.is_ascii_alphanumeric()) {
        let (between, word) = rest.split_at(start);
        let end = word.find(|c: char| !c.is_ascii_alphanumeric() && c != '.').unwrap_or(word.len());
        // A full stop at the end of a sentence is not part of the name.
        let (word, behind) = word.split_at(word[..end].trim_end_matches('.').len());
        text.push_str(between);
        if before == "at" && between == " '" && behind.starts_with(CONSTRAINT_SUFFIX) {
            push_path(&mut text, word);
        } else if is_field_name(word, request) {
            text.push_str(&to_snake_case(word));
        } else {
            text.push_str(word);
        }
        rest = behind;
        before = word;
    }
    text.push_str(rest);
    error.with_message(text)
}

/// Returns whether a word is unambiguously a field name. Single-word names are excluded, since most are also English
/// words.
fn is_field_name(word: &str, request: &Message) -> bool {
    word.chars().skip(1).any(char::is_uppercase) && request.fields.iter().any(|field| field.name == word)
}

/// Appends a field path. List indexes start at 1, as in `google.rpc.BadRequest`.
fn push_path(text: &mut String, path: &str) {
    for part in path.split('.').filter(|part| *part != "member") {
        if part.bytes().all(|byte| byte.is_ascii_digit()) {
            text.extend(["[", part, "]"]);
        } else {
            let separator = if text.ends_with('\'') { "" } else { "." };
            text.extend([separator, &to_snake_case(part)]);
        }
    }
}

/// Converts an AWS field name to its protobuf name. A run of capitals counts as one word.
fn to_snake_case(name: &str) -> String {
    let mut snake = String::with_capacity(name.len() + 4);
    let mut characters = name.chars().peekable();
    let mut before = None;
    while let Some(character) = characters.next() {
        let ends_run = characters.peek().is_some_and(char::is_ascii_lowercase);
        let begins_word = before.is_some_and(|before: char| !before.is_ascii_uppercase() || ends_run);
        if character.is_ascii_uppercase() && begins_word {
            snake.push('_');
        }
        snake.push(character.to_ascii_lowercase());
        before = Some(character);
    }
    snake
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use api::OPERATIONS;
    use proto::FILE_DESCRIPTOR_SET;
    use proto::prost::Message as _;
    use proto::prost_types::FileDescriptorSet;
    use types::ErrorCode;

    use super::*;

    #[test]
    fn snake_case_matches_every_proto_field() {
        let mut names = BTreeMap::new();
        for file in FileDescriptorSet::decode(FILE_DESCRIPTOR_SET).unwrap().file {
            for message in &file.message_type {
                for field in &message.field {
                    let location = (format!("{}.{}", file.package(), message.name()), field.number());
                    names.insert(location, field.name().to_owned());
                }
            }
        }
        for operation in OPERATIONS {
            for field in operation.request.fields.iter().filter(|field| field.number != 0) {
                let location = (operation.request.name.to_owned(), i32::try_from(field.number).unwrap());
                assert_eq!(names[&location], to_snake_case(field.name), "{}", operation.path);
            }
        }
    }

    #[test]
    fn only_field_names_are_rewritten() {
        let create = OPERATIONS.iter().find(|operation| operation.name == "CreateSecret").unwrap().request;
        let reported =
            |text: &'static str| with_proto_field_names(ApiError::new(ErrorCode::Validation, text), create).message;
        for (aws, ours) in [
            ("You must provide a ClientRequestToken value.", "You must provide a client_request_token value."),
            ("Use SecretBinary.", "Use secret_binary."),
            (
                "Name it. The Name of MoveToVersionId, Tags and x.y.",
                "Name it. The Name of MoveToVersionId, Tags and x.y.",
            ),
            (
                "Value 'addReplicaRegions' at 'addReplicaRegions.1.member.kmsKeyId' failed to satisfy constraint: x",
                "Value 'addReplicaRegions' at 'add_replica_regions[1].kms_key_id' failed to satisfy constraint: x",
            ),
            (
                "2 validation errors detected: Value null at 'name' failed to satisfy constraint: a; Value at \
                 'secretString' failed to satisfy constraint: b",
                "2 validation errors detected: Value null at 'name' failed to satisfy constraint: a; Value at \
                 'secret_string' failed to satisfy constraint: b",
            ),
            ("'ä' at 'secretString' is 'ß'", "'ä' at 'secretString' is 'ß'"),
            ("", ""),
        ] {
            assert_eq!(reported(aws), ours);
        }
    }
}
