//! Stale and lease reads are rejected unless they are enabled. Once enabled, they work over both APIs, but only if the
//! caller itself requests them.

use std::time::SystemTime;

use http::StatusCode;
use serde_json::json;
use testkit::outcome::as_rejection;
use testkit::signed_client::AwsResponse;
use testkit::{Cluster, SignedClient, requests};
use tonic::{Request, Response, Status};
use types::consistency::{AGE_HEADER, APPLIED_INDEX_HEADER, CONSISTENCY_HEADER};
use uuid::Uuid;

const SECRET: &str = "relaxed";
const VALUE: &str = "the value";
/// The `[reads]` section, as environment variables.
const RELAXED_READS_ENABLED: [(&str, &str); 2] =
    [("CONCLAVE_READS_LEASE", "true"), ("CONCLAVE_READS_STALE_MAX_AGE_MS", "60000")];
const RELAXED: [&str; 3] = ["stale", "stale; max-age=5", "lease"];

#[ignore = "cluster, essential"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn relaxed_reads_are_opt_in() {
    let cluster = Cluster::start(3).unwrap();
    let ids = cluster.ids().unwrap();
    let token = Uuid::new_v4().to_string();
    let created = requests::create_secret(SECRET, &token, VALUE);
    cluster.secrets(ids[0]).unwrap().create_secret(created).await.unwrap();

    for consistency in RELAXED {
        let status = over_grpc(&cluster, ids[0], consistency).await.unwrap_err();
        let rejected = as_rejection(&status).unwrap();
        assert_eq!(rejected.code, "InvalidRequestException");
        assert!(rejected.message.contains("reads are disabled"), "{}", rejected.message);
        let reply = over_aws(&cluster.signed(ids[0]).unwrap(), consistency).await;
        assert_eq!((reply.status, reply.error_code().as_str()), (StatusCode::BAD_REQUEST, "InvalidRequestException"));
        assert!(reply.body.contains("reads are disabled"), "{}", reply.body);
    }
    for id in &ids {
        cluster.kill_9(&[*id]).unwrap();
        cluster.restart_command(*id).envs(RELAXED_READS_ENABLED).run().unwrap().success().unwrap();
        cluster.settled().await.unwrap();
    }

    for id in ids {
        for consistency in RELAXED {
            let is_stale = consistency.starts_with("stale");
            let response = over_grpc(&cluster, id, consistency).await.unwrap();
            assert_eq!(response.metadata().contains_key(AGE_HEADER), is_stale, "{consistency}");
            assert_eq!(response.get_ref().secret_string.as_deref(), Some(VALUE));

            let reply = over_aws(&cluster.signed(id).unwrap(), consistency).await;
            assert_eq!(reply.status, StatusCode::OK, "{}", reply.body);
            assert_eq!(reply.json().unwrap()["SecretString"], VALUE);
            assert_eq!(reply.headers.contains_key(AGE_HEADER), is_stale, "{consistency}");
            let applied: u64 = reply.headers[APPLIED_INDEX_HEADER].to_str().unwrap().parse().unwrap();
            assert!(applied > 0);
        }
        invalid_consistency_is_rejected(&cluster, id).await;
    }
    on_the_command_line(&cluster);
}

async fn invalid_consistency_is_rejected(cluster: &Cluster, id: u64) {
    for consistency in ["eventual", "stale; max-age=5m", "lease, stale"] {
        let status = over_grpc(cluster, id, consistency).await.unwrap_err();
        assert_eq!(status.code(), tonic::Code::InvalidArgument);
        assert_eq!(as_rejection(&status).unwrap().code, "ValidationException");
        let response = over_aws(&cluster.signed(id).unwrap(), consistency).await;
        assert_eq!(response.error_code(), "ValidationException");
        assert!(response.body.contains(CONSISTENCY_HEADER), "{}", response.body);
    }

    // Simulate a proxy that requests weaker consistency than the client did.
    let client = cluster.signed(id).unwrap();
    let request = client.request("GetSecretValue", &json!({ "SecretId": SECRET }).to_string());
    let mut request = client.sign(request, SystemTime::now()).unwrap();
    request.headers_mut().insert(CONSISTENCY_HEADER, "stale".parse().unwrap());
    let response = client.send(request).await.unwrap();
    assert_eq!(response.error_code(), "InvalidSignatureException");
    assert!(response.body.contains(CONSISTENCY_HEADER), "{}", response.body);
}

fn on_the_command_line(cluster: &Cluster) {
    let get = |arguments: &[&str]| {
        cluster.conclave(["secret", "get", SECRET].iter().chain(arguments).copied()).run().unwrap()
    };
    for arguments in [&["--consistency", "stale", "--max-age", "5s"][..], &["--consistency", "lease"], &[]] {
        assert_eq!(get(arguments).success().unwrap(), VALUE, "{arguments:?}");
    }
    for arguments in [&["--max-age", "5s"][..], &["--consistency", "eventual"]] {
        assert_eq!(get(arguments).code, Some(2), "{arguments:?}");
    }
}

async fn over_grpc(
    cluster: &Cluster,
    id: u64,
    consistency: &str,
) -> Result<Response<proto::secrets::v1::GetSecretValueResponse>, Status> {
    let message = proto::secrets::v1::GetSecretValueRequest { secret_id: SECRET.to_owned(), ..Default::default() };
    let mut request = Request::new(message);
    request.metadata_mut().insert(CONSISTENCY_HEADER, consistency.parse().unwrap());
    cluster.secrets(id).unwrap().get_secret_value(request).await
}

async fn over_aws(client: &SignedClient, consistency: &str) -> AwsResponse {
    let mut request = client.request("GetSecretValue", &json!({ "SecretId": SECRET }).to_string());
    request.headers_mut().insert(CONSISTENCY_HEADER, consistency.parse().unwrap());
    client.send(client.sign(request, SystemTime::now()).unwrap()).await.unwrap()
}
