//! Revoking a permission takes effect immediately on every node, for reads and writes.

use std::time::{Duration, Instant};

use client::identity::{
    CreateAccessKeyRequest, CreateUserRequest, DeleteUserPolicyRequest, Identity, PutUserPolicyRequest,
};
use client::{Client, CreateSecret};
use serde_json::{Value, json};
use testkit::{Cluster, SignedClient, scaled, until};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use uuid::Uuid;

/// The number of revocations.
const REVOCATIONS: usize = 12;
/// Leadership changes once every N revocations.
const LEADER_CHANGES: usize = 10;
/// The number of requests that each client must start after each change is acknowledged.
const REQUESTS: usize = 3;
/// The timeout for an event that must happen eventually.
const EVENTUAL_TIMEOUT: Duration = Duration::from_secs(60);
const USER: &str = "ann";
const POLICY: &str = "secrets";
const SECRET: &str = "revoked";
const ALLOW: &str = r#"{"Version":"2012-10-17","Statement":[
    {"Effect":"Allow","Action":["secretsmanager:GetSecretValue","secretsmanager:TagResource"],
     "Resource":"arn:aws:secretsmanager:us-east-1:*:secret:revoked-??????"}]}"#;

/// One request: its start time, response time and error code. The code is `None` on success.
#[derive(Clone, Debug)]
struct Request {
    began: Instant,
    ended: Instant,
    code: Option<String>,
    body: String,
}

/// Sends one kind of request to one node in a tight loop.
struct Sender {
    what: String,
    stop: watch::Sender<bool>,
    count: watch::Receiver<usize>,
    requests: JoinHandle<Vec<Request>>,
}

impl Sender {
    fn start(node: u64, client: SignedClient, writes: bool) -> Self {
        let (stop, stopped) = watch::channel(false);
        let (counted, count) = watch::channel(0);
        let requests = tokio::spawn(async move {
            let mut requests = Vec::new();
            while !*stopped.borrow() {
                let (operation, body) = request(writes);
                let began = Instant::now();
                // Without a response the outcome is unknown, so record nothing.
                let Ok(response) = client.call(operation, &body).await else { continue };
                let code = (!response.status.is_success()).then(|| response.error_code());
                requests.push(Request { began, ended: Instant::now(), code, body: response.body });
                counted.send_replace(requests.len());
            }
            requests
        });
        Self { what: format!("{} at node {node}", if writes { "tag" } else { "get" }), stop, count, requests }
    }

    async fn finish(self) -> (String, Vec<Request>) {
        self.stop.send_replace(true);
        (self.what, self.requests.await.unwrap())
    }
}

/// Waits until each sender has started and completed `requests` more requests.
async fn wait_for_requests(senders: &mut [Sender], requests: usize) {
    // Wait for one extra request, because the first may already be in flight.
    let wanted: Vec<usize> = senders.iter().map(|sender| *sender.count.borrow() + requests + 1).collect();
    for (Sender { what, count, .. }, wanted) in senders.iter_mut().zip(wanted) {
        let waited = timeout(EVENTUAL_TIMEOUT, count.wait_for(|count| *count >= wanted)).await;
        waited.unwrap_or_else(|_| panic!("{what} gets no responses")).unwrap();
    }
}

fn request(writes: bool) -> (&'static str, Value) {
    match writes {
        // This request always modifies the secret, but consumes no quota.
        true => {
            let tag = json!({ "Key": "turn", "Value": Uuid::new_v4().to_string() });
            ("TagResource", json!({ "SecretId": SECRET, "Tags": [tag] }))
        }
        false => ("GetSecretValue", json!({ "SecretId": SECRET })),
    }
}

async fn allow(identity: &Identity) {
    let request = PutUserPolicyRequest {
        user_name: USER.to_owned(),
        policy_name: POLICY.to_owned(),
        policy_document: ALLOW.to_owned(),
    };
    identity.put_user_policy(request).await.unwrap();
}

async fn revoke(identity: &Identity) {
    let request = DeleteUserPolicyRequest { user_name: USER.to_owned(), policy_name: POLICY.to_owned() };
    identity.delete_user_policy(request).await.unwrap();
}

/// Creates a user with an access key, and returns a client for each node.
async fn user(identity: &Identity, cluster: &Cluster) -> Vec<(u64, SignedClient)> {
    identity.create_user(CreateUserRequest { user_name: USER.to_owned(), ..Default::default() }).await.unwrap();
    let created =
        identity.create_access_key(CreateAccessKeyRequest { user_name: Some(USER.to_owned()) }).await.unwrap();
    let key = created.access_key.clone().unwrap().access_key_id;
    let at = |id| (id, cluster.signed(id).unwrap().with_key(&key, &created.secret_access_key));
    cluster.ids().unwrap().into_iter().map(at).collect()
}

#[ignore = "cluster, essential, heavy"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn revocation_takes_effect_immediately() {
    let cluster = Cluster::start(3).unwrap();
    let root: Client = cluster.client().unwrap();
    root.create_secret(CreateSecret::new(SECRET).secret_string("v")).await.unwrap();
    let identity = root.identity();
    let clients = user(&identity, &cluster).await;
    allow(&identity).await;

    let senders = clients
        .into_iter()
        .flat_map(|(id, client)| [Sender::start(id, client.clone(), false), Sender::start(id, client, true)]);
    let mut senders: Vec<Sender> = senders.collect();
    let mut without = Vec::new();
    for turn in 0..scaled(REVOCATIONS) {
        wait_for_requests(&mut senders, REQUESTS).await;
        // Transfer leadership during the revocation or right after it.
        let change =
            (turn % LEADER_CHANGES == LEADER_CHANGES / 2).then(|| cluster.conclave(["cluster", "transfer-leader"]));
        // Under load the next leader may have to catch up first.
        let change = change.map(|program| {
            tokio::task::spawn_blocking(move || {
                until("the leader to change", EVENTUAL_TIMEOUT, || Ok((program.run()?.code == Some(0)).then_some(())))
            })
        });
        revoke(&identity).await;
        let acknowledged = Instant::now();
        wait_for_requests(&mut senders, REQUESTS).await;
        without.push((acknowledged, Instant::now()));
        allow(&identity).await;
        if let Some(change) = change {
            change.await.unwrap().unwrap();
        }
    }

    let mut rejected = 0;
    let mut served = 0;
    for sender in senders {
        let (what, requests) = sender.finish().await;
        for request in &requests {
            let inside = without.iter().any(|(from, to)| request.began > *from && request.ended < *to);
            match &request.code {
                None if inside => panic!("{what} succeeded after the permission was gone: {request:?}"),
                None => served += 1,
                Some(code) if code == "AccessDeniedException" => rejected += usize::from(inside),
                // Expected during a leader change.
                Some(code) => {
                    assert!(
                        ["InternalServiceError", "ServiceUnavailable"].contains(&code.as_str()),
                        "{what}: {code} {}",
                        request.body
                    );
                }
            }
        }
    }
    println!("{} revocations: {rejected} requests refused in between, {served} served", without.len());
    assert!(rejected >= without.len() * 6 && served >= without.len() * 6, "{rejected} {served}");
}
