//! Open-ended requests cannot block the thread that runs Raft, even on a node with one worker thread.

use api::OPERATIONS;
use serde_json::json;
use testkit::{WAIT_TIMEOUT, expensive_requests, until_async};
use worst_case::rerun_in_own_process;

use crate::console_port::Browser;
use crate::node::Node;
use crate::observer::{Stall, turns};
use crate::transport::grpc;

#[ignore = "cluster"]
#[tokio::test]
async fn secrets_are_served_while_other_requests_block_their_threads() {
    if rerun_in_own_process() {
        return;
    }
    let node = Node::start().await;
    let browser = Browser::sign_in(&node, &node.root_key()).await;
    let call = async |name: &str, body| Box::pin(node.root.call(name, &body)).await.unwrap().success().unwrap();
    let stall = Stall::begin();
    let before = turns();
    let meanwhile = async {
        until_async("both requests to block", WAIT_TIMEOUT, async || Ok((turns() == before + 2).then_some(())))
            .await
            .unwrap();
        call("CreateSecret", expensive_requests::secret("secret")).await;
        call("GetSecretValue", json!({ "SecretId": "secret" })).await;
        call("BatchGetSecretValue", json!({ "SecretIdList": ["secret"] })).await;
        drop(stall);
    };
    let (page, listing, ()) = tokio::join!(browser.send("GET /home", ""), call("ListSecrets", json!({})), meanwhile);
    assert_eq!(page.0, 200);
    assert_eq!(listing.json().unwrap()["SecretList"][0]["Name"], "secret");
}

#[ignore = "cluster"]
#[tokio::test]
async fn only_the_documented_operations_stay_on_the_raft_thread() {
    if rerun_in_own_process() {
        return;
    }
    let manual =
        std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../deploy/docs/reference/limits.md"))
            .unwrap();
    let documented = manual.split("\n\n").find(|paragraph| paragraph.starts_with("Only these operations")).unwrap();
    let node = Node::start().await;
    node.iam("CreateUser", &[("UserName", "user")]).await;
    let channel = node.channel_of("user").await;
    for operation in OPERATIONS.iter() {
        let before = turns();
        let name = operation.path.rsplit('/').next().unwrap();
        let code = grpc(&channel, operation.path, &[]).await;
        assert_eq!(turns() == before, documented.contains(&format!("`{name}`")), "{}: {code:?}", operation.path);
    }
}
