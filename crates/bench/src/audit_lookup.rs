//! Benchmarks lookup latency and record size in a long audit trail: `cargo xtask bench audit`.
//!
//! The trail runs standalone, without a node. Its log is the same size as in production, because the log is searched
//! without an index.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use audit::{
    Actor, ActorKind, Attribute, Decided, Kind, NodeTrail, Record, Resource, Search, Trail, TrailOptions, Value,
};
use key_service::Barrier;
use types::{AccountId, ClusterId, NodeId, Timestamp, TlsDetails};
use uuid::Uuid;

use crate::output::{print_line, verdict};

const REGION: &str = "us-east-1";
const USERS: u64 = 200;
/// Number of secrets that each user reads repeatedly.
const SECRETS_EACH: u64 = 5;
/// Number of records per write batch.
const BATCH_SIZE: u64 = 1_000;
/// Events per page, as requested by AWS clients.
const PAGE_SIZE: usize = 50;
/// Archiving is considered complete once the archive has not grown for this long.
const QUIET: Duration = Duration::from_secs(3);
/// Maximum p95 lookup latency, in milliseconds.
const LOOKUP_TARGET: f64 = 100.0;
/// Maximum mean size of an archived record, in bytes.
const RECORD_TARGET: f64 = 40.0;

/// Measure audit lookup latency and the size of archived records.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Args {
    /// Number of records in the trail.
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u64).range(200_000..=100_000_000))]
    records: u64,
    /// Number of lookups of each kind.
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u64).range(20..=10_000))]
    lookups: u64,
}

#[tokio::main]
pub(crate) async fn run(args: Args) -> Result<()> {
    let dir = tempfile::tempdir()?;
    let trail = open(dir.path())?;
    let began = Instant::now();
    fill(&trail, &args).await?;
    print_line(format_args!("{} records in {:.1} s", args.records, began.elapsed().as_secs_f64()))?;
    let archived = loop {
        let archived = trail.archived();
        tokio::time::sleep(QUIET).await;
        if trail.archived() == archived {
            break archived;
        }
    };
    ensure!(archived > 0, "no records were archived");
    let each = trail.archive_bytes() as f64 / archived as f64;
    let verdict = verdict(each <= RECORD_TARGET);
    print_line(format_args!("{archived} records archived, at {each:.1} bytes each (target {RECORD_TARGET}){verdict}"))?;

    let once = |lookup: u64| one_time_user(lookup * (args.records / args.lookups));
    measure(&trail, &args, "by principal", |lookup| Attribute::Username(user(lookup % USERS))).await?;
    let any = |lookup: u64| secret(lookup % USERS, lookup % SECRETS_EACH);
    measure(&trail, &args, "by secret", |lookup| Attribute::ResourceName(any(lookup))).await?;
    measure(&trail, &args, "by a principal with one record", |lookup| Attribute::Username(once(lookup))).await
}

fn now() -> Timestamp {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp::from_millis(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}

/// Opens an empty trail with a node's default size limits.
fn open(dir: &Path) -> Result<NodeTrail> {
    let options = TrailOptions {
        segment_bytes: 8 << 20,
        log_bytes: 32 << 20,
        archive_bytes: 16 << 30,
        days: 90,
        region: REGION.to_owned(),
        now,
        retention_now: None,
        supervisor: tasks::Supervisor::default(),
    };
    let barrier = Arc::new(Barrier::ephemeral(ClusterId([7; 16])));
    Ok(NodeTrail::open(dir.join("audit"), NodeId(1), barrier, options)?)
}

fn user(number: u64) -> String {
    format!("service-{number}")
}

fn one_time_user(number: u64) -> String {
    format!("visitor-{number}")
}

fn secret(user: u64, number: u64) -> String {
    format!("prod/service-{user}/database-{number}")
}

/// Returns a random number generator seeded from `name`.
fn rng_for(name: &str) -> fastrand::Rng {
    fastrand::Rng::with_seed(name.bytes().fold(7, |seed: u64, byte| seed.wrapping_mul(31).wrapping_add(byte.into())))
}

/// Returns a deterministic stand-in for the random ID that the cluster would generate for `name`.
fn fake_id(name: &str, letters: usize) -> String {
    let mut random = rng_for(name);
    std::iter::repeat_with(|| random.alphanumeric()).take(letters).collect()
}

/// Writes records of secret reads, one per millisecond up to the present. Some are by principals that appear only once.
async fn fill(trail: &NodeTrail, args: &Args) -> Result<()> {
    let account = AccountId::from_number(123_456_789_012).context("invalid account ID")?;
    let mut random = fastrand::Rng::with_seed(7);
    let first = now().as_millis().saturating_sub(args.records);
    let process = random.u64(..);
    for from in (0..args.records).step_by(usize::try_from(BATCH_SIZE)?) {
        let mut tickets = Vec::new();
        for number in from..(from + BATCH_SIZE).min(args.records) {
            let is_visit = number.is_multiple_of(args.records / args.lookups);
            let (reader, which) = (random.u64(..USERS), random.u64(..SECRETS_EACH));
            let user = if is_visit { one_time_user(number) } else { user(reader) };
            // Generate request IDs the way nodes do.
            let spread = (number & !0xFFFF) | (number.wrapping_mul(40_503) & 0xFFFF);
            let request_id = Uuid::from_u64_pair(process, spread).to_string();
            let time = Timestamp::from_millis(first + number);
            tickets.push(trail.add(Record { request_id, ..read(time, account, &user, secret(reader, which)) }));
        }
        for ticket in tickets {
            ticket.durable().await?;
        }
    }
    Ok(())
}

/// Returns the audit record of a read, with every field that a node sets except the request ID.
fn read(time: Timestamp, account: AccountId, user: &str, secret: String) -> Record {
    let actor = Actor {
        kind: ActorKind::User,
        account: Some(account),
        id: Some(format!("AIDA{}", fake_id(user, 17))),
        arn: Some(format!("arn:aws:iam::{account}:user/{user}")),
        name: Some(user.to_owned()),
        access_key: Some(format!("AKIA{}", fake_id(user, 16))),
        source_access_key: None,
        certificate: None,
        session: None,
    };
    let object = Resource {
        kind: "AWS::SecretsManager::Secret".to_owned(),
        arn: format!("arn:aws:secretsmanager:{REGION}:{account}:secret:{secret}-{}", fake_id(&secret, 6)),
        name: Some(secret.clone()),
        account: Some(account),
    };
    let version = Uuid::from_u128(rng_for(&secret).u128(..));
    Record {
        time,
        kind: Kind::Call,
        action: "secretsmanager:GetSecretValue".to_owned(),
        read_only: true,
        region: REGION.to_owned(),
        account: Some(account),
        actor,
        request_id: String::new(),
        shared_id: None,
        address: Some([10, 0, 0, 1].into()),
        user_agent: Some("aws-sdk-rust/1.3".to_owned()),
        tls: Some(TlsDetails { version: 0x0304, cipher_suite: 0x1302 }),
        host: None,
        failure: None,
        parameters: vec![("secretId".to_owned(), Value::Text(secret))],
        response: Vec::new(),
        resources: vec![object],
        decision: Some(Decided {
            is_allowed: true,
            layer: "identity-based policy".to_owned(),
            policy: Some("readers".to_owned()),
            statement: Some("Read".to_owned()),
        }),
        version_id: Some(version.to_string()),
        applied_index: Some(1),
        details: Vec::new(),
        count: 1,
    }
}

/// Times sequential lookups, each with a different attribute value.
async fn measure(trail: &NodeTrail, args: &Args, what: &str, attribute: impl Fn(u64) -> Attribute) -> Result<()> {
    let mut times = Vec::new();
    for lookup in 0..args.lookups {
        let began = Instant::now();
        let found = first_page(trail, attribute(lookup)).await?;
        times.push(began.elapsed());
        ensure!(found > 0, "a lookup {what} found nothing");
    }
    times.sort_unstable();
    let at = |percent: usize| times.get(times.len() * percent / 100).map_or(0.0, |time| time.as_secs_f64() * 1_000.0);
    let (lookups, half, p95) = (times.len(), at(50), at(95));
    let verdict = verdict(p95 <= LOOKUP_TARGET);
    print_line(format_args!(
        "{what}: {lookups} lookups, p50 {half:.1} ms, p95 {p95:.1} ms (target {LOOKUP_TARGET}){verdict}"
    ))
}

/// Fetches one page of the newest events with `attribute` and returns the event count. If the search stops early, it is
/// resumed.
async fn first_page(trail: &NodeTrail, attribute: Attribute) -> Result<usize> {
    let mut search = Search {
        account: None,
        region: None,
        attributes: vec![attribute],
        from: Timestamp::ZERO,
        until: Timestamp::from_millis(u64::MAX),
        before: None,
        limit: PAGE_SIZE,
    };
    let mut found = 0;
    loop {
        let page = trail.find(&search).await?;
        found += page.records.len();
        search.before = page.next;
        if found >= PAGE_SIZE || search.before.is_none() {
            return Ok(found);
        }
    }
}
