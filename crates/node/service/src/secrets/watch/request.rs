//! Parsing and matching of watch requests.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use state::{GoneSecret, Secret, SecretUid};
use types::{ApiError, ErrorCode, NameError, Namespace, SecretArn, SecretId, SecretName, VersionId, limits};

use super::capacity::Reservation;
use super::holders::Holding;
use super::registry::Topic;
use crate::pipeline::RequestContext;
use crate::pipeline::authorize::name_ranges::{NameRange, NameSet};
use crate::pipeline::validate::Constraints;
use crate::secrets::messages::WatchSecretsInput;
use crate::secrets::name_bounds;
use crate::secrets::validate::DescribeSecretRequest;

const EMPTY_WATCH: &str = "A watch requires a secret ID or a name prefix. An empty prefix matches all secrets.";
/// Number of secrets to look up before yielding to the runtime.
pub(super) const SECRETS_PER_YIELD: usize = 1_000;
/// Fixed memory cost of a watch in bytes, including its first batch of marks.
const WATCH_OVERHEAD_BYTES: usize = 2 << 10;
/// Memory used by the sets and indexes for one name, ARN or prefix, in bytes.
const ENTRY_OVERHEAD_BYTES: usize = 512;
/// Memory used for one held version, apart from its secret's name or ARN, in bytes.
const HELD_OVERHEAD_BYTES: usize = 160;
/// Maximum number of copies that a watch holds of each name, ARN or prefix.
const ENTRY_COPIES: usize = 3;

/// The secrets to watch, and what to report about them.
#[derive(Debug)]
pub(super) struct WatchRequest {
    /// The secrets given by name or ARN, each as a separate request.
    pub(super) targets: Vec<DescribeSecretRequest>,
    names: BTreeSet<SecretName>,
    arns: BTreeSet<SecretArn>,
    pub(super) prefixes: Vec<String>,
    /// Where an earlier watch stopped: its index and history ID.
    pub(super) after: Option<(u64, Vec<u8>)>,
    pub(super) with_values: bool,
    pub(super) with_metadata: bool,
    /// The reported versions by name or ARN, until they have been matched with secrets.
    held: BTreeMap<String, VersionId>,
}

impl WatchRequest {
    pub(super) fn parse(input: WatchSecretsInput, namespace: &Namespace) -> Result<Self, ApiError> {
        let mut constraints = Constraints::default();
        constraints.list_length("secretIds", Some(input.secret_ids.len()), 0..=limits::WATCHED_IDS);
        constraints.list_length("namePrefixes", Some(input.name_prefixes.len()), 0..=limits::WATCHED_PREFIXES);
        constraints.list_length("heldVersions", Some(input.held_versions.len()), 0..=limits::HELD_VERSIONS);
        let mut member = |path, text, min, max| constraints.text(path, Some(text), min..=max);
        let ids = input.secret_ids.into_iter();
        let ids: Vec<_> = ids.filter_map(|id| member("secretIds.member", id, 1, limits::SECRET_ID_CHARS)).collect();
        let prefixes = input.name_prefixes.into_iter();
        let prefixes = prefixes.filter_map(|text| member("namePrefixes.member", text, 0, limits::SECRET_NAME_CHARS));
        let prefixes: Vec<_> = prefixes.collect();
        constraints.finish()?;
        if ids.is_empty() && prefixes.is_empty() {
            return Err(ApiError::new(ErrorCode::Validation, EMPTY_WATCH));
        }
        if prefixes.iter().any(|prefix| name_bounds(Some(prefix)).is_none()) {
            return Err(ApiError::new(ErrorCode::Validation, NameError::SecretName.to_string()));
        }
        let targets = ids.into_iter().map(|given| crate::pipeline::resource_id::target(given, namespace));
        let targets: Vec<_> =
            targets.map(|target| Ok(DescribeSecretRequest { secret: target? })).collect::<Result<_, ApiError>>()?;
        let held = input.held_versions.into_iter().map(|(secret, version)| match VersionId::parse(&version) {
            Ok(version) if secret.len() <= limits::SECRET_ID_CHARS => Ok((secret, version)),
            _ => Err(ApiError::validation("Each held version must be a version ID, keyed by a secret's name or ARN.")),
        });
        let held = held.collect::<Result<_, _>>()?;
        let mut names = BTreeSet::new();
        let mut arns = BTreeSet::new();
        for target in &targets {
            match &target.secret.id {
                SecretId::Name(name) => {
                    names.insert(name.clone());
                }
                SecretId::Arn(arn) => {
                    arns.insert(arn.clone());
                }
                SecretId::Unresolvable => {}
            }
        }
        Ok(Self {
            targets,
            names,
            arns,
            prefixes,
            after: input.after_index.map(|index| (index, input.history)),
            with_values: input.include_values,
            with_metadata: input.include_metadata_changes,
            held,
        })
    }

    /// Returns an upper bound on the memory that a watch holds for this request.
    pub(super) fn bytes(&self) -> usize {
        let entries = self.targets.iter().map(|target| &target.secret.given).chain(&self.prefixes);
        let held = self.held.keys().map(|secret| HELD_OVERHEAD_BYTES + secret.len());
        let entries = entries.map(|text| ENTRY_OVERHEAD_BYTES + ENTRY_COPIES * text.len());
        WATCH_OVERHEAD_BYTES + entries.chain(held).sum::<usize>()
    }

    /// Returns what the client holds of a secret that it may read.
    pub(super) fn take_holding(&mut self, secret: &Secret, home: &Namespace) -> Holding {
        let by_name = (secret.namespace == *home).then(|| self.held.remove(secret.name.as_str())).flatten();
        let version = self.held.remove(secret.arn.as_str()).or(by_name);
        Holding {
            is_followed: version.is_some() || self.with_values || self.spells_out(secret),
            is_foreign: secret.namespace.account != home.account,
            // Share the ID's memory with the state.
            version: version.map(|id| secret.version(&id).map_or(id.clone(), |entry| entry.version.id.clone())),
        }
    }

    /// Returns the secrets of the caller's account that the request names or reports a version of.
    pub(super) fn named_secrets(&self, ctx: &RequestContext<'_>) -> Vec<SecretUid> {
        let home = &ctx.namespace;
        let given = self.targets.iter().map(|target| &target.secret.given).chain(self.held.keys());
        let secrets = given.filter_map(|id| ctx.state().find(home, &SecretId::parse(id, home).ok()?));
        secrets.filter(|secret| secret.namespace.account == home.account).map(uid_of).collect()
    }

    /// Frees the reports that have matched no secret in the first scan.
    pub(super) fn forget_held_versions(&mut self) {
        self.held = BTreeMap::new();
    }

    /// Returns whether a secret is watched by its name or ARN, and not only by a prefix.
    pub(super) fn names(&self, secret: &Secret) -> bool {
        self.names.contains(&secret.name) || self.arns.contains(&secret.arn)
    }

    /// Returns whether the request spells out the secret's whole name, if only as a prefix.
    pub(super) fn spells_out(&self, secret: &Secret) -> bool {
        self.names(secret) || self.prefixes.iter().any(|prefix| prefix == secret.name.as_str())
    }

    /// Returns topics that match the watched secrets, and possibly others.
    pub(super) fn topics(&self, namespace: &Namespace) -> Vec<(Namespace, Topic)> {
        let names = self.names.iter().map(|name| (namespace.clone(), Topic::Name(name.clone())));
        let arns = self.arns.iter().filter_map(|arn| Some((arn.namespace()?, Topic::Name(name_of(arn)?))));
        let prefixes = self.prefixes.iter().map(|prefix| (namespace.clone(), Topic::Prefix(prefix.clone())));
        names.chain(arns).chain(prefixes).collect()
    }

    /// Returns whether a secret is watched.
    pub(super) fn matches_secret(&self, secret: &Secret, home: &Namespace) -> bool {
        self.matches_parts(&secret.namespace, &secret.name, &secret.arn, home)
    }

    /// Returns whether a deleted secret was watched.
    pub(super) fn matches_deleted(&self, gone: &GoneSecret, home: &Namespace) -> bool {
        self.matches_parts(&gone.namespace, &gone.name, &gone.arn, home)
    }

    /// Returns whether a name in the caller's namespace matches one of the prefixes.
    pub(super) fn has_prefix_of(&self, name: &SecretName) -> bool {
        self.prefixes.iter().any(|prefix| name.as_str().starts_with(prefix))
    }

    fn matches_parts(&self, namespace: &Namespace, name: &SecretName, arn: &SecretArn, home: &Namespace) -> bool {
        self.arns.contains(arn) || namespace == home && (self.names.contains(name) || self.has_prefix_of(name))
    }

    /// Returns all watched secrets that exist in the request's state, charging them to `reservation` as they are found.
    /// A prefix finds only `candidates`, and the secret whose whole name it is.
    ///
    /// # Errors
    /// See [`Reservation::track`].
    pub(super) async fn find(
        &self,
        ctx: &RequestContext<'_>,
        candidates: &NameSet,
        reservation: &mut Reservation,
    ) -> Result<BTreeSet<SecretUid>, ApiError> {
        let state = ctx.state();
        let home = &ctx.namespace;
        let named = self.names.iter().filter_map(|name| state.secret_named(home, name));
        let by_arn = self.arns.iter().filter_map(|arn| state.secret_by_arn(arn));
        let mut found: BTreeSet<SecretUid> = named.chain(by_arn).map(uid_of).collect();
        let Some(index) = state.namespace(home) else { return Ok(found) };
        for prefix in &self.prefixes {
            found.extend(SecretName::parse(prefix).ok().and_then(|name| index.by_name.get(&name)));
            for (count, (_, uid)) in candidates.names(index, NameRange::prefix(prefix)).enumerate() {
                if count % SECRETS_PER_YIELD == SECRETS_PER_YIELD - 1 {
                    reservation.track_at_least(found.len())?;
                    tokio::task::yield_now().await;
                }
                found.insert(*uid);
            }
        }
        Ok(found)
    }
}

fn uid_of(secret: &Arc<Secret>) -> SecretUid {
    secret.uid
}

/// Extracts the secret's name from an ARN.
fn name_of(arn: &SecretArn) -> Option<SecretName> {
    let (_, tail) = arn.as_str().split_once(":secret:")?;
    let (name, _) = tail.rsplit_once('-')?;
    SecretName::parse(name).ok()
}
