//! The README's examples, duplicated here so that they are compiled. Those that need no cluster are also run.

use std::error::Error;
use std::time::Duration;

use client::keys::{CreateKey, Sign, Verify};
use client::sessions::AssumeRoleRequest;
use client::testing::TestCluster;
use client::{Client, CreateSecret, ErrorCode, ListSecrets, WatchEvent, WatchSecrets};

/// Strips the indentation from each line.
fn strip_indentation(text: &str) -> String {
    text.lines().map(str::trim).collect::<Vec<_>>().join("\n")
}

#[test]
fn readme_examples_match_this_file() {
    let (page, here) = (include_str!("../../README.md"), strip_indentation(include_str!("readme.rs")));
    let blocks = page.split("```").skip(1).step_by(2);
    let examples: Vec<&str> = blocks.filter_map(|block| block.strip_prefix("rust\n")).collect();
    assert!(examples.len() > 7, "the examples were not found");
    for example in examples {
        assert!(
            here.contains(strip_indentation(example).trim_end()),
            "this README example does not match the test:\n{example}"
        );
    }
}

#[tokio::test]
async fn readme_examples_run() -> Result<(), Box<dyn Error>> {
    let cluster = TestCluster::default();
    cluster.put("prod/db", "hunter2");
    let client = cluster.client();

    match client.get_secret_value("prod/api").await {
        Err(error) if error.code() == Some(ErrorCode::ResourceNotFound) => {
            client.create_secret(CreateSecret::new("prod/api").secret_string("tw-5Gk2")).await?;
        }
        found => drop(found?),
    }

    let secret = client.with_deadline(Duration::from_millis(300)).get_secret_value("prod/db").await?;
    let replica = client.with_region("eu-west-1")?.get_secret_value("prod/db").await?;
    assert_eq!(secret.version_id, replica.version_id);

    let mut names = Vec::new();
    let mut secrets = client.list(ListSecrets::default().filter("name", ["prod/"]));
    while let Some(secret) = secrets.next().await {
        names.push(secret?.name);
    }
    assert_eq!(names, ["prod/api", "prod/db"]);

    let login = client.cached("prod/db").await?;
    let secret = login.current()?;
    assert_eq!(secret.value.expose_str(), Some("hunter2"));

    names.clear();
    let mut changes = client.watch(WatchSecrets::default().prefix("prod/"));
    while let Some(event) = changes.next().await {
        match event? {
            WatchEvent::Changed(changed) => names.push(changed.secret.name),
            WatchEvent::Gone { name, .. } => names.retain(|known| *known != name),
            WatchEvent::Synced => break,
            _ => {}
        }
    }
    assert_eq!(names, ["prod/api", "prod/db"]);

    let role_arn = "arn:aws:iam::123456789012:role/reader".to_owned();
    let request = AssumeRoleRequest { role_arn, role_session_name: "report".to_owned(), ..Default::default() };
    let reader = client.in_role(request)?;
    assert_eq!(reader.get_secret_value("prod/db").await?.value.expose_str(), Some("hunter2"));
    Ok(())
}

/// The README's first example. It is only compiled, because running it needs a cluster.
#[expect(dead_code, reason = "it is an example of the page")]
async fn first_call() -> Result<String, Box<dyn Error>> {
    let client = Client::from_env()?;
    let secret = client.get_secret_value("prod/db").await?;
    let password = secret.value.expose_str().ok_or("the value is binary")?;
    Ok(password.to_owned())
}

/// Only compiled, because `TestCluster` has no keys.
#[expect(dead_code, reason = "it is an example of the page")]
async fn sign_data(client: &Client) -> Result<(), Box<dyn Error>> {
    let keys = client.keys();
    let key = keys.create_key(CreateKey::default().key_spec("ECC_NIST_P256")).await?;
    let signed = keys.sign(Sign::new(&key.key_id, "ECDSA_SHA_256", "release 1.2")).await?;
    keys.verify(Verify::new(&key.key_id, "ECDSA_SHA_256", "release 1.2", signed.signature)).await?;
    Ok(())
}
