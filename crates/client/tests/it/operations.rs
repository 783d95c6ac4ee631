//! Tests of request and response conversion for each operation.

use std::time::{Duration, SystemTime};

use client::{
    BatchGetSecretValue, Consistency, DeleteSecret, Error, ErrorCode, GetRandomPassword, GetSecretValue,
    ListSecretVersionIds, ListSecrets, PutSecretValue, Role, SecretValue, UpdateSecret, UpdateSecretVersionStage,
};

use crate::pki::Pki;
use crate::server::{ARN, Node, Reaction};

fn created() -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_millis(1_727_176_691_830)
}

#[tokio::test]
async fn read_returns_version_metadata() {
    let pki = Pki::new();
    let node = Node::start(&pki, []).await;
    let client = pki.client(&[node.address]).connect().unwrap();
    let secret = client.get_secret_value("prod/db").await.unwrap();
    assert_eq!((secret.arn.as_str(), secret.name.as_str()), (ARN, "prod/db"));
    assert_eq!(secret.value.expose_str(), Some("hunter2"));
    assert_eq!((secret.created_date, secret.applied_index), (created(), 7));
    assert!(!format!("{secret:?}").contains("hunter2"));

    let previous = GetSecretValue::new("prod/db").version_stage("AWSPREVIOUS").version_id("v-1");
    let secret = client.get_secret_value(previous).await.unwrap();
    assert_eq!((secret.version_id.as_str(), secret.version_stages), ("v-1", vec!["AWSPREVIOUS".to_owned()]));
}

#[tokio::test]
async fn region_is_sent_only_if_configured() {
    let pki = Pki::new();
    let node = Node::start(&pki, []).await;
    let in_region = pki.client(&[node.address]).region("eu-west-1").connect().unwrap();
    in_region.get_secret_value("prod/db").await.unwrap();
    in_region.cluster_status().await.unwrap();
    pki.client(&[node.address]).connect().unwrap().describe_secret("prod/db").await.unwrap();
    let regions: Vec<_> = node.calls().into_iter().map(|call| call.region).collect();
    assert_eq!(regions, [Some("eu-west-1".to_owned()), Some("eu-west-1".to_owned()), None]);
}

#[tokio::test]
async fn call_can_override_region_and_deadline() {
    let pki = Pki::new();
    let node = Node::start(&pki, [Reaction::Hang]).await;
    let client = pki.client(&[node.address]).region("eu-west-1").connect().unwrap();
    let error = client.with_deadline(Duration::from_millis(100)).get_secret_value("prod/db").await.unwrap_err();
    assert!(matches!(error, Error::DeadlineExceeded(_)), "{error:?}");
    client.with_region("us-west-2").unwrap().get_secret_value("prod/db").await.unwrap();
    client.get_secret_value("prod/db").await.unwrap();
    let regions: Vec<_> = node.calls().into_iter().filter_map(|call| call.region).collect();
    assert_eq!(regions, ["eu-west-1", "us-west-2", "eu-west-1"]);
    assert_eq!(client.with_region("Europe").unwrap_err().to_string(), r#""Europe" is not a valid region"#);
}

#[tokio::test]
async fn batch_returns_values_and_errors() {
    let pki = Pki::new();
    let node = Node::start(&pki, []).await;
    let client = pki.client(&[node.address]).connect().unwrap();
    let request = || BatchGetSecretValue::new(["prod/db", "nothing"]);
    let batch = client.batch_get_secret_value(request()).await.unwrap();
    let secret = &batch.secrets[0];
    assert_eq!(
        (secret.name.as_str(), secret.value.expose_str(), secret.applied_index),
        ("prod/db", Some("hunter2"), 7)
    );
    assert_eq!(batch.errors[0].code, Some(ErrorCode::ResourceNotFound));
    assert_eq!(batch.errors[0].to_string(), "nothing: ResourceNotFoundException: It is not there.");
    let all = client.list(request()).all().await.unwrap();
    assert!(matches!(&all[..], [Ok(secret), Err(unread)] if secret.name == "prod/db" && *unread == batch.errors[0]));
}

#[tokio::test]
async fn listing_fetches_all_pages() {
    let pki = Pki::new();
    let node = Node::start(&pki, []).await;
    let client = pki.client(&[node.address]).connect().unwrap();
    let three_pages = || ListSecrets::default().filter("name", ["a"]).filter("name", ["b"]).next_token("2");
    let mut secrets = client.list(three_pages());
    assert_eq!(secrets.next().await.unwrap().unwrap().name, "a");
    // The next page is fetched lazily.
    assert_eq!(node.calls().len(), 1);
    let names: Vec<_> = secrets.all().await.unwrap().into_iter().map(|secret| secret.name).collect();
    assert_eq!((names.as_slice(), node.calls().len()), (&["b", "a", "b", "a", "b"].map(str::to_owned)[..], 3));

    let node = Node::start(&pki, [Reaction::Error(ErrorCode::AccessDenied)]).await;
    let client = pki.client(&[node.address]).connect().unwrap();
    let mut secrets = client.list(three_pages());
    assert_eq!(secrets.next().await.unwrap().unwrap_err().code(), Some(ErrorCode::AccessDenied));
    assert!(secrets.next().await.is_none());
}

#[tokio::test]
async fn only_relaxed_reads_send_consistency_header() {
    let pki = Pki::new();
    let node = Node::start(&pki, []).await;
    let max_age = Some(Duration::from_secs(5));
    let relaxed = pki.client(&[node.address]).consistency(Consistency::Stale { max_age }).connect().unwrap();
    relaxed.get_secret_value("prod/db").await.unwrap();
    relaxed.put_secret_value(PutSecretValue::new("prod/db", SecretValue::string("x"))).await.unwrap();
    let usual = pki.client(&[node.address]).consistency(Consistency::Linearizable).connect().unwrap();
    usual.get_secret_value("prod/db").await.unwrap();
    let consistencies: Vec<_> = node.calls().into_iter().map(|call| call.consistency).collect();
    assert_eq!(consistencies, [Some("stale; max-age=5".to_owned()), None, None]);
}

#[tokio::test]
async fn staging_labels_are_sent_only_if_set() {
    let pki = Pki::new();
    let node = Node::start(&pki, []).await;
    let client = pki.client(&[node.address]).connect().unwrap();
    let put = || PutSecretValue::new("prod/db", SecretValue::binary(*b"\xff"));
    assert_eq!(client.put_secret_value(put()).await.unwrap().version_stages, ["AWSCURRENT"]);
    client.put_secret_value(PutSecretValue::new("prod/db", "a text".into())).await.unwrap();
    assert_eq!(node.calls()[1].value.as_deref(), Some("a text"));
    let labelled = put().version_stage("AWSPENDING").version_stage("blue");
    assert_eq!(client.put_secret_value(labelled).await.unwrap().version_stages, ["AWSPENDING", "blue"]);
}

#[tokio::test]
async fn descriptions_and_pages_are_converted() {
    let pki = Pki::new();
    let node = Node::start(&pki, []).await;
    let client = pki.client(&[node.address]).connect().unwrap();
    let description = client.describe_secret("prod/db").await.unwrap();
    assert_eq!((description.created_date, description.deleted_date), (created(), None));
    assert_eq!(description.tags, Some(vec![("team".to_owned(), "pay".to_owned())]));

    let listing = ListSecrets::default().filter("name", ["prod", "test"]).max_results(1).next_token("t");
    let page = client.list_secrets(listing).await.unwrap();
    assert_eq!((page.secrets[0].name.as_str(), page.next_token.as_deref()), ("prod+test", Some("t")));

    let error = client.describe_secret("nothing").await.unwrap_err();
    assert!(matches!(error, Error::Incomplete("secret")), "{error:?}");
}

#[tokio::test]
async fn forced_delete_sends_flag() {
    let pki = Pki::new();
    let node = Node::start(&pki, []).await;
    let client = pki.client(&[node.address]).connect().unwrap();
    assert_eq!(client.delete_secret("prod/db").await.unwrap().name, "None");
    let forced = DeleteSecret::new("prod/db").force_without_recovery();
    let deleted = client.delete_secret(forced).await.unwrap();
    assert_eq!((deleted.name.as_str(), deleted.deletion_date), ("Some(true)", created()));
}

#[tokio::test]
async fn update_sends_set_fields_and_token() {
    let pki = Pki::new();
    let node = Node::start(&pki, []).await;
    let client = pki.client(&[node.address]).connect().unwrap();
    let metadata = UpdateSecret::new("prod/db").description("").kms_key_id("k");
    let updated = client.update_secret(metadata).await.unwrap();
    assert_eq!((updated.name.as_str(), updated.version_id), (r#"prod/db Some("") Some("k")"#, None));
    let value = UpdateSecret::new("prod/db").value(SecretValue::string("v"));
    let updated = client.update_secret(value).await.unwrap();
    assert_eq!((updated.name.as_str(), updated.applied_index), ("prod/db None None", 7));
    let calls = node.calls();
    assert_eq!((updated.version_id.as_deref(), calls[1].value.as_deref()), (Some(&*calls[1].token), Some("v")));
    assert_ne!(calls[0].token, calls[1].token);
}

#[tokio::test]
async fn stage_version_and_restore_requests_round_trip() {
    let pki = Pki::new();
    let node = Node::start(&pki, []).await;
    let client = pki.client(&[node.address]).connect().unwrap();
    let stage = UpdateSecretVersionStage::new("prod/db", "AWSCURRENT").move_to_version_id("v2");
    let moved = client.update_secret_version_stage(stage.clone()).await.unwrap();
    assert_eq!(moved.name, r#"prod/db AWSCURRENT None Some("v2")"#);
    let moved = client.update_secret_version_stage(stage.remove_from_version_id("v1")).await.unwrap();
    assert_eq!((moved.name.as_str(), moved.applied_index), (r#"prod/db AWSCURRENT Some("v1") Some("v2")"#, 7));

    let page = client.list_secret_version_ids("prod/db").await.unwrap();
    let version = &page.versions[0];
    assert_eq!((version.created_date, version.last_accessed_date), (created(), None));
    assert_eq!((&version.version_stages[..], page.next_token), (&["AWSCURRENT".to_owned()][..], None));
    assert_eq!(version.kms_key_ids, ["DefaultEncryptionKey"]);
    let all = ListSecretVersionIds::new("prod/db").include_deprecated().max_results(7).next_token("t");
    let page = client.list_secret_version_ids(all).await.unwrap();
    assert_eq!((page.versions[0].version_id.as_str(), page.next_token.as_deref()), ("Some(7)", Some("t")));
    assert!(page.versions[0].version_stages.is_empty());

    let restored = client.restore_secret("prod/db").await.unwrap();
    assert_eq!((restored.arn.as_str(), restored.name.as_str()), (ARN, "prod/db"));
}

#[tokio::test]
async fn tag_sends_pairs_and_untag_sends_keys() {
    let pki = Pki::new();
    let node = Node::start(&pki, []).await;
    let client = pki.client(&[node.address]).connect().unwrap();
    assert_eq!(client.tag_resource("prod/db", [("team", "pay"), ("env", "")]).await.unwrap(), 2);
    assert_eq!(client.untag_resource("prod/db", ["team"]).await.unwrap(), 1);
}

#[tokio::test]
async fn random_password_is_a_secret_value() {
    let pki = Pki::new();
    let node = Node::start(&pki, []).await;
    let client = pki.client(&[node.address]).connect().unwrap();
    let password = client.get_random_password(GetRandomPassword::default()).await.unwrap();
    let echoed = password.expose_str().unwrap();
    assert!(
        echoed.contains("password_length: None") && echoed.contains("require_each_included_type: None"),
        "{echoed}"
    );
    let request = GetRandomPassword::default()
        .password_length(9)
        .exclude_characters("x")
        .exclude_numbers()
        .exclude_punctuation()
        .exclude_uppercase()
        .exclude_lowercase()
        .include_space()
        .require_each_included_type(false);
    let password = client.get_random_password(request).await.unwrap();
    let echoed = password.expose_str().unwrap();
    assert!(
        echoed.contains("Some(9)") && echoed.contains(r#"Some("x")"#) && echoed.contains("Some(false)"),
        "{echoed}"
    );
    assert_eq!(echoed.matches("true").count(), 5, "{echoed}");
    assert!(!format!("{password:?}").contains("Some"));
}

#[tokio::test]
async fn cluster_status_includes_unreachable_members() {
    let pki = Pki::new();
    let node = Node::start(&pki, []).await;
    let client = pki.client(&[node.address]).connect().unwrap();
    let status = client.cluster_status().await.unwrap();
    let facts = status.nodes[0].facts.as_ref().unwrap();
    assert_eq!((facts.role, facts.term, facts.leader), (Role::Unspecified, 3, Some(1)));
    assert_eq!((status.nodes[1].address.as_str(), &status.nodes[1].facts), ("host-2:7401", &None));

    let not_reached = "not reached".to_owned();
    let checkpoints: Vec<_> = client.cluster_checkpoint().await.unwrap().into_iter().map(|node| node.result).collect();
    assert_eq!(checkpoints, [Ok(7), Err(not_reached.clone())]);
    let digests: Vec<_> = client.cluster_digest().await.unwrap().into_iter().map(|node| node.result).collect();
    assert_eq!(digests, [Ok((7, vec![1; 32])), Err(not_reached.clone())]);
    let fault = client::TrailFault { sequence: 7, after_ms: 9, what: "records are missing".to_owned() };
    let chain = client::TrailChain { node: 2, first: 3, last: 6, anchors: 1, fault: Some(fault) };
    let trails: Vec<_> = client.verify_trail().await.unwrap().into_iter().map(|node| node.result).collect();
    assert_eq!(trails, [Ok(vec![chain]), Err(not_reached)]);
    assert_eq!(client.trail_anchors().await.unwrap(), ["anchor"]);
    assert_eq!(client.add_node(4, "h:7401", "h:7400").await.unwrap(), [1, 4]);
    let levels = client::KnownLevels { version: "0.9.1".to_owned(), oldest: 1, newest: 3, in_files: 2 };
    let upgrade = client.upgrade_status().await.unwrap();
    assert_eq!((upgrade.level, upgrade.held, upgrade.rises_in), (2, false, Some(Duration::from_secs(3))));
    let known: Vec<_> = upgrade.nodes.into_iter().map(|node| node.result).collect();
    assert_eq!(known, [Ok(levels), Err("not reached".to_owned())]);
    assert!(client.hold_upgrade().await.unwrap().held);
    assert_eq!(client.finalize_upgrade().await.unwrap().level, 3);
    assert_eq!(client.revert_upgrade(3).await.unwrap().level, 2);
    let hold = client.cluster_hold().await.unwrap();
    assert_eq!((hold.held, hold.epoch, hold.due[0].name.as_str(), hold.due_count), (true, 2, "k", 5));
    let trial = client.try_rotations().await.unwrap();
    let failed = |secret: &str| (secret.to_owned(), "no".to_owned());
    assert_eq!(trial.rejected, ["arn-17"]);
    assert_eq!((trial.tried, trial.failures), (4, vec![failed("arn-0"), failed("arn-17")]));
    let resumed = client.resume_cluster(2, vec!["arn-0".to_owned()]).await.unwrap();
    assert_eq!((resumed.held, resumed.epoch, resumed.rotating), (false, 2, 1));
    let known = client.certificates().await.unwrap();
    assert_eq!((known.certificates[0].renews_ms, known.certificates[0].path.as_str()), (Some(6), "server.pem"));
    assert_eq!((known.authorities[0].former.as_deref(), &known.authorities[0].waits_for[..]), (Some("old"), &[3][..]));
    assert_eq!((known.clients[0].name.as_str(), known.clients[0].ends_ms), ("spiffe://corp/billing", 7));
    client.set_authority("node", "certificate", b"key".to_vec().into()).await.unwrap();
    client.drop_authority("server").await.unwrap();
    client.set_client_authority("ca", true).await.unwrap();
    let quota = |value| client::Quota {
        name: "a-quota".to_owned(),
        description: "Things.".to_owned(),
        value,
        default: 4,
        lowest: 1,
        highest: 9,
    };
    assert_eq!(client.quotas().await.unwrap(), [quota(5)]);
    assert_eq!(client.set_quota("a-quota", 7).await.unwrap(), quota(7));
    assert_eq!(client.quotas_with_usage().await.unwrap(), [(quota(5), Some(3))]);
    assert_eq!(client.repair_time().await.unwrap().as_secs(), 7);
}
