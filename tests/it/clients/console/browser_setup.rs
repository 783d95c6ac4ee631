//! Tests the wizard's recovery from failures, and setting up rotation in the browser.

use serde_json::Value;
use testkit::databases::{MASTER, MASTER_PASSWORD};
use testkit::{Cluster, DatabaseKind, DatabaseServer};

use super::{CANARY, in_browser};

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
