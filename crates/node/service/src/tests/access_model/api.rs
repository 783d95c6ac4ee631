//! Calls to the pipeline, with responses in the JSON form that an AWS client sees.

use api::{Output, Writer};
use serde_json::{Map, Value};
use types::Plaintext;

/// Builds an input: `input!(CreateUserInput { user_name: "ann" })`.
macro_rules! input {
    ($input:path { $($field:ident: $value:expr),* $(,)? }) => {{
        type Input = $input;
        #[allow(clippy::needless_update, reason = "some inputs have no other fields")]
        let input = Input { $($field: Some($value.into()),)* ..Default::default() };
        input
    }};
}

/// Runs a use case: `call!(world, caller, write CreateUser, input)`, or with the fields instead of the input.
macro_rules! call {
    ($world:expr, $caller:expr, $kind:ident $use_case:path { $($fields:tt)* }) => {{
        type Fields = <$use_case as $crate::pipeline::UseCase>::Input;
        call!($world, $caller, $kind $use_case, $crate::tests::access_model::api::input!(Fields { $($fields)* }))
    }};
    ($world:expr, $caller:expr, $kind:ident $use_case:path, $input:expr) => {
        Box::pin($world.pipeline.$kind::<$use_case>(&$caller.with_fresh_deadline(), $input))
            .await
            .map(|response| $crate::tests::access_model::api::to_json(&response.output))
    };
}

pub(super) use {call, input};

pub(crate) fn to_json(output: &dyn Output) -> Value {
    let mut fields = Fields(Map::new());
    output.members(&mut fields);
    Value::Object(fields.0)
}

/// Returns the string at a JSON pointer.
#[track_caller]
pub(super) fn field(response: &Value, pointer: &str) -> String {
    let text = response.pointer(pointer).and_then(Value::as_str);
    text.unwrap_or_else(|| panic!("no {pointer} in {response}")).to_owned()
}

pub(super) fn secret(text: &str) -> Plaintext {
    Plaintext::copy_from(text.as_bytes())
}

pub(super) fn exposed(secret: &Plaintext) -> String {
    String::from_utf8(secret.expose_secret().to_vec()).unwrap()
}

struct Fields(Map<String, Value>);

impl Writer for Fields {
    fn is_aws(&self) -> bool {
        true
    }

    fn member(&mut self, name: &'static str, value: api::Value<'_>) {
        self.0.insert(name.to_owned(), convert(value));
    }
}

fn convert(value: api::Value<'_>) -> Value {
    match value {
        api::Value::Absent | api::Value::Blob(_) => Value::Null,
        api::Value::Text(text) | api::Value::Document(text) => text.into(),
        api::Value::Formatted(text) => text.to_string().into(),
        api::Value::SecretText(text) | api::Value::SecretBlob(text) => {
            String::from_utf8_lossy(text.expose_secret()).into()
        }
        api::Value::Bool(flag) => flag.into(),
        api::Value::Integer(number) => number.into(),
        api::Value::Number(number) => number.into(),
        api::Value::Timestamp(time) => time.as_millis().into(),
        api::Value::Object(object) => to_json(object),
        api::Value::List(list) => {
            let mut entries = Vec::new();
            list.each(&mut |entry| entries.push(convert(entry)));
            entries.into()
        }
        api::Value::Map(pairs) => {
            let mut entries = Map::new();
            pairs.each(&mut |key, value| drop(entries.insert(key.to_owned(), convert(value))));
            entries.into()
        }
    }
}
