//! An unbound certificate no longer authenticates, and neither do the sessions that were started with it.

use client::identity::{CreateUserRequest, PutUserPolicyRequest};
use http::StatusCode;
use proto::identity::v1::GetSessionTokenRequest;
use proto::identity::v1::sessions_client::SessionsClient;
use proto::secrets::v1::GetSecretValueRequest;
use proto::secrets::v1::secrets_client::SecretsClient;
use serde_json::json;
use testkit::Cluster;
use tonic::{Code, Request};

const URI: &str = "spiffe://corp/ann";
const NAME: &str = "db";
const READ: &str = r#"{"Version":"2012-10-17","Statement":
    {"Effect":"Allow","Action":"secretsmanager:GetSecretValue","Resource":"*"}}"#;

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unbinding_a_certificate_revokes_its_sessions() {
    let cluster = Cluster::start(3).unwrap();
    cluster.conclave(["secret", "create", NAME]).stdin("v").run().unwrap().success().unwrap();
    let identity = cluster.client().unwrap().identity();
    let user_name = "ann".to_owned();
    identity.create_user(CreateUserRequest { user_name: user_name.clone(), ..Default::default() }).await.unwrap();
    let policy_name = "own".to_owned();
    let policy_document = READ.to_owned();
    identity.put_user_policy(PutUserPolicyRequest { user_name, policy_name, policy_document }).await.unwrap();
    let run = |arguments: &[&str]| cluster.conclave(arguments).run().unwrap().success().unwrap();
    run(&["iam", "bind-certificate", "--certificate-uri", URI, "--user-name", "ann"]);

    let ids = cluster.ids().unwrap();
    let channel = cluster.channel_as(ids[0], URI).unwrap();
    let started = SessionsClient::new(channel).get_session_token(GetSessionTokenRequest::default()).await.unwrap();
    let session = started.into_inner().credentials.clone().unwrap();
    let by_certificate = async |id| {
        let mut request = Request::new(GetSecretValueRequest { secret_id: NAME.to_owned(), ..Default::default() });
        let token = session.session_token.parse().unwrap();
        request.metadata_mut().insert(proto::SESSION_TOKEN_METADATA, token);
        let mut client = SecretsClient::new(cluster.channel_as(id, URI).unwrap());
        client.get_secret_value(request).await.err().map(|status| status.code())
    };
    let by_signature = async |id| {
        let client = cluster.signed(id).unwrap();
        let client = client.with_session(&session.access_key_id, &session.secret_access_key, &session.session_token);
        client.call("GetSecretValue", &json!({ "SecretId": NAME })).await.unwrap()
    };
    for id in &ids {
        assert_eq!((by_certificate(*id).await, by_signature(*id).await.status), (None, StatusCode::OK), "node {id}");
    }
    run(&["iam", "unbind-certificate", "--certificate-uri", URI]);
    for id in &ids {
        assert_eq!(by_certificate(*id).await, Some(Code::Unauthenticated), "node {id}");
        assert_eq!(by_signature(*id).await.error_code(), "UnrecognizedClientException", "node {id}");
    }
}
