//! The filter matrix: eleven secrets, and which of them each filter matches.

use serde_json::{Value, json};
use uuid::Uuid;

use super::Transport;

/// A secret's name, description and tags.
type Described = (&'static str, Option<&'static str>, &'static [(&'static str, &'static str)]);

/// The test secrets. All names get a common prefix.
const SECRETS: &[Described] = &[
    ("/testing1", None, &[]),
    ("/testing2", None, &[("team", "blue")]),
    ("testing3", Some("a secret"), &[("Team", "Blue")]),
    ("d1", Some("an secret"), &[("env", "prod")]),
    ("d2", Some("asecret"), &[]),
    ("d3", Some("thesecret"), &[]),
    ("d4", Some("one and two"), &[("env", "test")]),
    ("SecretOne", None, &[]),
    ("Thirdsecret", None, &[]),
    ("prod-AppBeta", None, &[]),
    ("COMPANY", None, &[]),
];

/// A row of the matrix: the filters, each a key with its values, and the matching secrets in creation order.
type Row = (&'static [(&'static str, &'static [&'static str])], &'static [&'static str]);

/// `^` in a value stands for the common name prefix.
const MATRIX: &[Row] = &[
    // Names match by case-sensitive prefix.
    (&[("name", &["^/"])], &["/testing1", "/testing2"]),
    (&[("name", &["^/testing2"])], &["/testing2"]),
    (&[("name", &["^testing1 one"])], &[]),
    (&[("name", &["^secretone"])], &[]),
    (&[("name", &["^SecretOne", "^COMP"])], &["SecretOne", "COMPANY"]),
    (&[("name", &["^/"]), ("name", &["^/testing1"])], &["/testing1"]),
    (&[("name", &["^/"]), ("name", &["^testing3"])], &[]),
    (&[("name", &["!^/"]), ("name", &["!^d"])], &["testing3", "SecretOne", "Thirdsecret", "prod-AppBeta", "COMPANY"]),
    // Descriptions match by case-insensitive word prefix.
    (&[("description", &["a"])], &["testing3", "d1", "d2", "d4"]),
    (&[("description", &["a secret"])], &["testing3", "d1"]),
    (&[("description", &["A SECRET"])], &["testing3", "d1"]),
    (&[("description", &["secret"])], &["testing3", "d1"]),
    (&[("description", &["one two"])], &["d4"]),
    (&[("description", &["o t"])], &["d4"]),
    (&[("description", &["wo"])], &[]),
    (&[("description", &["thesecret", "one"])], &["d3", "d4"]),
    // Tags match by case-sensitive prefix. A key and a value may match different tags.
    (&[("tag-key", &["team"])], &["/testing2"]),
    (&[("tag-key", &["Te"])], &["testing3"]),
    (&[("tag-key", &["e"])], &["d1", "d4"]),
    (&[("tag-value", &["blu"])], &["/testing2"]),
    (&[("tag-value", &["Blu", "prod"])], &["testing3", "d1"]),
    (&[("tag-key", &["env"]), ("tag-value", &["test"])], &["d4"]),
    (&[("tag-key", &["team"]), ("tag-value", &["prod"])], &[]),
    // `all` matches the words of any one attribute, split at punctuation and capital letters.
    (&[("all", &["sec"])], &["testing3", "d1", "SecretOne"]),
    (&[("all", &["Secret"])], &["testing3", "d1", "SecretOne"]),
    (&[("all", &["ret"])], &[]),
    (&[("all", &["one"])], &["d4", "SecretOne"]),
    (&[("all", &["beta"])], &["prod-AppBeta"]),
    (&[("all", &["app beta"])], &["prod-AppBeta"]),
    (&[("all", &["COMPANY"])], &["COMPANY"]),
    (&[("all", &["blue"])], &["/testing2", "testing3"]),
    (&[("all", &["prod"])], &["d1", "prod-AppBeta"]),
    (&[("all", &["/"])], &[]),
    // Filter keys that match none of these secrets.
    (&[("owning-service", &["rds"])], &[]),
    (&[("primary-region", &["us-east-1"])], &[]),
    // A negated value excludes its matches, even when combined with positive values.
    (&[("description", &["!a"]), ("name", &["^d"])], &["d3"]),
    (&[("name", &["^d", "!^d4"])], &["d1", "d2", "d3"]),
    (&[("name", &["^d4", "!^d"])], &[]),
];

/// Runs the matrix with ListSecrets and BatchGetSecretValue, and returns the mismatches.
pub(super) async fn play(side: &mut Transport) -> Vec<String> {
    let prefix = format!("{}-filters.", side.name());
    for (name, description, tags) in SECRETS {
        let tags: Vec<Value> = tags.iter().map(|(key, value)| json!({"Key": key, "Value": value})).collect();
        let mut body = json!({
            "Name": format!("{prefix}{name}"), "ClientRequestToken": Uuid::new_v4().to_string(), "SecretString": name,
            "Tags": tags,
        });
        if let Some(description) = description {
            body["Description"] = json!(description);
        }
        side.send_raw("CreateSecret", &body.to_string()).await.unwrap().0.unwrap();
    }
    let mut wrong = Vec::new();
    for (filters, expected) in MATRIX {
        let value = |value: &&str| json!(value.replace('^', &prefix));
        let mut given: Vec<Value> = filters
            .iter()
            .map(|(key, values)| json!({"Key": key, "Values": values.iter().map(value).collect::<Vec<_>>()}))
            .collect();
        given.push(json!({"Key": "name", "Values": [prefix]}));
        let body = json!({"Filters": given}).to_string();
        for (operation, entries) in [("ListSecrets", "SecretList"), ("BatchGetSecretValue", "SecretValues")] {
            let response = side.send_raw(operation, &body).await.unwrap().0.unwrap();
            let names = response[entries].as_array().unwrap().iter().map(|entry| entry["Name"].as_str().unwrap());
            let names: Vec<&str> = names.map(|name| name.strip_prefix(&prefix).unwrap()).collect();
            if names != *expected {
                wrong.push(format!("{operation} over {}, {filters:?}: {names:?}, not {expected:?}", side.name()));
            }
        }
    }
    wrong
}
