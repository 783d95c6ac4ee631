//! Multi-region replication of secrets: the operations and the replication status.
//!
//! All regions of a cluster share one Raft log, so a command takes effect in all of them atomically. Replication has
//! either succeeded or failed, and is never in progress.

use std::convert::Infallible;

use state::{
    AddReplicas, Applied, Command, KmsKeyId, RegionStatus, ReplicaRegion, ReplicaStatus, ReplicaWrap, Secret, State,
    SymmetricKey, VersionEntry, VersionWrap, VersionWraps, WrapForReplica,
};
use types::{AliasName, ApiError, ErrorCode, Namespace, Region, SecretArn, SecretName, VersionId, limits};

use super::default_key::{SecretKmsKey, create_default_key, given_alias, kms_key_id};
use super::encryption::{
    authorize_key_assignment, may_decrypt, may_encrypt, may_use_own_key, newest_key_version, rewrap_version,
};
use super::messages::{
    AssociateCrossAccountReplicaInput, DisassociateCrossAccountReplicaInput, RemoveRegionsFromReplicationInput,
    ReplicateSecretToRegionsInput, ReplicationOutput, ReplicationStatusDescription, StopReplicationToReplicaInput,
    StopReplicationToReplicaOutput,
};
use super::validate::{
    self, CrossAccountReplicaRequest, RemoveRegionsFromReplicationRequest, ReplicateSecretToRegionsRequest,
    RequestedReplicas, StopReplicationToReplicaRequest, bad_replica_region,
};
use crate::pipeline::audit::DeletionEvent;
use crate::pipeline::authorize::{Authorized, may_overwrite};
use crate::pipeline::encryption::{Vault, WrappedDataKey, cannot_decrypt};
use crate::pipeline::macros::use_case;
use crate::pipeline::resource_id::DEFAULT_ALIAS;
use crate::pipeline::secret_keys::{customer_key, key_of};
use crate::pipeline::{Plan, Read, RequestContext, Write};

const TOO_MANY_WRAPS: &str =
    "The secret has too many versions to replicate to this many regions in one request. Specify fewer regions.";
const REPLICA_KEY_UNUSABLE: &str = "The replica has values that are not yet encrypted with its own KMS key, and that key can't be used. Enable the \
     key first.";
const PRIMARY_KEY_UNUSABLE: &str = "The replica has values that are not yet encrypted with its own KMS key, and the primary secret's KMS key can't \
     decrypt them. Enable that key first.";
const NO_CROSS_ACCOUNT: &str = "Cross-account replication is not supported.";

use_case! {
    ReplicateSecretToRegions(ReplicateSecretToRegionsInput => ReplicateSecretToRegionsRequest) -> ReplicationOutput
        = validate::replicate_secret_to_regions;
}

impl Write for ReplicateSecretToRegions {
    const SHOWS_ACCESS_DATES: bool = true;

    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let secret = ctx.live_primary(&request.secret)?;
        let mut replicas = new_replicas(&request.replicas, &secret.name, ctx)?;
        let keys = match replicas.keys(ctx) {
            Ok(keys) => keys,
            Err(make) => return Ok(Plan::Prepare(*make)),
        };
        check_wrap_count(secret.versions.len(), keys.len())?;
        may_wrap_for(&keys, secret, ctx)?;
        let in_sync: Vec<_> = ctx.state().materialized_replicas(secret).collect();
        let there = |to: &NewReplica<'_>| in_sync.iter().find(|replica| replica.namespace.region == to.region);
        // Leave an existing replica unchanged unless the request specifies a key for it.
        replicas.replicas.retain(|to| to.given.is_some() || there(to).is_none());
        let leaves = |to: &NewReplica<'_>| there(to).filter(|replica| replica.kms_key_id != to.kms_key_id());
        let add = replicas.into_command(|to| match (to.key, leaves(to)) {
            (ReplicaKey::Found(key), Some(replica)) => rewrap_replica(replica, secret, key, ctx).map(Some),
            (ReplicaKey::Found(key), None) if there(to).is_none() => Ok(Some(wraps(secret, key, ctx))),
            _ => Ok(None),
        })?;
        let target = secret.arn.clone();
        Ok(Plan::Propose(Command::ReplicateSecretToRegions(state::ReplicateSecretToRegions { target, add })))
    }

    fn output(applied: Applied, request: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        record_overwritten(&applied, &request.replicas, ctx);
        output(applied)
    }
}

use_case! {
    /// Deletes replicas of a secret immediately.
    RemoveRegionsFromReplication(RemoveRegionsFromReplicationInput => RemoveRegionsFromReplicationRequest)
        -> ReplicationOutput = validate::remove_regions_from_replication;
}

impl Write for RemoveRegionsFromReplication {
    const SHOWS_ACCESS_DATES: bool = true;

    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let primary = ctx.live_primary(&request.secret)?;
        let target = primary.arn.clone();
        let regions = request.regions.clone();
        let known = ctx.state().replication(primary);
        // A replica can be removed from a region that the cluster no longer serves.
        let is_known = |region| ctx.regions().contains(region) || known.iter().any(|there| there.region == *region);
        if !regions.iter().all(is_known) {
            return Err(bad_replica_region());
        }
        let command = state::RemoveRegionsFromReplication { target, regions };
        Ok(Plan::Propose(Command::RemoveRegionsFromReplication(command)))
    }

    fn output(applied: Applied, _: &Self::Request, _: &RequestContext<'_>) -> Option<Self::Output> {
        output(applied)
    }
}

use_case! {
    /// Promotes a replica to a standalone secret.
    StopReplicationToReplica(StopReplicationToReplicaInput => StopReplicationToReplicaRequest)
        -> StopReplicationToReplicaOutput = validate::stop_replication_to_replica;
}

impl Write for StopReplicationToReplica {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let secret = ctx.live_secret(&request.secret)?;
        // This is the last chance to rewrap the replica's missing data keys from the primary.
        if let Some(command) = missing_wraps(secret, ctx.state(), ctx.vault) {
            return Ok(Plan::Prepare(Command::WrapForReplica(command)));
        }
        let can_use_key = || key_of(secret, ctx.state()).is_some_and(|key| key.is_enabled());
        if ctx.state().lacks_wraps(secret) && !can_use_key() {
            return Err(ApiError::new(ErrorCode::InvalidRequest, REPLICA_KEY_UNUSABLE));
        }
        if ctx.state().borrowed_versions(secret).any(|entry| secret.is_labelled(&entry.version.id)) {
            return Err(ApiError::new(ErrorCode::InvalidRequest, PRIMARY_KEY_UNUSABLE));
        }
        let target = secret.arn.clone();
        Ok(Plan::Propose(Command::StopReplicationToReplica(state::StopReplicationToReplica { target })))
    }

    fn output(applied: Applied, _: &Self::Request, _: &RequestContext<'_>) -> Option<Self::Output> {
        let Applied::Written { arn, .. } = applied else { return None };
        Some(StopReplicationToReplicaOutput { arn })
    }
}

use_case! {
    /// Always fails: the other account would be in this same cluster, and it is not known how AWS links the two
    /// accounts.
    AssociateCrossAccountReplica(AssociateCrossAccountReplicaInput => CrossAccountReplicaRequest) -> Infallible
        = validate::associate_cross_account_replica;
    /// Always fails, for the same reason as AssociateCrossAccountReplica.
    DisassociateCrossAccountReplica(DisassociateCrossAccountReplicaInput => CrossAccountReplicaRequest) -> Infallible
        = validate::disassociate_cross_account_replica;
}

impl Read for AssociateCrossAccountReplica {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        ctx.live_primary(&request.secret)?;
        Err(no_cross_account())
    }
}

impl Read for DisassociateCrossAccountReplica {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        ctx.live_primary(&request.secret)?;
        Err(no_cross_account())
    }
}

pub(super) fn no_cross_account() -> ApiError {
    ApiError::new(ErrorCode::InvalidRequest, NO_CROSS_ACCOUNT)
}

/// The replicas that a request adds.
pub(super) struct NewReplicas<'a> {
    replicas: Vec<NewReplica<'a>>,
    /// The existing secrets to overwrite, if the request forces overwriting.
    force: Option<Vec<SecretArn>>,
}

pub(super) struct NewReplica<'a> {
    region: Region,
    key: ReplicaKey<'a>,
    /// The key identifier as given in the request.
    given: Option<&'a str>,
    alias: Option<AliasName>,
}

/// The KMS key of a requested replica.
#[derive(Clone, Copy)]
enum ReplicaKey<'a> {
    Found(SymmetricKey<'a>),
    /// The default key, which has not been created yet.
    Missing,
    /// The key does not exist or is unusable. Only this replica fails; the primary secret is unaffected.
    Unusable,
}

impl NewReplica<'_> {
    fn kms_key_id(&self) -> Option<KmsKeyId> {
        match self.key {
            ReplicaKey::Found(key) => {
                let there = Namespace { account: key.account, region: self.region.clone() };
                kms_key_id(&key, self.given, &there)
            }
            ReplicaKey::Missing => None,
            ReplicaKey::Unusable => self.given.map(|given| KmsKeyId { arn: "".into(), given: Some(given.into()) }),
        }
    }
}

/// Resolves the requested replicas of the secret `name` in the request's region.
///
/// # Errors
/// InvalidParameter if a replica's region is the same as the request's region or is not served by the cluster.
/// AccessDenied if a replica would overwrite a secret that the caller may not delete.
pub(super) fn new_replicas<'a>(
    requested: &'a RequestedReplicas,
    name: &SecretName,
    ctx: &'a RequestContext<'_>,
) -> Result<NewReplicas<'a>, ApiError> {
    let force = requested.force.then(|| replaced(requested, name, ctx)).transpose()?;
    let mut replicas = Vec::new();
    for requested in &requested.regions {
        let is_elsewhere = |region: &&Region| **region != ctx.namespace.region && ctx.regions().contains(region);
        let region = requested.region.as_ref().filter(is_elsewhere).ok_or_else(bad_replica_region)?.clone();
        let there = Namespace { region: region.clone(), ..ctx.namespace };
        let given = requested.kms_key_id.as_deref();
        let key = match SecretKmsKey::from_request(given, &there, ctx) {
            Ok(SecretKmsKey::Customer(key) | SecretKmsKey::Default(key)) => ReplicaKey::Found(key),
            Ok(SecretKmsKey::Missing) => ReplicaKey::Missing,
            Err(error) if error.code == ErrorCode::ServiceUnavailable => return Err(error),
            Err(_) => ReplicaKey::Unusable,
        };
        let alias = given_alias(given, &there).filter(|_| !matches!(key, ReplicaKey::Unusable));
        replicas.push(NewReplica { region, key, given, alias });
    }
    if requested.refuse_failed {
        for replica in &replicas {
            must_not_fail(replica, name, requested.force, ctx)?;
        }
    }
    Ok(NewReplicas { replicas, force })
}

/// Rejects a replica that would be added with the status `Failed`.
fn must_not_fail(
    replica: &NewReplica<'_>,
    name: &SecretName,
    force: bool,
    ctx: &RequestContext<'_>,
) -> Result<(), ApiError> {
    let state = ctx.state();
    let there = Namespace { region: replica.region.clone(), ..ctx.namespace };
    let is_in_the_way = |secret: &Secret| match state.is_replica(secret) {
        true => state.primary_region(secret) != Some(&ctx.namespace.region),
        false => !force,
    };
    let cause = if state.secret_named(&there, name).is_some_and(|secret| is_in_the_way(secret)) {
        "another secret has that name there"
    } else if matches!(replica.key, ReplicaKey::Unusable) {
        "its KMS key cannot be used there"
    } else {
        return Ok(());
    };
    let message =
        format!("The secret cannot be replicated to {}, because {cause}. Nothing was changed.", replica.region);
    Err(ApiError::new(ErrorCode::InvalidRequest, message))
}

/// Returns the secrets that forced replication of `name` would overwrite.
///
/// # Errors
/// AccessDenied if the caller may not delete one of them.
fn replaced(
    requested: &RequestedReplicas,
    name: &SecretName,
    ctx: &RequestContext<'_>,
) -> Result<Vec<SecretArn>, ApiError> {
    let mut replaced = Vec::new();
    for region in requested.regions.iter().filter_map(|requested| requested.region.as_ref()) {
        let there = ctx.in_region(region);
        let named = there.state().secret_named(&there.namespace, name);
        // Existing replicas are never overwritten.
        if let Some(secret) = named.filter(|secret| !there.state().is_replica(secret)) {
            may_overwrite(&there, secret)?;
            replaced.push(secret.arn.clone());
        }
    }
    Ok(replaced)
}

/// Audits the deletion of secrets that were overwritten by forced replication. `ctx` holds the state from before the
/// write.
pub(super) fn record_overwritten(applied: &Applied, requested: &RequestedReplicas, ctx: &RequestContext<'_>) {
    let (true, Applied::Replicated { name, regions, .. }) = (requested.force, applied) else { return };
    for replica in regions.iter().filter(|replica| matches!(replica.status, ReplicaStatus::InSync)) {
        let there = Namespace { region: replica.region.clone(), ..ctx.namespace };
        if let Some(secret) = ctx.state().secret_named(&there, name).filter(|secret| !ctx.state().is_replica(secret)) {
            ctx.recording.versions(DeletionEvent::End, secret);
        }
    }
}

impl<'a> NewReplicas<'a> {
    /// Returns the usable keys by region, or the command that creates the first missing default key.
    pub(super) fn keys(&self, ctx: &RequestContext<'_>) -> Result<Vec<(Region, SymmetricKey<'a>)>, Box<Command>> {
        let key = |replica: &NewReplica<'a>| match replica.key {
            ReplicaKey::Found(key) => Some(Ok((replica.region.clone(), key))),
            ReplicaKey::Missing => {
                let there = Namespace { region: replica.region.clone(), ..ctx.namespace };
                Some(Err(Box::new(create_default_key(&there, ctx))))
            }
            ReplicaKey::Unusable => None,
        };
        self.replicas.iter().filter_map(key).collect()
    }

    /// Builds the part of the command that adds these replicas. `wraps` supplies the wrapped data keys of existing
    /// versions, and its errors are propagated.
    pub(super) fn into_command(
        self,
        wraps: impl Fn(&NewReplica<'a>) -> Result<Option<VersionWraps>, ApiError>,
    ) -> Result<AddReplicas, ApiError> {
        let to = |replica: NewReplica<'a>| -> Result<_, ApiError> {
            Ok(ReplicaRegion {
                wraps: wraps(&replica)?,
                kms_key_id: replica.kms_key_id(),
                lacks_key: matches!(replica.key, ReplicaKey::Unusable),
                region: replica.region,
                key_alias: replica.alias,
            })
        };
        Ok(AddReplicas { regions: self.replicas.into_iter().map(to).collect::<Result<_, _>>()?, force: self.force })
    }
}

/// Checks that the wrapped data keys for all versions and regions fit in one command. Fails with InvalidParameter
/// otherwise.
fn check_wrap_count(versions: usize, regions: usize) -> Result<(), ApiError> {
    match versions.saturating_mul(regions) {
        0..=limits::WRAPS_PER_COMMAND => Ok(()),
        _ => Err(ApiError::new(ErrorCode::InvalidParameter, TOO_MANY_WRAPS)),
    }
}

/// Checks that the caller may rewrap a secret's data keys under the new replicas' keys. Fails with AccessDenied
/// otherwise.
fn may_wrap_for(
    keys: &[(Region, SymmetricKey<'_>)],
    secret: &Secret,
    ctx: &RequestContext<'_>,
) -> Result<(), ApiError> {
    for version in secret.versions.iter().map(|entry| &entry.version) {
        let Some(value) = &version.value else { continue };
        let arn = ctx.state().sealed_under(secret, version);
        may_decrypt(value.key, arn, &version.id, ctx)?;
        keys.iter().try_for_each(|(_, key)| may_encrypt(key, arn, &version.id, ctx))?;
    }
    Ok(())
}

/// Rewraps each version's data key under a new replica's key, skipping versions that have no value.
fn wraps(secret: &Secret, key: SymmetricKey<'_>, ctx: &RequestContext<'_>) -> VersionWraps {
    let wrap = |entry: &VersionEntry| rewrap_version(secret, &entry.version, key, ctx);
    VersionWraps { by: newest_key_version(key), versions: secret.versions.iter().filter_map(wrap).collect() }
}

/// Rewraps a replica's data keys under a different key. The caller must be allowed to decrypt all of the replica's
/// values.
///
/// # Errors
/// AccessDenied or DecryptionFailure. The latter includes the case where the primary's key cannot decrypt a labelled
/// version of the replica.
fn rewrap_replica(
    replica: &Secret,
    primary: &Secret,
    key: SymmetricKey<'_>,
    ctx: &RequestContext<'_>,
) -> Result<VersionWraps, ApiError> {
    let state = ctx.state();
    let has_lost_its_key = replica.kms_key_id.as_ref().is_some_and(|key| customer_key(key, state).is_none());
    for version in replica.versions.iter().map(|entry| &entry.version) {
        let Some(value) = &version.value else { continue };
        let arn = state.sealed_under(replica, version);
        match has_lost_its_key {
            // The replica's key was deleted, so check access to the primary's key instead.
            true => may_decrypt(value.key, arn, &version.id, ctx)?,
            false => may_use_own_key(replica, arn, &version.id, ctx)?,
        }
    }
    let wraps = wraps(primary, key, ctx);
    let opened_by =
        |version: &VersionId| state.used_wrap(replica, &replica.version(version)?.version).map(|wrap| wrap.by.key);
    // Nothing is lost if a version's key no longer exists. An unlabelled version is rewrapped later, once it can be
    // decrypted.
    let is_lost = |wrap: &VersionWrap| {
        let can_be_opened = || opened_by(&wrap.version).is_some_and(|key| state.encryption_key(&key).is_some());
        wrap.wrapped_key.is_none() && replica.is_labelled(&wrap.version) && can_be_opened()
    };
    match wraps.versions.iter().find(|wrap| is_lost(wrap)) {
        Some(lost) => Err(cannot_decrypt(state.encryption_key(&lost.from.key).map(AsRef::as_ref))),
        None => Ok(wraps),
    }
}

/// Plans a change of a replica's key, creating the new key first if necessary.
///
/// # Errors
/// Fails if the key is unusable, or with AccessDenied unless the caller may use both the old key and the new one.
pub(super) fn plan_replica_key_change<T>(
    replica: &Secret,
    given: &str,
    ctx: &RequestContext<'_>,
) -> Result<Plan<T>, ApiError> {
    let there = &replica.namespace;
    let key = match SecretKmsKey::from_request(Some(given), there, ctx)?.or_create_command(there, ctx) {
        Ok(key) => key,
        Err(make) => return Ok(Plan::Prepare(*make)),
    };
    authorize_key_assignment(&key, &replica.arn, ctx)?;
    let primary = ctx.state().primary(replica).ok_or_else(ApiError::secret_not_found)?;
    check_wrap_count(primary.versions.len(), 1)?;
    let region = ReplicaRegion {
        region: there.region.clone(),
        kms_key_id: kms_key_id(&key, Some(given), there),
        key_alias: given_alias(Some(given), there),
        wraps: Some(rewrap_replica(replica, primary, key, ctx)?),
        lacks_key: false,
    };
    let add = AddReplicas { regions: vec![region], force: None };
    let target = primary.arn.clone();
    Ok(Plan::Propose(Command::ReplicateSecretToRegions(state::ReplicateSecretToRegions { target, add })))
}

/// Rewraps as many of a replica's missing data keys as it currently can. Returns `None` if none can be rewrapped.
pub(crate) fn missing_wraps(replica: &Secret, state: &State, vault: &Vault) -> Option<WrapForReplica> {
    if !state.lacks_wraps(replica) {
        return None;
    }
    let key = key_of(replica, state)?.as_symmetric().filter(|key| key.is_enabled())?;
    let region = &replica.namespace.region;
    let wrap = |entry: &VersionEntry| {
        let version = &entry.version;
        let value = version.value.as_ref().filter(|value| value.replica_wraps.of(region).is_none())?;
        let from = value.wrapped_by();
        let arn = state.sealed_under(replica, version);
        let wrapped =
            WrappedDataKey { arn, version: &version.id, by: from, wrapped_key: value.ciphertexts.wrapped_key() };
        let wrapped_key = vault.rewrap(state, &wrapped, key).ok()?;
        Some(ReplicaWrap { part: version.part, from, wrapped_key })
    };
    let wraps: Vec<_> = replica.versions.iter().filter_map(wrap).take(limits::REWRAPS_PER_COMMAND).collect();
    let by = newest_key_version(key);
    (!wraps.is_empty()).then_some(WrapForReplica { replica: replica.uid, by, wraps })
}

fn output(applied: Applied) -> Option<ReplicationOutput> {
    let Applied::Replicated { arn, name, regions, .. } = applied else { return None };
    Some(ReplicationOutput { arn, replication_status: describe(&name, regions) })
}

pub(super) fn describe(name: &SecretName, regions: Vec<RegionStatus>) -> Vec<ReplicationStatusDescription> {
    let description = |status: RegionStatus| {
        let (text, message) = match status.status {
            ReplicaStatus::InSync => ("InSync", "Replication succeeded".to_owned()),
            ReplicaStatus::NameTaken => {
                let region = &status.region;
                ("Failed", format!("Replication failed: Secret name {name} already exists in region {region}."))
            }
            ReplicaStatus::NoKey => ("Failed", "Replication failed: The KMS key cannot be used.".to_owned()),
        };
        ReplicationStatusDescription {
            region: status.region,
            kms_key_id: status.kms_key_id.as_ref().map_or(DEFAULT_ALIAS, KmsKeyId::as_given).to_owned(),
            status: text,
            status_message: message,
            last_accessed_date: status.last_accessed,
        }
    };
    regions.into_iter().map(description).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wraps_per_command_are_limited() {
        assert!(check_wrap_count(100, limits::WRAPS_PER_COMMAND / 100).is_ok());
        for (versions, regions) in [(100, limits::WRAPS_PER_COMMAND / 100 + 1), (usize::MAX, 2)] {
            assert_eq!(check_wrap_count(versions, regions).unwrap_err().code, ErrorCode::InvalidParameter);
        }
        assert!(check_wrap_count(usize::MAX, 0).is_ok());
    }
}
