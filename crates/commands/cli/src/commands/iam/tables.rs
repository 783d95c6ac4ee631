//! Renders IAM and STS responses as tables.
//!
//! Lists are printed with one column per field, and other values with one line per field. Policy documents remain JSON.

use std::io::{self, Write};

use serde_json::{Map, Value};

use crate::output::fields::{label, text};
use crate::output::{Table, stdio};

pub(super) fn write(out: &mut dyn Write, response: &Value) -> io::Result<()> {
    let Value::Object(members) = response else { return stdio::write_document(out, &format!("{response:#}")) };
    let mut single: Vec<(&str, String)> = Vec::new();
    let mut lists = Vec::new();
    for (name, member) in in_order(members) {
        match member {
            Value::Array(items) => lists.push(list(name, items)),
            Value::Object(members) if !name.ends_with("Document") => {
                single.extend(in_order(members).into_iter().map(|(name, value)| (name, text(name, value))));
            }
            // The secret of a new access key appears twice in the response.
            value if single.iter().all(|(known, _)| *known != name) => single.push((name, text(name, value))),
            _ => {}
        }
    }
    let lines = single.iter().map(|(name, value)| [label(name), value.clone()]);
    Table::new(["", ""]).with(lines).write_rows(out)?;
    lists.iter().try_for_each(|list| list.write(out))
}

fn list(name: &str, items: &[Value]) -> Table {
    let mut columns: Vec<&str> = Vec::new();
    for (column, _) in items.iter().filter_map(Value::as_object).flat_map(in_order) {
        if !columns.contains(&column) {
            columns.push(column);
        }
    }
    if columns.is_empty() {
        return Table::new([heading(name)]).with(items.iter().map(|item| [text(name, item)]));
    }
    let row = |item: &Value| columns.iter().map(|column| text(column, &item[*column])).collect::<Vec<_>>();
    Table::new(columns.iter().map(|column| heading(column))).with(items.iter().map(row))
}

/// Returns the fields, with those ending in `Name` first.
fn in_order(members: &Map<String, Value>) -> Vec<(&str, &Value)> {
    let mut members: Vec<(&str, &Value)> = members.iter().map(|(name, value)| (name.as_str(), value)).collect();
    members.sort_by_key(|(name, _)| !name.ends_with("Name"));
    members
}

fn heading(name: &str) -> String {
    label(name).to_uppercase()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn written(response: &Value) -> String {
        let mut out = Vec::new();
        write(&mut out, response).unwrap();
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn renders_lists_and_single_objects() {
        let users = json!({ "Users": [{ "Arn": "arn:a", "UserName": "anna" }, { "UserName": "b", "Path": "/" }] });
        assert_eq!(written(&users), "USER NAME  ARN    PATH\nanna       arn:a\nb                 /\n");
        assert_eq!(written(&json!({ "PolicyNames": ["read"] })), "POLICY NAMES\nread\n");
        let user = json!({ "User": { "Arn": "arn:a", "CreateDate": "2026-12-24T02:00:07.25Z", "UserName": "anna" } });
        assert_eq!(written(&user), "user name  anna\narn        arn:a\ncreated    2026-12-24T02:00:07Z\n");
    }
}
