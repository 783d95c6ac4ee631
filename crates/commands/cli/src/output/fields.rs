//! Shows the fields of AWS-style JSON responses with the same labels and formats as all other text output.

use serde_json::Value;

use super::format::whole_seconds;

/// The fields that hold a time, and their labels.
const TIMES: [(&str, &str); 7] = [
    ("CreateDate", "created"),
    ("EnableDate", "enabled"),
    ("Expiration", "expires"),
    ("LastUsedDate", "last used"),
    ("StateUpdatedTimestamp", "state updated"),
    ("Timestamp", "time"),
    ("UpdateDate", "updated"),
];

/// Converts a field name such as `UserName` or `OKActions` to lower-case words.
pub(crate) fn label(name: &str) -> String {
    if let Some(label) = time_label(name) {
        return label.to_owned();
    }
    let letters: Vec<char> = name.chars().collect();
    let is_lowercase = |position: usize| letters.get(position).is_some_and(|letter| letter.is_lowercase());
    let mut label = String::new();
    for (position, letter) in letters.iter().enumerate() {
        if position > 0 && letter.is_uppercase() && (is_lowercase(position - 1) || is_lowercase(position + 1)) {
            label.push(' ');
        }
        label.extend(letter.to_lowercase());
    }
    label
}

/// Formats the value of the field `name`. Nested documents remain JSON.
pub(crate) fn text(name: &str, value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::Bool(true) => "yes".to_owned(),
        Value::Bool(false) => "no".to_owned(),
        Value::String(date) if time_label(name).is_some() => whole_seconds(date),
        Value::String(text) => text.clone(),
        Value::Array(items) => items.iter().map(list_item).collect::<Vec<_>>().join(", "),
        Value::Number(_) | Value::Object(_) => value.to_string(),
    }
}

fn time_label(name: &str) -> Option<&'static str> {
    TIMES.iter().find(|(field, _)| *field == name).map(|(_, label)| *label)
}

/// Formats tags and dimensions as `KEY=VALUE`, the form in which commands accept them.
fn list_item(item: &Value) -> String {
    match (item["Key"].as_str().or_else(|| item["Name"].as_str()), item["Value"].as_str()) {
        (Some(key), Some(value)) => format!("{key}={value}"),
        _ => text("", item),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn labels_are_lower_case_words() {
        let names = ["Arn", "UserName", "OKActions", "AccountMFAEnabled", "CreateDate"];
        assert_eq!(names.map(label), ["arn", "user name", "ok actions", "account mfa enabled", "created"]);
    }

    #[test]
    fn values_are_shown_without_json_syntax() {
        for (name, value, expected) in [
            ("CreateDate", json!("2026-12-24T02:00:07.25Z"), "2026-12-24T02:00:07Z"),
            ("Description", json!("v1.2"), "v1.2"),
            ("Tags", json!([{ "Key": "a", "Value": "1" }, { "Key": "b", "Value": "" }]), "a=1, b="),
            ("Scopes", json!(["openid", "email"]), "openid, email"),
            ("ActionsEnabled", json!(false), "no"),
            ("PolicyDocument", json!({ "Statement": [] }), r#"{"Statement":[]}"#),
        ] {
            assert_eq!(text(name, &value), expected);
        }
    }
}
