//! Every bound in one place. Each is a count, a number of bytes, or a [`Duration`].

use std::time::Duration;

/// Bytes of a secret's value, in UTF-8 or after base64 decoding. Source: AWS, quotas of Secrets Manager.
pub const SECRET_VALUE_BYTES: usize = 65_536;
/// Characters of a secret's name. Source: AWS API reference, and botocore's model, as of all that follows up to
/// NextToken unless another is named. Characters are Unicode's.
pub const SECRET_NAME_CHARS: usize = 512;
/// Characters of a `SecretId` in a request: a name or an ARN.
pub const SECRET_ID_CHARS: usize = 2_048;
/// Characters of a secret's description.
pub const DESCRIPTION_CHARS: usize = 2_048;
/// Characters of a `KmsKeyId` in a request.
pub const KMS_KEY_ID_CHARS: usize = 2_048;
/// Fewest and most characters of a ClientRequestToken, which becomes the VersionId.
pub const CLIENT_REQUEST_TOKEN_CHARS: std::ops::RangeInclusive<usize> = 32..=64;
/// Characters of one staging label.
pub const STAGING_LABEL_CHARS: usize = 256;
/// Staging labels in one request.
pub const STAGING_LABELS_PER_REQUEST: usize = 20;
/// Default of the quota of staging labels on all the versions of one secret. Source: AWS, quotas of Secrets Manager.
pub const STAGING_LABELS_PER_SECRET: usize = 20;
/// Default of the quota of secrets in a region. Source: AWS, quotas of Secrets Manager.
pub const SECRETS_PER_REGION: usize = 500_000;
/// Default of the quota of versions of one secret, labelled or not. Source: AWS, quotas of Secrets Manager ("about
/// 100").
pub const VERSIONS_PER_SECRET: usize = 100;
/// A version up to this age is never removed, even if it has no label. Source: AWS user guide, versions of a secret.
pub const YOUNG_VERSION_AGE: Duration = Duration::from_secs(24 * 60 * 60);
/// Characters of a tag's key.
pub const TAG_KEY_CHARS: usize = 128;
/// Characters of a tag's value.
pub const TAG_VALUE_CHARS: usize = 256;
/// Tags in one request, and so the most that a quota of tags can be. It is ours: AWS tells no number.
pub const TAGS_PER_REQUEST: usize = 200;
/// Default of the quota of tags of one secret. Source: AWS API reference, TagResource.
pub const TAGS_PER_SECRET: usize = 50;
/// Keys that one UntagResource names.
pub const TAG_KEYS_PER_REQUEST: usize = 200;
/// Characters of a password that GetRandomPassword makes.
pub const PASSWORD_CHARS: std::ops::RangeInclusive<i64> = 1..=4_096;
/// Characters of a password that is asked for without a length.
pub const DEFAULT_PASSWORD_CHARS: i64 = 32;
/// Characters that a password is asked not to have.
pub const EXCLUDED_CHARS: usize = 4_096;
/// Characters of a resource policy. Source: AWS, quotas of Secrets Manager.
pub const RESOURCE_POLICY_CHARS: usize = 20_480;
/// Characters of a resource policy's name.
pub const POLICY_NAME_CHARS: usize = 64;
/// Characters of a `RotationLambdaARN`.
pub const ROTATION_LAMBDA_ARN_CHARS: usize = 2_048;
/// Days between rotations.
pub const AUTOMATICALLY_AFTER_DAYS: std::ops::RangeInclusive<i64> = 1..=1_000;
/// Characters of a rotation window's `Duration`.
pub const ROTATION_DURATION_CHARS: std::ops::RangeInclusive<usize> = 2..=3;
/// Characters of a `ScheduleExpression`.
pub const SCHEDULE_EXPRESSION_CHARS: usize = 256;
/// Characters of an `ExternalSecretRotationRoleArn`.
pub const ROLE_ARN_CHARS: std::ops::RangeInclusive<usize> = 20..=2_048;
/// Characters of a key of `ExternalSecretRotationMetadata`.
pub const EXTERNAL_ROTATION_KEY_CHARS: usize = 256;
/// Characters of a value of `ExternalSecretRotationMetadata`.
pub const EXTERNAL_ROTATION_VALUE_CHARS: usize = 2_048;
/// Days of a recovery window, inclusive. Source: AWS API reference, DeleteSecret.
pub const RECOVERY_WINDOW_DAYS: std::ops::RangeInclusive<i64> = 7..=30;
/// The recovery window of a DeleteSecret that names none. Source: AWS API reference, DeleteSecret.
pub const DEFAULT_RECOVERY_WINDOW_DAYS: u32 = 30;
/// Entries of one page of a listing.
pub const PAGE_ENTRIES: usize = 100;
/// Bytes of the entries of one page, which ends early for it. Most clients of gRPC take 4 MiB.
pub const PAGE_BYTES: usize = 3 << 20;
/// Secrets that one BatchGetSecretValue reads. Source: AWS API reference.
pub const BATCH_SECRETS: usize = 20;
/// Secrets that one ListSecrets call looks at before it answers with a short page and a NextToken. It is ours: AWS
/// tells no number, and a page may be short there too.
pub const LIST_SCAN_ENTRIES: usize = 10_000;
/// Secrets in the orders by date that a node keeps for listings.
pub const DATE_ORDER_ENTRIES: usize = 1_000_000;
/// Time for which such an order is kept after a listing has used it.
pub const DATE_ORDER_AGE: Duration = Duration::from_secs(30);
/// Filters of one request.
pub const FILTERS: usize = 10;
/// Values of one filter.
pub const FILTER_VALUES: usize = 10;
/// Characters of one filter value.
pub const FILTER_VALUE_CHARS: usize = 512;
/// Characters of a NextToken.
pub const NEXT_TOKEN_CHARS: usize = 4_096;

/// Shares and passphrases in one request: as many shares as a key can have, and some more.
pub const CREDENTIALS_PER_REQUEST: usize = 300;

/// Characters of an alias of a key, `alias/` included. Source: AWS KMS API reference.
pub const ALIAS_NAME_CHARS: usize = 256;
/// Characters of a key's description. Source: AWS KMS API reference, as of all that follows up to the tags of a key.
pub const KEY_DESCRIPTION_CHARS: usize = 8_192;
/// Characters of a key's policy in a request; those that are kept have at most [`KEY_POLICY_BYTES`].
pub const KEY_POLICY_CHARS: usize = 131_072;
/// Characters of the name of a key's policy.
pub const KEY_POLICY_NAME_CHARS: usize = 128;
/// Entries of one page of a listing of keys, aliases or grants.
pub const KEY_PAGE_ENTRIES: std::ops::RangeInclusive<i64> = 1..=1_000;
/// Entries of such a page where the request does not say.
pub const DEFAULT_KEY_PAGE_ENTRIES: usize = 100;
/// The same of aliases and grants.
pub const DEFAULT_ALIAS_PAGE_ENTRIES: usize = 50;
/// Characters of a Marker.
pub const MARKER_CHARS: usize = 1_024;
/// Days that a key waits for its deletion.
pub const KEY_DELETION_WINDOW_DAYS: std::ops::RangeInclusive<i64> = 7..=30;
/// Days that a key waits where the request does not say.
pub const DEFAULT_KEY_DELETION_DAYS: u32 = 30;
/// Days between two automatic rotations of a key.
pub const KEY_ROTATION_PERIOD_DAYS: std::ops::RangeInclusive<i64> = 90..=2_560;
/// Days between two automatic rotations where the request does not say.
pub const DEFAULT_KEY_ROTATION_DAYS: u32 = 365;
/// Bytes that Encrypt takes.
pub const ENCRYPTED_PLAINTEXT_BYTES: usize = 4_096;
/// Bytes of a CiphertextBlob.
pub const CIPHERTEXT_BLOB_BYTES: usize = 6_144;
/// Bytes of a data key, and of what GenerateRandom gives.
pub const GENERATED_BYTES: std::ops::RangeInclusive<i64> = 1..=1_024;
/// Grant tokens of one request.
pub const GRANT_TOKENS_PER_REQUEST: usize = 10;
/// Characters of a grant token.
pub const GRANT_TOKEN_CHARS: usize = 8_192;
/// Characters of a grant's name.
pub const GRANT_NAME_CHARS: usize = 256;
/// Characters of a grant's id in a request.
pub const GRANT_ID_CHARS: usize = 128;
/// Characters of a principal of a grant.
pub const GRANT_PRINCIPAL_CHARS: usize = 256;
/// Pairs of an encryption context in one constraint of a grant. Source: AWS KMS Developer Guide, "Creating grants".
pub const GRANT_CONSTRAINT_PAIRS: usize = 8;
/// Characters of each key and value of such a constraint, from the same source.
pub const GRANT_CONSTRAINT_CHARS: usize = 384;
/// Characters of a service principal of a grant.
pub const SERVICE_PRINCIPAL_CHARS: usize = 128;
/// Characters of a CustomKeyStoreId.
pub const CUSTOM_KEY_STORE_ID_CHARS: usize = 64;
/// Characters of an XksKeyId.
pub const XKS_KEY_ID_CHARS: usize = 128;
/// Bytes of an enclave's attestation document.
pub const ATTESTATION_DOCUMENT_BYTES: std::ops::RangeInclusive<usize> = 1..=262_144;
/// Bytes of a key's policy; its quota can be lower. Source: AWS KMS API reference.
pub const KEY_POLICY_BYTES: usize = 32_768;
/// Default of the quota of tags of one key (AWS: 50).
pub const TAGS_PER_KEY: usize = 50;
/// Default of the quota of aliases of one key (AWS: 50).
pub const ALIASES_PER_KEY: usize = 50;
/// Default of the quota of grants of one key (AWS: 50,000).
pub const GRANTS_PER_KEY: usize = 50_000;
/// Ended grants that a key remembers, so that the end of a grant voids only the decisions for its own grantee.
pub const ENDED_GRANTS_PER_KEY: usize = 16;
/// Default of the quota of keys of an account in a region (AWS: 100,000).
pub const KEYS_PER_REGION: usize = 100_000;
/// Default of the quota of rotations on demand of one key (AWS: 25).
pub const ON_DEMAND_ROTATIONS: usize = 25;
/// Materials of one key: enough for a rotation each 90 days for 250 years.
pub const MATERIALS_PER_KEY: usize = 1_024;
/// Destroyed keys that are remembered.
pub const DESTROYED_KEYS: usize = 10_000;
/// Keys that one command destroys.
pub const KEYS_PURGED_PER_COMMAND: usize = 64;
/// Grants of destroyed keys that one command ends; the rest end with later commands.
pub const GRANTS_PURGED_PER_COMMAND: usize = 4_096;
/// Versions that one step of a rewrap wraps anew.
pub const REWRAPS_PER_COMMAND: usize = 256;
/// Keys of the state that one command seals again under a newer barrier term.
pub const RESEALS_PER_COMMAND: usize = 256;
/// Bytes of a keyring that travels through the log.
pub const KEYRING_BYTES: usize = 128 << 10;

/// Bytes of a request body on the client port, JSON or gRPC.
pub const REQUEST_BODY_BYTES: usize = 1 << 20;
/// Bytes of a larger body that are read and thrown away, so that a client which is still sending sees the answer.
pub const DISCARDED_BODY_BYTES: usize = 4 << 20;
/// Bytes of all the headers of one request on the client port.
pub const REQUEST_HEADER_BYTES: usize = 16 << 10;
/// Bytes of an error's message on the gRPC front, which stands in the trailers twice.
pub const GRPC_MESSAGE_BYTES: usize = 1 << 10;
/// Parameters of a request in a form.
pub const FORM_PARAMETERS: usize = 4_096;
/// Nesting of a JSON request.
pub const JSON_DEPTH: usize = 32;
/// Entries of all the lists and maps of one request. Each list has a smaller bound of its own, which its operation
/// tells.
pub const REQUEST_ENTRIES: usize = 4_096;
/// Bytes of a request whose sender is known only by what the request itself says.
pub const UNPROVED_BODY_BYTES: usize = 128 << 10;
/// Connections that the client port keeps open.
pub const CLIENT_CONNECTIONS: usize = 12_000;
/// Connections that the peer port keeps open.
pub const PEER_CONNECTIONS: usize = 256;
/// Open files that a node asks the system for: its connections, and [`RESERVED_FILES`].
pub const OPEN_FILES: usize = CLIENT_CONNECTIONS + PEER_CONNECTIONS + RESERVED_FILES;
/// Open files that clients cannot take from the log, the state store and connections between nodes.
pub const RESERVED_FILES: usize = 512;
/// Requests at once on one HTTP/2 connection.
pub const STREAMS_PER_CONNECTION: u32 = 256;
/// Time for a TLS handshake.
pub const TLS_HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Time from the handshake to the end of the first request's headers.
pub const HEADER_TIMEOUT: Duration = Duration::from_secs(15);
/// Time from one request of an HTTP/1 connection to the end of the next one's headers. Load balancers keep idle
/// connections for 60 s, and would send a request into a connection that closes sooner.
pub const IDLE_TIMEOUT: Duration = Duration::from_secs(75);
/// Time for the body of a request.
pub const BODY_TIMEOUT: Duration = Duration::from_secs(30);
/// Bytes of answers on the client port that a node holds at once for clients that have not taken them.
pub const UNSENT_BYTES: usize = 256 << 20;
/// Time for a client to take an answer.
pub const SEND_TIMEOUT: Duration = Duration::from_secs(30);
/// Bytes of requests on the client port that a node holds at once, over all connections.
pub const INTAKE_BYTES: usize = 128 << 20;
/// The part of [`INTAKE_BYTES`] that only small requests may use.
pub const INTAKE_RESERVE_BYTES: usize = 32 << 20;
/// Bytes of a body that count as small. A small body is decoded at once, and a larger one only after its sender is
/// authenticated. So most requests are authenticated once, and strangers cannot make the node decode much.
pub const SMALL_BODY_BYTES: usize = 4 << 10;
/// Bytes that each request counts beside its body, for its headers, its stream and its task.
pub const REQUEST_OVERHEAD_BYTES: usize = 4 << 10;
/// Requests that are between the door of the service and their answer, on one node.
pub const REQUESTS_IN_FLIGHT: usize = 8_192;
/// Requests in flight above which principals are held to their shares.
pub const CONTENDED_REQUESTS: usize = 512;
/// Requests that a principal may be ahead of its share while there is contention.
pub const SHARE_BURST: u32 = 256;
/// Time after its last request during which a principal counts as active when shares are made.
pub const SHARE_PERIOD: Duration = Duration::from_secs(1);
/// Principals whose use a node keeps account of.
pub const PRINCIPAL_BUCKETS: usize = 4_096;
/// Addresses and credentials whose failures a node keeps account of.
pub const FAILURE_BUCKETS: usize = 16_384;
/// Failures that an address may have, as a multiple of those of one credential from that address.
pub const FAILURES_PER_ADDRESS: u32 = 10;
/// Time that a stopping node gives to requests under way.
pub const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);
/// Time before the end of its certificate at which a client is asked to connect again; longer than any request takes.
pub const CERTIFICATE_NOTICE: Duration = Duration::from_mins(1);

/// Greatest difference between the date of a signature and this node's clock, either way (AWS: 15 minutes).
pub const SIGNATURE_AGE: Duration = Duration::from_secs(15 * 60);
/// Derived signing keys that a node keeps: one an access key, day and region.
pub const SIGNING_KEYS: usize = 10_000;

/// Steps that one request may take, each of about a nanosecond: see [`crate::Steps`].
pub const REQUEST_STEPS: u64 = 1 << 30;
/// Steps that one decision on policies may take. It cannot be interrupted.
pub const DECISION_STEPS: u64 = 1 << 20;
/// Steps after which a request lets others run.
pub const STEPS_PER_TURN: u64 = 1 << 14;
/// Time from a request's arrival to its answer; a write that is not known by then is unknown.
pub const REQUEST_DEADLINE: Duration = Duration::from_secs(10);
/// Time for one attempt at forwarding a proposal to the leader.
pub const FORWARD_TIMEOUT: Duration = Duration::from_secs(4);
/// Pause before a proposal or a barrier is tried again without a leader.
pub const LEADER_RETRY_PAUSE: Duration = Duration::from_millis(50);
/// Times that a use case decides again after a Conflict.
pub const DECISIONS_PER_REQUEST: usize = 4;
/// Requests that wait for one read barrier.
pub const BARRIER_WAITERS: usize = 65_536;
/// Secrets of access keys that a node keeps opened.
pub const OPENED_ACCESS_KEYS: usize = 4_096;
/// Versions of key material that a node keeps opened.
pub const OPENED_KEY_MATERIAL: usize = 1_024;
/// Proposals that this node has under way.
pub const PROPOSALS_IN_FLIGHT: usize = 8_192;

/// Reads that one command dates; those beyond are not dated.
pub const TOUCHES_PER_COMMAND: usize = 1_024;
/// Longest time that the first read of a day waits for its date.
pub const TOUCH_WAIT: Duration = Duration::from_millis(50);

/// Anchors of a node's audit trail that the state keeps: the last one of each day.
pub const TRAIL_ANCHORS: usize = 400;

/// Authorities of clients that the state adds to those of the nodes' own files, and that it takes away. It decides the
/// results of `apply`.
pub const CLIENT_AUTHORITIES: usize = 16;
/// Bytes of the certificate of an authority, PEM.
pub const AUTHORITY_BYTES: usize = 16 << 10;
/// Certificates of clients that end soon and that one node reports.
pub const ENDING_CLIENTS: usize = 64;

/// Deleted secrets that one command purges.
pub const PURGED_PER_COMMAND: usize = 512;
/// Greatest difference between the clocks of the leader and of a quorum at which anything is purged.
pub const CLOCK_DIFFERENCE: Duration = Duration::from_secs(5);

/// Results of proposals that `apply` remembers, by count.
pub const PROPOSAL_RESULTS: usize = 16_384;
/// Results of proposals that `apply` remembers, by age in log time.
pub const PROPOSAL_RESULT_AGE: Duration = Duration::from_secs(15 * 60);

/// Secrets that are gone and that watches are still told of, by count. It decides the results of `apply`.
pub const GONE_SECRETS: usize = 100_000;
/// The same, by age in log time.
pub const GONE_SECRET_AGE: Duration = Duration::from_hours(30 * 24);
/// Results of proposals and secrets that are gone, of which one command ends the memory. It decides what `apply` does.
pub const FORGOTTEN_PER_COMMAND: usize = 1_024;
/// Names and ARNs that one watch is for.
pub const WATCHED_IDS: usize = 1_000;
/// Beginnings of names that one watch is for.
pub const WATCHED_PREFIXES: usize = 10;
/// Watches of a node.
pub const WATCHES: usize = 12_000;
/// Watches of one principal on a node. The sessions of a role count as one.
pub const WATCHES_PER_PRINCIPAL: usize = 10_000;
/// Secrets that the watches of a node remember, each watch for itself.
pub const WATCHED_SECRETS: usize = 2_000_000;
/// Changed secrets that a watch remembers until it tells of them. Above that, it looks at all of its secrets.
pub const MARKED_SECRETS: usize = 10_000;
/// Pause between two messages in which a watch confirms that it misses nothing.
pub const WATCH_PROGRESS: Duration = Duration::from_secs(10);

/// Bytes of one log payload: a value, its wrapped key and the metadata of its secret, sealed.
pub const LOG_PAYLOAD_BYTES: usize = 512 << 10;
/// Bytes of one log segment, preallocated and zero-filled.
pub const LOG_SEGMENT_BYTES: u64 = 64 << 20;
/// Bytes of frames that the log writes and syncs at once.
pub const LOG_BATCH_BYTES: usize = 4 << 20;
/// Bytes of frames that wait for the log's writer before a caller has to wait.
pub const LOG_QUEUE_BYTES: usize = 16 << 20;
/// Changes that wait for the log's writer before a caller has to wait.
pub const LOG_QUEUE_CHANGES: usize = 16_384;
/// Bytes that one read of the log returns, at least one entry.
pub const LOG_READ_BYTES: usize = 4 << 20;
/// Bytes of one append message between peers.
pub const APPEND_BYTES: usize = 4 << 20;
/// Bytes of log entries that are kept in memory for followers that keep up.
pub const LOG_CACHE_BYTES: usize = 32 << 20;
/// Bytes of log after which a checkpoint is taken.
pub const CHECKPOINT_LOG_BYTES: u64 = 128 << 20;
/// Age of the last checkpoint after which one is taken if anything changed.
pub const CHECKPOINT_AGE: Duration = Duration::from_mins(5);
/// Entries of the log behind a checkpoint that are kept for followers that were briefly away.
pub const KEPT_LOG_ENTRIES: u64 = 10_000;
/// Bytes of such entries.
pub const KEPT_LOG_BYTES: u64 = 64 << 20;
/// Bytes of one pack of a checkpoint before it is sealed; a record that has more is a pack of its own.
pub const CHECKPOINT_PACK_BYTES: usize = 16 << 10;
/// Records, and removals of records, in one pack.
pub const CHECKPOINT_PACK_RECORDS: usize = 512;
/// Bytes of packs that a checkpoint writes to the state store between two syncs, but for the last pack.
pub const CHECKPOINT_BATCH_BYTES: usize = 8 << 20;
/// Incremental checkpoints after which one is written whole.
pub const CHECKPOINTS_SINCE_WHOLE: u64 = 63;
/// Entries in packs, for each record of the state, above which a checkpoint is written whole.
pub const CHECKPOINT_ENTRIES_PER_RECORD: u64 = 2;
/// Entries in packs up to which none is written whole because of their number.
pub const CHECKPOINT_SPARE_ENTRIES: u64 = 65_536;
/// Entries in packs, for each record of the state, above which the state's files are written anew at once.
pub const DEAD_ENTRIES_PER_RECORD: u64 = 4;
/// Bytes of the state's files up to which they are not.
pub const STATE_FILES_SPARE_BYTES: u64 = 64 << 10;
/// Bytes of one chunk of a snapshot stream.
pub const SNAPSHOT_CHUNK_BYTES: usize = 256 << 10;
/// Bytes of one message on the peer port.
pub const PEER_MESSAGE_BYTES: usize = 8 << 20;
/// Backups that a node makes at once. Each keeps the state of its log index in memory.
pub const BACKUPS_AT_ONCE: usize = 2;
/// Time in which the reader of a backup must take something.
pub const BACKUP_READ_TIMEOUT: Duration = Duration::from_secs(60);
/// Regions that one RemoveRegionsFromReplication names, each once. It is ours: AWS's model has no bound, and no cluster
/// serves so many.
pub const REGIONS_PER_REQUEST: usize = 100;
/// Default of the quota of regions that a secret is replicated to.
pub const REPLICAS_PER_SECRET: usize = 100;
/// Characters of a region.
pub const REGION_CHARS: usize = 128;
/// Characters of a secret's ARN where a request names another secret than its own.
pub const SECRET_ARN_CHARS: std::ops::RangeInclusive<usize> = 20..=2_048;

/// Users of an account.
pub const USERS_PER_ACCOUNT: usize = 5_000;
/// Groups of an account.
pub const GROUPS_PER_ACCOUNT: usize = 300;
/// Roles of an account.
pub const ROLES_PER_ACCOUNT: usize = 1_000;
/// Managed policies of an account, without the built-in ones.
pub const POLICIES_PER_ACCOUNT: usize = 1_500;
/// Access keys of a user, or of an account's root.
pub const ACCESS_KEYS_PER_USER: usize = 2;
/// Groups that a user is in.
pub const GROUPS_PER_USER: usize = 10;
/// Managed policies attached to a user, a group or a role.
pub const ATTACHED_POLICIES: usize = 10;
/// Versions of a managed policy.
pub const POLICY_VERSIONS: usize = 5;
/// Characters of a managed policy, white space apart.
pub const MANAGED_POLICY_CHARS: usize = 6_144;
/// Characters of all inline policies of a user, white space apart.
pub const USER_INLINE_CHARS: usize = 2_048;
/// Characters of all inline policies of a group, white space apart.
pub const GROUP_INLINE_CHARS: usize = 5_120;
/// Characters of all inline policies of a role, white space apart.
pub const ROLE_INLINE_CHARS: usize = 10_240;
/// Characters of a role's trust policy, white space apart.
pub const TRUST_POLICY_CHARS: usize = 2_048;
/// Bytes of one such policy, and of all inline policies of one identity, with white space. It is ours: AWS has 131,072,
/// five times in one record of a managed policy.
pub const IAM_POLICY_BYTES: usize = 32 << 10;
/// Tags of a user, a role or a managed policy.
pub const TAGS_PER_IDENTITY: usize = 50;
/// Client certificates that are bound to a user, a role or root. Tenants can fill half of these places.
pub const CERTIFICATE_BINDINGS: usize = 10_000;
/// Client certificates that are bound in one tenant's account.
pub const TENANT_CERTIFICATE_BINDINGS: usize = 100;
/// Bytes of a name in a client certificate.
pub const CERTIFICATE_NAME_BYTES: usize = 2_048;
/// Wraps of data keys that one command makes for new replicas: at some 150 bytes each they fill half of a log payload.
pub const WRAPS_PER_COMMAND: usize = 1_700;
/// Uses of access keys that one command dates.
pub const KEY_USES_PER_COMMAND: usize = 512;
/// Accounts of tenants, with those that were purged, whose ids are never given again.
pub const TENANT_ACCOUNTS: usize = 10_000;
/// Characters of what an account is called.
pub const ACCOUNT_NAME_CHARS: std::ops::RangeInclusive<usize> = 1..=50;
/// Days in which an account that was closed can be opened again.
pub const ACCOUNT_WINDOW_DAYS: std::ops::RangeInclusive<i64> = 7..=90;
/// The same where the request does not say. Source: AWS, Account Management, "Close an AWS account".
pub const DEFAULT_ACCOUNT_WINDOW_DAYS: u32 = 90;

/// Rotators of the cluster.
pub const ROTATORS: usize = 1_000;
/// Characters of a rotator's name, as of a Lambda function's.
pub const ROTATOR_NAME_CHARS: usize = 64;
/// Characters of a rotator's URL.
pub const ROTATOR_URL_CHARS: usize = 2_048;
/// Hosts, networks, users and master secrets of a rotator, of each.
pub const ROTATOR_REACH: usize = 1_000;
/// Characters of one of them.
pub const ROTATOR_REACH_CHARS: usize = 2_048;
/// Bytes of the authorities that a rotator trusts.
pub const ROTATOR_CA_BYTES: usize = 64 << 10;
/// Seconds that one step of a rotation may take.
pub const ROTATION_STEP_SECONDS: std::ops::RangeInclusive<u64> = 1..=900;
/// Time for one step of a rotation if the request sets none, as for rotation functions of AWS.
pub const DEFAULT_ROTATION_STEP: Duration = Duration::from_secs(30);
/// Steps that one rotator carries out at once.
pub const ROTATOR_STEPS_AT_ONCE: std::ops::RangeInclusive<u32> = 1..=256;
/// Steps at once of a rotator that takes several, if the request sets no number.
pub const DEFAULT_ROTATOR_STEPS_AT_ONCE: u32 = 16;
/// Processes in which a node has steps of built-in rotators carried out at once; others wait for their turn.
pub const ROTATOR_PROCESSES: usize = 32;
/// Rotations that the leader carries out at once.
pub const ROTATIONS_AT_ONCE: usize = 64;
/// Rotations that the leader begins in a second. Each costs as much as some hundred reads.
pub const ROTATIONS_PER_SECOND: u32 = 5;
/// Characters of the reason why a step failed.
pub const ROTATION_FAILURE_CHARS: usize = 1_024;

/// Bytes of the texts of policies that a node keeps parsed. A parsed policy takes ten to twenty times its text.
pub const PARSED_POLICY_BYTES: usize = 8 << 20;

/// Seconds of a role's session, but for the role's own bound.
pub const ROLE_SESSION_SECS: std::ops::RangeInclusive<i64> = 900..=43_200;
/// Seconds of a role's session where the request does not say.
pub const DEFAULT_ROLE_SESSION_SECS: u32 = 3_600;
/// Seconds of a session that another session of a role has begun, and of one of root.
pub const SHORT_SESSION_SECS: u32 = 3_600;
/// Seconds of a user's own session.
pub const USER_SESSION_SECS: std::ops::RangeInclusive<i64> = 900..=129_600;
/// Seconds of a user's own session where the request does not say.
pub const DEFAULT_USER_SESSION_SECS: u32 = 43_200;
/// Bytes of what a session's token says: in base64 it has to fit among the headers of a request.
pub const SESSION_CLAIM_BYTES: usize = 6 << 10;
/// Characters of a session's token.
pub const SESSION_TOKEN_CHARS: usize = 12 << 10;
/// Characters of the policy that a session is given.
pub const SESSION_POLICY_CHARS: usize = 2_048;
/// Managed policies that a session is given.
pub const SESSION_POLICY_ARNS: usize = 10;
/// Sessions whose tokens are kept opened, each with up to some 50 KiB.
pub const OPENED_SESSIONS: usize = 2_048;
/// Virtual MFA devices of an account.
pub const MFA_DEVICES_PER_ACCOUNT: usize = 10_000;
/// MFA devices of a user.
pub const MFA_DEVICES_PER_USER: usize = 8;
/// Wrong codes in a row that a device takes before it has to rest.
pub const FREE_MFA_FAILURES: u32 = 5;
/// The first rest of a device; it doubles with each further wrong code.
pub const FIRST_MFA_REST: Duration = Duration::from_secs(30);
/// The longest rest of a device.
pub const LONGEST_MFA_REST: Duration = Duration::from_secs(15 * 60);
/// Identity providers of an account.
pub const OIDC_PROVIDERS_PER_ACCOUNT: usize = 100;
/// Audiences of an identity provider.
pub const CLIENT_IDS_PER_PROVIDER: usize = 100;
/// Thumbprints of an identity provider.
pub const THUMBPRINTS_PER_PROVIDER: usize = 5;
/// Bytes of the keys of an identity provider, and of each other document that it is asked for.
pub const IDENTITY_DOCUMENT_BYTES: usize = 64 << 10;
/// Keys of an identity provider.
pub const KEYS_PER_PROVIDER: usize = 64;
/// Characters of a token of an identity provider.
pub const IDENTITY_TOKEN_CHARS: std::ops::RangeInclusive<usize> = 4..=20_000;
/// Time for an identity provider to give its keys.
pub const IDENTITY_PROVIDER_TIMEOUT: Duration = Duration::from_secs(4);
/// Time after which the keys of an identity provider are fetched again.
pub const IDENTITY_KEYS_AGE: Duration = Duration::from_secs(60 * 60);
/// Time for which the answer of an API server to a token counts.
pub const IDENTITY_REVIEW_AGE: Duration = Duration::from_secs(5);
/// Answers of API servers that a node remembers.
pub const IDENTITY_REVIEWS: usize = 4_096;
/// Shortest time between two requests to an identity provider, whatever keys tokens name.
pub const IDENTITY_KEYS_PAUSE: Duration = Duration::from_secs(30);

/// Bytes of a request's members in its audit record. The largest policy of a key fits.
pub const PARAMETERS_BYTES: usize = 40_000;
/// The same of a request that was refused.
pub const REFUSED_PARAMETERS_BYTES: usize = 4_096;
/// Bytes of an error's message and of a client's own description in an audit record. Source: AWS CloudTrail user guide.
pub const RECORDED_TEXT_BYTES: usize = 1_024;
/// Bytes of the events in an answer, unless it is one event. Most clients of gRPC take messages of 4 MiB.
pub const EVENTS_BYTES: usize = 2 << 20;
/// Requests of one unknown sender with one error in a second that get records of their own. One record counts the rest.
pub const STRANGERS_RECORDED: u64 = 10;

// Monitoring. Alarms, topics and filters are counted in each region of an account.

/// Entries in the lists of a request with 1,000 values for metrics, or with 500 queries.
pub const METRIC_REQUEST_ENTRIES: usize = 16_384;
/// Alarms of a region.
pub const ALARMS_PER_REGION: usize = 1_000;
/// Entries in the history of the alarms of a region; the oldest ones make room.
pub const ALARM_EVENTS_PER_REGION: u64 = 5_000;
/// Days for which the history of alarms is kept.
pub const ALARM_EVENT_DAYS: u32 = 14;
/// Topics of a region.
pub const TOPICS_PER_REGION: usize = 100;
/// Subscriptions of a topic.
pub const SUBSCRIPTIONS_PER_TOPIC: usize = 20;
/// Messages of a region that wait for their receivers.
pub const NOTICES_PER_REGION: usize = 1_000;
/// Bytes of those messages.
pub const NOTICE_BYTES_PER_REGION: usize = 8 << 20;
/// Metric filters of a region.
pub const METRIC_FILTERS_PER_REGION: usize = 100;
/// Metrics that an account makes itself, by PutMetricData and by metric filters.
pub const CUSTOM_SERIES_PER_ACCOUNT: usize = 1_000;
/// Points of those metrics, and as many of the built-in ones, beyond which old points lose their detail early. With
/// twice as many, PutMetricData is refused.
pub const POINTS_PER_ACCOUNT: u64 = 500_000;
/// Different values that a point keeps for percentiles.
pub const VALUES_PER_POINT: usize = 150;
/// Months for which usage is kept, beside the present one.
pub const USAGE_MONTHS: u32 = 13;
/// Keys of tags that the usage of an account's month is told apart by.
pub const USAGE_TAG_KEYS: usize = 20;
/// Values of such a key, and principals, that have a row of their own.
pub const USAGE_ROWS: usize = 1_000;
/// Days of a free trial.
pub const TRIAL_DAYS: u32 = 30;

// The console.

/// Characters of a user's password. Source: IAM user guide, the default password policy.
pub const LOGIN_PASSWORD_CHARS: std::ops::RangeInclusive<usize> = 8..=128;
/// Sessions of an account that were signed out of, and links that were used, in about a day.
pub const ENDED_SESSIONS_PER_ACCOUNT: usize = 20_000;
/// The part of [`ENDED_SESSIONS_PER_ACCOUNT`] that one user or role may take, so that none shuts out the others.
pub const ENDED_SESSIONS_PER_HOLDER: usize = 200;
/// Rotations of a secret that are kept beside its last one.
pub const PAST_ROTATIONS: usize = 19;
