//! Trails that the model in `service` cannot produce: interrupted requests, and very long chains of sessions.

use std::pin::pin;
use std::task::{Context, Poll, Waker};

use serde_json::{Value, json};
use types::Timestamp;

use crate::exposure::{self, Comparison, Exposure, Finding, RemovedIdentity, SeenSecret, Source};
use crate::group::unexpired_sessions;
use crate::trail::{Filter, Trail};

const USER: &str = "arn:aws:iam::123456789012:user/ann";
const SESSION: &str = "arn:aws:sts::123456789012:assumed-role/app/laptop";
const SECRET: &str = "arn:aws:secretsmanager:us-east-1:123456789012:secret:db-AbCdEf";
/// 2024-08-01T13:05:09Z.
const EXPIRY: Timestamp = Timestamp::from_millis(1_722_517_509_000);

#[test]
fn write_with_an_unknown_outcome_is_listed() {
    for code in ["OutcomeUnknown", "InternalServiceError", "RequestAbandoned"] {
        let exposure = remove_ann(vec![failed("PutSecretValue", code)]);
        let [secret] = &exposure.secrets[..] else { panic!("{code}: {exposure:?}") };
        assert!(!secret.certain, "{code}");
    }
}

#[test]
fn interrupted_request_without_a_response_is_a_gap() {
    for operation in ["AssumeRole", "CreateSecret"] {
        assert_eq!(remove_ann(vec![failed(operation, "OutcomeUnknown")]).gaps.len(), 1, "{operation}");
    }
}

#[test]
fn denied_requests_expose_nothing() {
    let operations = ["AssumeRole", "CreateSecret", "PutSecretValue", "CreateAccessKey"];
    let exposure = remove_ann(operations.map(|operation| failed(operation, "AccessDenied")).into());
    assert!(exposure.gaps.is_empty());
    assert!(exposure.secrets.is_empty());
}

#[test]
fn renewals_cost_no_search_each() {
    let mut events = vec![assume_role(USER, "AKIA", "KEY0")];
    for renewal in 0..100 {
        events.push(assume_role(SESSION, &format!("KEY{renewal}"), &format!("KEY{}", renewal + 1)));
    }
    let mut read = request(SESSION, "KEY100", "GetSecretValue");
    read["resources"] = json!([{"ARN": SECRET}]);
    events.push(read);

    let mut trail = Recorded { events, waits: 0 };
    assert_eq!(find(&mut trail).secrets.len(), 1);
    assert!(trail.waits < 20, "{} waits", trail.waits);
}

#[test]
fn session_names_cost_no_wait_each() {
    let mut events = Vec::new();
    for number in 0..150 {
        let session = format!("{SESSION}{number}");
        for (caller, key, issued) in [(USER, "AKIA", "FIRST"), (&session, &format!("FIRST{number}"), "RENEWED")] {
            let mut event = assume_role(caller, key, &format!("{issued}{number}"));
            event["responseElements"]["assumedRoleUser"]["arn"] = session.as_str().into();
            events.push(event);
        }
        let mut read = request(&session, &format!("RENEWED{number}"), "GetSecretValue");
        read["resources"] = json!([{"ARN": SECRET.replace("db", &format!("db{number}"))}]);
        events.push(read);
    }

    let mut trail = Recorded { events, waits: 0 };
    assert_eq!(find(&mut trail).secrets.len(), 150);
    assert!(trail.waits < 10, "{} waits", trail.waits);
}

#[test]
fn member_session_survives_until_it_expires() {
    let mut trail = Recorded { events: vec![assume_role(USER, "AKIA", "KEY")], waits: 0 };
    let mut at = |now| Vec::from_iter(ready(unexpired_sessions(&mut trail, "ann", "ANN", now)).unwrap());
    assert_eq!(at(Timestamp::from_millis(EXPIRY.as_millis() - 1)), [(SESSION.to_owned(), EXPIRY)]);
    assert_eq!(at(EXPIRY), []);
}

fn request(caller: &str, key: &str, operation: &str) -> Value {
    let (id, name) = if caller == USER { ("ANN", "ann") } else { ("APP:laptop", "laptop") };
    json!({
        "eventName": operation, "eventTime": "2024-08-01T12:05:09Z", "recipientAccountId": "123456789012",
        "eventSource": if operation == "AssumeRole" { "sts.amazonaws.com" } else { "other" },
        "userIdentity": {"arn": caller, "accessKeyId": key, "principalId": id, "userName": name},
    })
}

fn failed(operation: &str, code: &str) -> Value {
    let mut event = request(USER, "AKIA", operation);
    event["errorCode"] = code.into();
    event["resources"] = json!([{"ARN": SECRET}]);
    event
}

fn assume_role(caller: &str, key: &str, issued: &str) -> Value {
    let mut event = request(caller, key, "AssumeRole");
    event["responseElements"] = json!({
        "credentials": {"accessKeyId": issued, "expiration": "Aug 1, 2024, 1:05:09 PM"},
        "assumedRoleUser": {"arn": SESSION},
    });
    event
}

fn remove_ann(events: Vec<Value>) -> Exposure {
    find(&mut Recorded { events, waits: 0 })
}

fn find(trail: &mut Recorded) -> Exposure {
    let ann = RemovedIdentity { name: "user/ann", id: "ANN", created: Some(Timestamp::ZERO) };
    ready(exposure::find(trail, ann, EXPIRY)).unwrap()
}

fn ready<T>(future: impl Future<Output = T>) -> T {
    match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(output) => output,
        Poll::Pending => panic!("the recorded trail never waits"),
    }
}

struct Recorded {
    /// Oldest first.
    events: Vec<Value>,
    /// How often a remote trail would have been waited for.
    waits: usize,
}

impl Trail for Recorded {
    type Error = String;

    async fn search(&mut self, filters: &[Filter<'_>], visit: &mut (dyn FnMut(&Value) + Send)) -> Result<(), String> {
        self.waits += 1;
        for event in self.events.iter().rev() {
            let identity = &event["userIdentity"];
            let matches = |&(key, value): &Filter<'_>| match key {
                "EventName" => event["eventName"] == value,
                "EventSource" => event["eventSource"] == value,
                "Username" => identity["userName"] == value,
                "Caller" => identity["arn"] == value,
                "SessionKeys" => value.split(',').any(|key| identity["accessKeyId"] == key),
                _ => panic!("unexpected filter {key}"),
            };
            if filters.iter().all(matches) {
                visit(event);
            }
        }
        Ok(())
    }

    async fn search_each(
        &mut self,
        searches: &[Vec<Filter<'_>>],
        visit: &mut (dyn FnMut(usize, &Value) + Send),
    ) -> Result<(), String> {
        let waits = self.waits;
        for (position, filters) in searches.iter().enumerate() {
            self.search(filters, &mut |event| visit(position, event)).await?;
        }
        self.waits = waits + 1;
        Ok(())
    }
}

impl Source for Recorded {
    /// Finds every secret live, and certainly so if a version is named.
    async fn compare(&self, seen: &[SeenSecret]) -> Result<Comparison, String> {
        let finding = |(position, seen): (usize, &SeenSecret)| Finding {
            position,
            doubt: seen.any_version_until.map(|_| "unknown version".to_owned()),
            ..Finding::default()
        };
        Ok(Comparison { findings: seen.iter().enumerate().map(finding).collect(), examined: seen.len() })
    }
}
