//! Groups a folder's secrets into classes that an identity's access cannot tell apart.
//!
//! Analyzing every secret for every identity would take millions of analyses at an ordinary site. Policies test few
//! properties of a secret, however, so one secret can represent all those that agree in them. A class may be split
//! needlessly, but secrets that a policy could treat differently must never share one.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use policy::{Distinction, Effect, Glob, Policy, PrincipalPattern, Principals, Statement};
use state::{EncryptionKey, GrantConstraints, KeyManager, Secret};
use types::{AccountId, ApiError, KeyId, StagingLabel, UniqueId};

use crate::pipeline::RequestContext;
use crate::pipeline::budget::budget_exceeded;
use crate::pipeline::secret_keys::key_of;

/// Cost of assigning a secret to a class. It also bounds the memory of the cached results.
const STEPS_PER_LABEL: u64 = 1 << 11;
/// Cost of caching that a pattern matches a secret.
const STEPS_PER_MATCH: u64 = 1 << 9;
/// Cost of visiting a class, a match, a tag, a version or a grant.
const STEPS_PER_VISIT: u64 = 1 << 7;
/// Cost of one byte of a resource policy, which may have to be parsed.
const STEPS_PER_POLICY_BYTE: u64 = 32;

/// A secret that stands for its class.
pub(super) struct Representative<'v> {
    pub(super) secret: &'v Arc<Secret>,
    /// Whether its resource policy may allow the identity.
    pub(super) may_admit: bool,
}

/// The secrets of a folder in one region. Each is identified by its position in `secrets`.
#[derive(Default)]
pub(super) struct Classes<'v> {
    /// Sorted by ARN.
    secrets: Vec<&'v Arc<Secret>>,
    /// Each secret's label for what concerns every identity: its keys, and its policy's general statements.
    common: Vec<usize>,
    /// Whether each secret's policy has an Allow for principals that it does not name.
    is_public: Vec<bool>,
    /// The secrets whose policy names an identity, by unique ID. Each has a label for its whole policy.
    named: BTreeMap<String, Vec<(usize, usize)>>,
    /// The identities with a KMS grant that may be limited to one secret.
    constrained_grantees: BTreeSet<UniqueId>,
    /// What the policy of each customer managed key tests.
    key_distinctions: BTreeMap<KeyId, BTreeSet<Distinction>>,
    /// The secrets that each pattern matches. Empty if it matches all, because it then distinguishes none.
    matches: BTreeMap<String, Vec<usize>>,
    /// The classes for each combination of attributes that some identity's policies test.
    partitions: BTreeMap<BTreeSet<Distinction>, Partition>,
}

#[derive(Default)]
struct Partition {
    class_of: Vec<usize>,
    members: Vec<Vec<usize>>,
}

/// Numbers distinct values in the order of their first appearance.
#[derive(Default)]
struct Labels(BTreeMap<Vec<String>, usize>);

impl Labels {
    fn of(&mut self, value: Vec<String>) -> usize {
        let next = self.0.len();
        *self.0.entry(value).or_insert(next)
    }
}

impl<'v> Classes<'v> {
    pub(super) async fn new(secrets: &[&'v Arc<Secret>], ctx: &RequestContext<'_>) -> Result<Self, ApiError> {
        let mut sorted = secrets.to_vec();
        sorted.sort_by(|one, other| one.arn.as_str().cmp(other.arn.as_str()));
        let mut classes = Self::default();
        let mut labels = Labels::default();
        for (position, secret) in sorted.iter().enumerate() {
            let mut common = classes.describe_keys(secret, ctx)?;
            let mut is_public = false;
            if let Some((policy, text)) =
                ctx.state().resource_policy_of(secret).zip(ctx.state().resource_policy(secret))
            {
                ctx.work.steps.take(STEPS_PER_POLICY_BYTE * text.len() as u64);
                let mut traits = describe(secret, &distinctions(&policy, ctx)?, ctx);
                // Policies are often equal but for the secret's own ARN.
                let generic = |text: &str| text.replace(secret.arn.as_str(), "\0");
                let general = policy.statements().iter().filter(|it| is_general(it, secret.namespace.account));
                for statement in general {
                    let Statement { effect, principals, actions, resources, conditions, .. } = statement;
                    common.push(generic(&format!(
                        "{:?}",
                        (policy.version(), effect, principals, actions, resources, conditions)
                    )));
                    common.extend(traits.iter().cloned());
                    is_public |= *effect == Effect::Allow;
                }
                traits.push(generic(text));
                let label = labels.of(traits);
                for id in policy.principal_ids() {
                    classes.named.entry(id.to_owned()).or_default().push((position, label));
                }
            }
            ctx.work.steps.take(STEPS_PER_LABEL + STEPS_PER_VISIT * common.len() as u64);
            classes.common.push(labels.of(common));
            classes.is_public.push(is_public);
            ctx.work.yield_if_needed().await?;
        }
        for key in classes.key_distinctions.keys() {
            for grant in Vec::from_iter(ctx.state().grants_of(key, None)) {
                if grant.terms.constraints != GrantConstraints::default() {
                    classes.constrained_grantees.extend(ctx.state().id_of_arn(&grant.terms.grantee));
                }
                ctx.work.steps.take(STEPS_PER_VISIT);
                ctx.work.yield_if_needed().await?;
            }
        }
        Ok(Self { secrets: sorted, ..classes })
    }

    /// Returns one secret of each class, in order, for an identity whose own policies test `distinctions`.
    pub(super) async fn representatives(
        &mut self,
        identity: Option<UniqueId>,
        distinctions: BTreeSet<Distinction>,
        ctx: &RequestContext<'_>,
    ) -> Result<Vec<Representative<'v>>, ApiError> {
        // An identity's patterns usually match few secrets, so only those are taken out of the shared classes.
        let mut singled_out = BTreeMap::<usize, (Option<usize>, Vec<usize>)>::new();
        let mut attributes = BTreeSet::new();
        for (number, distinction) in distinctions.into_iter().enumerate() {
            let Distinction::Name(pattern) = distinction else {
                attributes.insert(distinction);
                continue;
            };
            for position in self.matching(pattern, ctx).await? {
                singled_out.entry(*position).or_default().1.push(number);
                ctx.work.steps.take(STEPS_PER_VISIT);
            }
            ctx.work.yield_if_needed().await?;
        }
        for (position, label) in identity.and_then(|id| self.named.get(id.as_str())).into_iter().flatten() {
            singled_out.entry(*position).or_default().0 = Some(*label);
        }
        if identity.is_some_and(|id| self.constrained_grantees.contains(&id)) {
            attributes.insert(Distinction::Arn);
        }

        let partition = self.partition(attributes, ctx).await?;
        ctx.work.steps.take(STEPS_PER_VISIT * (partition.members.len() + singled_out.len()) as u64);
        let remains = |position: &&usize| !singled_out.contains_key(*position);
        let mut chosen: Vec<_> = partition.members.iter().filter_map(|all| all.iter().find(remains)).copied().collect();
        let mut seen = BTreeSet::new();
        for (position, traits) in &singled_out {
            if seen.insert((partition.class_of[*position], traits)) {
                chosen.push(*position);
            }
        }
        chosen.sort_unstable();
        let represent = |position: usize| {
            let is_named = singled_out.get(&position).is_some_and(|(label, _)| label.is_some());
            Representative { secret: self.secrets[position], may_admit: is_named || self.is_public[position] }
        };
        Ok(chosen.into_iter().map(represent).collect())
    }

    async fn matching(&mut self, pattern: String, ctx: &RequestContext<'_>) -> Result<&[usize], ApiError> {
        if !self.matches.contains_key(&pattern) {
            let glob = Glob::new(&pattern);
            let prefix = pattern.split(['*', '?']).next().unwrap_or_default();
            let first = self.secrets.partition_point(|secret| last_part(secret.arn.as_str()) < prefix);
            let mut found = Vec::new();
            for (position, secret) in self.secrets.iter().enumerate().skip(first) {
                let name = last_part(secret.arn.as_str());
                if !name.starts_with(prefix) {
                    break;
                } else if glob.matches(name) {
                    found.push(position);
                }
                ctx.work.steps.take(glob.steps(name));
                ctx.work.yield_if_needed().await?;
            }
            if found.len() == self.secrets.len() {
                found = Vec::new();
            }
            ctx.work.steps.take(STEPS_PER_LABEL + STEPS_PER_MATCH * found.len() as u64);
            self.matches.insert(pattern.clone(), found);
        }
        Ok(&self.matches[&pattern])
    }

    async fn partition(
        &mut self,
        attributes: BTreeSet<Distinction>,
        ctx: &RequestContext<'_>,
    ) -> Result<&Partition, ApiError> {
        if !self.partitions.contains_key(&attributes) {
            let mut labels = Labels::default();
            let mut partition = Partition::default();
            for (position, secret) in self.secrets.iter().enumerate() {
                let mut traits = describe(secret, &attributes, ctx);
                traits.push(self.common[position].to_string());
                let class = labels.of(traits);
                partition.members.resize_with(labels.0.len(), Vec::new);
                partition.members[class].push(position);
                partition.class_of.push(class);
                ctx.work.steps.take(STEPS_PER_LABEL);
                ctx.work.yield_if_needed().await?;
            }
            self.partitions.insert(attributes.clone(), partition);
        }
        Ok(&self.partitions[&attributes])
    }

    /// Describes the key for new values, the keys of all versions, and what their policies see of the secret.
    fn describe_keys(&mut self, secret: &Secret, ctx: &RequestContext<'_>) -> Result<Vec<String>, ApiError> {
        let state = ctx.state();
        let mut uses = BTreeSet::new();
        for entry in secret.versions.iter() {
            let arn = state.sealed_under(secret, &entry.version).as_str();
            uses.extend(state.used_wrap(secret, &entry.version).map(|wrap| (wrap.by.key, wrap.is_borrowed, arn)));
            ctx.work.steps.take(STEPS_PER_VISIT);
        }
        let mut traits = vec![secret.version_with_label(&StagingLabel::Current).is_some().to_string()];
        traits.extend(self.describe_key(key_of(secret, state), secret, ctx)?);
        for (key, is_borrowed, arn) in uses {
            // Key policies see the ARN that a version is encrypted under, which for a replica is its primary's.
            let parent = arn.strip_suffix(last_part(secret.arn.as_str())).unwrap_or(arn);
            traits.push(format!("{is_borrowed} {parent}"));
            traits.extend(self.describe_key(state.encryption_key(&key), secret, ctx)?);
        }
        Ok(traits)
    }

    fn describe_key(
        &mut self,
        key: Option<&Arc<EncryptionKey>>,
        secret: &Secret,
        ctx: &RequestContext<'_>,
    ) -> Result<Vec<String>, ApiError> {
        let Some(key) = key else { return Ok(vec!["no key".to_owned()]) };
        let mut traits = vec![key.id.to_string()];
        if key.manager == KeyManager::Customer {
            if let Entry::Vacant(entry) = self.key_distinctions.entry(key.id) {
                let tested = key.policy.as_ref().map(|document| distinctions(&document.parsed(), ctx)).transpose()?;
                entry.insert(tested.unwrap_or_default());
            }
            traits.extend(describe(secret, &self.key_distinctions[&key.id], ctx));
        }
        Ok(traits)
    }
}

fn distinctions(policy: &Policy, ctx: &RequestContext<'_>) -> Result<BTreeSet<Distinction>, ApiError> {
    policy.distinctions(&ctx.work.steps, None).map_err(|_| budget_exceeded())
}

/// Returns the secret's value for each of `distinctions`.
fn describe(secret: &Secret, distinctions: &BTreeSet<Distinction>, ctx: &RequestContext<'_>) -> Vec<String> {
    let arn = secret.arn.as_str();
    let tags = secret.tags.as_deref().unwrap_or_default();
    let value = |distinction: &Distinction| match distinction {
        Distinction::Name(pattern) => {
            let glob = Glob::new(pattern);
            ctx.work.steps.take(STEPS_PER_POLICY_BYTE * pattern.len() as u64 + glob.steps(arn));
            glob.matches(last_part(arn)).to_string()
        }
        Distinction::Tag(key) => {
            ctx.work.steps.take(STEPS_PER_VISIT * (1 + tags.len() as u64));
            let same = tags.iter().filter(|tag| tag.key.eq_ignore_ascii_case(key));
            same.flat_map(|tag| [&*tag.value, "\0"]).collect()
        }
        Distinction::RotationFunction => format!("{:?}", secret.rotation.as_ref().map(|rotation| &*rotation.function)),
        Distinction::PrimaryRegion => {
            ctx.state().primary_region(secret).unwrap_or(&secret.namespace.region).to_string()
        }
        Distinction::Arn => arn.to_owned(),
    };
    distinctions.iter().map(value).collect()
}

/// Returns whether a statement of a secret's policy can affect an identity of `account` that it does not name. An Allow
/// for the account cannot, because it only defers to the identity's own policies.
fn is_general(statement: &Statement, account: AccountId) -> bool {
    let Some(Principals::Are(principals)) = &statement.principals else { return true };
    principals.contains(&PrincipalPattern::Anyone)
        || (statement.effect == Effect::Deny && principals.contains(&PrincipalPattern::Account(account)))
}

/// Returns `secret:NAME-SUFFIX`.
fn last_part(arn: &str) -> &str {
    arn.splitn(6, ':').last().unwrap_or_default()
}
