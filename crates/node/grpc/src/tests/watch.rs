//! Tests of the `WatchSecrets` stream.

use futures_util::stream::{iter, pending};
use service::api::{ChangedSecret, GetSecretValueOutput, UnseenSecret, WatchEvent, WatchMessage, WatchSecretsInput};
use service::{Caller, WatchStream};

use super::fake::version;
use super::*;
use crate::watch::WatchSource;

const HISTORY: &[u8] = b"a history";

impl WatchSource for Fake {
    async fn watch(&self, caller: Caller, input: WatchSecretsInput) -> Result<WatchStream, ApiError> {
        self.record_call(&caller, format!("{input:?}"), &[])?;
        let value = GetSecretValueOutput {
            arn: arn(),
            name: name(),
            version_id: version(),
            value: (self.value)(),
            version_stages: Vec::new(),
            created_date: Timestamp::from_millis(1_500),
            rotation_step: None,
        };
        let changed = ChangedSecret {
            secret: self.description(),
            current_version_id: Some(version()),
            value: input.include_values.then_some(value),
            is_refused: !input.include_values,
        };
        let gone = UnseenSecret { arn: arn(), name: "gone".to_owned() };
        let events = [
            WatchEvent::Reset,
            WatchEvent::Changed(Box::new(changed)),
            WatchEvent::Gone(gone),
            WatchEvent::Synced,
            WatchEvent::Progress,
        ];
        let message = |(index, event)| WatchMessage { index, history: (index == 0).then(|| HISTORY.to_vec()), event };
        let messages: Vec<_> = (0..).zip(events).map(message).map(Ok).collect();
        if input.include_metadata_changes {
            return Ok(iter(messages).chain(pending()).boxed());
        }
        let end = Err(ApiError::new(ErrorCode::AccessDenied, "No more."));
        Ok(iter(messages.into_iter().chain([end])).boxed())
    }
}

#[tokio::test]
async fn watch_stream_ends_with_its_error() {
    use pb::watch_secrets_response::Event;

    let fake = Fake::new();
    let request = pb::WatchSecretsRequest {
        secret_ids: vec!["prod/db".to_owned()],
        after_index: Some(7),
        include_values: true,
        ..pb::WatchSecretsRequest::default()
    };
    let response = secrets(&fake).watch_secrets(request).await.unwrap();
    let id = response.metadata().get(REQUEST_ID_METADATA).unwrap().to_str().unwrap().to_owned();
    let mut stream = response.into_inner();
    let mut events = Vec::new();
    let status = loop {
        match stream.message().await {
            Ok(Some(message)) => {
                let expected = if events.is_empty() { HISTORY } else { &[] };
                assert_eq!((message.index, &*message.history), (events.len() as u64, expected));
                events.push(message.event.unwrap());
            }
            Ok(None) => panic!("the stream closed without an error"),
            Err(status) => break status,
        }
    };
    assert_eq!((status.code(), status.message()), (Code::PermissionDenied, "No more."));
    assert_eq!(wire_error(&status).request_id, id);
    let [Event::Reset(_), Event::Changed(changed), Event::Gone(gone), Event::Synced(_), Event::Progress(_)] =
        &events[..]
    else {
        panic!("{events:?}")
    };
    let entry = changed.secret.as_ref().unwrap();
    assert_eq!((entry.arn.as_str(), entry.name.as_str()), (arn().as_str(), name().as_str()));
    assert_eq!(entry.version_ids_to_stages.len(), 1);
    assert_eq!(changed.current_version_id, TOKEN);
    assert_eq!(changed.value.as_ref().unwrap().secret_string.as_deref(), Some("hunter2"));
    assert!(!changed.value_refused);
    assert_eq!((gone.arn.as_str(), gone.name.as_str()), (arn().as_str(), "gone"));
    let seen = fake.only_call();
    assert_eq!(seen.request_id, id);
    assert!(seen.input.contains("after_index: Some(7)") && seen.input.contains("include_values: true"));
}

#[tokio::test]
async fn watch_ends_when_connection_drains() {
    use pb::watch_secrets_response::Event;

    let connection = connection(Some(URI));
    let mut client = SecretsClient::new(routes(Fake::new()).layer(Extension(connection.clone())));
    let request = pb::WatchSecretsRequest { include_metadata_changes: true, ..pb::WatchSecretsRequest::default() };
    let mut stream = client.watch_secrets(request).await.unwrap().into_inner();
    let mut rejected = 0;
    for _ in 0..5 {
        let event = stream.message().await.unwrap().unwrap().event.unwrap();
        let is_refused = |changed: &pb::Changed| changed.value_refused && changed.value.is_none();
        rejected += usize::from(matches!(&event, Event::Changed(changed) if is_refused(changed)));
    }
    assert_eq!(rejected, 1);
    connection.leaving.start_draining();
    let status = stream.message().await.unwrap_err();
    assert_eq!((status.code(), wire_error(&status).code), (Code::Unavailable, Some(ErrorCode::ServiceUnavailable)));
}

#[tokio::test]
async fn failed_watch_start_is_ordinary_error() {
    let rejected = Fake::refusing(ErrorCode::Throttling.into());
    let status = secrets(&rejected).watch_secrets(pb::WatchSecretsRequest::default()).await.unwrap_err();
    assert_eq!(wire_error(&status).code, Some(ErrorCode::Throttling));
}
