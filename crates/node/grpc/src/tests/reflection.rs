//! Tests of server reflection.

use tonic_reflection::pb::v1::ServerReflectionRequest;
use tonic_reflection::pb::v1::server_reflection_client::ServerReflectionClient;
use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
use tonic_reflection::pb::v1::server_reflection_response::MessageResponse;

use super::*;

async fn call_reflection(router: Router, question: MessageRequest) -> Result<MessageResponse, Status> {
    let request = ServerReflectionRequest { host: String::new(), message_request: Some(question) };
    let mut client = ServerReflectionClient::new(router);
    let mut responses = client.server_reflection_info(stream::iter([request])).await?.into_inner();
    Ok(responses.message().await?.unwrap().message_response.unwrap())
}

#[tokio::test]
async fn reflection_lists_api_but_not_peer_protocol() {
    let fake = Fake::new();
    let listed = call_reflection(app(&fake), MessageRequest::ListServices(String::new())).await.unwrap();
    let MessageResponse::ListServicesResponse(listed) = listed else { panic!("{listed:?}") };
    let names: Vec<&str> = listed.service.iter().map(|service| service.name.as_str()).collect();
    for service in ["conclave.secrets.v1.Secrets", "conclave.keys.v1.Keys", "conclave.cluster.v1.Cluster"] {
        assert!(names.contains(&service) && has_service(service), "{service}: {names:?}");
    }
    assert!(!names.iter().any(|name| name.contains("raft")), "{names:?}");
    let symbol = "conclave.secrets.v1.CreateSecretRequest".to_owned();
    let described = call_reflection(app(&fake), MessageRequest::FileContainingSymbol(symbol)).await.unwrap();
    assert!(matches!(described, MessageResponse::FileDescriptorResponse(_)), "{described:?}");

    let outsider = routes(fake.clone()).layer(Extension(connection(None)));
    let rejected = call_reflection(outsider, MessageRequest::ListServices(String::new())).await.unwrap_err();
    assert_eq!(rejected.code(), Code::Unauthenticated);
}
