//! Tests the wizard's recovery from failures, and setting up rotation in the browser.

use std::fs;

use serde_json::{Value, json};
use testkit::databases::{MASTER, MASTER_PASSWORD, RedisServer, UserFile};
use testkit::{Cluster, DatabaseKind, DatabaseServer};

use super::{CANARY, in_browser};
use crate::rotation::rotators::ServerProcess;
use crate::support::python::script;

#[ignore = "cluster, python, node, chromium, heavy, retry, on-change=console"]
#[test]
fn browser_wizard_recovers_from_failures() {
    in_browser(Cluster::start(3).unwrap(), "wizard_recovery.cjs", &[]);
}

#[ignore = "cluster, python, node, chromium, postgres, heavy, retry, on-change=console"]
#[test]
fn postgres_rotation_is_set_up_in_browser() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let server = runtime.block_on(DatabaseServer::start(DatabaseKind::Postgres)).unwrap();
    for user in ["single", "turns", "later"] {
        runtime.block_on(server.create_user(user, CANARY)).unwrap();
    }
    let port = server.port().to_string();
    let rotated =
        in_browser(Cluster::start(1).unwrap(), "rotation.cjs", &[&port, server.ca(), MASTER, MASTER_PASSWORD]);

    let accepts = |secret: &Value| runtime.block_on(server.accepts_login(secret)).unwrap();
    for (user, active) in [("single", "single"), ("turns", "turns_clone"), ("later", "later")] {
        assert_eq!(rotated[user]["username"], active);
        assert!(accepts(&rotated[user]), "{user}: the rotated password does not work");
        assert_eq!(accepts(&server.secret(user, CANARY)), user != active, "{user}: the original password");
    }
}

#[ignore = "cluster, python, node, chromium, mariadb, mongodb, redis, heavy, retry, on-change=console"]
#[test]
fn every_rotator_and_a_schedule_are_set_up_in_browser() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let [mariadb, mongodb] = [DatabaseKind::MariaDb, DatabaseKind::MongoDb].map(|kind| {
        let server = runtime.block_on(DatabaseServer::start(kind)).unwrap();
        runtime.block_on(server.create_user("app", CANARY)).unwrap();
        server
    });
    let redis = runtime.block_on(RedisServer::start(UserFile::Acl)).unwrap();

    let cluster = Cluster::start_with_faults(1).unwrap();
    let files = tempfile::tempdir().unwrap();
    let [passwords, token] = ["passwords.json", "token"].map(|name| files.path().join(name).display().to_string());
    let function = cluster.python(&[&script("invoke_api.py"), "rotation_function"]).unwrap();
    let endpoint = cluster.variable("AWS_ENDPOINT_URL").unwrap();
    let function = function.envs([("SECRETS_MANAGER_ENDPOINT", endpoint)]).envs([("PASSWORDS", &passwords)]);
    let (_function, lambda_port) = ServerProcess::start(&function);
    let service = cluster.program(cluster.provision().sibling_binary("examples/token_file").unwrap());
    let (_service, grpc_port) = ServerProcess::start(&service.args(["127.0.0.1:0", &token]));

    let [redis_user, redis_master] = [RedisServer::USER, RedisServer::SUPERUSER].map(|user| {
        let mut secret = redis.secret(user, RedisServer::PASSWORD);
        secret["port"] = redis.tls_port().into();
        secret
    });
    let targets = json!({
        "databases": {
            "mariadb": mariadb.secret("app", CANARY),
            "mongodb": mongodb.secret("app", CANARY),
            "redis": redis_user,
        },
        "redisMaster": redis_master,
        "redisCa": redis.ca(),
        "lambdaUrl": format!("http://127.0.0.1:{lambda_port}"),
        "grpcUrl": format!("http://127.0.0.1:{grpc_port}"),
    });
    let rotated = in_browser(cluster, "rotator_kinds.cjs", &[&targets.to_string()]);

    let fields = |name: &str| serde_json::from_str::<Value>(rotated[name].as_str().unwrap()).unwrap();
    for (name, server) in [("mariadb", &mariadb), ("mongodb", &mongodb)] {
        assert!(runtime.block_on(server.accepts_login(&fields(name))).unwrap(), "{name}: the new password");
        assert!(!runtime.block_on(server.accepts_login(&server.secret("app", CANARY))).unwrap(), "{name}: the old one");
    }
    assert_ne!(fields("redis")["password"], RedisServer::PASSWORD);
    assert!(redis.accepts_login(&fields("redis")).unwrap());
    let accepted: Value = serde_json::from_slice(&fs::read(&passwords).unwrap()).unwrap();
    assert_eq!(accepted["app"], fields("lambda")["password"]);
    assert_eq!(rotated["grpc"], fs::read_to_string(&token).unwrap());
    assert_eq!(rotated["script"], "from-the-script");
}
