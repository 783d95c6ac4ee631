//! Property tests for the form decoder: any input is either decoded or rejected, for every kind of operation.

use api::identity::CreateUserInput;
use proptest::prelude::*;

use super::decode;

const PARTS: [&str; 22] = [
    "Action",
    "Version",
    "UserName",
    "MaxItems",
    "OnlyAttached",
    "Tags",
    "TagKeys",
    "member",
    "entry",
    "ContextEntries",
    "ContextKeyValues",
    "Key",
    "Value",
    "1",
    "2",
    "0",
    "4294967296",
    "true",
    "7",
    "Policy%44ocument",
    "%",
    "%C3%A9",
];

fn form() -> impl Strategy<Value = Vec<u8>> {
    let part = prop_oneof![
        6 => prop::sample::select(&PARTS[..]).prop_map(|part| part.as_bytes().to_vec()),
        1 => prop::collection::vec(any::<u8>(), 0..6),
    ];
    let joint = prop::sample::select(vec![".", ".", "=", "&", "+", ""]);
    let pieces = prop::collection::vec((part, joint), 0..40);
    pieces.prop_map(|pieces| {
        pieces.into_iter().flat_map(|(part, joint)| [part, joint.as_bytes().to_vec()]).flatten().collect()
    })
}

proptest! {
    #[test]
    fn arbitrary_form_is_decoded_or_rejected(form in form()) {
        crate::fuzz::form(&form);
    }

    #[test]
    fn percent_encoded_text_round_trips(text in any::<String>()) {
        let encoded = percent_encoding::utf8_percent_encode(&text, percent_encoding::NON_ALPHANUMERIC);
        let input = decode::<CreateUserInput>(format!("UserName={encoded}").as_bytes()).unwrap();
        prop_assert_eq!(input.user_name, Some(text));
    }
}
