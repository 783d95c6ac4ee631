use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt, stream};
use storage::backup::BackupWriter;
use storage::log::LogId;
use storage::space::Reserve;
use storage::{Head, scratch};
use types::{ClusterId, NodeId, Timestamp};
use zeroize::Zeroizing;

use super::fake::{Fake, Request, Response, State};
use super::listing::MAX_LISTING_PAGES;
use super::retry::ATTEMPTS;
use super::*;
use crate::destination::blocking;
use crate::retention::MAX_REFUSALS;
use crate::{BackupDestination, History, StoredBackup};

const CLUSTER: ClusterId = ClusterId([0x7f; 16]);
const START_MS: u64 = 1_700_000_000_000;

fn bucket(store: &S3ClientOptions) -> Bucket {
    let secret_access_key = Zeroizing::new("secret".to_owned());
    let credentials = Credentials { access_key_id: "AKIA".to_owned(), secret_access_key, session_token: None };
    Bucket::new("s3://backup/prod", store, Some(credentials), Arc::new(|_, _| true)).unwrap()
}

fn destination_of(store: &S3ClientOptions) -> BackupDestination {
    BackupDestination::Bucket(Arc::new(bucket(store)))
}

/// Writes a backup of several parts.
async fn put(store: &S3ClientOptions, index: u64) -> Result<StoredBackup, DestinationError> {
    let last = LogId { term: 1, leader: NodeId(1), index };
    let head = Head { last, membership_log_id: None, membership: Vec::new() };
    let barrier = Arc::new(Barrier::ephemeral(CLUSTER));
    let keyring = scratch::keyring(CLUSTER);
    let at = Timestamp::from_millis(START_MS + index);
    let writer = BackupWriter::begin(&barrier, keyring, head, &state::State::default(), None, at, None).unwrap();
    let chunks: Vec<_> = writer.map(|chunk| Ok(Bytes::from(chunk))).collect();
    destination_of(store).put(stream::iter(chunks).boxed(), None, &Reserve::default()).await
}

/// Runs retention at a time when all but the last three backups are outdated.
async fn apply_retention(fake: &Fake) {
    let keep = Duration::from_hours(1);
    let now = Timestamp::from_millis(2 * START_MS);
    destination_of(&fake.store()).prune(&History::of(&state::State::default(), CLUSTER), keep, &[], now).await.unwrap();
}

async fn download(fake: &Fake, key: &str) -> Result<Vec<u8>, String> {
    let mut object = bucket(&fake.store()).download(key).await.map_err(|error| error.with_causes())?;
    let read = blocking(move || {
        let mut data = Vec::new();
        Ok(object.read_to_end(&mut data).map(|_| data).map_err(|error| error.to_string()))
    });
    read.await.unwrap()
}

/// Starts a store that handles the first `times` requests for `operation` with `fault`.
async fn failing(
    operation: &'static str,
    mut times: u32,
    fault: impl Fn(&Request, &mut State) -> Response + Send + 'static,
) -> Fake {
    Fake::start(move |request, state| {
        times = times.checked_sub(u32::from(request.operation() == operation))?;
        (request.operation() == operation).then(|| fault(request, state))
    })
    .await
}

async fn healthy() -> Fake {
    Fake::start(|_, _| None).await
}

async fn denying_version_listings() -> Fake {
    failing("ListObjectVersions", u32::MAX, |_, _| Response::error(403, "AccessDenied")).await
}

#[tokio::test]
async fn multipart_upload_declares_every_length() {
    let fake = healthy().await;
    put(&fake.store(), 1).await.unwrap();
    assert_eq!(fake.requests("CreateMultipartUpload")[0].headers["content-length"], "0");
    assert!(fake.requests("UploadPart").len() > 1);
}

#[tokio::test]
async fn transient_errors_are_retried() {
    for operation in ["CreateMultipartUpload", "UploadPart", "CompleteMultipartUpload", "GetObject"] {
        for (status, code) in [(400, "RequestTimeout"), (400, "BadDigest"), (503, "SlowDown"), (429, ""), (502, "")] {
            let fake = failing(operation, ATTEMPTS - 1, move |_, _| Response::error(status, code)).await;
            put(&fake.store(), 1).await.unwrap_or_else(|error| panic!("{operation} {code}: {error}"));
        }
    }
}

#[tokio::test]
async fn failure_after_status_200_is_retried() {
    for operation in ["CreateMultipartUpload", "CompleteMultipartUpload", "ListObjects", "ListObjectVersions"] {
        for is_cut in [false, true] {
            let cut_after = if is_cut { 5 } else { usize::MAX };
            let fake =
                failing(operation, 2, move |_, _| Response::error(200, "InternalError").cut_after(cut_after)).await;
            destination_of(&fake.store()).list().await.unwrap();
            put(&fake.store(), 1).await.unwrap();
        }
    }
}

#[tokio::test]
async fn failed_upload_leaves_nothing() {
    for (operation, status, attempts) in [
        ("UploadPart", 403, 1),
        ("UploadPart", 500, ATTEMPTS),
        ("CompleteMultipartUpload", 400, 1),
        ("CompleteMultipartUpload", 200, ATTEMPTS),
    ] {
        let fake = failing(operation, u32::MAX, move |_, _| Response::error(status, "Broken")).await;
        assert!(put(&fake.store(), 1).await.unwrap_err().has_code("Broken"));
        assert_eq!(fake.requests(operation).len(), attempts as usize);
        let state = fake.state();
        assert!(state.versions.is_empty() && state.upload.is_none());
    }
}

#[tokio::test]
async fn upload_with_lost_response_is_verified() {
    for times in [1, u32::MAX] {
        let lose_response = |request: &Request, state: &mut State| {
            state.serve(request);
            Response::new(504, "")
        };
        let fake = failing("CompleteMultipartUpload", times, lose_response).await;
        put(&fake.store(), 1).await.unwrap();
    }
}

#[tokio::test]
async fn corrupt_upload_cleanup_keeps_older_versions() {
    let fake = Fake::start(|request, state| {
        let is_second = request.operation() == "GetObject" && state.versions.len() == 2;
        is_second.then(|| Response::new(200, "garbage"))
    });
    let fake = fake.await;
    fake.state().is_versioned = true;
    put(&fake.store(), 1).await.unwrap();
    let before = fake.state().versions.clone();
    assert!(matches!(put(&fake.store(), 1).await, Err(DestinationError::Backup(_))));
    assert_eq!(fake.state().versions, before);

    fake.state().is_locked = true;
    assert!(matches!(put(&fake.store(), 1).await, Err(DestinationError::Unverified { .. })));
}

#[tokio::test]
async fn failed_read_back_keeps_only_copy() {
    let fake = failing("GetObject", ATTEMPTS, |_, _| Response::new(503, "")).await;
    fake.state().write("prod/conclave-7f7f7f7f-e1-i1.backup", Some(b"earlier".to_vec()));
    assert!(matches!(put(&fake.store(), 1).await, Err(DestinationError::Unverified { .. })));
    assert_eq!(fake.state().versions.len(), 1);
}

#[tokio::test]
async fn download_resumes_after_every_reset() {
    let data: Vec<u8> = (0..=255).collect();
    let fake = failing("GetObject", u32::MAX, |request, state| state.serve(request).cut_after(10)).await;
    fake.state().write("key", Some(data.clone()));
    assert_eq!(download(&fake, "key").await.unwrap(), data);
    let headers = &fake.requests("GetObject")[1].headers;
    assert_eq!((&*headers["range"], &*headers["if-match"]), ("bytes=10-", "\"32640\""));
}

#[tokio::test]
async fn download_resumes_without_range_support() {
    let mut lengths = [3, 2, 10].into_iter();
    let fake = Fake::start(move |_, _| Some(Response::new(200, "0123456789").cut_after(lengths.next()?))).await;
    assert_eq!(download(&fake, "key").await.unwrap(), b"0123456789");
}

#[tokio::test]
async fn download_fails_on_change_or_no_progress() {
    let fake = failing("GetObject", 1, |request, state| {
        let response = state.serve(request).cut_after(1);
        state.write("key", Some(b"new".to_vec()));
        response
    });
    let fake = fake.await;
    fake.state().write("key", Some(b"old".to_vec()));
    assert!(download(&fake, "key").await.unwrap_err().contains("was replaced"));

    let fake = Fake::start(|_, _| Some(Response::new(200, "data").cut_after(0))).await;
    assert!(download(&fake, "key").await.unwrap_err().contains(&fake.url));
}

#[tokio::test]
async fn retention_frees_space_in_versioned_buckets() {
    for fake in [healthy().await, denying_version_listings().await] {
        put(&fake.store(), 1).await.unwrap();
        fake.state().is_versioned = true;
        for index in [2, 2, 3, 4, 5] {
            put(&fake.store(), index).await.unwrap();
        }
        apply_retention(&fake).await;
        let versions = fake.state().versions.clone();
        assert!(versions.len() == 3 && versions.iter().all(|version| version.data.is_some()), "{versions:?}");
    }
}

#[tokio::test]
async fn retention_does_not_hide_locked_backups() {
    for fake in [healthy().await, denying_version_listings().await] {
        put(&fake.store(), 1).await.unwrap();
        fake.state().is_versioned = true;
        fake.state().is_locked = true;
        for index in 2..=5 {
            put(&fake.store(), index).await.unwrap();
        }
        let before = fake.state().versions.clone();
        apply_retention(&fake).await;
        assert_eq!(fake.state().versions, before);
    }
}

#[tokio::test]
async fn retention_limits_attempts_on_locked_backups() {
    let fake = healthy().await;
    fake.state().is_versioned = true;
    fake.state().is_locked = true;
    for index in 1..2 * MAX_REFUSALS as u64 + 10 {
        put(&fake.store(), index).await.unwrap();
    }
    apply_retention(&fake).await;
    let deletions = fake.requests("DeleteObject");
    assert!(deletions.len() <= 2 * MAX_REFUSALS);
    assert_eq!(deletions[0].key, "prod/conclave-7f7f7f7f-e1-i1.backup");

    // Legal holds on the oldest backups do not keep the newer ones.
    fake.state().is_locked = false;
    fake.state().held =
        (1..MAX_REFUSALS + 5).map(|index| format!("prod/conclave-7f7f7f7f-e1-i{index}.backup")).collect();
    let before = fake.state().versions.len();
    apply_retention(&fake).await;
    assert!(fake.state().versions.len() < before);
}

#[tokio::test]
async fn backup_behind_delete_marker_is_accessible() {
    let fake = healthy().await;
    fake.state().is_versioned = true;
    for index in 1..=4 {
        put(&fake.store(), index).await.unwrap();
    }
    let key = "prod/conclave-7f7f7f7f-e1-i1.backup";
    let data = download(&fake, key).await.unwrap();
    fake.state().write(key, None);
    assert_eq!(destination_of(&fake.store()).list().await.unwrap().backups.len(), 4);
    assert_eq!(download(&fake, key).await.unwrap(), data);
    apply_retention(&fake).await;
    assert!(fake.state().versions.iter().all(|version| version.key != key));
}

#[tokio::test]
async fn unlistable_versions_are_reported() {
    let unlisted = async |fake: Fake| bucket(&fake.store()).unlisted_versions().await;
    let responding = |status, body| Fake::start(move |_, _| Some(Response::new(status, body)));
    assert_eq!(unlisted(healthy().await).await.unwrap(), None);
    assert_eq!(unlisted(responding(501, "").await).await.unwrap(), None);
    assert_eq!(unlisted(responding(200, "<ListBucketResult/>").await).await.unwrap(), None);
    assert!(unlisted(denying_version_listings().await).await.unwrap().unwrap().contains("s3:ListBucketVersions"));
    unlisted(responding(500, "").await).await.unwrap_err();
}

#[tokio::test]
async fn malformed_listing_is_an_error() {
    for page in [
        "<html><body>Sign in</body></html>",
        "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>",
        "<ListBucketResult><Contents><Key>prod/conclave-7f7f7f7f-e1-i1.backup</Key></Contents></ListBucketResult>",
    ] {
        let fake = failing("ListObjects", 1, move |_, _| Response::new(200, page)).await;
        assert!(
            matches!(bucket(&fake.store()).objects("prod/").await, Err(DestinationError::InvalidResponse)),
            "{page}"
        );
    }
}

#[tokio::test]
async fn endless_listing_is_an_error() {
    let page = "<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>1</NextContinuationToken>\
                </ListBucketResult>";
    let list = async |pages| {
        let fake = failing("ListObjects", pages, move |_, _| Response::new(200, page)).await;
        bucket(&fake.store()).objects("prod/").await
    };
    assert!(list(3).await.unwrap().is_empty());
    assert!(matches!(list(u32::MAX).await, Err(DestinationError::ListingTooLong { limit: MAX_LISTING_PAGES, .. })));
}

#[tokio::test]
async fn region_redirect_is_followed_once_and_remembered() {
    let responses: [fn() -> Response; 2] = [
        || Response::error(301, "PermanentRedirect").with("x-amz-bucket-region", "eu-west-1"),
        || Response::new(400, "<Error><Code>AuthorizationHeaderMalformed</Code><Region>eu-west-1</Region></Error>"),
    ];
    for redirect in responses {
        let is_elsewhere = |request: &Request| !request.headers["authorization"].contains("/eu-west-1/s3/");
        let fake = Fake::start(move |request, _| is_elsewhere(request).then(redirect)).await;
        put(&fake.store(), 1).await.unwrap();
        assert_eq!(fake.state().requests.iter().filter(|request| is_elsewhere(request)).count(), 1);
    }
}

#[tokio::test]
async fn redirect_to_another_host_is_not_followed() {
    let other = healthy().await;
    let location = other.url.clone();
    let fake = Fake::start(move |_, _| Some(Response::new(307, "").with("location", &location))).await;
    let error = put(&fake.store(), 1).await.unwrap_err().to_string();
    assert!(error.contains("307") && error.contains("not followed"), "{error}");
    assert!(other.state().requests.is_empty());
}

#[tokio::test]
async fn virtual_hosted_bucket_works_through_proxy() {
    let fake = healthy().await;
    let store = S3ClientOptions {
        endpoint: Some("http://store.test".to_owned()),
        addressing_style: AddressingStyle::Virtual,
        proxies: Proxies::from_variables(|name| (name == "HTTP_PROXY").then(|| fake.url.clone())),
        ..S3ClientOptions::default()
    };
    let name = put(&store, 1).await.unwrap().name;
    assert_eq!(fake.requests("GetObject")[0].target, format!("http://backup.store.test/prod/{name}"));
}

#[tokio::test]
async fn denied_unsigned_request_explains_cause() {
    let fake = Fake::start(|_, _| Some(Response::error(403, "AccessDenied"))).await;
    let bucket = Bucket::new("s3://backup", &fake.store(), None, Arc::new(|_, _| true)).unwrap();
    assert!(bucket.objects("").await.unwrap_err().to_string().contains("unsigned"));
}
