//! Checks a running cluster against the model, operation by operation. Findings are messages for the developer who has
//! to fix them.

use std::collections::{BTreeMap, BTreeSet};

use http::StatusCode;
use serde_json::{Map, Value, json};
use testkit::{SignedClient, SignedConnection};
use uuid::Uuid;

use super::botocore::{FieldPath, Model, members};
use super::tables::{ErrorTest, Tables, reason};
use super::values::{self, Case, Violation};

/// The minimum number of characters of a value that an error must echo.
const ECHOED_CHARS: usize = 60;

/// The observed behavior of one operation.
#[derive(Debug, Default)]
pub(super) struct Coverage {
    pub(super) served: bool,
    /// Request fields that the server reads.
    pub(super) read: BTreeSet<String>,
    /// Request fields that appeared in a successful call.
    pub(super) used: BTreeSet<String>,
    /// Fields that appeared in a response.
    pub(super) shown: BTreeSet<String>,
}

pub(super) enum CallResult {
    Success(Value),
    Rejected { code: String, message: String },
}

pub(super) struct Checks<'a> {
    model: &'a Model,
    tables: &'static Tables,
    client: SignedClient,
    connection: SignedConnection,
    pub(super) seen: BTreeMap<String, Coverage>,
    pub(super) findings: Vec<String>,
    /// Placeholder substitutions for the requests in the error table.
    pub(super) names: Vec<(&'static str, String)>,
    /// The number of calls made.
    pub(super) calls: usize,
}

impl<'a> Checks<'a> {
    pub(super) async fn new(model: &'a Model, tables: &'static Tables, client: &SignedClient) -> Self {
        let connection = client.connect().await.unwrap();
        let seen = BTreeMap::new();
        let findings = Vec::new();
        let names = Vec::new();
        Self { model, tables, client: client.clone(), connection, seen, findings, names, calls: 0 }
    }

    /// Sets the region for subsequent calls.
    pub(super) fn set_region(&mut self, region: &str) {
        self.client = self.client.in_region(region);
    }

    /// Runs all request checks that can be derived from the model alone.
    pub(super) async fn requests(&mut self, operation: &str) {
        let seen = Coverage { served: self.is_served(operation).await, ..Coverage::default() };
        let served = seen.served;
        self.seen.insert(operation.to_owned(), seen);
        match (served, self.tables.not_served.iter().any(|(listed, _)| *listed == operation)) {
            (true, true) => self.report_finding(format!("{operation} is implemented: remove it from NOT_SERVED")),
            (false, false) => {
                self.report_finding(format!(
                    "{operation} is in the model, but is neither implemented nor listed in NOT_SERVED"
                ));
            }
            _ => {}
        }
        if !served {
            return;
        }
        let model = self.model;
        for field_path in model.field_paths(model.request(operation)) {
            if self.is_read(operation, &field_path).await {
                self.bounds(operation, &field_path).await;
            }
        }
    }

    /// Checks that every modeled error is triggered here, covered by a named test, or listed as untested with a reason.
    pub(super) async fn errors(&mut self, operation: &str) {
        for error in self.model.errors(operation) {
            match self.tables.error_test(operation, error) {
                None => {
                    self.report_finding(format!("{operation}: the model has {error}, but ERRORS lists no test for it"))
                }
                Some(ErrorTest::Here(body)) => {
                    let named =
                        self.names.iter().fold((*body).to_owned(), |body, (name, text)| body.replace(name, text));
                    let body: Map<String, Value> = serde_json::from_str(&named).unwrap();
                    let body = with(self.request(operation), body);
                    match self.call(operation, &body).await {
                        CallResult::Rejected { code, .. } if code == error => {}
                        CallResult::Rejected { code, message } => {
                            self.report_finding(format!(
                                "{operation} {body} failed with {code} ({message}) instead of {error}"
                            ));
                        }
                        CallResult::Success(_) => {
                            self.report_finding(format!("{operation} {body} succeeded instead of failing with {error}"))
                        }
                    }
                }
                Some(ErrorTest::Test(_) | ErrorTest::Not(_)) => {}
            }
        }
    }

    /// Calls an operation and expects success, unless it is unsupported.
    pub(super) async fn call_ok(&mut self, operation: &str, body: Value) -> Value {
        if !self.seen.get(operation).is_some_and(|seen| seen.served) {
            return Value::Null;
        }
        let result = self.call(operation, &body).await;
        let mut used = BTreeSet::new();
        let model = self.model;
        names(&body, "", &mut used);
        let response = match result {
            CallResult::Success(response) => response,
            CallResult::Rejected { code, message } => {
                self.report_finding(format!("{operation} {body} failed: {code} {message}"));
                return Value::Null;
            }
        };
        let mut wrong = Vec::new();
        let shape = model.response(operation);
        if shape.is_null() {
            if response != Value::Null && response != json!({}) {
                wrong.push(format!("returned {response}, but the model defines no response"));
            }
        } else {
            validate_shape(model, shape, &response, "", &mut wrong);
        }
        for wrong in wrong {
            self.report_finding(format!("{operation}: {wrong}"));
        }
        let seen = self.seen.entry(operation.to_owned()).or_default();
        seen.used.extend(used);
        names(&response, "", &mut seen.shown);
        response
    }

    /// Reports fields that are neither exercised nor listed as exceptions, and fields that are listed unnecessarily.
    pub(super) fn members(&mut self, operation: &str) {
        let Some(seen) = self.seen.get(operation).filter(|seen| seen.served) else { return };
        let mut found = Vec::new();
        for name in
            self.model.field_paths(self.model.request(operation)).iter().map(FieldPath::name).collect::<BTreeSet<_>>()
        {
            let at = format!("{operation}.{name}");
            let ignored = reason(self.tables.ignored, operation, &name).is_some();
            let unused = reason(self.tables.not_used, operation, &name).is_some();
            match (seen.read.contains(&name), ignored) {
                (false, false) => {
                    found.push(format!("{at} is in the model, but is neither read nor listed in IGNORED"))
                }
                (true, true) => found.push(format!("{at} is read: remove it from IGNORED")),
                _ => {}
            }
            match (seen.used.contains(&name), unused || ignored) {
                (false, false) => {
                    found.push(format!("{at} is not used by a successful call, and is not listed in NOT_USED"))
                }
                (true, true) if unused => {
                    found.push(format!("{at} is used by a successful call: remove it from NOT_USED"))
                }
                _ => {}
            }
        }
        for name in response_field_names(self.model, operation) {
            let at = format!("{operation}.{name}");
            match (seen.shown.contains(&name), reason(self.tables.not_shown, operation, &name).is_some()) {
                (false, false) => found.push(format!("{at} appears in no response, and is not listed in NOT_SHOWN")),
                (true, true) => found.push(format!("{at} appears in a response: remove it from NOT_SHOWN")),
                _ => {}
            }
        }
        self.findings.extend(found);
    }

    async fn is_served(&mut self, operation: &str) -> bool {
        match self.call(operation, &json!({})).await {
            CallResult::Rejected { code, .. } => code != "UnknownOperationException",
            CallResult::Success(_) => true,
        }
    }

    /// Returns whether the server reads a field, by checking that it rejects a value of the wrong type.
    async fn is_read(&mut self, operation: &str, field_path: &FieldPath<'_>) -> bool {
        let mut request = self.request(operation);
        values::put(self.model, &mut request, field_path, values::wrong_type(field_path.shape));
        let body = Value::Object(request);
        let read = matches!(
            self.call(operation, &body).await,
            CallResult::Rejected { code, .. } if code == "SerializationException"
        );
        let name = field_path.name();
        if read && !field_path.is_entries() {
            self.seen.entry(operation.to_owned()).or_default().read.insert(name);
        } else if !read && field_path.is_entries() && reason(self.tables.ignored, operation, &name).is_none() {
            self.report_finding(format!("{operation}.{name}: an element of the wrong type was accepted"));
        }
        read
    }

    /// Tries a value on each side of every bound.
    async fn bounds(&mut self, operation: &str, field_path: &FieldPath<'_>) {
        let at = format!("{operation}.{}", field_path.name());
        let path = field_path.path();
        if field_path.required {
            let mut request = self.request(operation);
            values::put(self.model, &mut request, field_path, Value::Null);
            let must = "Value null at '%' failed to satisfy constraint: Member must not be null".replace('%', &path);
            self.expect_violations(operation, &at, "nothing", &Value::Object(request), &[must], 1).await;
        }
        for case in values::cases(self.model, field_path.shape) {
            let mut request = self.request(operation);
            values::put(self.model, &mut request, field_path, case.value.clone());
            let body = Value::Object(request);
            let exception =
                self.tables.exceptions.iter().find(|(listed, bound, _)| *listed == at && *bound == case.bound);
            if case.fails.is_empty() {
                let response = self.call(operation, &body).await;
                let rejected = match response {
                    CallResult::Rejected { code, message } => {
                        let about = code == "ValidationException" && message.contains(&format!("at '{path}'"));
                        (about || code == "SerializationException").then_some(message)
                    }
                    CallResult::Success(_) => None,
                };
                match (rejected, exception) {
                    (Some(message), None) => {
                        self.report_finding(format!("{at}: a valid value ({}) was rejected: {message}", case.bound));
                    }
                    (None, Some(_)) => self.report_finding(format!("{at}, {}: remove it from EXCEPTIONS", case.bound)),
                    _ => {}
                }
            } else if exception.is_none() {
                let (texts, count) = expected(field_path, &path, &case);
                self.expect_violations(operation, &at, &case.bound, &body, &texts, count).await;
                if let Some(Violation::EnumValues(words)) = case.fails.first() {
                    self.expect_enum_values(operation, &at, &body, words).await;
                }
            }
        }
    }

    /// Expects a validation error that reports `count` failed constraints and contains `texts`.
    async fn expect_violations(
        &mut self,
        operation: &str,
        at: &str,
        bound: &str,
        body: &Value,
        texts: &[String],
        count: usize,
    ) {
        let message = match self.call(operation, body).await {
            CallResult::Rejected { code, message } if code == "ValidationException" => message,
            CallResult::Rejected { code, message } => {
                return self
                    .report_finding(format!("{at}, {bound}: {code} ({message}), not ValidationException: {texts:?}"));
            }
            CallResult::Success(_) => {
                return self.report_finding(format!("{at}, {bound}: succeeded instead of failing with {texts:?}"));
            }
        };
        let counted = match count {
            1 => "1 validation error detected: Value".to_owned(),
            count => format!("{count} validation errors detected: Value"),
        };
        if !message.starts_with(&counted) || !texts.iter().all(|text| message.contains(text)) {
            self.report_finding(format!("{at}, {bound}: not {counted:?} and {texts:?}, but {message:?}"));
        }
    }

    /// Expects the error to list all values of an enum, in any order.
    async fn expect_enum_values(&mut self, operation: &str, at: &str, body: &Value, words: &[String]) {
        let CallResult::Rejected { message, .. } = self.call(operation, body).await else { return };
        let reported = message.rsplit_once('[').map(|(_, rest)| rest.trim_end_matches(']')).unwrap_or_default();
        let reported: BTreeSet<&str> = reported.split(", ").collect();
        let expected: BTreeSet<&str> = words.iter().map(String::as_str).collect();
        if reported != expected {
            self.report_finding(format!("{at}: the model's enum values are {words:?}, but the error says {message:?}"));
        }
    }

    /// Builds a minimal valid request.
    fn request(&self, operation: &str) -> Map<String, Value> {
        let shape = self.model.request(operation);
        let required = shape["required"].as_array().into_iter().flatten().filter_map(Value::as_str);
        let needed = self.tables.needed.iter().filter(|(of, _)| *of == operation).map(|(_, name)| *name);
        let typical = |name: &str| {
            let shape = self.model.member(shape, name).unwrap();
            (name.to_owned(), values::typical(self.model, shape))
        };
        let token = |name: &str| (name.to_owned(), json!(Uuid::new_v4().to_string()));
        required.chain(needed).map(typical).chain(self.model.tokens(shape).into_iter().map(token)).collect()
    }

    /// Sends a request, and validates any error response against the model too.
    async fn call(&mut self, operation: &str, body: &Value) -> CallResult {
        self.calls += 1;
        let request = self.client.request(operation, &body.to_string());
        let request = self.client.sign(request, std::time::SystemTime::now()).unwrap();
        let response = self.connection.send(request).await.unwrap();
        let json = response.json().unwrap();
        if response.status == StatusCode::OK {
            return CallResult::Success(json);
        }
        let code = response.error_code();
        if response.status != StatusCode::BAD_REQUEST {
            self.report_finding(format!("{operation} {body}: {} {code}", response.status));
        }
        let modelled = self.model.is_modelled(&code);
        let beyond = self.tables.beyond.iter().any(|(of, error, _)| *of == operation && *error == code);
        if modelled && !beyond && !self.model.errors(operation).contains(&code.as_str()) {
            self.report_finding(format!("{operation} {body}: {code} is not among its errors in the model"));
        }
        let (spelled, other) =
            if modelled && self.tables.capital_messages { ("Message", "message") } else { ("message", "Message") };
        let silent = self.tables.silent.contains(&code.as_str());
        if json[spelled].is_string() == silent || json.get(other).is_some() {
            self.report_finding(format!("{operation}: {code} needs {spelled:?} and no other field: {json}"));
        }
        CallResult::Rejected { code, message: json[spelled].as_str().unwrap_or_default().to_owned() }
    }

    pub(super) fn report_finding(&mut self, finding: String) {
        let short: String = finding.chars().take(700).collect();
        self.findings.push(short);
    }
}

/// Returns the expected error fragments for an invalid value, and the number of failed constraints.
fn expected(field_path: &FieldPath<'_>, path: &str, case: &Case) -> (Vec<String>, usize) {
    if field_path.is_entries() && field_path.shape["enum"].is_array() {
        return (vec![format!("at '{path}"), "Member must satisfy enum value set: [".to_owned()], 1);
    }
    if field_path.is_entries() {
        return (
            vec![format!(
                "at '{path}' failed to satisfy constraint: {}",
                values::element_constraints(field_path.shape)
            )],
            1,
        );
    }
    // Do not expect a blob to be echoed. AWS prints blobs in a format specific to its implementation language.
    let sensitive = field_path.shape["sensitive"] == true || field_path.shape["type"] == "blob";
    let shown = match &case.value {
        Value::String(_) | Value::Array(_) | Value::Object(_) if sensitive => "Value at '".to_owned(),
        Value::String(text) => format!("Value '{}", text.chars().take(ECHOED_CHARS).collect::<String>()),
        Value::Array(_) => "Value '[".to_owned(),
        other => format!("Value '{other}'"),
    };
    let must = case.fails.iter().map(|fails| match fails {
        Violation::Text(text) => format!("at '{path}' failed to satisfy constraint: {text}"),
        Violation::EnumValues(_) => {
            format!("at '{path}' failed to satisfy constraint: Member must satisfy enum value set: [")
        }
    });
    (must.chain([shown]).collect(), case.fails.len())
}

/// Collects the names of all fields in an object, including nested ones.
fn names(value: &Value, before: &str, found: &mut BTreeSet<String>) {
    match value {
        Value::Object(object) => {
            for (name, value) in object {
                let name = if before.is_empty() { name.clone() } else { format!("{before}.{name}") };
                names(value, &name, found);
                found.insert(name);
            }
        }
        Value::Array(entries) => entries.iter().for_each(|entry| names(entry, before, found)),
        _ => {}
    }
}

/// Returns the names of all fields in an operation's response.
pub(super) fn response_field_names(model: &Model, operation: &str) -> BTreeSet<String> {
    model.field_paths(model.response(operation)).iter().map(FieldPath::name).collect()
}

/// Validates a response against its shape: types, fields, bounds and the absence of nulls.
fn validate_shape(model: &Model, shape: &Value, value: &Value, at: &str, wrong: &mut Vec<String>) {
    let fits = match shape["type"].as_str().unwrap_or_default() {
        "structure" => value.as_object().is_some_and(|object| {
            for (name, value) in object {
                let path = format!("{at}.{name}");
                match members(shape).find(|(known, _)| known == name) {
                    Some((_, reference)) => validate_shape(model, model.shape(reference), value, &path, wrong),
                    None => wrong.push(format!("{path} is not a response field in the model")),
                }
            }
            true
        }),
        "list" => value.as_array().is_some_and(|entries| {
            for entry in entries.iter() {
                validate_shape(model, model.shape(&shape["member"]), entry, at, wrong);
            }
            has_length(shape, entries.len())
        }),
        "map" => value.as_object().is_some_and(|object| {
            for value in object.values() {
                validate_shape(model, model.shape(&shape["value"]), value, at, wrong);
            }
            true
        }),
        "string" => value.as_str().is_some_and(|text| {
            let words = shape["enum"].as_array();
            words.is_none_or(|words| words.contains(value)) && has_length(shape, text.chars().count())
        }),
        "blob" => value.is_string(),
        "timestamp" => value.is_number(),
        "integer" | "long" => value.is_i64(),
        "boolean" => value.is_boolean(),
        _ => false,
    };
    if !fits {
        wrong.push(format!("{at} is {value}, which does not match the model's shape {shape}"));
    }
}

fn has_length(shape: &Value, length: usize) -> bool {
    let length = length as u64;
    shape["min"].as_u64().is_none_or(|min| min <= length) && shape["max"].as_u64().is_none_or(|max| length <= max)
}

fn with(mut body: Map<String, Value>, more: Map<String, Value>) -> Value {
    body.extend(more);
    body.retain(|_, value| !value.is_null());
    Value::Object(body)
}
