//! The agent fails over, serves stale values during an outage, and never serves a value after access was denied.

use client::CreateSecret;
use testkit::Cluster;

use super::{READ_AND_WATCH, WATCH_ONLY, as_new_user, as_root, create, policy, put, put_user_policy, run};
use crate::support::agent::{Agent, Response};

fn age(response: &Response) -> u64 {
    response.header("x-conclave-age").parse().unwrap()
}

#[ignore = "cluster"]
#[test]
fn values_survive_failover_and_a_bounded_outage() {
    let cluster = Cluster::start(3).unwrap();
    create(&cluster, "db", "one");
    let agent = Agent::start(as_root(&cluster), &format!("{WATCH_ONLY}prefetch = ['db']"));
    let impatient = Agent::start(as_root(&cluster), "max_stale = '2s'");
    agent.wait_until_ready();
    let ids = cluster.ids().unwrap();
    for id in &ids {
        cluster.kill_9(&[*id]).unwrap();
        put(&cluster, "db", &id.to_string());
        agent.wait_for_value("db", &id.to_string());
        cluster.restart(*id).unwrap();
    }
    put(&cluster, "db", "last");
    agent.wait_for_value("db", "last");
    impatient.wait_for_value("db", "last");

    cluster.kill_9(&ids).unwrap();
    let stale = agent.wait_for("db", "a stale value", |response| {
        assert_eq!(response.field("SecretString"), "last", "{response:?}");
        response.header("x-conclave-state") == "stale"
    });
    agent.wait_for("db", "the age to grow", |response| age(response) > age(&stale));
    assert_eq!(agent.metric("cache_stale_entries"), 1);
    impatient.wait_for("db", "the value to expire", |response| response.status == 503);
    assert_eq!(agent.get("/v1/missing").status, 503);
    assert!(agent.log().contains("cached values are stale"));

    cluster.restart_all(&ids).unwrap();
    impatient.wait_for_value("db", "last");
    agent.wait_for("db", "a fresh value", |response| response.header("x-conclave-state") == "fresh");
    put(&cluster, "db", "healed");
    agent.wait_for_value("db", "healed");
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn denied_values_stay_dropped_during_an_outage() {
    let cluster = Cluster::start(1).unwrap();
    let client = cluster.client().unwrap();
    let key = client.keys().create_key(client::keys::CreateKey::default()).await.unwrap().key_id;
    client.create_secret(CreateSecret::new("disabled").secret_string("value").kms_key_id(&key)).await.unwrap();
    let names = ["kept", "unreadable", "hidden", "deleted"];
    for name in names.iter() {
        create(&cluster, name, "value");
    }
    let agent = Agent::start(as_new_user(&cluster, "app", READ_AND_WATCH).0, WATCH_ONLY);
    let (revoked, key_id) = as_new_user(&cluster, "revoked", READ_AND_WATCH);
    let revoked = Agent::start(revoked, WATCH_ONLY);
    // GetSecretValue alone authorizes a watch.
    let reader = Agent::start(as_new_user(&cluster, "reader", &READ_AND_WATCH[..1]).0, WATCH_ONLY);
    names.iter().chain(&["disabled"]).for_each(|name| agent.wait_for_value(name, "value"));
    revoked.wait_for_value("kept", "value");
    reader.wait_for_value("kept", "value");
    put(&cluster, "kept", "new");
    for agent in [&agent, &revoked, &reader].iter() {
        agent.wait_for_value("kept", "new");
    }

    let deny = |actions, name| policy("Deny", actions, &format!("arn:aws:secretsmanager:*:*:secret:{name}-*"));
    put_user_policy(&cluster, "app", "unreadable", &deny(&READ_AND_WATCH[..1], "unreadable"));
    put_user_policy(&cluster, "app", "hidden", &deny(READ_AND_WATCH, "hidden"));
    put_user_policy(&cluster, "reader", "kept", &deny(READ_AND_WATCH, "kept"));
    run(&cluster, &["key", "disable", &key]);
    run(&cluster, &["secret", "delete", "deleted"]);
    run(&cluster, &["iam", "delete-access-key", "--user-name", "revoked", "--access-key-id", &key_id]);
    let denials = [
        (&agent, "unreadable", "AccessDeniedException"),
        (&agent, "hidden", "AccessDeniedException"),
        (&agent, "disabled", "DecryptionFailure"),
        (&agent, "deleted", "InvalidRequestException"),
        (&revoked, "kept", "AccessDeniedException"),
        (&reader, "kept", "AccessDeniedException"),
    ];
    for (agent, name, code) in denials.iter() {
        agent.wait_for_error(name, code);
    }

    cluster.kill_9(&cluster.ids().unwrap()).unwrap();
    std::thread::scope(|scope| {
        for (agent, name, code) in denials {
            scope.spawn(move || assert_eq!(agent.get(&format!("/v1/{name}")).field("__type"), code, "{name}"));
        }
    });
    assert_eq!(agent.get("/v1/kept").field("SecretString"), "new");
}
