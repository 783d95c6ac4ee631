//! Imports through the AWS API, with a second cluster as the source.

use std::fs;

use client::{
    Client, CreateSecret, GetSecretValue, ListSecretVersionIds, PutResourcePolicy, PutSecretValue, SecretValue,
};
use serde_json::{Value, json};
use testkit::{Cluster, Program};

use super::{Imported, conclave, get, user, write};

/// Returns an import whose profile points to `source`, while its environment points to `cluster`.
fn import(cluster: &Cluster, source: &Cluster, [id, secret]: &[String; 2]) -> Program {
    let [url, ca, region] = ["AWS_ENDPOINT_URL", "CONCLAVE_CA", "AWS_REGION"].map(|it| source.variable(it).unwrap());
    let config = cluster.dir().join("source-profile");
    let profile = format!(
        "[profile source]\naws_access_key_id = {id}\naws_secret_access_key = {secret}\nendpoint_url = {url}\n\
         ca_bundle = {ca}\nregion = {region}\n"
    );
    fs::write(&config, profile).unwrap();
    conclave(cluster, "import aws --profile source --versions 10").envs([("AWS_CONFIG_FILE", config)])
}

fn policy(effect: &str, principal: &str, resource: &str) -> Value {
    let action = "secretsmanager:GetSecretValue";
    let statement =
        json!({ "Effect": effect, "Principal": { "AWS": principal }, "Action": action, "Resource": resource });
    json!({ "Version": "2012-10-17", "Statement": [statement] })
}

async fn create_with_policy(client: &Client, name: &str, effect: &str, principal: &str) {
    let arn = client.create_secret(CreateSecret::new(name).secret_string("value")).await.unwrap().arn;
    client
        .put_resource_policy(PutResourcePolicy::new(name, policy(effect, principal, &arn).to_string()))
        .await
        .unwrap();
}

/// Fills the source with nine secrets. Returns the principal that both clusters know.
async fn seed(source: &Cluster) -> String {
    let client = source.client().unwrap();
    let db = CreateSecret::new("db").secret_string("1").description("The database").tag("team", "payments");
    let account = client.create_secret(db).await.unwrap().arn.split(':').nth(4).unwrap().to_owned();
    for (value, labels) in [("2", &["AWSCURRENT"][..]), ("3", &["AWSCURRENT", "blue"]), ("4", &["AWSPENDING"])] {
        let request = PutSecretValue::new("db", SecretValue::string(value));
        client.put_secret_value(labels.iter().fold(request, |it, label| it.version_stage(*label))).await.unwrap();
    }
    client.create_secret(CreateSecret::new("binary").secret_binary([0_u8, 255, 10])).await.unwrap();
    client.create_secret(CreateSecret::new("empty")).await.unwrap();
    client.create_secret(CreateSecret::new("deleted").secret_string("value")).await.unwrap();
    client.delete_secret("deleted").await.unwrap();
    let key = conclave(source, "key create --output json").run().unwrap().json().unwrap();
    let keyed = CreateSecret::new("keyed").secret_string("value");
    client.create_secret(keyed.kms_key_id(key["KeyMetadata"]["KeyId"].as_str().unwrap())).await.unwrap();
    let root = format!("arn:aws:iam::{account}:root");
    let reader = format!("arn:aws:iam::{account}:user/other");
    create_with_policy(&client, "shared", "Allow", &root).await;
    create_with_policy(&client, "public", "Allow", "*").await;
    create_with_policy(&client, "allows-unknown", "Allow", &reader).await;
    create_with_policy(&client, "denies-unknown", "Deny", &reader).await;
    root
}

#[ignore = "cluster"]
#[tokio::test]
async fn labels_metadata_and_policies_are_kept() {
    let cluster = Cluster::start(1).unwrap();
    let source = Cluster::start(1).unwrap();
    let actions = ["ListSecrets", "DescribeSecret", "GetSecretValue", "GetResourcePolicy", "ListSecretVersionIds"];
    let reader = user(&source, "reader", &actions, "*").await;
    let decrypt = r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"kms:Decrypt","Resource":"*"}]}"#;
    write(
        &source,
        &format!("iam put-user-policy --user-name reader --policy-name kms --policy-document {decrypt}"),
        "",
    );
    let other = user(&source, "other", &actions[..3], "*").await;
    let root = seed(&source).await;
    let from = source.client().unwrap();
    let to = cluster.client().unwrap();

    let restricted = import(&cluster, &source, &other).args(["--prefix", "binary"]);
    Imported::run(&restricted).expect(1, [0, 0, 0, 0, 1]).reports("binary", "fail", "ListSecretVersionIds");
    let unknown = ["AKIAUNKNOWNUNKNOWN00".to_owned(), "secret".to_owned()];
    Imported::run(&import(&cluster, &source, &unknown)).fails(1, "check the source's credentials");
    let keyed = import(&cluster, &source, &reader).args(["--prefix", "keyed"]);
    Imported::run(&keyed).expect(1, [0, 0, 0, 0, 1]).reports("keyed", "fail", "--kms-key-id");
    let program = import(&cluster, &source, &reader).args(["--kms-key-id", "alias/aws/secretsmanager"]);
    let dry_run = Imported::run(&program.clone().args(["--dry-run"])).expect(0, [8, 0, 0, 1, 0]);
    dry_run.reports("public", "create", "policy is not imported");
    let first = Imported::run(&program).expect(1, [7, 0, 0, 1, 1]);
    first.reports("deleted", "skip", "scheduled for deletion");
    first.reports("public", "create", "policy is not imported");
    first.reports("allows-unknown", "create", "policy is not imported");
    first.reports("denies-unknown", "fail", "--no-policies");
    assert!(to.get_secret_value("denies-unknown").await.is_err(), "the value must not be readable without its policy");

    let [old, new] = [from.describe_secret("db").await.unwrap(), to.describe_secret("db").await.unwrap()];
    assert_eq!((new.description, new.tags), (old.description, old.tags));
    assert_eq!(new.version_ids_to_stages, old.version_ids_to_stages);
    let versions = from.list(ListSecretVersionIds::new("db").include_deprecated()).all().await.unwrap();
    for (version, value) in versions.iter().zip(["1", "2", "3", "4"]) {
        let read = to.get_secret_value(GetSecretValue::new("db").version_id(&version.version_id)).await.unwrap();
        assert_eq!(read.value.expose_str(), Some(value));
    }
    let binary = to.get_secret_value("binary").await.unwrap().value;
    assert!(binary.is_binary() && binary.expose_bytes() == [0, 255, 10]);
    let shared = to.get_resource_policy("shared").await.unwrap();
    let imported: Value = serde_json::from_str(&shared.resource_policy.unwrap()).unwrap();
    assert_eq!(imported, policy("Allow", &root, &shared.arn));

    // Once the missing user exists, a rerun completes the secret. It also picks up a new version.
    write(&cluster, "iam create-user --user-name other", "");
    write(&source, "secret put db", "5");
    let second = Imported::run(&program).expect(0, [0, 2, 6, 1, 0]);
    second.reports("allows-unknown", "same", "resource policy");
    assert_eq!([get(&cluster, "db"), get(&cluster, "denies-unknown")], ["5", "value"]);
    let overwriting = program.args(["--prefix", "allows", "--on-conflict", "update"]);
    Imported::run(&overwriting).expect(0, [0, 1, 0, 0, 0]);
    Imported::run(&overwriting).expect(0, [0, 0, 1, 0, 0]);

    let own = conclave(&cluster, "import aws --address").args([cluster.variable("AWS_ENDPOINT_URL").unwrap()]);
    Imported::run(&own).fails(2, "--profile");
}

#[ignore = "cluster"]
#[tokio::test]
async fn new_name_or_region_does_not_disarm_a_deny() {
    let cluster = Cluster::start(1).unwrap();
    let client = cluster.client().unwrap();
    let reader = user(&cluster, "reader", &["*"], "*").await;
    write(&cluster, "iam create-user intern", "");
    write(&cluster, r#"cluster config set cluster.regions=["us-east-1","eu-west-1"]"#, "");
    write(&cluster, "secret create db", "value");
    let deny =
        policy("Deny", "arn:aws:iam::123456789012:user/intern", "arn:aws:secretsmanager:us-east-1:*:secret:db-??????");
    client.put_resource_policy(PutResourcePolicy::new("db", deny.to_string())).await.unwrap();
    for (options, copy) in [(["--to", "legacy/"], "legacy/db"), (["--region", "eu-west-1"], "db --region eu-west-1")] {
        Imported::run(&import(&cluster, &cluster, &reader).args(options))
            .expect(1, [0, 0, 0, 0, 1])
            .reports("db", "fail", "Deny");
        assert_eq!(conclave(&cluster, &format!("secret get {copy}")).run().unwrap().code, Some(4));
    }
}
