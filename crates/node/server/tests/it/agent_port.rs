//! The agent's routes, in front of a node with the largest secrets.

use std::time::SystemTime;

use agent::{Agent, Config};
use serde_json::{Value, json};
use testkit::{SignedClient, expensive_requests};
use worst_case::{Meter, Thread, rerun_in_own_process};

use crate::node::Node;
use crate::observer;
use crate::transport::http;

/// The most secrets that one batch can read.
const BATCH: usize = 20;

#[ignore = "cluster"]
#[tokio::test]
async fn worst_case_agent_requests_are_bounded() {
    if rerun_in_own_process() {
        return;
    }
    let node = Node::start().await;
    let mut meter = Meter::default();
    let names: Vec<_> = (0..BATCH).map(|number| format!("s{number}")).collect();
    for name in &names {
        node.root.call("CreateSecret", &expensive_requests::secret(name)).await.unwrap().success().unwrap();
    }
    let mut config = Config::default();
    let token_file = node.cluster.dir().join("token");
    config.listen = ([127, 0, 0, 1], 0).into();
    config.token_file.clone_from(&token_file);
    let agent = Agent::bind(config, node.cluster.client().unwrap()).unwrap();
    let address = agent.address().to_string();
    let token = std::fs::read_to_string(token_file).unwrap();
    tokio::spawn(agent.run());
    tokio::spawn(observer::measure_runtime(Thread::Other));

    let headers = format!("x-vault-token: {token}\r\nauthorization: {token}\r\n");
    let (_, response) = http(&address, "GET /credentials", &headers, "").await;
    let key: Value = serde_json::from_str(response.lines().last().unwrap()).unwrap();
    let signer = node.root.with_key(key["AccessKeyId"].as_str().unwrap(), key["SecretAccessKey"].as_str().unwrap());
    let get = |target: String| (format!("GET {target}"), headers.clone(), String::new());
    let long = "%2F".repeat(5_000);
    for route in agent::routes() {
        let post = |body| signed(&signer, &address, route, &body);
        let [largest_response, largest_request] = match route {
            "/ping" | "/readyz" | "/metrics" | "/credentials" => [route.to_owned(), format!("{route}?{long}")].map(get),
            "/secretsmanager/get" => ["s0", &long].map(|id| get(format!("{route}?secretId={id}"))),
            "/v1/" => ["s1", &long].map(|id| get(format!("{route}{id}"))),
            "secretsmanager.GetSecretValue" | "secretsmanager.DescribeSecret" => {
                ["s2", &long.repeat(4)].map(|id| post(json!({ "SecretId": id })))
            }
            "secretsmanager.BatchGetSecretValue" => {
                [json!({ "SecretIdList": names }), json!({ "Filters": vec![json!({}); 20_000] })].map(post)
            }
            _ => panic!("add a case for {route}"),
        };
        for (what, (line, headers, body)) in [("response", largest_response), ("request", largest_request)] {
            let case = format!("{route}, largest {what}");
            let (status, response) = meter.measure(&case, http(&address, &line, &headers, &body)).await;
            let is_expected =
                status == 200 || status == 400 && what == "request" || status == 503 && route == "/readyz";
            assert!(is_expected, "{case}: {response:.500}");
        }
    }
    meter.finish();
}

/// Returns the request line, headers and body of a signed call.
fn signed(signer: &SignedClient, address: &str, target: &str, body: &Value) -> (String, String, String) {
    let mut request = signer.request(target.trim_start_matches("secretsmanager."), &body.to_string());
    request.headers_mut().insert("host", address.parse().unwrap());
    let request = signer.sign(request, SystemTime::now()).unwrap();
    let headers = request.headers().iter().filter(|(name, _)| *name != "host");
    let headers = headers.flat_map(|(name, value)| [name.as_str(), ": ", value.to_str().unwrap(), "\r\n"]);
    ("POST /".to_owned(), headers.collect(), body.to_string())
}
