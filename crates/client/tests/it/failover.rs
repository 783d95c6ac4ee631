//! Tests of retries, endpoint selection and the final error.

use std::time::Duration;

use client::{Client, CreateSecret, Error, ErrorCode, PutSecretValue, SecretValue, UpdateSecret};
use tonic::Code;

use crate::pki::Pki;
use crate::server::{BlackholeProxy, Node, Reaction, dead_address};

const UNAVAILABLE: Reaction = Reaction::Error(ErrorCode::ServiceUnavailable);
const THROTTLED: Reaction = Reaction::Error(ErrorCode::Throttling);
const UNKNOWN: Reaction = Reaction::Error(ErrorCode::OutcomeUnknown);
/// Much longer than any response takes.
const SHORT_DEADLINE: Duration = Duration::from_secs(1);

fn put() -> PutSecretValue {
    PutSecretValue::new("prod/db", SecretValue::string("hunter2"))
}

#[tokio::test]
async fn dead_endpoint_is_skipped() {
    let pki = Pki::new();
    let node = Node::start(&pki, []).await;
    let client = pki.client(&[dead_address(), node.address]).connect().unwrap();
    assert_eq!(client.get_secret_value("prod/db").await.unwrap().value.expose_str(), Some("hunter2"));
    client.put_secret_value(put()).await.unwrap();
    client.delete_secret("prod/db").await.unwrap();
    assert_eq!(node.calls().len(), 3);
}

#[tokio::test]
async fn last_successful_endpoint_is_preferred() {
    let pki = Pki::new();
    let first = Node::start(&pki, [UNAVAILABLE]).await;
    let second = Node::start(&pki, []).await;
    let client = pki.client(&[first.address, second.address]).connect().unwrap();
    for _ in 0..3 {
        client.get_secret_value("prod/db").await.unwrap();
    }
    assert_eq!((first.calls().len(), second.calls().len()), (1, 3));
}

#[tokio::test]
async fn read_is_retried_when_unavailable() {
    let pki = Pki::new();
    let node = Node::start(&pki, [UNAVAILABLE, Reaction::Bare(Code::Unavailable), UNAVAILABLE]).await;
    let client = pki.client(&[node.address]).connect().unwrap();
    client.get_secret_value("prod/db").await.unwrap();
    assert_eq!(node.calls().len(), 4);
}

#[tokio::test]
async fn retried_write_reuses_token_and_value() {
    let pki = Pki::new();
    let first = Node::start(&pki, [UNKNOWN]).await;
    let second = Node::start(&pki, [UNAVAILABLE]).await;
    let client = pki.client(&[first.address, second.address]).connect().unwrap();

    let version = client.put_secret_value(put()).await.unwrap();
    let calls = [first.calls(), second.calls()].concat();
    assert_eq!(calls.len(), 3);
    for call in &calls {
        assert_eq!((call.token.as_str(), call.value.as_deref()), (version.version_id.as_str(), Some("hunter2")));
    }
    assert_eq!(version.version_id.len(), 36);

    let node = Node::start(&pki, [UNKNOWN, Reaction::Bare(Code::Unknown)]).await;
    let client = pki.client(&[node.address]).connect().unwrap();
    let created = client.create_secret(CreateSecret::new("prod/new").secret_string("hunter2")).await.unwrap();
    let tokens: Vec<_> = node.calls().into_iter().map(|call| Some(call.token)).collect();
    assert_eq!(tokens, [created.version_id.clone(), created.version_id.clone(), created.version_id]);
}

#[tokio::test]
async fn update_is_retried_only_with_value() {
    let pki = Pki::new();
    let node = Node::start(&pki, [UNKNOWN]).await;
    let client = pki.client(&[node.address]).connect().unwrap();
    let value = UpdateSecret::new("prod/db").description("d").value(SecretValue::string("hunter2"));
    let updated = client.update_secret(value).await.unwrap();
    let tokens: Vec<_> = node.calls().into_iter().map(|call| Some(call.token)).collect();
    assert_eq!(tokens, [updated.version_id.clone(), updated.version_id]);

    let node = Node::start(&pki, [UNAVAILABLE, UNKNOWN]).await;
    let client = pki.client(&[node.address]).connect().unwrap();
    let error = client.update_secret(UpdateSecret::new("prod/db").description("d")).await.unwrap_err();
    assert!(error.is_outcome_unknown(), "{error:?}");
    assert_eq!(node.calls().len(), 2);
}

#[tokio::test]
async fn each_write_gets_its_own_token() {
    let pki = Pki::new();
    let node = Node::start(&pki, []).await;
    let client = pki.client(&[node.address]).connect().unwrap();
    let versions = [client.put_secret_value(put()).await.unwrap(), client.put_secret_value(put()).await.unwrap()];
    assert_ne!(versions[0].version_id, versions[1].version_id);
    let own = "my-own-token-of-thirty-two-chars";
    assert_eq!(client.put_secret_value(put().client_request_token(own)).await.unwrap().version_id, own);
}

#[tokio::test]
async fn tokenless_write_stops_on_unknown_outcome() {
    let pki = Pki::new();
    for reaction in [UNKNOWN, Reaction::Bare(Code::Unavailable), Reaction::Crash] {
        let first = Node::start(&pki, [UNAVAILABLE, reaction]).await;
        let second = Node::start(&pki, [UNAVAILABLE]).await;
        let client = pki.client(&[first.address, second.address]).connect().unwrap();
        let error = client.delete_secret("prod/db").await.unwrap_err();
        assert!(error.is_outcome_unknown(), "{error:?}");
        assert_eq!(error.code(), Some(ErrorCode::OutcomeUnknown));
        // The two attempts that definitely had no effect were retried.
        assert_eq!((first.calls().len(), second.calls().len()), (2, 1));
    }
}

#[tokio::test]
async fn rejection_is_not_retried() {
    let pki = Pki::new();
    let unrepeated = ErrorCode::ALL.iter().copied().filter(|code| {
        use ErrorCode::{KeyUnavailable, OutcomeUnknown, RequestTimeout, ServiceUnavailable, Throttling};
        !matches!(code, ServiceUnavailable | KeyUnavailable | OutcomeUnknown | RequestTimeout | Throttling)
    });
    let first = Node::start(&pki, unrepeated.clone().map(Reaction::Error)).await;
    let second = Node::start(&pki, []).await;
    let client = pki.client(&[first.address, second.address]).connect().unwrap();
    for (position, code) in unrepeated.enumerate() {
        let error = client.put_secret_value(put()).await.unwrap_err();
        assert_eq!(error.code(), Some(code));
        assert_eq!(error.request_id(), Some(format!("request-{}", position + 1).as_str()));
        let Error::Refused(refusal) = error else { panic!("{error:?}") };
        assert_eq!(refusal.message, code.default_message());
    }
    assert_eq!(second.calls().len(), 0);

    let third = Node::start(&pki, [Reaction::Error(ErrorCode::ResourceNotFound)]).await;
    let client = pki.client(&[third.address, second.address]).connect().unwrap();
    let error = client.get_secret_value("prod/db").await.unwrap_err();
    assert_eq!(
        error.to_string(),
        "ResourceNotFoundException: Secrets Manager can't find the specified secret. (request request-1)"
    );
    assert_eq!((third.calls().len(), second.calls().len()), (1, 0));
}

#[tokio::test]
async fn throttling_is_retried_then_reported() {
    let pki = Pki::new();
    let node = Node::start(&pki, [THROTTLED, THROTTLED]).await;
    let client = pki.client(&[node.address]).connect().unwrap();
    client.delete_secret("prod/db").await.unwrap();
    assert_eq!(node.calls().len(), 3);

    let node = Node::start(&pki, std::iter::repeat_n(THROTTLED, 100)).await;
    let client = pki.client(&[node.address]).deadline(Duration::from_millis(300)).connect().unwrap();
    let error = loop {
        match client.put_secret_value(put()).await.unwrap_err() {
            // The deadline expired during an attempt.
            error if error.is_outcome_unknown() => {}
            error => break error,
        }
    };
    assert!(matches!(&error, Error::Refused(refusal) if refusal.message == "Rate exceeded"), "{error:?}");
}

#[tokio::test]
async fn rejection_does_not_mask_unknown_outcome() {
    let pki = Pki::new();
    let node = Node::start(&pki, [UNKNOWN, Reaction::Error(ErrorCode::AccessDenied)]).await;
    let client = pki.client(&[node.address]).connect().unwrap();
    let error = client.put_secret_value(put()).await.unwrap_err();
    assert!(error.is_outcome_unknown(), "{error:?}");
    assert_eq!(error.request_id(), Some("request-2"));
}

#[tokio::test]
async fn attempts_are_bounded() {
    let pki = Pki::new();
    let node = Node::start(&pki, std::iter::repeat_n(UNAVAILABLE, 100)).await;
    // Use one endpoint per attempt, because the first attempt at an endpoint has no backoff.
    let endpoints: Vec<_> = [node.address, dead_address(), dead_address()].into_iter().cycle().take(10).collect();
    let client = pki.client(&endpoints).connect().unwrap();
    let error = client.put_secret_value(put()).await.unwrap_err();
    assert!(matches!(error, Error::Unavailable(_)), "{error:?}");
    assert_eq!(error.code(), Some(ErrorCode::ServiceUnavailable));
    assert_eq!(node.calls().len(), 4);
}

#[tokio::test]
async fn idempotent_calls_survive_node_crash() {
    let pki = Pki::new();
    for _ in 0..2 {
        let first = Node::start(&pki, [Reaction::Crash]).await;
        let second = Node::start(&pki, [Reaction::Crash]).await;
        let third = Node::start(&pki, []).await;
        let client = pki.client(&[first.address, second.address, third.address]).connect().unwrap();
        client.get_secret_value("prod/db").await.unwrap();
        let version = client.put_secret_value(put()).await.unwrap();
        assert_eq!(third.calls().last().unwrap().token, version.version_id);
    }
}

#[tokio::test]
async fn deadline_fails_read_and_leaves_write_unknown() {
    let pki = Pki::new();
    let node = Node::start(&pki, std::iter::repeat_n(Reaction::Hang, 3)).await;
    let client = pki.client(&[node.address]).deadline(SHORT_DEADLINE).connect().unwrap();
    let (read, put, deleted) = tokio::join!(
        client.get_secret_value("prod/db"),
        client.put_secret_value(put()),
        client.delete_secret("prod/db")
    );
    let error = read.unwrap_err();
    assert!(matches!(error, Error::DeadlineExceeded(_)), "{error:?}");
    assert_eq!(error.code(), None);
    for error in [put.unwrap_err(), deleted.unwrap_err()] {
        assert!(error.is_outcome_unknown(), "{error:?}");
    }
    assert_eq!(node.calls().len(), 3);
}

#[tokio::test]
async fn keepalive_detects_unresponsive_node() {
    let pki = Pki::new();
    let first = Node::start(&pki, []).await;
    let second = Node::start(&pki, []).await;
    let link = BlackholeProxy::to(&first).await;
    let client = pki.client(&[link.address, second.address]).connect().unwrap();
    client.get_secret_value("prod/db").await.unwrap();
    link.cut();
    // This succeeds within the call's deadline, which is shorter than any TCP timeout.
    client.put_secret_value(put()).await.unwrap();
    assert_eq!((first.calls().len(), second.calls().len()), (1, 1));
}

#[tokio::test]
async fn untrusted_server_receives_no_request() {
    let node = Node::start(&Pki::new(), []).await;
    let client = Pki::new().client(&[node.address; 10]).connect().unwrap();
    let error = client.put_secret_value(put()).await.unwrap_err();
    let Error::Unavailable(last) = &error else { panic!("{error:?}") };
    assert_eq!(last.endpoint, node.address.to_string());
    assert!(last.to_string().contains("invalid peer certificate"), "{last}");
    assert_eq!(node.calls().len(), 0);
}

#[tokio::test]
async fn errors_contain_no_secret_value() {
    let pki = Pki::new();
    let node = Node::start(&pki, [Reaction::Error(ErrorCode::AccessDenied)]).await;
    let client = pki.client(&[node.address]).connect().unwrap();
    let rejected = client.put_secret_value(put()).await.unwrap_err();
    assert!(!format!("{rejected:?} {rejected} {:?}", put()).contains("hunter2"));
}

#[test]
fn client_and_futures_are_send() {
    fn moves<T: Send + Sync>() {}
    fn is_sent<T: Send>(_: T) {}
    moves::<Client>();
    moves::<Error>();
    let _not_called = |client: Client| is_sent(async move { client.get_secret_value("prod/db").await });
}

#[tokio::test]
async fn node_response_outranks_connection_error() {
    let pki = Pki::new();
    let node = Node::start(&pki, [UNAVAILABLE, UNAVAILABLE]).await;
    // Ten endpoints use up all attempts, so that the last attempt of each call goes to a dead endpoint.
    let endpoints: Vec<_> = [node.address].into_iter().chain((0..9).map(|_| dead_address())).collect();
    let client = || pki.client(&endpoints).connect().unwrap();
    let errors =
        [client().get_secret_value("prod/db").await.unwrap_err(), client().put_secret_value(put()).await.unwrap_err()];
    for error in errors {
        let Error::Unavailable(reported) = &error else { panic!("{error:?}") };
        assert_eq!(reported.endpoint, node.address.to_string());
    }
}

#[tokio::test]
async fn unknown_outcome_outranks_later_rejection() {
    let pki = Pki::new();
    let first = Node::start(&pki, [UNKNOWN]).await;
    let second = Node::start(&pki, [UNAVAILABLE]).await;
    let endpoints: Vec<_> = [first.address, second.address].into_iter().chain((0..8).map(|_| dead_address())).collect();
    let error = pki.client(&endpoints).connect().unwrap().put_secret_value(put()).await.unwrap_err();
    let Error::OutcomeUnknown(reported) = &error else { panic!("{error:?}") };
    assert_eq!(reported.endpoint, first.address.to_string());
}
