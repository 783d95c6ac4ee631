//! Replays traces recorded from AWS against both APIs. The requests and expected responses are defined as data.
//!
//! In requests and responses, `$name` is the trace's secret, `$arn` its ARN, `$partial` the ARN without its suffix, and
//! `$1` to `$9` are tokens. In responses, `"*"` matches anything, `"*day"` matches any midnight, and null requires the
//! field to be absent. A JSON response without wildcards is compared byte for byte.

mod checklist;
mod filters;
mod table;
mod trace;

use std::time::SystemTime;

use serde_json::Value;
use testkit::{Cluster, SignedClient};
use uuid::Uuid;

use self::trace::{Expected, Step, Trace};
use crate::support::frontends::{ErrorResponse, Frontend};

#[ignore = "cluster, essential"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recorded_traces_replay_on_both_apis() {
    let cluster = Cluster::start(3).unwrap();
    let ids = cluster.ids().unwrap();
    let mut sides = [
        Transport::Json(cluster.signed(ids[0]).unwrap()),
        Transport::Grpc(Box::new(Frontend::Grpc(cluster.secrets(ids[1]).unwrap()))),
    ];
    let mut wrong = Vec::new();
    for side in &mut sides {
        for trace in table::traces() {
            wrong.extend(Replay::new(trace.name, side).all(trace).await.err());
        }
        wrong.extend(filters::play(side).await);
    }
    assert!(wrong.is_empty(), "{} findings:\n{}", wrong.len(), wrong.join("\n"));
}

#[test]
fn every_checklist_item_is_covered() {
    for (number, (line, traces)) in (1..).zip(checklist::CHECKLIST) {
        assert_eq!(*line, number, "the checklist items must be in order");
        assert!(!traces.is_empty(), "item {line} has no test");
        for name in *traces {
            let known = table::traces().any(|trace| trace.name == *name) || checklist::ELSEWHERE.contains(name);
            assert!(known, "item {line} refers to {name}, which does not exist");
        }
    }
    assert_eq!(checklist::CHECKLIST.len(), 19);
}

/// A low-level client for either API.
enum Transport {
    Json(SignedClient),
    Grpc(Box<Frontend>),
}

/// A response as JSON, with its raw body if available.
type RawResponse = (Result<Value, ErrorResponse>, Option<String>);

impl Transport {
    const fn name(&self) -> &'static str {
        match self {
            Self::Json(_) => "json",
            Self::Grpc(_) => "grpc",
        }
    }

    async fn send_raw(&mut self, operation: &str, body: &str) -> Result<RawResponse, String> {
        match self {
            Self::Json(client) => send_json(client, operation, body).await,
            // An error is attributed to the service only if it has error details. The gRPC helper checks for them.
            Self::Grpc(frontend) => Ok((frontend.call(operation, serde_json::from_str(body).unwrap()).await, None)),
        }
    }
}

/// Sends an AWS JSON request, and checks the properties that every AWS response must have.
async fn send_json(client: &SignedClient, operation: &str, body: &str) -> Result<RawResponse, String> {
    let request = client.sign(client.request(operation, body), SystemTime::now()).unwrap();
    let response = client.send(request).await.unwrap();
    let header = |name: &str| response.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let demand = |holds: bool, what: &str| if holds { Ok(()) } else { Err(format!("{what}: {response:?}")) };
    demand(Uuid::parse_str(header("x-amzn-requestid")).is_ok(), "the request ID is not a UUID")?;
    demand(header("content-type") == "application/x-amz-json-1.1", "wrong content type")?;
    demand(response.headers.contains_key("date"), "no date")?;
    demand(!response.body.contains("null"), "a null field was not omitted")?;
    let json = response.json().map_err(|error| error.to_string())?;
    if response.status.is_success() {
        demand(response.status == 200, "wrong status")?;
        demand(!response.headers.contains_key("x-amzn-errortype"), "a successful response has an error type")?;
        return Ok((Ok(json), Some(response.body)));
    }
    demand(response.status == 400, "wrong status")?;
    let code = response.error_code();
    demand(header("x-amzn-errortype") == code, "wrong error code in the header")?;
    let spelling = if FRAMEWORK.contains(&code.as_str()) { "message" } else { "Message" };
    let message = json[spelling].as_str().unwrap_or_default().to_owned();
    // The body must match exactly: two fields, in this order.
    let exact = format!("{{\"__type\":\"{code}\",\"{spelling}\":{}}}", Value::from(message.as_str()));
    demand(response.body == exact, &format!("the body is not {exact}"))?;
    Ok((Err(ErrorResponse { code, message }), Some(response.body)))
}

/// Error codes from AWS's frontend framework, which uses a lowercase `message` key.
const FRAMEWORK: [&str; 4] =
    ["ValidationException", "AccessDeniedException", "SerializationException", "UnknownOperationException"];

struct Replay<'a> {
    side: &'a mut Transport,
    trace: &'a str,
    name: String,
    arn: String,
    tokens: Vec<String>,
}

impl<'a> Replay<'a> {
    fn new(trace: &'a str, side: &'a mut Transport) -> Self {
        let name = format!("{}/{}", side.name(), trace.replace(' ', "-"));
        let tokens = (1..=9).map(|_| Uuid::new_v4().to_string()).collect();
        Self { side, trace, name, arn: String::new(), tokens }
    }

    /// Replays a trace to its end, or to the first step that differs from the recording.
    async fn all(mut self, trace: &Trace) -> Result<(), String> {
        for (number, step) in trace.steps.iter().enumerate() {
            self.step(step).await.map_err(|wrong| {
                let side = self.side.name();
                format!("{:?} over {side}, step {} ({}): {wrong}", self.trace, number + 1, step.operation)
            })?;
        }
        Ok(())
    }

    async fn step(&mut self, step: &Step) -> Result<(), String> {
        let (response, raw) = self.side.send_raw(step.operation, &self.substitute(step.request)).await?;
        if let (true, "CreateSecret", Ok(created)) = (self.arn.is_empty(), step.operation, &response) {
            self.arn = created["ARN"].as_str().unwrap_or_default().to_owned();
        }
        match (&step.expected, response) {
            (Expected::Exact(expected), Ok(reply)) => {
                let text = self.substitute(expected);
                let expected: Value = serde_json::from_str(&text).unwrap();
                match_response("", &expected, &reply, true)?;
                match raw {
                    Some(raw) if is_exact(&expected) && raw != text => Err(format!("{raw} is not {text}")),
                    _ => Ok(()),
                }
            }
            (Expected::Subset(expected), Ok(reply)) => {
                match_response("", &serde_json::from_str(&self.substitute(expected)).unwrap(), &reply, false)
            }
            (Expected::Empty, Ok(reply)) => {
                let empty = reply.is_null() || reply.as_object().is_some_and(serde_json::Map::is_empty);
                if empty { Ok(()) } else { Err(format!("{reply} is not empty")) }
            }
            (Expected::Failure(code, text), Err(refused)) => {
                let text = self.substitute(text);
                let expected = ErrorResponse { code: (*code).to_owned(), message: text };
                if refused == expected { Ok(()) } else { Err(format!("{refused:?} is not {expected:?}")) }
            }
            (Expected::Code(code), Err(refused)) if refused.code == *code => Ok(()),
            (expected, response) => Err(format!("{response:?} is not {expected:?}")),
        }
    }

    fn substitute(&self, text: &str) -> String {
        let partial = self.arn.rsplit_once('-').map_or("", |(partial, _)| partial);
        let mut text = text.replace("$name", &self.name).replace("$arn", &self.arn).replace("$partial", partial);
        for (number, token) in (1..).zip(&self.tokens) {
            text = text.replace(&format!("${number}"), token);
        }
        text
    }
}

/// Returns whether an expected response can be compared byte for byte: it has no wildcards and no unordered labels.
fn is_exact(expected: &Value) -> bool {
    match expected {
        Value::String(text) => !text.starts_with('*'),
        Value::Array(list) => list.len() < 2 && list.iter().all(is_exact),
        Value::Object(members) => members.values().all(is_exact),
        Value::Null => false,
        Value::Bool(_) | Value::Number(_) => true,
    }
}

/// Compares a response with a pattern, ignoring the order of string lists. If `whole` is set, extra fields are not
/// allowed.
fn match_response(location: &str, expected: &Value, response: &Value, whole: bool) -> Result<(), String> {
    let differs = || Err(format!("{location:?} is {response}, not {expected}"));
    match (expected, response) {
        (Value::String(sign), response) if sign == "*" => {
            if response.is_null() {
                differs()
            } else {
                Ok(())
            }
        }
        (Value::String(sign), response) if sign == "*day" => {
            match response.as_f64().is_some_and(|seconds| seconds > 0.0 && seconds % 86_400.0 == 0.0) {
                true => Ok(()),
                false => differs(),
            }
        }
        (Value::Object(expected), Value::Object(given)) => {
            if let Some(other) = given.keys().find(|name| whole && !expected.contains_key(*name)) {
                return Err(format!("{location:?} has {other}: {response}"));
            }
            for (name, member) in expected {
                match_response(&format!("{location}.{name}"), member, given.get(name).unwrap_or(&Value::Null), whole)?;
            }
            Ok(())
        }
        (Value::Array(expected), Value::Array(given)) if expected.len() == given.len() => {
            let mut expected = expected.clone();
            let mut given = given.clone();
            if expected.iter().all(Value::is_string) {
                expected.sort_by_key(Value::to_string);
                given.sort_by_key(Value::to_string);
            }
            for (number, (expected, given)) in expected.iter().zip(&given).enumerate() {
                match_response(&format!("{location}[{number}]"), expected, given, whole)?;
            }
            Ok(())
        }
        (expected, response) if expected == response => Ok(()),
        _ => differs(),
    }
}
