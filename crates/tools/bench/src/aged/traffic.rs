//! The past of a site: 2,000 pods in 200 roles read secrets with web identity sessions for 90 days.
//!
//! Sessions are renewed after a number of reads, so that a small trail has the same mix of records as a full one. Two
//! rare callers are planted for searches to find: a leaked access key, and a pod that ran for a few days.

use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result};
use audit::{
    Actor, ActorKind, Decided, Failure, Federation, Kind, Past, Record, Resource, Session, SessionIssuer, Value,
};
use fastrand::Rng;
use types::{AccountId, Timestamp, TlsDetails};
use uuid::Uuid;

pub(super) const ACCOUNT: &str = "123456789012";
pub(super) const REGION: &str = "us-east-1";
pub(super) const PROVIDER: &str = "arn:aws:iam::123456789012:oidc-provider/oidc.cluster.example";
pub(super) const LEAKED_KEY: &str = "AKIALEAKEDKEYEXAMPLE";
pub(super) const LEAKED_USER: &str = "reporting";
/// The short-lived pod. It is the only one with its role and subject.
pub(super) const RARE_POD: usize = PODS;
/// The secrets that only the leaked key, and only the short-lived pod, have read.
pub(super) const RARE_SECRETS: [usize; 2] = [0, 1];
/// The secret that receives one in a hundred reads, from all pods.
pub(super) const BUSY_SECRET: usize = 2;

const PODS: usize = 2_000;
const PODS_PER_ROLE: usize = 10;
const SECRETS_PER_POD: usize = 5;
/// A pod's reads in one hour, when the site serves 200 per second.
const READS_PER_SESSION: u32 = 360;
/// One in this many requests is a denial, and as many are writes and decryptions.
const UNUSUAL_EVERY: u64 = 5_000;
const DAY_MS: u64 = 24 * 60 * 60 * 1_000;
/// Slightly less than the retention period, so that nothing expires during a run.
const SPAN_MS: u64 = 90 * DAY_MS - DAY_MS / 2;
/// The days before now on which each rare caller reads its secret once.
const RARE_DAYS: std::ops::RangeInclusive<u64> = 20..=29;
const AUDIENCE: &str = "sts.amazonaws.com";
const USER_AGENTS: [&str; 3] = [
    "aws-sdk-go-v2/1.36.3 ua/2.1 os/linux lang/go#1.24.2 md/GOARCH#amd64",
    "Boto3/1.38.8 md/Botocore#1.38.8 ua/2.1 os/linux lang/python#3.12.3",
    "aws-sdk-java/2.31.30 md/io#sync ua/2.1 os/Linux lang/java#21.0.7",
];

/// A secret that exists in the cluster.
pub(super) struct Secret {
    pub(super) name: String,
    pub(super) arn: String,
    pub(super) version: String,
}

/// Returns a name that sorts by `number`.
pub(super) fn secret_name(number: usize) -> String {
    format!("prod/secret-{number:05}")
}

pub(super) fn role_name(pod: usize) -> String {
    format!("service-{}", pod / PODS_PER_ROLE)
}

pub(super) fn pod_name(pod: usize) -> String {
    format!("{}-pod-{}", role_name(pod), pod % PODS_PER_ROLE)
}

pub(super) fn subject(pod: usize) -> String {
    format!("system:serviceaccount:prod:{}", pod_name(pod))
}

pub(super) fn describe_planted() -> String {
    let [of_key, of_pod] = RARE_SECRETS.map(secret_name);
    let when = format!("once a day, {} to {} days ago", RARE_DAYS.end(), RARE_DAYS.start());
    format!(
        "leaked key:  {LEAKED_KEY} of the former user {LEAKED_USER} read {of_key} {when}\n\
         rare pod:    {} read {of_pod} {when}\n\
         other pods:  {} to {}, in the roles {} to {}\n\
         provider:    {PROVIDER}",
        subject(RARE_POD),
        subject(0),
        pod_name(PODS - 1),
        role_name(0),
        role_name(PODS - 1),
    )
}

struct Pod {
    /// One record for each of its secrets. Reusing them avoids most allocations.
    reads: Vec<Record>,
    reads_left: u32,
}

pub(super) struct Traffic {
    pods: Vec<Pod>,
    /// The rare callers' records that are still to come, newest first.
    planted: Vec<Record>,
    /// The latest record that is not a pod's ordinary read.
    other: Option<Record>,
    random: Rng,
    start_ms: u64,
    records: u64,
    written: u64,
}

impl Traffic {
    /// Spreads `records` evenly up to the present. `secrets` must be sorted by name.
    pub(super) fn new(secrets: &[Secret], records: u64) -> Result<Self> {
        let now_ms = u64::try_from(SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis())?;
        let account: AccountId = ACCOUNT.parse().ok().context("invalid account ID")?;
        let mut random = Rng::with_seed(7);
        let common = &secrets[RARE_SECRETS.len()..];
        let pod = |pod: usize| {
            let actor = pod_actor(account, pod, Timestamp::from_millis(now_ms - SPAN_MS), &mut random);
            let own = (0..SECRETS_PER_POD).map(|offset| &common[(pod * common.len() / PODS + offset) % common.len()]);
            let reads = own.chain([&secrets[BUSY_SECRET]]).map(|secret| read(actor.clone(), pod, secret)).collect();
            Pod { reads, reads_left: random.u32(..READS_PER_SESSION) }
        };
        let pods = (0..PODS).map(pod).collect();
        let mut planted = Vec::new();
        for days in RARE_DAYS {
            let time = Timestamp::from_millis(now_ms - days * DAY_MS);
            let [of_key, of_pod] = RARE_SECRETS.map(|number| &secrets[number]);
            let address = Some([203, 0, 113, 7].into());
            planted.push(Record { time, address, ..read(leaked_actor(account), 1, of_key) });
            planted.push(Record { time, ..read(pod_actor(account, RARE_POD, time, &mut random), RARE_POD, of_pod) });
        }
        Ok(Self { pods, planted, other: None, random, start_ms: now_ms - SPAN_MS, records, written: 0 })
    }

    fn choose(&mut self, time: Timestamp) -> &mut Record {
        if let Some(planted) = self.planted.pop_if(|planted| planted.time <= time) {
            return self.other.insert(planted);
        }
        let number = self.random.usize(..PODS);
        let pod = &mut self.pods[number];
        if pod.reads_left == 0 {
            return self.other.insert(pod.renew(number, time, &mut self.random));
        }
        pod.reads_left -= 1;
        let is_busy = self.written.is_multiple_of(100);
        let read = &mut pod.reads[if is_busy { SECRETS_PER_POD } else { self.random.usize(..SECRETS_PER_POD) }];
        let unusual = match self.written % UNUSUAL_EVERY {
            1 => denied(read.clone()),
            2 => Record { action: "secretsmanager:PutSecretValue".to_owned(), read_only: false, ..read.clone() },
            3 => decryption(read.clone()),
            _ => return read,
        };
        self.other.insert(unusual)
    }
}

impl Past for Traffic {
    fn next_record(&mut self) -> &Record {
        self.written += 1;
        let number = self.written;
        let elapsed_ms = SPAN_MS * number / self.records;
        let time = Timestamp::from_millis(self.start_ms + elapsed_ms - self.random.u64(..5));
        let record = self.choose(time);
        record.time = time;
        // Nodes derive request IDs from a counter in this way.
        let spread = (number & !0xFFFF) | (number.wrapping_mul(40_503) & 0xFFFF);
        record.request_id = Uuid::from_u64_pair(0x5bb2_a2f3_4f0e_4d3a, spread).to_string();
        record.applied_index = Some(number / 64);
        record
    }
}

impl Pod {
    /// Starts a new session, and returns the record of that request.
    fn renew(&mut self, number: usize, time: Timestamp, random: &mut Rng) -> Record {
        self.reads_left = READS_PER_SESSION;
        let key = identifier("ASIA", random);
        for Record { actor, .. } in &mut self.reads {
            actor.access_key = Some(key.clone());
            actor.session.iter_mut().for_each(|session| session.began = time);
        }
        let actor = Actor {
            id: Some(format!("https://oidc.cluster.example:{AUDIENCE}:{}", subject(number))),
            arn: Some(PROVIDER.to_owned()),
            name: Some(subject(number)),
            ..Actor::new(ActorKind::WebIdentity)
        };
        Record {
            action: "sts:AssumeRoleWithWebIdentity".to_owned(),
            actor,
            parameters: vec![field("roleArn", role_arn(number)), field("roleSessionName", pod_name(number))],
            response: vec![("credentials".to_owned(), Value::Map(vec![field("accessKeyId", key)]))],
            resources: vec![Resource::from_arn(role_arn(number))],
            version_id: None,
            ..self.reads[0].clone()
        }
    }
}

fn identifier(prefix: &str, random: &mut Rng) -> String {
    prefix.chars().chain(std::iter::repeat_with(|| random.uppercase()).take(16)).collect()
}

fn field(name: &str, text: String) -> (String, Value) {
    (name.to_owned(), Value::Text(text))
}

fn role_arn(pod: usize) -> String {
    format!("arn:aws:iam::{ACCOUNT}:role/{}", role_name(pod))
}

fn pod_actor(account: AccountId, pod: usize, began: Timestamp, random: &mut Rng) -> Actor {
    let role_id = identifier("AROA", &mut Rng::with_seed((pod / PODS_PER_ROLE) as u64));
    let issuer = SessionIssuer { id: role_id.clone(), arn: role_arn(pod), account, name: role_name(pod) };
    let federation = Federation { provider: PROVIDER.to_owned(), subject: subject(pod), audience: AUDIENCE.to_owned() };
    Actor {
        account: Some(account),
        id: Some(format!("{role_id}:{}", pod_name(pod))),
        arn: Some(format!("arn:aws:sts::{account}:assumed-role/{}/{}", role_name(pod), pod_name(pod))),
        name: Some(pod_name(pod)),
        access_key: Some(identifier("ASIA", random)),
        session: Some(Session {
            began,
            has_mfa: false,
            issuer: Some(issuer),
            source_identity: None,
            federation: Some(federation),
        }),
        ..Actor::new(ActorKind::AssumedRole)
    }
}

fn leaked_actor(account: AccountId) -> Actor {
    Actor {
        account: Some(account),
        id: Some("AIDAREPORTINGEXAMPLE".to_owned()),
        arn: Some(format!("arn:aws:iam::{account}:user/{LEAKED_USER}")),
        name: Some(LEAKED_USER.to_owned()),
        access_key: Some(LEAKED_KEY.to_owned()),
        ..Actor::new(ActorKind::User)
    }
}

fn read(actor: Actor, pod: usize, secret: &Secret) -> Record {
    let [low, high, ..] = pod.to_le_bytes();
    Record {
        read_only: true,
        region: REGION.to_owned(),
        account: actor.account,
        actor,
        address: Some([10, 42, high, low].into()),
        user_agent: Some(USER_AGENTS[pod / PODS_PER_ROLE % USER_AGENTS.len()].to_owned()),
        tls: Some(TlsDetails { version: 0x0304, cipher_suite: 0x1302 }),
        host: Some("conclave.example:7400".to_owned()),
        parameters: vec![field("secretId", secret.name.clone())],
        resources: vec![Resource { name: Some(secret.name.clone()), ..Resource::from_arn(secret.arn.clone()) }],
        decision: Some(Decided {
            is_allowed: true,
            layer: "identity-based policy".to_owned(),
            policy: Some("readers".to_owned()),
            statement: Some("Read".to_owned()),
            questions: Some(vec![audit::Question {
                action: "secretsmanager:GetSecretValue".into(),
                resource: Some(secret.arn.clone()),
                region: None,
                requirement: audit::Requirement::Allow,
                is_allowed: true,
            }]),
        }),
        version_id: Some(secret.version.clone()),
        ..Record::new(Timestamp::ZERO, Kind::Call, "secretsmanager:GetSecretValue".to_owned())
    }
}

fn denied(read: Record) -> Record {
    let message = format!(
        "User: {} is not authorized to perform: {}",
        read.actor.arn.as_deref().unwrap_or_default(),
        read.action
    );
    let decision =
        read.decision.map(|decision| Decided { is_allowed: false, policy: None, statement: None, ..decision });
    let failure = Some(Failure { code: "AccessDenied".to_owned(), message, reason: None });
    Record { failure, decision, version_id: None, ..read }
}

fn decryption(read: Record) -> Record {
    let resources = vec![Resource::from_arn(format!("arn:aws:kms:{REGION}:{ACCOUNT}:key/{}", Uuid::from_u128(7)))];
    Record { action: "kms:Decrypt".to_owned(), parameters: Vec::new(), resources, version_id: None, ..read }
}
