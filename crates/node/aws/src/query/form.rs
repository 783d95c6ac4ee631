//! Parses the form parameters of a Query request: `Action=CreateUser&Version=2010-05-08&Tags.member.1.Key=...`.

use std::borrow::Cow;

use api::{Input, Message};
use types::{ApiError, ErrorCode, limits};
use zeroize::{Zeroize, Zeroizing};

use super::tree::{self, Parameter, ParameterError, Parameters};

/// The `Action` and `Version` parameters of a form.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FormOperation {
    pub(crate) action: String,
    pub(crate) version: String,
}

/// Extracts the operation and ignores the other parameters, so that errors in them are reported only to authenticated
/// callers.
///
/// # Errors
/// Serialization if `Action` or `Version` is missing or repeated.
pub(crate) fn find_operation(form: &[u8]) -> Result<FormOperation, ApiError> {
    Ok(FormOperation { action: single_parameter(form, "Action")?, version: single_parameter(form, "Version")? })
}

fn single_parameter(form: &[u8], name: &str) -> Result<String, ApiError> {
    let mut values = pairs(form).filter(|(given, _)| *given == name.as_bytes()).map(|(_, value)| value);
    let (Some(value), None) = (values.next(), values.next()) else {
        return Err(malformed(format!("The request must have the parameter {name} exactly once.")));
    };
    percent_decode(value).map(Cow::into_owned)
}

/// Decodes a form into an input.
///
/// # Errors
/// Serialization, which never echoes a value.
pub(crate) fn read(form: &[u8], message: &Message, input: &mut dyn Input) -> Result<(), ApiError> {
    let mut parameters = Vec::new();
    let max = message.max_entries().max(limits::FORM_PARAMETERS);
    for (count, (name, value)) in pairs(form).enumerate() {
        if count == max {
            return Err(malformed(format!("The request has more than {max} parameters.")));
        }
        let value = Zeroizing::new(percent_decode(value)?.into_owned());
        parameters.push(Parameter { name: percent_decode(name)?.into_owned(), value });
    }
    tree::read(Parameters::new(parameters).map_err(unfit)?.tree(), message, input).map_err(unfit)
}

/// Decodes a form as an operation's input.
#[cfg(any(test, fuzzing))]
pub(crate) fn decode<I: api::RequestInput>(form: &[u8]) -> Result<I, ApiError> {
    let mut input = I::default();
    read(form, api::OPERATIONS[I::OPERATION].request, &mut input)?;
    Ok(input)
}

/// Splits a form into name-value pairs, without decoding them.
fn pairs(form: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    form.split(|byte| *byte == b'&').filter(|pair| !pair.is_empty()).map(|pair| {
        let equals = pair.iter().position(|byte| *byte == b'=');
        equals.map_or((pair, &b""[..]), |at| (&pair[..at], &pair[at + 1..]))
    })
}

/// Decodes form encoding strictly, rejecting a `%` without two hex digits and invalid UTF-8. The result may be a
/// secret: it is zeroized here on failure, and must be zeroized by the caller otherwise.
fn percent_decode(text: &[u8]) -> Result<Cow<'_, str>, ApiError> {
    let broken = || malformed("The request has a parameter that is not correctly form-encoded or is not valid UTF-8.");
    if !text.iter().any(|byte| matches!(byte, b'%' | b'+')) {
        return str::from_utf8(text).map(Cow::Borrowed).map_err(|_| broken());
    }
    let mut bytes = Zeroizing::new(Vec::with_capacity(text.len()));
    let mut rest = text.iter().copied();
    while let Some(byte) = rest.next() {
        bytes.push(match byte {
            b'+' => b' ',
            b'%' => match (rest.next().and_then(hex_digit), rest.next().and_then(hex_digit)) {
                (Some(high), Some(low)) => high << 4 | low,
                _ => return Err(broken()),
            },
            other => other,
        });
    }
    String::from_utf8(std::mem::take(&mut *bytes)).map(Cow::Owned).map_err(|error| {
        error.into_bytes().zeroize();
        broken()
    })
}

fn hex_digit(byte: u8) -> Option<u8> {
    char::from(byte).to_digit(16).and_then(|digit| u8::try_from(digit).ok())
}

fn unfit(unfit: ParameterError) -> ApiError {
    malformed(unfit.to_string())
}

fn malformed(text: impl Into<Cow<'static, str>>) -> ApiError {
    ApiError::new(ErrorCode::Serialization, text)
}

#[cfg(test)]
mod tests {
    use api::identity::{CreateUserInput, GetUserInput, ListUsersInput, SimulateCustomPolicyInput};

    use super::*;

    fn refusal<I: api::RequestInput>(form: &[u8]) -> String {
        let error = decode::<I>(form).err().unwrap();
        assert_eq!(error.code, ErrorCode::Serialization);
        error.message.into_owned()
    }

    #[test]
    fn operation_is_found_despite_other_errors() {
        let found = find_operation(b"X=%&&Action=CreateUser&%ff=1&Version=2010-05-08").unwrap();
        assert_eq!((found.action.as_str(), found.version.as_str()), ("CreateUser", "2010-05-08"));
        for form in [
            &b""[..],
            b"Action=CreateUser",
            b"Version=2010-05-08",
            b"Action=A&Action=B&Version=2010-05-08",
            b"Action=A&Version=1&Version=1",
            b"Action=%f&Version=1",
            b"action=A&version=1",
        ] {
            assert_eq!(find_operation(form).unwrap_err().code, ErrorCode::Serialization, "{form:?}");
        }
    }

    #[test]
    fn scalars_lists_and_structures_are_decoded() {
        let form = b"Action=CreateUser&Version=2010-05-08&UserName=%C3%A9+%2B%26&Path=%2Fa%2F\
                     &Tags.member.2.Key=b&Tags.member.10.Key=j&Tags.member.1.Key=a&Tags.member.1.Value=";
        let input = decode::<CreateUserInput>(form).unwrap();
        assert_eq!((input.user_name.as_deref(), input.path.as_deref()), (Some("é +&"), Some("/a/")));
        let tags: Vec<_> = input.tags.unwrap().into_iter().map(|tag| (tag.key.unwrap(), tag.value)).collect();
        assert_eq!(
            tags,
            [("a".to_owned(), Some(String::new())), ("b".to_owned(), None), ("j".to_owned(), None)],
            "in the order of their numbers"
        );

        let form = b"ActionNames.member.1=s3:Get&ContextEntries.member.1.ContextKeyValues.member.1=v\
                     &ContextEntries.member.1.ContextKeyName=k&PolicyInputList=&MaxItems=7&Unknown.x.y.1=z";
        let input = decode::<SimulateCustomPolicyInput>(form).unwrap();
        assert_eq!(input.action_names, Some(vec!["s3:Get".to_owned()]));
        assert_eq!(input.policy_input_list, Some(Vec::new()), "an empty list, as SDKs write it");
        let entry = &input.context_entries.unwrap()[0];
        assert_eq!((entry.context_key_name.as_deref(), input.max_items), (Some("k"), Some(7)));
        assert_eq!(entry.context_key_values, Some(vec!["v".to_owned()]));
        assert!(decode::<GetUserInput>(b"").unwrap().user_name.is_none());
    }

    #[test]
    fn invalid_form_is_rejected_without_echo() {
        for form in [
            &b"UserName=leak%"[..],
            b"UserName=leak%4",
            b"UserName=leak%zz",
            b"UserName=leak%ff",
            b"UserName=leak\xff",
            b"%c3%28=leak",
            b"UserName=leak&UserName=leak",
            b"UserName=leak&User%4eame=leak",
            b"UserName.x=leak",
            b"UserName.member.1=leak",
            b"UserName=leak&UserName.x=leak",
            b"Tags.member.1=leak",
            b"Tags.member.1.Key=leak&Tags.member.1.Key=leak",
            b"Tags.member.1.Key=leak&Tags=leak",
            b"Tags.member.0.Key=leak",
            b"Tags.member.01.Key=leak",
            b"Tags.member.+1.Key=leak",
            b"Tags.member.99999999999999999999.Key=leak",
            b"Tags.member.leak.Key=leak",
            b"Tags.item.1.Key=leak",
            b"Tags=leak",
            b"UserName..x=leak",
            b".=leak",
            b"=leak",
        ] {
            let message = refusal::<CreateUserInput>(form);
            assert!(!message.is_empty() && !message.contains("leak"), "{message}");
        }
        for form in
            [&b"MaxItems=leak"[..], b"MaxItems=", b"MaxItems=7.5", b"MaxItems=9223372036854775808", b"MaxItems=+7"]
        {
            assert!(!refusal::<ListUsersInput>(form).contains("leak"), "{form:?}");
        }
    }

    #[test]
    fn parameter_count_and_depth_are_bounded() {
        let tags = |count: usize| (1..=count).map(|n| format!("Tags.member.{n}.Key=k")).collect::<Vec<_>>().join("&");
        assert!(decode::<CreateUserInput>(tags(limits::FORM_PARAMETERS).as_bytes()).is_ok());
        assert!(refusal::<CreateUserInput>(tags(10_000).as_bytes()).contains("parameters"));
        let deep = format!("{}x=1", "a.".repeat(100_000));
        refusal::<CreateUserInput>(deep.as_bytes());
    }
}
