//! ListExposedSecrets: decides which secrets someone still knows, given the versions that they have seen.
//!
//! A secret counts as live until there is evidence to the contrary, so every obstacle becomes a doubt and not an error.

mod comparison;
mod contents;
mod guesses;
mod logins;

use std::iter;
use std::sync::Arc;

use api::access::{ListExposedSecretsInput, SeenSecretInput};
use api::responses;
use state::{Secret, Version};
use types::{ApiError, Namespace, Region, SecretArn, SecretId, Timestamp, VersionId, limits};

use super::history::SecretQuery;
use crate::pipeline::authorize::questions::optional;
use crate::pipeline::authorize::{Action, Authorized, also_allowed};
use crate::pipeline::macros::{no_resource, use_case};
use crate::pipeline::resource_id::{SecretTarget, invalid_name, secret_target};
use crate::pipeline::validate::Constraints;
use crate::pipeline::{Read, RequestContext};

pub(crate) use contents::CONNECTION_FIELDS;

const MAX_SECRETS: usize = 100;
const MAX_VERSIONS: usize = 100;
/// Cost of finding a secret in one region.
const STEPS_PER_REGION: u64 = 1 << 12;

const IN_OTHER_ACCOUNT: &str = "it belongs to another account";
const NOT_DESCRIBABLE: &str = "you may not describe it";

use_case! {
    /// Compares the versions that someone has seen with what is live now.
    ListExposedSecrets(ListExposedSecretsInput => SeenSecrets) -> ExposedSecrets = parse, action = LookupEvents;
}

pub(crate) struct SeenSecrets(Vec<SeenSecret>);

no_resource!(SeenSecrets);

struct SeenSecret {
    region: Region,
    secret: SecretTarget,
    versions: Vec<VersionId>,
    attempted: Vec<VersionId>,
    any_until: Option<Timestamp>,
}

fn parse(input: ListExposedSecretsInput, home: &Namespace) -> Result<SeenSecrets, ApiError> {
    let secrets = input.seen_secrets.unwrap_or_default();
    let mut constraints = Constraints::default();
    constraints.list_length("seenSecrets", Some(secrets.len()), 1..=MAX_SECRETS);
    constraints.finish()?;
    secrets.into_iter().map(|seen| parse_secret(seen, home)).collect::<Result<_, _>>().map(SeenSecrets)
}

fn parse_secret(input: SeenSecretInput, home: &Namespace) -> Result<SeenSecret, ApiError> {
    let versions = input.version_ids.unwrap_or_default();
    let attempted = input.attempted_version_ids.unwrap_or_default();
    let mut constraints = Constraints::default();
    constraints.list_length("versionIds", Some(versions.len() + attempted.len()), 0..=MAX_VERSIONS);
    constraints.finish()?;
    let region =
        input.region.as_deref().map_or_else(|| Ok(home.region.clone()), Region::parse).map_err(invalid_name)?;
    let parse_ids = |ids: &[String]| ids.iter().map(|id| VersionId::parse(id)).collect::<Result<Vec<_>, _>>();
    Ok(SeenSecret {
        secret: secret_target(input.secret_id, &Namespace { account: home.account, region: region.clone() })?,
        region,
        versions: parse_ids(&versions).map_err(invalid_name)?,
        attempted: parse_ids(&attempted).map_err(invalid_name)?,
        any_until: input.any_version_until,
    })
}

impl Read for ListExposedSecrets {
    async fn act(request: Authorized<'_, SeenSecrets>, ctx: &RequestContext<'_>) -> Result<ExposedSecrets, ApiError> {
        let mut exposed = ExposedSecrets { secrets: Vec::new(), examined: 0 };
        for (position, seen) in request.0.iter().enumerate() {
            if position > 0 && ctx.work.steps.left() < limits::REQUEST_STEPS / 4 * 3 {
                break;
            }
            for (arn, finding) in examine(seen, ctx).await? {
                exposed.secrets.push(ExposedSecret { position, arn, finding });
            }
            exposed.examined += 1;
            ctx.work.yield_if_needed().await?;
        }
        Ok(exposed)
    }
}

/// Returns a finding for each region in which the secret has a value of its own.
async fn examine(seen: &SeenSecret, ctx: &RequestContext<'_>) -> Result<Vec<(Option<SecretArn>, Finding)>, ApiError> {
    if seen.secret.owner().is_some_and(|owner| owner != ctx.namespace.account) {
        return Ok(vec![(None, Finding::doubtful(IN_OTHER_ACCOUNT))]);
    }
    if !may_describe(seen.secret.clone(), &ctx.in_region(&seen.region)) {
        return Ok(vec![(None, Finding::doubtful(NOT_DESCRIBABLE))]);
    }
    let copies = regional_copies(seen, ctx);
    if copies.is_empty() {
        return Ok(vec![(None, Finding::of(Liveness::Deleted))]);
    }
    let knowledge = Knowledge::of(seen, &copies);
    if knowledge.sightings.is_empty() && !knowledge.has_lost_version {
        return Ok(Vec::new());
    }
    let mut findings = Vec::new();
    // A replica follows its primary, so there is nothing to change in its region.
    for secret in copies.iter().filter(|secret| !ctx.state().is_replica(secret)) {
        let regional = ctx.in_region(&secret.namespace.region);
        let finding = if !may_describe(target_of(secret), &regional) {
            Finding::doubtful(NOT_DESCRIBABLE)
        } else if secret.is_scheduled_for_deletion() {
            Finding::of(Liveness::Deleted)
        } else {
            comparison::compare(secret, &knowledge, &regional).await?
        };
        findings.push((Some(secret.arn.clone()), finding));
    }
    Ok(findings)
}

fn may_describe(secret: SecretTarget, ctx: &RequestContext<'_>) -> bool {
    optional(ctx, || also_allowed(ctx, Action::DescribeSecret, &SecretQuery { secret })).is_ok()
}

fn target_of(secret: &Secret) -> SecretTarget {
    SecretTarget { given: secret.arn.as_str().to_owned(), id: SecretId::Arn(secret.arn.clone()) }
}

/// Returns the secret that was seen, and then its copies in other regions. Their ARNs differ only in the region, even
/// after the replication has ended.
fn regional_copies<'v>(seen: &SeenSecret, ctx: &'v RequestContext<'_>) -> Vec<&'v Arc<Secret>> {
    let state = ctx.state();
    let namespace = Namespace { account: ctx.namespace.account, region: seen.region.clone() };
    let arn = match (state.find(&namespace, &seen.secret.id), &seen.secret.id) {
        (Some(secret), _) => &secret.arn,
        (None, SecretId::Arn(arn)) => arn,
        (None, _) => return Vec::new(),
    };
    let tail = arn.as_str().splitn(5, ':').nth(4).unwrap_or_default();
    let served = ctx.regions();
    let mut copies: Vec<&Arc<Secret>> = Vec::new();
    for region in iter::once(&seen.region).chain(served.iter()) {
        ctx.work.steps.take(STEPS_PER_REGION);
        let found = state.secret_by_arn(&SecretArn::from_stored(&format!("arn:aws:secretsmanager:{region}:{tail}")));
        for secret in found.into_iter().flat_map(|secret| iter::once(secret).chain(state.primary(secret))) {
            if copies.iter().all(|copy| copy.uid != secret.uid) {
                copies.push(secret);
            }
        }
    }
    copies
}

/// The stored versions that someone has seen.
#[derive(Default)]
struct Knowledge<'v> {
    sightings: Vec<Sighting<'v>>,
    /// True if they may also have seen a version that is no longer stored.
    has_lost_version: bool,
}

struct Sighting<'v> {
    /// A copy that has the version.
    secret: &'v Arc<Secret>,
    version: &'v Version,
    is_certain: bool,
}

impl<'v> Knowledge<'v> {
    fn of(seen: &SeenSecret, copies: &[&'v Arc<Secret>]) -> Self {
        let find = |id: &VersionId| {
            copies.iter().find_map(|&secret| {
                let version = secret.version(id)?.version.as_ref();
                version.value.is_some().then_some(Sighting { secret, version, is_certain: true })
            })
        };
        let has_evicted = copies.iter().any(|secret| (secret.versions.len() as u64) < secret.next_part);
        let mut knowledge = Self::default();
        // A write has been applied if its token names a version. Otherwise it has not, unless that version is gone.
        for (ids, may_be_lost) in [(&seen.versions, true), (&seen.attempted, has_evicted)] {
            for id in ids {
                match find(id) {
                    Some(sighting) => knowledge.sightings.push(sighting),
                    None => knowledge.has_lost_version |= may_be_lost,
                }
            }
        }
        if let Some((until, &secret)) = seen.any_until.zip(copies.first()) {
            knowledge.has_lost_version |= has_evicted;
            let older = versions(secret).filter(|version| version.created <= until);
            knowledge.sightings.extend(older.map(|version| Sighting { secret, version, is_certain: false }));
        }
        knowledge
    }
}

/// Returns the versions that have a value, oldest first.
fn versions(secret: &Secret) -> impl Iterator<Item = &Version> {
    secret.versions.iter().map(|entry| entry.version.as_ref()).filter(|version| version.value.is_some())
}

/// After a promotion, two regions can each create a version with the same ID.
fn is_same_version(one: &Version, other: &Version) -> bool {
    one.id == other.id && one.created == other.created
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Liveness {
    Live,
    Changed,
    Deleted,
}

impl Liveness {
    const fn name(self) -> &'static str {
        match self {
            Self::Live => "live",
            Self::Changed => "changed",
            Self::Deleted => "deleted",
        }
    }
}

struct Finding {
    liveness: Liveness,
    doubt: Option<&'static str>,
    known_keys: Vec<String>,
    rotations_remaining: u32,
    /// True if a known credential is one that a rotation has replaced but left valid.
    is_retirable: bool,
}

impl Finding {
    const fn of(liveness: Liveness) -> Self {
        Self { liveness, doubt: None, known_keys: Vec::new(), rotations_remaining: 0, is_retirable: false }
    }

    fn doubtful(doubt: &'static str) -> Self {
        Self { doubt: Some(doubt), ..Self::of(Liveness::Live) }
    }

    /// Marks the secret as live. One certain reason outweighs all doubts.
    fn add_reason(&mut self, doubt: Option<&'static str>) {
        if self.liveness != Liveness::Live || doubt.is_none() {
            self.doubt = doubt;
        }
        self.liveness = Liveness::Live;
    }
}

pub(crate) struct ExposedSecrets {
    secrets: Vec<ExposedSecret>,
    examined: usize,
}

struct ExposedSecret {
    position: usize,
    arn: Option<SecretArn>,
    finding: Finding,
}

responses! {
    ExposedSecrets: |exposed| {
        "ExposedSecrets": exposed.secrets,
        "Examined": exposed.examined,
    }
    ExposedSecret: |secret| {
        "Position": secret.position,
        "Arn": secret.arn,
        "State": secret.finding.liveness.name(),
        "Doubt": secret.finding.doubt,
        "KnownKeys": secret.finding.known_keys,
        "RotationsRemaining": secret.finding.rotations_remaining,
        "Retirable": secret.finding.is_retirable,
    }
}
