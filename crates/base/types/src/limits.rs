//! Limits, timeouts and defaults. Each is a count, a size in bytes or a [`Duration`].
//!
//! A constant is an upper bound unless its name or comment says otherwise. `_CHARS` counts Unicode characters. The
//! manual's list of limits shows the first sentence of some of these comments.

use std::time::Duration;

/// Size of a secret's value. Measured in UTF-8, or after base64 decoding. Source: AWS Secrets Manager quotas.
pub const SECRET_VALUE_BYTES: usize = 65_536;
/// Length of a secret's name. Unless noted otherwise, the limits from here through the NextToken length come from the
/// AWS API reference and the botocore model.
pub const SECRET_NAME_CHARS: usize = 512;
/// Length of a `SecretId` parameter, which is a name or an ARN.
pub const SECRET_ID_CHARS: usize = 2_048;
/// Length of a secret's description.
pub const DESCRIPTION_CHARS: usize = 2_048;
pub const KMS_KEY_ID_CHARS: usize = 2_048;
/// Allowed length of a ClientRequestToken, which becomes the VersionId.
pub const CLIENT_REQUEST_TOKEN_CHARS: std::ops::RangeInclusive<usize> = 32..=64;
pub const STAGING_LABEL_CHARS: usize = 256;
pub const STAGING_LABELS_PER_REQUEST: usize = 20;
/// Default quota, across all versions of a secret. Source: AWS Secrets Manager quotas.
pub const STAGING_LABELS_PER_SECRET: usize = 20;
/// Default quota. Source: AWS Secrets Manager quotas.
pub const SECRETS_PER_REGION: usize = 500_000;
/// Secrets in one BatchExplainOwnAccess request.
pub const EXPLAINED_SECRETS: usize = 250;
/// Default quota, including unlabeled versions. Source: AWS Secrets Manager quotas ("about 100").
pub const VERSIONS_PER_SECRET: usize = 100;
/// A version up to this age is never removed, even if it is unlabeled. Source: the section on secret versions in the
/// AWS user guide.
pub const MIN_VERSION_RETENTION: Duration = Duration::from_secs(24 * 60 * 60);
pub const TAG_KEY_CHARS: usize = 128;
pub const TAG_VALUE_CHARS: usize = 256;
/// Tags per request, which is also the highest value that the tag quota can be set to. Specific to Conclave: AWS
/// documents no limit.
pub const TAGS_PER_REQUEST: usize = 200;
/// Default quota. Source: AWS API reference, TagResource.
pub const TAGS_PER_SECRET: usize = 50;
/// Tag keys in one UntagResource request.
pub const TAG_KEYS_PER_REQUEST: usize = 200;
/// Allowed password length for GetRandomPassword.
pub const PASSWORD_CHARS: std::ops::RangeInclusive<i64> = 1..=4_096;
pub const DEFAULT_PASSWORD_CHARS: i64 = 32;
/// Length of the `ExcludeCharacters` parameter of GetRandomPassword.
pub const EXCLUDED_CHARS: usize = 4_096;
/// Length of a secret's resource policy. Source: AWS Secrets Manager quotas.
pub const RESOURCE_POLICY_CHARS: usize = 20_480;
/// Length of a resource policy's name.
pub const POLICY_NAME_CHARS: usize = 64;
pub const ROTATION_LAMBDA_ARN_CHARS: usize = 2_048;
/// Allowed number of days between secret rotations.
pub const AUTOMATICALLY_AFTER_DAYS: std::ops::RangeInclusive<i64> = 1..=1_000;
/// Allowed length of a rotation window's `Duration` string.
pub const ROTATION_DURATION_CHARS: std::ops::RangeInclusive<usize> = 2..=3;
pub const SCHEDULE_EXPRESSION_CHARS: usize = 256;
/// Allowed length of an `ExternalSecretRotationRoleArn`.
pub const ROLE_ARN_CHARS: std::ops::RangeInclusive<usize> = 20..=2_048;
/// Length of a key in `ExternalSecretRotationMetadata`.
pub const EXTERNAL_ROTATION_KEY_CHARS: usize = 256;
/// Length of a value in `ExternalSecretRotationMetadata`.
pub const EXTERNAL_ROTATION_VALUE_CHARS: usize = 2_048;
/// Source: AWS API reference, DeleteSecret.
pub const RECOVERY_WINDOW_DAYS: std::ops::RangeInclusive<i64> = 7..=30;
/// Source: AWS API reference, DeleteSecret.
pub const DEFAULT_RECOVERY_WINDOW_DAYS: u32 = 30;
/// Entries per page of a listing.
pub const PAGE_ENTRIES: usize = 100;
/// A page is cut short when its entries reach this size. Most gRPC clients accept messages of up to 4 MiB.
pub const PAGE_BYTES: usize = 3 << 20;
/// Secrets per BatchGetSecretValue request. Source: AWS API reference.
pub const BATCH_SECRETS: usize = 20;
/// Number of secrets that one ListSecrets call scans before it returns a partial page with a NextToken. Specific to
/// Conclave: AWS documents no limit, but may also return partial pages.
pub const LIST_SCAN_ENTRIES: usize = 10_000;
/// Total number of secrets in the date-sorted indexes that a node caches for listings.
pub const DATE_ORDER_ENTRIES: usize = 1_000_000;
/// How long a date-sorted index is cached after its last use.
pub const DATE_ORDER_AGE: Duration = Duration::from_secs(30);
/// Filters per request.
pub const FILTERS: usize = 10;
/// Values per filter.
pub const FILTER_VALUES: usize = 10;
pub const FILTER_VALUE_CHARS: usize = 512;
pub const NEXT_TOKEN_CHARS: usize = 4_096;

/// Unseal shares and passphrases per request: the maximum number of shares, plus a margin.
pub const CREDENTIALS_PER_REQUEST: usize = 300;

/// Includes the `alias/` prefix. Source: AWS KMS API reference.
pub const ALIAS_NAME_CHARS: usize = 256;
/// The KMS limits from here through the number of tags per key come from the AWS KMS API reference.
pub const KEY_DESCRIPTION_CHARS: usize = 8_192;
/// Length of a key policy in a request. Stored policies are limited to [`KEY_POLICY_BYTES`].
pub const KEY_POLICY_CHARS: usize = 131_072;
pub const KEY_POLICY_NAME_CHARS: usize = 128;
/// Allowed page size when listing keys, aliases or grants.
pub const KEY_PAGE_ENTRIES: std::ops::RangeInclusive<i64> = 1..=1_000;
/// Default page size when listing keys.
pub const DEFAULT_KEY_PAGE_ENTRIES: usize = 100;
/// Default page size when listing aliases or grants.
pub const DEFAULT_ALIAS_PAGE_ENTRIES: usize = 50;
pub const MARKER_CHARS: usize = 1_024;
/// Allowed waiting period before a key is deleted.
pub const KEY_DELETION_WINDOW_DAYS: std::ops::RangeInclusive<i64> = 7..=30;
pub const DEFAULT_KEY_DELETION_DAYS: u32 = 30;
/// Allowed period of automatic key rotation.
pub const KEY_ROTATION_PERIOD_DAYS: std::ops::RangeInclusive<i64> = 90..=2_560;
pub const DEFAULT_KEY_ROTATION_DAYS: u32 = 365;
/// Size of the plaintext that Encrypt accepts.
pub const ENCRYPTED_PLAINTEXT_BYTES: usize = 4_096;
pub const CIPHERTEXT_BLOB_BYTES: usize = 6_144;
/// Size of a message to sign or to compute a MAC of.
pub const SIGNED_MESSAGE_BYTES: usize = 4_096;
/// Size of a signature or MAC to verify.
pub const SIGNATURE_BYTES: usize = 6_144;
/// Allowed size of a data key and of the output of GenerateRandom.
pub const GENERATED_BYTES: std::ops::RangeInclusive<i64> = 1..=1_024;
pub const GRANT_TOKENS_PER_REQUEST: usize = 10;
pub const GRANT_TOKEN_CHARS: usize = 8_192;
pub const GRANT_NAME_CHARS: usize = 256;
pub const GRANT_ID_CHARS: usize = 128;
pub const GRANT_PRINCIPAL_CHARS: usize = 256;
/// Encryption context pairs per grant constraint. Source: AWS KMS Developer Guide, "Creating grants".
pub const GRANT_CONSTRAINT_PAIRS: usize = 8;
/// Length of each key and value in a grant constraint. Source: AWS KMS Developer Guide, "Creating grants".
pub const GRANT_CONSTRAINT_CHARS: usize = 384;
/// Length of a service principal in a grant.
pub const SERVICE_PRINCIPAL_CHARS: usize = 128;
pub const CUSTOM_KEY_STORE_ID_CHARS: usize = 64;
pub const XKS_KEY_ID_CHARS: usize = 128;
/// Allowed size of an enclave attestation document.
pub const ATTESTATION_DOCUMENT_BYTES: std::ops::RangeInclusive<usize> = 1..=262_144;
/// The configured quota may be lower. Source: AWS KMS API reference.
pub const KEY_POLICY_BYTES: usize = 32_768;
/// Default quota (AWS: 50).
pub const TAGS_PER_KEY: usize = 50;
/// Default quota (AWS: 50).
pub const ALIASES_PER_KEY: usize = 50;
/// Default quota (AWS: 50,000).
pub const GRANTS_PER_KEY: usize = 50_000;
/// Number of revoked or retired grants tracked per key. Tracking them means that removing a grant invalidates only the
/// authorization decisions for that grant's grantee.
pub const REVOKED_GRANTS_PER_KEY: usize = 16;
/// Default quota per account (AWS: 100,000).
pub const KEYS_PER_REGION: usize = 100_000;
/// Default quota per key (AWS: 25).
pub const ON_DEMAND_ROTATIONS: usize = 25;
/// Key material versions per key: enough for a rotation every 90 days for 250 years.
pub const MATERIALS_PER_KEY: usize = 1_024;
/// Number of destroyed keys that remain on record in the replicated state.
pub const DESTROYED_KEYS: usize = 10_000;
pub const KEYS_PURGED_PER_COMMAND: usize = 64;
/// Number of grants that one command removes from destroyed keys. Later commands remove the rest.
pub const GRANTS_PURGED_PER_COMMAND: usize = 4_096;
/// Secret versions that one command rewraps.
pub const REWRAPS_PER_COMMAND: usize = 256;
/// Number of stored keys that one command re-encrypts under a newer barrier key term.
pub const RESEALS_PER_COMMAND: usize = 256;
/// Size of those keys, beyond which no more are added to the command. An RSA key takes up to 2.5 KiB.
pub const RESEAL_BYTES_PER_COMMAND: usize = 64 << 10;
/// Size of a keyring that is replicated through the Raft log.
pub const KEYRING_BYTES: usize = 128 << 10;
/// Keyring size at which routine barrier key rotations stop.
pub const KEYRING_ROUTINE_BYTES: usize = 112 << 10;
/// Keyring size up to which root can rotate the barrier key to revoke all sessions. The rest is for new providers.
pub const KEYRING_REVOCATION_BYTES: usize = 120 << 10;

/// Size of a JSON or gRPC request body on the client port.
pub const REQUEST_BODY_BYTES: usize = 1 << 20;
/// How much of an oversized body is read and discarded, so that a client that is still sending receives the response.
pub const DISCARDED_BODY_BYTES: usize = 4 << 20;
/// Total size of a request's headers on the client port.
pub const REQUEST_HEADER_BYTES: usize = 16 << 10;
/// Size of a gRPC error message, which appears in the trailers twice.
pub const GRPC_MESSAGE_BYTES: usize = 1 << 10;
/// Parameters in a form-encoded request.
pub const FORM_PARAMETERS: usize = 4_096;
/// Nesting depth of a JSON request.
pub const JSON_DEPTH: usize = 32;
/// Total entries in all lists and maps of a request. Each operation also enforces smaller limits on individual lists.
pub const REQUEST_ENTRIES: usize = 4_096;
/// Body size of an unsigned request. Its sender cannot be authenticated until the body has been read.
pub const UNSIGNED_BODY_BYTES: usize = 128 << 10;
/// Open connections on the client port.
pub const CLIENT_CONNECTIONS: usize = 12_000;
/// Open connections on the peer port.
pub const PEER_CONNECTIONS: usize = 256;
/// The file descriptor limit that a node requests: one per connection, plus [`RESERVED_FILES`].
pub const OPEN_FILES: usize = CLIENT_CONNECTIONS + PEER_CONNECTIONS + RESERVED_FILES;
/// File descriptors reserved for the log, the state store and peer connections, so that clients cannot exhaust them.
pub const RESERVED_FILES: usize = 512;
/// Concurrent requests per HTTP/2 connection.
pub const STREAMS_PER_CONNECTION: u32 = 256;
/// Timeout for a TLS handshake.
pub const TLS_HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for a trusted proxy's PROXY protocol header. It allows for a TCP retransmission.
pub const PROXY_HEADER_TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout from the TLS handshake to the end of the first request's headers.
pub const HEADER_TIMEOUT: Duration = Duration::from_secs(15);
/// Timeout from the end of one HTTP/1 request until the next request's headers have been received. Load balancers keep
/// idle connections for 60 s; with a shorter timeout, they could send a request on a connection that is closing.
pub const IDLE_TIMEOUT: Duration = Duration::from_secs(75);
/// Timeout for receiving a request body.
pub const BODY_TIMEOUT: Duration = Duration::from_secs(30);
/// Total size of the responses that a node buffers for slow clients.
pub const UNSENT_BYTES: usize = 256 << 20;
/// Timeout for a client to read a response.
pub const SEND_TIMEOUT: Duration = Duration::from_secs(30);
/// Total size of the requests that a node buffers on the client port, across all connections.
pub const INTAKE_BYTES: usize = 128 << 20;
/// The part of that buffer that is reserved for small requests, so that writes cannot starve reads. See
/// [`INTAKE_BYTES`].
pub const INTAKE_RESERVE_BYTES: usize = 32 << 20;
/// Body size of a small request. A body up to this size is decoded immediately. A larger body is decoded only after its
/// sender has been authenticated. Most requests are therefore authenticated only once, and unauthenticated clients
/// cannot make the node decode large bodies.
pub const SMALL_BODY_BYTES: usize = 4 << 10;
/// Memory charged to each request in addition to its body, for its headers, stream and task.
pub const REQUEST_OVERHEAD_BYTES: usize = 4 << 10;
/// Requests in the request pipeline of one node.
pub const REQUESTS_IN_FLIGHT: usize = 8_192;
/// The requests in flight that are reserved for revocations and cluster operations. See [`REQUESTS_IN_FLIGHT`].
pub const RESERVED_REQUESTS: usize = 256;
/// Number of requests in flight above which each principal is limited to its fair share.
pub const CONTENDED_REQUESTS: usize = 512;
/// Number of requests that a principal may have in excess of its fair share under contention.
pub const SHARE_BURST: u32 = 256;
/// How long a principal counts as active after its last request when fair shares are computed.
pub const SHARE_PERIOD: Duration = Duration::from_secs(1);
/// Number of principals for which a node tracks request rates.
pub const PRINCIPAL_BUCKETS: usize = 4_096;
/// Number of addresses and credentials for which a node tracks failures.
pub const FAILURE_BUCKETS: usize = 16_384;
/// The failure limit per address, as a multiple of the limit for a single credential used from that address.
pub const FAILURES_PER_ADDRESS: u32 = 10;
/// How long a node waits for requests in flight during shutdown.
pub const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);
/// How long before a client's certificate expires the client is asked to reconnect. This is longer than any request
/// takes.
pub const CERTIFICATE_NOTICE: Duration = Duration::from_mins(1);

/// Allowed skew between a signature's date and this node's clock, in either direction (AWS: 15 minutes).
pub const SIGNATURE_AGE: Duration = Duration::from_secs(15 * 60);
/// Derived signing keys that a node caches, one per access key, day and region.
pub const SIGNING_KEYS: usize = 10_000;

/// Work budget of a request, in steps of about a nanosecond. See [`crate::Steps`].
pub const REQUEST_STEPS: u64 = 1 << 30;
/// Work budget of one policy evaluation, which cannot be interrupted.
pub const DECISION_STEPS: u64 = 1 << 20;
/// Steps after which a request yields to other tasks.
pub const STEPS_PER_YIELD: u64 = 1 << 14;
/// Deadline from a request's arrival to its response. A write that has not completed by then has an unknown outcome.
pub const REQUEST_DEADLINE: Duration = Duration::from_secs(10);
/// Timeout for one attempt to forward a proposal to the leader.
pub const FORWARD_TIMEOUT: Duration = Duration::from_secs(4);
/// Delay before retrying a proposal or read barrier while there is no leader.
pub const LEADER_RETRY_DELAY: Duration = Duration::from_millis(50);
/// How many times a write is planned before it fails because of conflicts with concurrent writes.
pub const DECISIONS_PER_REQUEST: usize = 32;
/// Longest pause before a write is planned again after a conflict.
pub const CONFLICT_PAUSE: Duration = Duration::from_millis(500);
/// Requests waiting for one read barrier.
pub const BARRIER_WAITERS: usize = 65_536;
/// Decrypted secret access keys that a node caches.
pub const CACHED_ACCESS_KEYS: usize = 4_096;
/// Decrypted key material versions that a node caches.
pub const CACHED_KEY_MATERIAL: usize = 1_024;
/// Decrypted signing keys that a node caches. The same limit applies to HMAC keys.
pub const CACHED_SIGNING_KEYS: usize = 1_024;
/// Requests that wait for a thread to sign or verify on.
pub const WAITING_SIGNATURES: usize = 1_024;
/// Requests that wait for a thread to generate an RSA key on. More would not finish within the request deadline.
pub const WAITING_KEY_GENERATIONS: usize = 8;
/// Proposals in flight per node.
pub const PROPOSALS_IN_FLIGHT: usize = 8_192;

/// Last-accessed dates that one command updates.
pub const TOUCHES_PER_COMMAND: usize = 1_024;
/// Last-accessed dates that one node queues. Further reads are not recorded.
pub const QUEUED_TOUCHES: usize = 65_536;
/// How often a node proposes its queued last-accessed dates.
pub const TOUCH_INTERVAL: Duration = Duration::from_secs(1);
/// How long an operation that shows last-accessed dates waits for the queued ones to be committed.
pub const TOUCH_WAIT: Duration = Duration::from_millis(500);

/// Audit trail anchors that the state retains per node: the last one of each day.
pub const TRAIL_ANCHORS: usize = 400;

/// Number of removed client CAs that the cluster remembers although no node's file contains them. Below level 6, this
/// instead limits the added and the removed CAs, and affects the results of `apply`.
pub const CLIENT_CAS: usize = 16;
/// Total size of the client CAs in a node's file, and of those in the cluster's list, in PEM.
pub const CLIENT_CA_BYTES: usize = 256 << 10;
/// Size of a PEM-encoded CA certificate.
pub const CA_CERTIFICATE_BYTES: usize = 16 << 10;
/// Number of join tokens that the cluster stores. Finished joins and expired tokens are dropped to make room.
pub const JOIN_TOKENS: usize = 100;
/// Number of host names in a join token.
pub const JOIN_HOSTS: usize = 16;
/// Number of host names that a node reports.
pub const REPORTED_HOSTS: usize = 64;
/// Number of names in the setting `cluster.hosts`.
pub const SHARED_HOSTS: usize = 32;
/// Number of names that the cluster remembers after their removal from `cluster.hosts`. The oldest are forgotten.
pub const REMOVED_HOSTS: usize = 128;
/// Default lifetime of a join token.
pub const JOIN_TOKEN_TTL: Duration = Duration::from_hours(1);
/// Maximum lifetime of a join token.
pub const MAX_JOIN_TOKEN_TTL: Duration = Duration::from_hours(24);
/// Expiring client certificates that one node reports.
pub const EXPIRING_CLIENT_CERTIFICATES: usize = 64;

/// Deleted secrets that one command purges.
pub const PURGED_PER_COMMAND: usize = 512;
/// Nothing is purged while the clock skew between the leader and a quorum of nodes exceeds this value.
pub const PURGE_CLOCK_SKEW: Duration = Duration::from_secs(5);
/// How far the clock that issued a session may be ahead of the clock that checks it.
pub const SESSION_CLOCK_SKEW: Duration = Duration::from_mins(5);
/// How far log time may be ahead of the clocks before it counts as wrong.
pub const LOG_TIME_LEAD: Duration = Duration::from_mins(1);

/// The memory that a node needs regardless of what it stores.
const BASE_MEMORY_BYTES: u64 = 256 << 20;

/// Returns the stored bytes that fit a node with `memory` bytes. The rest is for the allocator's overhead, and for the
/// copies of the state that checkpoints, snapshots and backups hold.
pub fn storable_bytes(memory: u64) -> u64 {
    (memory.saturating_sub(BASE_MEMORY_BYTES) / 4).max(memory / 16)
}

/// Number of proposal results that `apply` retains.
pub const PROPOSAL_RESULTS: usize = 16_384;
/// How long `apply` retains a proposal result, in log time.
pub const PROPOSAL_RESULT_AGE: Duration = Duration::from_secs(15 * 60);

/// Deleted secrets that are retained so that watches can report them. Affects the results of `apply`.
pub const SECRET_TOMBSTONES: usize = 100_000;
/// How long a deleted secret is retained for watches, in log time.
pub const SECRET_TOMBSTONE_AGE: Duration = Duration::from_hours(30 * 24);
/// Proposal results and deleted-secret entries that one command garbage-collects. Affects the behavior of `apply`.
pub const GC_ENTRIES_PER_COMMAND: usize = 1_024;
/// Secret names and ARNs per watch.
pub const WATCHED_IDS: usize = 1_000;
/// Versions that a watch reports as held.
pub const HELD_VERSIONS: usize = 10_000;
/// Name prefixes per watch.
pub const WATCHED_PREFIXES: usize = 10;
/// Watches per node.
pub const WATCHES: usize = 12_000;
/// Watches per principal on a node. All sessions of a role count as one principal.
pub const WATCHES_PER_PRINCIPAL: usize = 10_000;
/// Secrets tracked by all watches on a node. A secret counts once for each watch.
pub const WATCHED_SECRETS: usize = 2_000_000;
/// Number of changed secrets that a watch can queue for reporting. If the queue overflows, the watch rescans all of its
/// secrets.
pub const WATCH_PENDING_CHANGES: usize = 10_000;
/// Interval between progress events, which confirm that a watch is up to date.
pub const WATCH_PROGRESS: Duration = Duration::from_secs(10);

/// Size of an encrypted log payload: a value, its wrapped data key and the secret's metadata.
pub const LOG_PAYLOAD_BYTES: usize = 512 << 10;
/// Size of a log segment, which is preallocated and zero-filled.
pub const LOG_SEGMENT_BYTES: u64 = 8 << 20;
/// Size of the frames that the log writes and syncs in one batch.
pub const LOG_BATCH_BYTES: usize = 4 << 20;
/// Size of the frames queued for the log writer before callers have to wait.
pub const LOG_QUEUE_BYTES: usize = 16 << 20;
/// Number of changes queued for the log writer before callers have to wait.
pub const LOG_QUEUE_CHANGES: usize = 16_384;
/// Size of one log read. A read always returns at least one entry.
pub const LOG_READ_BYTES: usize = 4 << 20;
/// Size of one Raft append message, unless a single entry is larger. A follower stores and acknowledges only whole
/// messages, so they must cross even a narrow link quickly.
pub const APPEND_BYTES: usize = 64 << 10;
/// Size at which a batch of forwarded proposals is full.
pub const FORWARD_BYTES: usize = 4 << 20;
/// Size of the in-memory log cache that serves up-to-date followers.
pub const LOG_CACHE_BYTES: usize = 4 << 20;
/// Log entries retained before a checkpoint, so that briefly disconnected followers can catch up.
pub const RETAINED_LOG_ENTRIES: u64 = 10_000;
/// Total size of the log entries retained before a checkpoint.
pub const RETAINED_LOG_BYTES: u64 = 64 << 20;
/// Size of a checkpoint pack before encryption. A larger state record gets a pack of its own.
pub const CHECKPOINT_PACK_BYTES: usize = 16 << 10;
/// State records per checkpoint pack.
pub const CHECKPOINT_PACK_RECORDS: usize = 512;
/// Size of the packs that a checkpoint writes between syncs, not counting the last pack.
pub const CHECKPOINT_BATCH_BYTES: usize = 8 << 20;
pub const SNAPSHOT_CHUNK_BYTES: usize = 256 << 10;
/// Size of a message on the peer port.
pub const PEER_MESSAGE_BYTES: usize = 8 << 20;
/// Concurrent backups per node. Each backup holds a snapshot of the state in memory.
pub const CONCURRENT_BACKUPS: usize = 2;
/// A backup download is aborted if the client reads nothing for this long.
pub const BACKUP_READ_TIMEOUT: Duration = Duration::from_secs(60);
/// Distinct regions per RemoveRegionsFromReplication request. Specific to Conclave: the AWS model has no limit, and no
/// cluster serves this many regions.
pub const REGIONS_PER_REQUEST: usize = 100;
/// Default quota.
pub const REPLICAS_PER_SECRET: usize = 100;
pub const REGION_CHARS: usize = 128;
/// Allowed length of an ARN that refers to a secret other than the request's target.
pub const SECRET_ARN_CHARS: std::ops::RangeInclusive<usize> = 20..=2_048;

/// Users per account.
pub const USERS_PER_ACCOUNT: usize = 5_000;
/// Groups per account.
pub const GROUPS_PER_ACCOUNT: usize = 300;
/// Roles per account.
pub const ROLES_PER_ACCOUNT: usize = 1_000;
/// Managed policies per account, excluding built-in ones.
pub const POLICIES_PER_ACCOUNT: usize = 1_500;
/// Access keys per user. Also applies to an account's root user.
pub const ACCESS_KEYS_PER_USER: usize = 2;
pub const GROUPS_PER_USER: usize = 10;
/// Managed policies attached to one user, group or role.
pub const ATTACHED_POLICIES: usize = 10;
/// Versions per managed policy.
pub const POLICY_VERSIONS: usize = 5;
/// Excludes whitespace.
pub const MANAGED_POLICY_CHARS: usize = 6_144;
/// Total length of a user's inline policies, excluding whitespace.
pub const USER_INLINE_CHARS: usize = 2_048;
/// Total length of a group's inline policies, excluding whitespace.
pub const GROUP_INLINE_CHARS: usize = 5_120;
/// Total length of a role's inline policies, excluding whitespace.
pub const ROLE_INLINE_CHARS: usize = 10_240;
/// Excludes whitespace.
pub const TRUST_POLICY_CHARS: usize = 2_048;
/// Size of one IAM policy, and of all inline policies of one identity, including whitespace. Specific to Conclave: AWS
/// allows 131,072, but the state record of a managed policy holds five versions.
pub const IAM_POLICY_BYTES: usize = 32 << 10;
/// Tags per user, role or managed policy.
pub const TAGS_PER_IDENTITY: usize = 50;
/// Client certificates bound to users, roles or root. Tenants may use up to half of them.
pub const CERTIFICATE_BINDINGS: usize = 10_000;
/// Client certificate bindings per tenant account.
pub const TENANT_CERTIFICATE_BINDINGS: usize = 100;
/// Length of a name in a client certificate.
pub const CERTIFICATE_NAME_BYTES: usize = 2_048;
/// Data keys that one command wraps for new replicas. At about 150 bytes each, they fill half of a log payload.
pub const WRAPS_PER_COMMAND: usize = 1_700;
/// Last-used dates of access keys that one command updates.
pub const KEY_USES_PER_COMMAND: usize = 512;
/// Tenant accounts, including closed and purged ones, whose IDs are never reused.
pub const TENANT_ACCOUNTS: usize = 10_000;
pub const ACCOUNT_NAME_CHARS: std::ops::RangeInclusive<usize> = 1..=50;
/// Allowed length of the window during which a closed account can be reopened.
pub const ACCOUNT_WINDOW_DAYS: std::ops::RangeInclusive<i64> = 7..=90;
/// Source: AWS Account Management, "Close an AWS account".
pub const DEFAULT_ACCOUNT_WINDOW_DAYS: u32 = 90;

/// Rotators per cluster.
pub const ROTATORS: usize = 1_000;
/// Same as the limit for a Lambda function name.
pub const ROTATOR_NAME_CHARS: usize = 64;
pub const ROTATOR_URL_CHARS: usize = 2_048;
/// Entries in each of a rotator's allowlists: hosts, networks, users and master secrets.
pub const ROTATOR_ALLOWLIST_ENTRIES: usize = 1_000;
/// Length of an entry in a rotator's allowlists.
pub const ROTATOR_ALLOWLIST_ENTRY_CHARS: usize = 2_048;
/// Size of a rotator's CA bundle.
pub const ROTATOR_CA_BYTES: usize = 64 << 10;
/// Allowed timeout for a rotation step.
pub const ROTATION_STEP_SECONDS: std::ops::RangeInclusive<u64> = 1..=900;
/// Default timeout for a rotation step, as for AWS rotation functions.
pub const DEFAULT_ROTATION_STEP: Duration = Duration::from_secs(30);
/// Allowed limit on a rotator's concurrent steps.
pub const ROTATOR_CONCURRENCY: std::ops::RangeInclusive<u32> = 1..=256;
/// Default limit on concurrent steps, for rotators that support concurrency.
pub const DEFAULT_ROTATOR_CONCURRENCY: u32 = 16;
/// Concurrent processes for built-in rotator steps per node. Further steps are queued.
pub const ROTATOR_PROCESSES: usize = 32;
/// Concurrent rotations on the leader.
pub const CONCURRENT_ROTATIONS: usize = 64;
/// Rotations that the leader starts per second. Each costs as much as a few hundred reads.
pub const ROTATIONS_PER_SECOND: u32 = 5;
/// Length of a failed step's error message, and of the rotator's own message.
pub const ROTATION_FAILURE_CHARS: usize = 1_024;
/// Allowed time for which a rotation keeps the previous credential valid.
pub const RETIRE_AFTER_SECONDS: std::ops::RangeInclusive<i64> = 10..=30 * 86_400;
/// Default of that time, which is the staleness limit of the libraries' caches. Affects the results of `apply`.
pub const DEFAULT_RETIRE_AFTER: Duration = Duration::from_hours(24);
/// Allowed length of a generated value.
pub const GENERATED_CHARS: std::ops::RangeInclusive<u32> = 16..=4_096;
pub const DEFAULT_GENERATED_CHARS: u32 = 64;
/// Allowed length of the JSON key that a generated value replaces.
pub const GENERATED_KEY_CHARS: std::ops::RangeInclusive<usize> = 1..=256;
/// How long a worker's request waits for a rotation step.
pub const WORKER_POLL: Duration = Duration::from_secs(10);
/// Rows in a report of a secret's consumers.
pub const CONSUMERS: usize = 10_000;

/// Total source size of the parsed policies that a node caches. A parsed policy is 10 to 20 times larger than its
/// source.
pub const PARSED_POLICY_BYTES: usize = 8 << 20;

/// Allowed duration of a role session. The role's own maximum also applies.
pub const ROLE_SESSION_SECS: std::ops::RangeInclusive<i64> = 900..=43_200;
pub const DEFAULT_ROLE_SESSION_SECS: u32 = 3_600;
/// Duration limit for chained role sessions and root sessions.
pub const SHORT_SESSION_SECS: u32 = 3_600;
/// Allowed duration of a user's own session.
pub const USER_SESSION_SECS: std::ops::RangeInclusive<i64> = 900..=129_600;
pub const DEFAULT_USER_SESSION_SECS: u32 = 43_200;
/// No token or ticket lives this long: the longest session, plus an hour for clocks that disagree.
pub const TOKEN_LIFETIME: Duration = Duration::from_secs(USER_SESSION_SECS.end().unsigned_abs() + 3_600);
/// Size of a session token's claims, which must fit in the request headers when base64-encoded.
pub const SESSION_CLAIM_BYTES: usize = 6 << 10;
pub const SESSION_TOKEN_CHARS: usize = 12 << 10;
/// Length of an inline session policy.
pub const SESSION_POLICY_CHARS: usize = 2_048;
/// Managed policies per session.
pub const SESSION_POLICY_ARNS: usize = 10;
/// Decrypted session tokens that a node caches, each up to about 50 KiB.
pub const CACHED_SESSIONS: usize = 2_048;
pub const MFA_DEVICES_PER_ACCOUNT: usize = 10_000;
pub const MFA_DEVICES_PER_USER: usize = 8;
/// Consecutive wrong codes after which an MFA device is temporarily locked out.
pub const MFA_FAILURES_BEFORE_LOCKOUT: u32 = 5;
/// The first lockout period. It doubles with each further wrong code.
pub const INITIAL_MFA_LOCKOUT: Duration = Duration::from_secs(30);
pub const MAX_MFA_LOCKOUT: Duration = Duration::from_secs(15 * 60);
pub const OIDC_PROVIDERS_PER_ACCOUNT: usize = 100;
pub const CLIENT_IDS_PER_PROVIDER: usize = 100;
pub const THUMBPRINTS_PER_PROVIDER: usize = 5;
/// Size of an identity provider's key set, and of any other document fetched from it.
pub const IDENTITY_DOCUMENT_BYTES: usize = 64 << 10;
/// Signing keys per identity provider.
pub const KEYS_PER_PROVIDER: usize = 64;
/// Allowed length of a web identity token.
pub const IDENTITY_TOKEN_CHARS: std::ops::RangeInclusive<usize> = 4..=20_000;
/// Timeout for fetching an identity provider's keys.
pub const IDENTITY_PROVIDER_TIMEOUT: Duration = Duration::from_secs(4);
/// Age at which an identity provider's keys are refetched.
pub const IDENTITY_KEYS_AGE: Duration = Duration::from_secs(60 * 60);
/// Age up to which an identity provider's keys are used while they cannot be refetched.
pub const IDENTITY_KEYS_MAX_AGE: Duration = Duration::from_hours(24);
/// How long the result of a Kubernetes TokenReview is cached.
pub const IDENTITY_REVIEW_AGE: Duration = Duration::from_secs(5);
/// TokenReview results that a node caches.
pub const IDENTITY_REVIEWS: usize = 4_096;
/// Minimum interval between requests to an identity provider, regardless of which keys incoming tokens refer to.
pub const IDENTITY_KEYS_MIN_INTERVAL: Duration = Duration::from_secs(30);

/// Size of the request parameters in an audit record. This is large enough for the largest key policy.
pub const PARAMETERS_BYTES: usize = 40_000;
/// Size of the request parameters in the audit record of a rejected request.
pub const REFUSED_PARAMETERS_BYTES: usize = 4_096;
/// Size of the error message and of the user agent in an audit record. Source: AWS CloudTrail user guide.
pub const RECORDED_TEXT_BYTES: usize = 1_024;
/// Total size of the events in a response. A single event may exceed it. Most gRPC clients accept messages of up to 4
/// MiB.
pub const EVENTS_BYTES: usize = 2 << 20;
/// Individual audit records per second for unauthenticated requests with the same source and error. Further requests
/// are counted in a summary record.
pub const UNAUTHENTICATED_RECORDS_PER_SECOND: u64 = 10;

// Audit retention.

/// The default retention period of the audit trail, in days.
pub const AUDIT_DEFAULT_DAYS: u32 = 90;
/// The default size limit of the audit archive. It is TOML's largest integer, so that only the disk limits the archive.
pub const AUDIT_DEFAULT_BYTES: u64 = u64::MAX >> 1;
/// How long a cluster setting that lowers one of these two limits waits before it takes effect.
pub const AUDIT_REDUCTION_DELAY: Duration = Duration::from_hours(7 * 24);

// CloudWatch. Alarms, topics and filters are counted per account and region.

/// Total list entries in a request, enough for 1,000 metric values or 500 queries.
pub const METRIC_REQUEST_ENTRIES: usize = 16_384;
/// Alarms per account and region.
pub const ALARMS_PER_REGION: usize = 1_000;
/// Alarm history entries per account and region. The oldest are evicted first.
pub const ALARM_EVENTS_PER_REGION: u64 = 5_000;
/// Retention period of the alarm history.
pub const ALARM_EVENT_DAYS: u32 = 14;
/// Topics per account and region.
pub const TOPICS_PER_REGION: usize = 100;
/// Subscriptions per topic.
pub const SUBSCRIPTIONS_PER_TOPIC: usize = 20;
/// Undelivered notifications per account and region.
pub const NOTIFICATIONS_PER_REGION: usize = 1_000;
/// Total size of the undelivered notifications per account and region.
pub const NOTIFICATION_BYTES_PER_REGION: usize = 8 << 20;
/// Metric filters per account and region.
pub const METRIC_FILTERS_PER_REGION: usize = 100;
/// Custom metrics per account, whether created by PutMetricData or by metric filters.
pub const CUSTOM_SERIES_PER_ACCOUNT: usize = 1_000;
/// Number of data points per account above which old points are downsampled early. Custom and built-in metrics are
/// counted separately. PutMetricData is rejected at twice this number.
pub const POINTS_PER_ACCOUNT: u64 = 500_000;
/// Distinct values that a data point retains for percentiles.
pub const VALUES_PER_POINT: usize = 150;
/// Months of usage that are retained in addition to the current one.
pub const USAGE_MONTHS: u32 = 13;
/// Number of tag keys used to break down an account's monthly usage.
pub const USAGE_TAG_KEYS: usize = 20;
/// Number of principals, and of values per tag key, that get their own usage row.
pub const USAGE_ROWS: usize = 1_000;
/// Length of the free trial.
pub const TRIAL_DAYS: u32 = 30;

// The console.

/// Allowed length of a console password. Source: IAM user guide, default password policy.
pub const LOGIN_PASSWORD_CHARS: std::ops::RangeInclusive<usize> = 8..=128;
/// Number of signed-out sessions and used sign-in links tracked per account. Entries are retained for about a day.
pub const REVOKED_SESSIONS_PER_ACCOUNT: usize = 20_000;
/// The share of [`REVOKED_SESSIONS_PER_ACCOUNT`] that one user or role may use, so that it cannot lock out the others.
pub const REVOKED_SESSIONS_PER_PRINCIPAL: usize = 200;
/// The share of [`REVOKED_SESSIONS_PER_ACCOUNT`] that all users and subjects in one role may use together.
pub const REVOKED_SESSIONS_PER_ROLE: usize = 5_000;
/// Entries per account including the expired ones, which are retained while a jump of the clock is unconfirmed.
pub const RETAINED_REVOKED_SESSIONS_PER_ACCOUNT: usize = 4 * REVOKED_SESSIONS_PER_ACCOUNT;
/// Deleted users, roles and identity providers per account whose sessions can still be revoked by name.
pub const DELETED_IDENTITIES_PER_ACCOUNT: usize = 5_000;
/// Unbound certificate URIs per account that cannot be bound again.
pub const REVOKED_CERTIFICATES_PER_ACCOUNT: usize = 20_000;
/// Distinct users and roles from which one session can be derived.
pub const SESSION_ANCESTORS: usize = 64;
/// Identity provider subjects per account whose sessions are revoked. Entries are retained for about 37 hours.
pub const REVOKED_SUBJECTS_PER_ACCOUNT: usize = 10_000;
/// Allowed length of a subject whose sessions are revoked. Kubernetes and GitHub exceed OpenID Connect's limit of 255.
pub const REVOKED_SUBJECT_CHARS: std::ops::RangeInclusive<usize> = 1..=1_024;
/// Time allowed for each step of single sign-on: signing in at the provider, choosing a role, and approving a device.
pub const SSO_STEP_LIFETIME: Duration = Duration::from_secs(10 * 60);
/// Size of the ticket that holds a person's roles and session tags until one role is chosen.
pub const SSO_TICKET_BYTES: usize = 12 << 10;
/// Scopes that single sign-on requests in addition to `openid`.
pub const SSO_SCOPES: usize = 20;
/// Allowed length of a single sign-on client secret.
pub const SSO_CLIENT_SECRET_CHARS: std::ops::RangeInclusive<usize> = 1..=1_024;
/// Size of a token endpoint's response. With hundreds of groups, each token in it takes tens of kilobytes.
pub const SSO_TOKEN_RESPONSE_BYTES: usize = 512 << 10;
/// Command-line sign-ins per account that can be approved within the time for one step. See [`SSO_STEP_LIFETIME`].
pub const DEVICE_APPROVALS_PER_ACCOUNT: usize = 1_000;
/// Past rotations that are retained per secret in addition to the latest one.
pub const PAST_ROTATIONS: usize = 19;
