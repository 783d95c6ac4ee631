//! Imports from a real Vault server.

use std::fs;
use std::ops::Range;
use std::process::Stdio;
use std::time::{Instant, SystemTime};

use client::{Client, GetSecretValue, ListSecretVersionIds, ListSecrets, UpdateSecretVersionStage};
use futures_util::{StreamExt, stream};
use rustix::process::Signal;
use serde_json::{Value, json};
use testkit::process::signal;
use testkit::vault::ROOT_TOKEN;
use testkit::{Canary, Cluster, Program, VaultServer, WAIT_TIMEOUT, scaled, until_async};

use super::{Imported, conclave, get, signed_in, user, write};

const CANARY: &str = "canary-value-from-vault";
/// Number of concurrent requests while seeding and verifying.
const IN_FLIGHT: usize = 8;

fn import(cluster: &Cluster, vault: &VaultServer, options: &str) -> Program {
    conclave(cluster, &format!("import vault {options}")).envs(vault.environment())
}

fn name(number: usize) -> String {
    format!("team{:03}/secret{number:06}", number / 100)
}

/// The first and third versions are equal, so that a rerun cannot tell by the value how far it got.
fn value(number: usize, version: usize) -> Value {
    json!({ "password": format!("{number}-{}", version % 2) })
}

async fn seed(vault: &VaultServer, count: usize, versions: Range<usize>) {
    let versions = &versions;
    let writes = stream::iter(0..count).for_each_concurrent(IN_FLIGHT, |number| async move {
        for version in versions.clone() {
            vault.put(&name(number), value(number, version)).await.unwrap();
        }
    });
    writes.await;
}

async fn last_changes(client: &Client) -> Vec<SystemTime> {
    let secrets = client.list(ListSecrets::default().sort_by("name")).all().await.unwrap();
    secrets.into_iter().map(|secret| secret.last_changed_date).collect()
}

/// Starts an import, and sends it a signal once it has created the given secret.
async fn interrupt(program: &Program, client: &Client, after: usize, with: Signal) {
    let mut child = program.command().stdin(Stdio::null()).stdout(Stdio::null()).spawn().unwrap();
    let is_created = async || Ok(client.describe_secret(name(after)).await.ok());
    until_async("the import to make progress", WAIT_TIMEOUT, is_created).await.unwrap();
    signal(child.id(), with);
    child.wait().unwrap();
}

/// `CONCLAVE_TEST_SCALE=4` imports 1,000 secrets.
#[ignore = "cluster, vault, heavy, on-change=import"]
#[tokio::test]
async fn interrupted_import_writes_each_version_once() {
    let cluster = Cluster::start(1).unwrap();
    let vault = VaultServer::start().await.unwrap();
    let count = scaled(250_usize);
    let client = &cluster.client().unwrap();
    seed(&vault, count, 1..4).await;
    let program = import(&cluster, &vault, "--mount secret --versions 3 --yes");

    let dry = Imported::run(&program.clone().args(["--dry-run"])).expect(0, [count, 0, 0, 0, 0]);
    assert_eq!(dry.report["Versions"], 3 * count);
    assert!(last_changes(client).await.is_empty());

    interrupt(&program, client, 0, Signal::INT).await;
    let after_interrupt = Imported::run(&program.clone().args(["--dry-run"]));
    assert_eq!(after_interrupt.report["Counts"]["Update"], 0, "SIGINT must not leave a secret half imported");
    interrupt(&program, client, count * 2 / 3, Signal::KILL).await;
    let resumed = Imported::run(&program);
    assert_eq!(resumed.code, Some(0), "{}", resumed.output);

    let checks = stream::iter(0..count).for_each_concurrent(IN_FLIGHT, |number| async move {
        let versions = client.list(ListSecretVersionIds::new(name(number)).include_deprecated()).all().await.unwrap();
        assert_eq!(versions.len(), 3, "{}", name(number));
        for (version, label) in [(2, "AWSPREVIOUS"), (3, "AWSCURRENT")] {
            let read = client.get_secret_value(GetSecretValue::new(name(number)).version_stage(label)).await.unwrap();
            assert_eq!(read.value.expose_str().unwrap(), value(number, version).to_string());
            assert!(read.version_id.ends_with(&format!("-{version:012}")), "{}", read.version_id);
        }
    });
    checks.await;

    let before = last_changes(client).await;
    assert_eq!(Imported::run(&program).expect(0, [0, 0, count, 0, 0]).report["Versions"], 0);
    assert_eq!(last_changes(client).await, before);
}

/// Prints the duration. `CONCLAVE_TEST_SCALE=100` imports 10,000 secrets.
#[ignore = "cluster, vault, heavy, on-change=import"]
#[tokio::test]
async fn bulk_import_into_three_nodes() {
    let cluster = Cluster::start(3).unwrap();
    let vault = VaultServer::start().await.unwrap();
    let count = scaled(100_usize);
    seed(&vault, count, 1..2).await;
    let start = Instant::now();
    Imported::run(&import(&cluster, &vault, "--yes")).expect(0, [count, 0, 0, 0, 0]);
    println!("imported {count} secrets in {:.1?}", start.elapsed());
    assert_eq!(last_changes(&cluster.client().unwrap()).await.len(), count);
}

#[ignore = "cluster, vault, on-change=import"]
#[tokio::test]
async fn every_problem_is_reported() {
    let cluster = Cluster::start(1).unwrap();
    let vault = VaultServer::start().await.unwrap();
    let data = json!({ "password": CANARY });
    for name in ["a%20b", "a-b", "c%3F%25", "deleted", "deleted", "gaps", "gaps", "gaps", "hidden/x", "unreadable"] {
        vault.put(name, data.clone()).await.unwrap();
    }
    for name in ["taken", "equal", "scheduled", "tagged", "bad-tag"] {
        vault.put(name, data.clone()).await.unwrap();
    }
    vault.put("big", json!({ "bundle": "x".repeat(70_000) })).await.unwrap();
    vault.call("DELETE", "secret/data/deleted", &Value::Null).await.unwrap();
    for (path, body) in [
        ("destroy/gaps", json!({ "versions": [2] })),
        ("metadata/tagged", json!({ "custom_metadata": { "team": "payments" } })),
        ("metadata/bad-tag", json!({ "custom_metadata": { "owners": "anna, ben" } })),
        ("metadata/no-value", json!({ "max_versions": 1 })),
        ("metadata/expiring", json!({ "delete_version_after": "1000h" })),
        ("data/expiring", json!({ "data": data })),
    ] {
        vault.call("POST", &format!("secret/{path}"), &body).await.unwrap();
    }
    write(&cluster, "secret create taken", "local");
    write(&cluster, "secret create equal", &format!("{{ \"password\": \"{CANARY}\" }}"));
    write(&cluster, "secret create scheduled", "local");
    write(&cluster, "secret delete scheduled", "");
    let policy = r#"path "secret/metadata/*" { capabilities = ["list", "read"] }
        path "secret/data/*" { capabilities = ["read"] }
        path "secret/metadata/hidden*" { capabilities = ["deny"] }
        path "secret/data/unreadable" { capabilities = ["deny"] }"#;
    let token = vault.token(policy).await.unwrap();
    let program = import(&cluster, &vault, "--versions 5 --report report.json").envs([("VAULT_TOKEN", &token)]);

    let first = Imported::run(&program).expect(1, [4, 0, 1, 2, 8]);
    assert!(conclave(&cluster, "secret list --expiring 42d").run().unwrap().stdout.starts_with("expiring\t"));
    for (source, action, text) in [
        ("a b", "fail", "--replace-invalid"),
        ("bad-tag", "fail", "--drop-tags"),
        ("big", "fail", "70013 bytes"),
        ("deleted", "skip", "deleted in Vault"),
        ("gaps", "create", "version 2 is not imported: it is destroyed"),
        ("hidden/", "fail", "permission denied"),
        ("no-value", "skip", "no value"),
        ("scheduled", "fail", "scheduled for deletion"),
        ("taken", "fail", "--on-conflict"),
        ("unreadable", "fail", "permission denied"),
    ] {
        first.reports(source, action, text);
    }
    let saved = fs::read_to_string(cluster.dir().join("report.json")).unwrap();
    assert_eq!(serde_json::from_str::<Value>(&saved).unwrap(), first.report);
    assert_eq!(get(&cluster, "taken"), "local");
    let tagged = cluster.client().unwrap().describe_secret("tagged").await.unwrap();
    assert_eq!(tagged.tags.unwrap(), [("team".to_owned(), "payments".to_owned())]);

    let forced = program.args(["--replace-invalid", "--drop-tags", "--on-conflict", "update"]);
    let second = Imported::run(&forced).expect(1, [2, 1, 5, 2, 5]);
    second.reports("a b", "fail", "collides");
    second.reports("bad-tag", "create", "owners");
    assert_eq!([get(&cluster, "taken"), get(&cluster, "c--")], [data.to_string(), data.to_string()]);

    fs::write(cluster.dir().join("output"), first.output + &second.output + &forced.run().unwrap().stdout).unwrap();
    let canary = Canary::new([("value", CANARY), ("token", token.as_str())]).unwrap();
    assert_eq!(canary.scan([cluster.dir()]).unwrap().findings, []);
}

#[ignore = "cluster, vault, on-change=import"]
#[tokio::test]
async fn later_changes_are_imported_with_least_privilege() {
    let cluster = Cluster::start(1).unwrap();
    let vault = VaultServer::start().await.unwrap();
    for name in ["prod/db", "prod/api", "stage/db"] {
        vault.put(name, json!({ "v": 1 })).await.unwrap();
    }
    let policy = r#"path "secret/metadata/prod/*" { capabilities = ["list"] }
        path "secret/data/prod/*" { capabilities = ["read"] }"#;
    let token = [("VAULT_TOKEN", vault.token(policy).await.unwrap())];
    let creator = user(&cluster, "creator", &["DescribeSecret", "CreateSecret"], "old/*").await;
    let limited = |options: &str| signed_in(import(&cluster, &vault, options).envs(token.clone()), &creator);
    Imported::run(&limited("--to old")).fails(1, "--prefix");
    Imported::run(&limited("--prefix prod/ --to new")).expect(1, [0, 0, 0, 0, 2]);
    Imported::run(&limited("--prefix prod/ --to old")).expect(0, [2, 0, 0, 0, 0]);
    Imported::run(&limited("--mount secret/prod --to old/prod/")).expect(0, [0, 0, 2, 0, 0]);

    // Version numbers restart when a secret is created again.
    vault.call("DELETE", "secret/metadata/prod/db", &Value::Null).await.unwrap();
    vault.put("prod/db", json!({ "v": 2 })).await.unwrap();
    vault.put("prod/api", json!({ "v": 2 })).await.unwrap();
    write(&cluster, "secret put old/prod/api", "local");
    let program = import(&cluster, &vault, "--prefix prod/ --to old");
    Imported::run(&program).expect(1, [0, 1, 0, 0, 1]).reports("prod/api", "fail", "different value");
    Imported::run(&program.args(["--on-conflict", "skip"])).expect(0, [0, 0, 1, 1, 0]);
    assert_eq!([get(&cluster, "old/prod/db"), get(&cluster, "old/prod/api")], [r#"{"v":2}"#, "local"]);

    vault.call("POST", "sys/mounts/team/kv", &json!({ "type": "kv" })).await.unwrap();
    let typed = r#"{"big":12345678901234567890123,"list":[1.10,true,null],"text":"<é>"}"#;
    vault.call_raw("POST", "team/kv/typed", typed.to_owned()).await.unwrap();
    let version_1 = import(&cluster, &vault, "--mount team/kv/ --versions 3");
    Imported::run(&version_1).expect(0, [1, 0, 0, 0, 0]);
    Imported::run(&version_1).expect(0, [0, 0, 1, 0, 0]);
    assert_eq!(get(&cluster, "typed"), typed);
    let client = cluster.client().unwrap();
    let old = client.get_secret_value("typed").await.unwrap().version_id;
    vault.call("POST", "team/kv/typed", &json!({ "v": 2 })).await.unwrap();
    Imported::run(&version_1).expect(0, [0, 1, 0, 0, 0]);
    // A rerun does not undo a rollback, unless it is told to.
    let new = client.get_secret_value("typed").await.unwrap().version_id;
    let rollback = UpdateSecretVersionStage::new("typed", "AWSCURRENT").move_to_version_id(&old);
    client.update_secret_version_stage(rollback.remove_from_version_id(&new)).await.unwrap();
    Imported::run(&version_1).expect(1, [0, 0, 0, 0, 1]);
    Imported::run(&version_1.args(["--on-conflict", "update"])).expect(0, [0, 1, 0, 0, 0]);
    assert_eq!(client.get_secret_value("typed").await.unwrap().version_id, new);
    // The same path in another mount is another secret.
    vault.put("typed", json!({ "v": 3 })).await.unwrap();
    Imported::run(&import(&cluster, &vault, "--prefix typed")).expect(1, [0, 0, 0, 0, 1]);
}

#[ignore = "cluster, vault, on-change=import"]
#[tokio::test]
async fn secrets_that_left_the_source_are_reported() {
    let cluster = Cluster::start(1).unwrap();
    let vault = VaultServer::start().await.unwrap();
    for name in ["app/db", "app/leaked", "app/hidden/key", "mail/key"] {
        vault.put(name, json!({ "v": 1 })).await.unwrap();
    }
    Imported::run(&import(&cluster, &vault, "--to old")).expect(0, [4, 0, 0, 0, 0]);
    write(&cluster, "secret create old/app/own", "local");
    for name in ["app/leaked", "mail/key"] {
        vault.call("DELETE", &format!("secret/metadata/{name}"), &Value::Null).await.unwrap();
    }

    let policy = r#"path "secret/*" { capabilities = ["list", "read"] }
        path "secret/metadata/app/hidden*" { capabilities = ["deny"] }"#;
    let token = [("VAULT_TOKEN", vault.token(policy).await.unwrap())];
    let partial = Imported::run(&import(&cluster, &vault, "--prefix app/ --to old").envs(token));
    partial.reports("app/leaked", "gone", "conclave secret delete old/app/leaked");
    assert_eq!(partial.expect(1, [0, 0, 1, 0, 1]).report["Counts"]["Gone"], 1);
    assert_eq!(get(&cluster, "old/app/leaked"), r#"{"v":1}"#);

    let emptied = import(&cluster, &vault, "--mount secret/mail --to old/mail");
    Imported::run(&emptied).expect(0, [0; 5]).reports("key", "gone", "old/mail/key");
    write(&cluster, "secret delete old/mail/key", "");
    Imported::run(&emptied).fails(1, "there are no secrets in secret/mail/");
}

#[ignore = "cluster, vault, on-change=import"]
#[tokio::test]
async fn vault_settings_and_rate_limits_are_honored() {
    let limits = [("CONCLAVE_LIMITS_REQUESTS_PER_SECOND", "20"), ("CONCLAVE_LIMITS_REQUEST_BURST", "5")];
    let cluster = Cluster::start_with(1, &limits).unwrap();
    let vault = VaultServer::start().await.unwrap();
    seed(&vault, 30, 1..2).await;
    for (options, text) in [
        ("--mount missing", "cannot open the mount missing"),
        ("--mount cubbyhole", "only kv engines"),
        ("--prefix nothing/", "no secrets"),
    ] {
        Imported::run(&import(&cluster, &vault, options)).fails(1, text);
    }
    let one = import(&cluster, &vault, &format!("--dry-run --prefix {}", name(0)));
    Imported::run(&one.clone().envs([("VAULT_TOKEN", "wrong")])).fails(1, "permission denied");
    Imported::run(&one.clone().envs([("VAULT_TOKEN", "")])).fails(2, "VAULT_TOKEN");
    let bao = [("VAULT_ADDR", ""), ("VAULT_TOKEN", ""), ("BAO_TOKEN", ROOT_TOKEN)];
    Imported::run(&one.clone().envs(bao).envs([("BAO_ADDR", vault.address())])).expect(0, [1, 0, 0, 0, 0]);

    let tls = one
        .args(["--address".to_owned(), format!("https://127.0.0.1:{}", vault.tls_port())])
        .envs([("VAULT_CLIENT_CERT", vault.file("certificate.pem")), ("VAULT_CLIENT_KEY", vault.file("key.pem"))]);
    Imported::run(&tls.clone().envs([("VAULT_CACERT", cluster.variable("CONCLAVE_CA").unwrap())]))
        .fails(1, "VAULT_CACERT");
    let trusted = tls.envs([("VAULT_CACERT", vault.file("ca.pem"))]);
    Imported::run(&trusted).expect(0, [1, 0, 0, 0, 0]);
    Imported::run(&trusted.envs([("VAULT_TLS_SERVER_NAME", "vault.test")])).fails(1, "vault.test");

    vault.call("POST", "sys/quotas/rate-limit/all", &json!({ "rate": 15 })).await.unwrap();
    Imported::run(&import(&cluster, &vault, "--yes")).expect(0, [30, 0, 0, 0, 0]);
}
