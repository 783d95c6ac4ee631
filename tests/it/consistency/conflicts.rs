//! Concurrent changes to one resource, as Terraform sends them, succeed without client retries.

use serde_json::json;
use testkit::{Cluster, SignedClient};
use tokio::task::JoinSet;

/// Terraform's default parallelism.
const CONCURRENT_CALLS: usize = 10;
const POLICY: &str =
    r#"{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"kms:ListKeys","Resource":"*"}}"#;
const TRUST_POLICY: &str = r#"{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"sts:AssumeRole",
    "Principal":{"AWS":"arn:aws:iam::123456789012:root"}}}"#;

/// Runs `call` concurrently for each number below [`CONCURRENT_CALLS`], spread over `nodes`.
async fn race<F: Future<Output = ()> + Send + 'static>(
    nodes: &[SignedClient],
    call: impl Fn(SignedClient, usize) -> F,
) {
    let calls: JoinSet<()> =
        (0..CONCURRENT_CALLS).map(|number| call(nodes[number % nodes.len()].clone(), number)).collect();
    calls.join_all().await;
}

async fn iam(node: &SignedClient, action: &str, parameters: &[(&str, &str)]) -> String {
    node.iam(action, parameters).await.unwrap().success().unwrap().body
}

async fn change_attachment(node: SignedClient, action: &str, number: usize) {
    let policy = format!("arn:aws:iam::123456789012:policy/policy-{number}");
    iam(&node, action, &[("RoleName", "app"), ("PolicyArn", &policy)]).await;
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn conflicting_writes_succeed_without_client_retries() {
    let cluster = Cluster::start(3).unwrap();
    let nodes: Vec<_> = cluster.ids().unwrap().into_iter().map(|id| cluster.signed(id).unwrap()).collect();
    iam(&nodes[0], "CreateRole", &[("RoleName", "app"), ("AssumeRolePolicyDocument", TRUST_POLICY)]).await;
    for number in 0..CONCURRENT_CALLS {
        let name = format!("policy-{number}");
        iam(&nodes[0], "CreatePolicy", &[("PolicyName", &name), ("PolicyDocument", POLICY)]).await;
    }
    let attached = async || {
        iam(&nodes[0], "ListAttachedRolePolicies", &[("RoleName", "app")]).await.matches("<PolicyArn>").count()
    };
    for through in [&nodes[..1], &nodes[1..2], &nodes[..]] {
        race(through, |node, number| change_attachment(node, "AttachRolePolicy", number)).await;
        assert_eq!(attached().await, CONCURRENT_CALLS);
        race(through, |node, number| change_attachment(node, "DetachRolePolicy", number)).await;
        assert_eq!(attached().await, 0);
    }

    let key = nodes[0].kms().call("CreateKey", &json!({})).await.unwrap().success().unwrap().json().unwrap();
    race(&nodes, |node, number| {
        let alias = json!({"AliasName": format!("alias/name-{number}"), "TargetKeyId": key["KeyMetadata"]["KeyId"]});
        async move { drop(node.kms().call("CreateAlias", &alias).await.unwrap().success().unwrap()) }
    })
    .await;
}
