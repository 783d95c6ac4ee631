//! Adapters for the AWS clients. Each adapter makes calls with AWS field names, base64 blobs and timestamps in epoch
//! seconds.

use anyhow::{Context, Result};
use serde_json::{Value, json};
use testkit::provision::source_root;
use testkit::{Cluster, JsonLinesProcess};

use crate::aws::model;
use crate::support::frontends::ErrorResponse;

pub(crate) trait Client {
    fn call(&mut self, operation: &'static str, region: &str, body: &Value) -> Result<Value, ErrorResponse>;

    /// Returns the operations that this client is too old to support.
    fn unsupported_operations(&self) -> &'static [&'static str] {
        &[]
    }

    fn supports_kms(&self) -> bool {
        true
    }
}

/// Operations that only boto3 supports so far.
const NEWEST: &[&str] = &["AssociateCrossAccountReplica", "DisassociateCrossAccountReplica", "ListResourcePolicies"];
/// The binary input fields.
const BLOBS: [&str; 4] = ["SecretBinary", "Message", "Signature", "Mac"];

pub(crate) struct Boto3(JsonLinesProcess);

impl Boto3 {
    pub(crate) fn start(cluster: &Cluster) -> Result<Self> {
        Ok(Self(JsonLinesProcess::start(&cluster.python(&[&script("python/answer_lines.py")])?)?))
    }
}

impl Client for Boto3 {
    fn call(&mut self, operation: &'static str, region: &str, body: &Value) -> Result<Value, ErrorResponse> {
        call_over_dialog(&mut self.0, operation, region, body)
    }
}

pub(super) struct JavaScript(JsonLinesProcess);

impl JavaScript {
    pub(super) fn start(cluster: &Cluster) -> Result<Self> {
        Ok(Self(JsonLinesProcess::start(&cluster.javascript(&[&script("javascript/answer_lines.cjs")])?)?))
    }
}

impl Client for JavaScript {
    fn call(&mut self, operation: &'static str, region: &str, body: &Value) -> Result<Value, ErrorResponse> {
        call_over_dialog(&mut self.0, operation, region, body)
    }

    fn unsupported_operations(&self) -> &'static [&'static str] {
        NEWEST
    }
}

pub(super) struct RustSdk(JsonLinesProcess);

impl RustSdk {
    pub(super) fn start(cluster: &Cluster) -> Result<Self> {
        let example = cluster.provision().sibling_binary("examples/aws_sdk")?;
        Ok(Self(JsonLinesProcess::start(&cluster.program(example))?))
    }
}

impl Client for RustSdk {
    fn call(&mut self, operation: &'static str, region: &str, body: &Value) -> Result<Value, ErrorResponse> {
        call_over_dialog(&mut self.0, operation, region, body)
    }

    /// Newer SDK versions require a newer Rust version than this workspace does.
    fn unsupported_operations(&self) -> &'static [&'static str] {
        NEWEST
    }

    /// The SDK has a large crate for each service, and the program is not linked with the one for KMS.
    fn supports_kms(&self) -> bool {
        false
    }
}

/// Returns the service of an operation. If both services have it, Secrets Manager is meant.
fn service(operation: &str) -> &'static str {
    if model::OPERATIONS.contains(&operation) { "secretsmanager" } else { "kms" }
}

fn call_over_dialog(
    dialog: &mut JsonLinesProcess,
    operation: &str,
    region: &str,
    body: &Value,
) -> Result<Value, ErrorResponse> {
    let request = json!({"service": service(operation), "operation": operation, "region": region, "input": body});
    let response = dialog.call(&request).unwrap();
    match response.get("output") {
        Some(output) => Ok(output.clone()),
        None => Err(ErrorResponse { code: text(&response["code"]), message: text(&response["message"]) }),
    }
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

/// The AWS CLI, with one process per call and ordinary command-line options.
pub(super) struct AwsCli(testkit::AwsCli);

impl AwsCli {
    pub(super) fn start(cluster: &Cluster) -> Result<Self> {
        Ok(Self(testkit::AwsCli::start(cluster)?))
    }

    fn run(&self, operation: &str, region: &str, body: &Value) -> Result<Result<Value, ErrorResponse>> {
        let directory = tempfile::tempdir()?;
        let mut arguments: Vec<String> =
            [service(operation), &kebab(operation), "--region", region, "--no-paginate"].map(str::to_owned).into();
        // The CLI prints dates in a human-readable format.
        arguments.extend(["--output", "json", "--cli-read-timeout", "60"].map(str::to_owned));
        for (name, value) in body.as_object().into_iter().flatten() {
            let option = kebab(name);
            match value {
                Value::Null => {}
                Value::Bool(true) => arguments.push(format!("--{option}")),
                Value::Bool(false) => arguments.push(format!("--no-{option}")),
                Value::String(bytes) if BLOBS.contains(&name.as_str()) => {
                    use base64::Engine;
                    let file = directory.path().join(name);
                    std::fs::write(&file, base64::engine::general_purpose::STANDARD.decode(bytes)?)?;
                    arguments.extend([format!("--{option}"), format!("fileb://{}", file.display())]);
                }
                Value::String(text) => arguments.extend([format!("--{option}"), text.clone()]),
                Value::Array(entries) if entries.iter().all(Value::is_string) => {
                    arguments.push(format!("--{option}"));
                    arguments.extend(entries.iter().map(text));
                }
                other => arguments.extend([format!("--{option}"), other.to_string()]),
            }
        }
        let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
        let finished = self.0.run(&arguments, &[])?;
        if finished.code == Some(0) {
            return Ok(Ok(if finished.stdout.trim().is_empty() { json!({}) } else { dates(finished.json()?) }));
        }
        parse_cli_error(&finished.stderr)
            .map(Err)
            .with_context(|| format!("`{}`: {}", finished.command, finished.stderr))
    }
}

impl Client for AwsCli {
    fn call(&mut self, operation: &'static str, region: &str, body: &Value) -> Result<Value, ErrorResponse> {
        self.run(operation, region, body).unwrap()
    }

    fn unsupported_operations(&self) -> &'static [&'static str] {
        NEWEST
    }
}

/// Parses `An error occurred (CODE) when calling the OPERATION operation: MESSAGE`.
fn parse_cli_error(output: &str) -> Option<ErrorResponse> {
    let (_, rest) = output.split_once("An error occurred (")?;
    let (code, rest) = rest.split_once(')')?;
    let (_, message) = rest.split_once(" operation: ")?;
    Some(ErrorResponse { code: code.to_owned(), message: message.trim_end().to_owned() })
}

/// Converts a name to the CLI's spelling: `DescribeSecret` to `describe-secret`, and `KMSKeyARN` to `kms-key-arn`.
fn kebab(name: &str) -> String {
    let chars: Vec<char> = name.chars().collect();
    let mut spelled = String::new();
    for (at, c) in chars.iter().enumerate() {
        let before = at.checked_sub(1).map(|before| chars[before]);
        let starts = c.is_uppercase()
            && before.is_some_and(|before| {
                !before.is_uppercase() || chars.get(at + 1).is_some_and(|after| after.is_lowercase())
            });
        if starts {
            spelled.push('-');
        }
        spelled.extend(c.to_lowercase());
    }
    spelled
}

/// Converts fields whose names end in `Date` to epoch seconds, from either of the CLI's two formats.
fn dates(value: Value) -> Value {
    match value {
        Value::Object(members) => {
            let date = |(name, value): (String, Value)| {
                let value = match value.as_str().filter(|_| name.ends_with("Date")) {
                    Some(text) => json!(seconds(text)),
                    None => dates(value),
                };
                (name, value)
            };
            Value::Object(members.into_iter().map(date).collect())
        }
        Value::Array(entries) => Value::Array(entries.into_iter().map(dates).collect()),
        other => other,
    }
}

fn seconds(text: &str) -> f64 {
    let date: jiff::Timestamp = text.parse().unwrap_or_else(|error| panic!("{text:?} is not a date: {error}"));
    date.as_second() as f64
}

/// Returns the path of a script under `tests/clients/`.
pub(super) fn script(name: &str) -> String {
    source_root().join("tests/clients").join(name).display().to_string()
}
